// The plans, pins, loans and checks of a copy that overlaps the training.
#include <gmock/gmock.h>

#include <filesystem>

#include "state/engine/background_copy.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kBlock = PinnableMapping::kBlockBytes;

std::string varied_bytes(std::size_t size) {
    std::string bytes;
    for (int number = 0; bytes.size() < size; ++number) {
        bytes += std::to_string(number) + std::string(100, '.');
    }
    return bytes.substr(0, size);
}

// Plays snapshots, of which those marked with 'x' have two failed copies. Returns the warnings.
std::vector<std::string> warnings_of(CopyWay& way, std::string_view snapshots) {
    std::vector<std::string> warnings;
    for (const char snapshot : snapshots) {
        for (int copy = 0; snapshot == 'x' && copy < 2; ++copy) {
            warnings.push_back(way.on_repeated("error 1"));
        }
        warnings.push_back(way.on_snapshot_ended());
    }
    std::erase(warnings, "");
    return warnings;
}

TEST(CopyWay, OccasionalFailuresKeepTheFastWay) {
    CopyWay way;
    EXPECT_THAT(warnings_of(way, "..."), ::testing::IsEmpty());
    EXPECT_THAT(warnings_of(way, "xx.xx.x"),
                ::testing::ElementsAre("a copy between GPU and host has failed, and was repeated: error 1"));
    EXPECT_FALSE(way.is_plain());
}

TEST(CopyWay, ThreeFailuresInARowChooseThePlainWayForGood) {
    CopyWay way;
    EXPECT_THAT(warnings_of(way, "xx"), ::testing::SizeIs(1));
    EXPECT_THAT(warnings_of(way, "x"), ::testing::ElementsAre(::testing::HasSubstr("keep failing")));
    EXPECT_THAT(warnings_of(way, "..xxxx."), ::testing::IsEmpty());
    EXPECT_TRUE(way.is_plain());
}

TEST(CopyPlan, SlicesCoverEachByteOnceAndLeaveTheGaps) {
    const std::string first = varied_bytes(3 * kBlock + 1);
    const std::string second = varied_bytes(2 * kBlock + 6);
    const CopyPlan plan{{first, 1}, {"x", first.size() + 2}, {second, first.size() + 3}};
    const std::string whole = "-" + first + "-x" + second;
    for (int ranks = 1; ranks <= 8; ++ranks) {
        const std::vector<CopyPlan> slices = slices_of(plan, ranks);
        EXPECT_EQ(std::ssize(slices), std::min(ranks, 6));
        std::string file(whole.size(), '-');
        std::uint64_t copied = 0;
        for (const CopyPlan& slice : slices) {
            for (const PlannedCopy& copy : slice) {
                copied += copy.from.copy(&file[copy.position], copy.from.size());
            }
        }
        EXPECT_TRUE(file == whole) << ranks;
        EXPECT_EQ(copied, bytes_in(plan));
    }
}

TEST(ExpectedSum, WrapsAndStaysInsideThePart) {
    const std::string part = "?" + std::string(8, '\xff') + "\3";
    EXPECT_TRUE((ExpectedSum{1, 9, 2}.holds_for(part)));
    EXPECT_FALSE((ExpectedSum{1, 9, 3}.holds_for(part)));
    EXPECT_FALSE((ExpectedSum{1, 10, 2}.holds_for(part)));
    EXPECT_FALSE((ExpectedSum{UINT64_MAX, 2, 0}.holds_for(part)));
}

class PinnedBuffer : public testing::Test {
protected:
    PinnedBuffer() {
        use(3 * kBlock + 9000);
        pin(0);
    }
    void pin(std::uint64_t position) {
        ASSERT_TRUE(buffer_.mapping()->wants_pin(position));
        buffer_.mapping()->pin(position, [this](std::span<char> pages) {
            pinned_ += pages.size();
            return std::shared_ptr<void>(pages.data(), [this, pages](void*) {
                pages.back() = 1;  // this crashes if the page has gone already
                pinned_ -= pages.size();
            });
        });
    }
    void use(std::size_t size) {
        buffer_.reset();
        ASSERT_TRUE(buffer_.extend(size));
        buffer_.seal({1, 1, 1}, 0);
    }

    std::size_t pinned_ = 0;
    StateBuffer buffer_;
};

TEST_F(PinnedBuffer, StaysPinnedWhileItsSizeVariesALittle) {
    use(3 * kBlock);
    use(3 * kBlock + 90'000);
    EXPECT_EQ(pinned_, 3 * kBlock);
    EXPECT_FALSE(buffer_.mapping()->wants_pin(3 * kBlock));
}

TEST_F(PinnedBuffer, IsUnpinnedBeforeItShrinks) {
    use(2 * kBlock);
    EXPECT_EQ(pinned_, 0U);
    EXPECT_TRUE(buffer_.mapping()->wants_pin(0));
}

TEST_F(PinnedBuffer, KeepsItsPiecesAsItGrowsAndLosesOnlyThoseThatAreCut) {
    constexpr std::size_t kPiece = PinnableMapping::kMaxPieceBytes;
    use(kPiece + 2 * kBlock);
    pin(kPiece + kBlock);
    EXPECT_EQ(pinned_, 5 * kBlock);
    pin(9 * kBlock);
    EXPECT_EQ(pinned_, kPiece + 2 * kBlock);
    EXPECT_EQ(buffer_.mapping()->next_border(1), 3 * kBlock);
    EXPECT_EQ(buffer_.mapping()->next_border(3 * kBlock), kPiece);
    EXPECT_EQ(buffer_.mapping()->next_border(kPiece), kPiece + 2 * kBlock);
    use(kPiece + kBlock);
    EXPECT_EQ(pinned_, kPiece);
}

TEST_F(PinnedBuffer, IsUnpinnedBeforeItIsReleased) {
    buffer_.release();
    EXPECT_EQ(pinned_, 0U);
}

class PlannedDraft : public testing::Test {
protected:
    PlannedDraft() {
        draft_.is_closing = &is_closing_;
        draft_.is_overlap_unsafe = &is_overlap_unsafe_;
        part_.buffer.emplace(StateBuffer::Space{[this] { return room_; }, std::filesystem::current_path()});
        DeviceMemory memory;
        plan_copies(part_, {"head", state_}, memory);
    }

    void copy_in_background() {
        BackgroundCopy background(name_, 0, 2);
        background.start(draft_);
        background.confirm();
    }

    // The lender answers whenever the borrower waits.
    PinnableMapping* lend(CopyPlan slice) {
        part_.lender = std::make_shared<SliceLender>(name_, part_.buffer->fd(), slices_of(part_.plan, 2));
        return borrower_.borrow(name_, 1, slice, [this] {
            part_.lender->serve();
            return false;
        });
    }
    [[nodiscard]] CopyPlan second_slice() const {
        return slices_of({{state_}}, 2).back();
    }
    [[nodiscard]] bool still_borrows() {
        borrower_.drop_ended_loans();
        return borrower_.has_loans();
    }

    const std::string name_ = "ddlaunch-overlap-test-" + std::to_string(::getpid());
    const std::string state_ = varied_bytes(4 * kBlock);
    std::uint64_t room_ = 8 * kBlock;
    std::atomic<bool> is_closing_ = false;
    std::atomic<bool> is_overlap_unsafe_ = false;
    SnapshotDraft draft_;
    SnapshotDraft::Part& part_ = draft_.parts[1];
    SliceBorrower borrower_;
};

TEST_F(PlannedDraft, KeepsTheOrderOfWrites) {
    part_.buffer->append("tail");
    part_.expected.push_back({4, state_.size(), sum_of_words(state_)});
    copy_in_background();
    pack_draft(draft_);
    EXPECT_EQ(draft_.failure, "");
    EXPECT_TRUE(part_.buffer->data() == "head" + state_ + "tail");
}

TEST_F(PlannedDraft, FailsIfTheCopyHasSeenAChangeThatWasUndone) {
    copy_in_background();
    part_.buffer->write_at(2 * kBlock, std::string(kBlock, '!'));
    pack_draft(draft_);
    EXPECT_NE(draft_.failure, "");
    EXPECT_TRUE(is_overlap_unsafe_);
}

TEST_F(PlannedDraft, IsCopiedAtOnceAfterItHasMovedToDisk) {
    room_ = 0;
    DeviceMemory memory;
    plan_copies(part_, {state_}, memory);
    EXPECT_FALSE(prepare_background_copy(draft_));
    EXPECT_TRUE(part_.buffer->data() == "head" + state_ + state_);
}

TEST_F(PlannedDraft, ABorrowerKeepsItsPinUntilTheBufferShrinks) {
    for (const bool is_first : {true, false, false}) {
        PinnableMapping* const mapping = lend(second_slice());
        ASSERT_NE(mapping, nullptr);
        EXPECT_EQ(mapping->wants_pin(mapping->begin()), is_first);
        if (is_first) {
            mapping->pin(mapping->begin(), [](std::span<char>) { return nullptr; });
        }
        EXPECT_FALSE(part_.lender->withdraw_offer());
        borrower_.answer(true);
        pack_draft(draft_);
        EXPECT_TRUE(still_borrows());
    }
    part_.buffer->reset();
    ASSERT_TRUE(part_.buffer->extend(3 * kBlock));
    EXPECT_TRUE(still_borrows());
    part_.buffer->seal({1, 1, 1}, 0);
    EXPECT_FALSE(still_borrows());
}

TEST_F(PlannedDraft, ABufferWithAnUnansweredLoanIsNotUsedAgain) {
    ASSERT_NE(lend(second_slice()), nullptr);
    is_closing_ = true;
    pack_draft(draft_);
    EXPECT_NE(draft_.failure, "");
    EXPECT_EQ(part_.buffer->fd(), -1);
    EXPECT_FALSE(still_borrows());
}

TEST_F(PlannedDraft, ASliceThatDoesNotFitIsRefused) {
    EXPECT_THROW(lend({{state_}}), ddlaunch::CheckpointError);
    borrower_.answer(false);
    pack_draft(draft_);
    EXPECT_NE(draft_.failure, "");
}

TEST_F(PlannedDraft, TheLenderCopiesTheSliceOfARankThatHasGivenUp) {
    SliceLender lender(name_, part_.buffer->fd(), slices_of(part_.plan, 2));
    CopyPlan slice = second_slice();
    bool has_asked = false;
    EXPECT_EQ(borrower_.borrow(name_, 1, slice, [&has_asked] { return std::exchange(has_asked, true); }), nullptr);
    EXPECT_TRUE(lender.withdraw_offer());
    EXPECT_TRUE(lender.await_borrowers(is_closing_));
}

}  // namespace
}  // namespace ddl::state
