// Several holders of a part write it into one directory. Their bytes differ behind the header, to show who wrote what.
#include "run/snapshots/part_writer.hpp"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/mman.h>

#include <future>
#include <sstream>

#include "os/write_all.hpp"
#include "run/snapshots/striped_file.hpp"
#include "run/snapshots/write_claim.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kStripe = std::size_t{2} << 20U;
constexpr std::size_t kPartBytes = 4 * kStripe;

struct Holder {
    explicit Holder(char data, char header = 'h') : bytes(kPartBytes, data) {
        bytes.replace(0, 64, 64, header);
        EXPECT_EQ(os::write_all(file.get(), bytes), 0);
    }

    std::string bytes;
    os::Fd file{::memfd_create("part", 0)};
};

std::string part_in(const std::string& path) {
    std::ostringstream bytes;
    bytes << std::ifstream(path).rdbuf();
    return bytes.str();
}

void ignore_progress(std::uint64_t /*bytes*/) {
}

class PartWriter : public ::testing::Test {
protected:
    [[nodiscard]] int write(const Holder& holder, const StripedFile::OnProgress& on_progress = ignore_progress) const {
        return write_parts(directory.path(), {{name, holder.file.get()}}, on_progress);
    }
    [[nodiscard]] StripedFile striped(const Holder& holder) const {
        return StripedFile::create_or_join({path, holder.file.get(), kPartBytes}).value();
    }
    // Leaves one stripe done, and half of another written.
    void die_while_writing(const Holder& holder) {
        ASSERT_EQ(claim.acquire(0), 0);
        const auto die = [](std::uint64_t bytes) {
            if (bytes > kStripe) {
                throw std::runtime_error("killed");
            }
        };
        EXPECT_THROW(static_cast<void>(striped(holder).complete(die)), std::runtime_error);
    }
    [[nodiscard]] std::string writers_of_stripes() const {
        const std::string bytes = part_in(path);
        EXPECT_EQ(bytes.find('\0'), std::string::npos);
        std::string writers;
        for (std::size_t end = kStripe; end <= bytes.size(); end += kStripe) {
            writers += bytes[end - 1];
        }
        std::ranges::sort(writers);
        return writers;
    }
    [[nodiscard]] std::ptrdiff_t file_count() const {
        return std::distance(std::filesystem::directory_iterator(directory.path()), {});
    }

    testing::ScratchDirectory directory;
    wire::PartName name{{1, 1, 10, 0, 2, 3, {}, wire::LineageId{7}}, 2};
    std::string path = directory / wire::to_text(name);
    WriteClaim claim{path};  // of a node that the test plays
};

TEST(Stripes, AreAlignedAndFewAtAnySize) {
    for (std::uint64_t bytes = 1; bytes < std::uint64_t{1} << 44U; bytes = 3 * bytes + 1) {
        EXPECT_EQ(stripe_bytes_for(bytes) % (1U << 20U), 0U);
        EXPECT_LT(bytes / stripe_bytes_for(bytes), 512U);
    }
}

TEST_F(PartWriter, ManyNodesLeaveOneWholeFile) {
    const Holder holder('a');
    std::vector<std::future<bool>> nodes(12);
    for (std::future<bool>& node : nodes) {
        node = std::async(std::launch::async,
                          [this, &holder] { return write(holder) == 0 && part_in(path) == holder.bytes; });
    }
    for (std::future<bool>& node : nodes) {
        EXPECT_TRUE(node.get());
    }
    EXPECT_EQ(file_count(), 1);
}

TEST_F(PartWriter, WaitsForAnotherWriterAndWritesItsOtherPartsMeanwhile) {
    const Holder holder('a');
    const wire::PartName own{name.snapshot, 0};
    ASSERT_EQ(claim.acquire(0), 0);
    std::uint64_t reported = 0;
    const auto play_other_node = [this, &reported](std::uint64_t bytes) {
        reported = bytes;
        claim.heartbeat(1000);
        if (bytes == kPartBytes + 1000) {
            std::ofstream(path) << "theirs";
            claim.release();
        }
    };
    EXPECT_EQ(write_parts(directory.path(), {{name, holder.file.get()}, {own, holder.file.get()}}, play_other_node), 0);
    EXPECT_EQ(reported, 2 * kPartBytes);
    EXPECT_TRUE(part_in(path) == "theirs");
    EXPECT_TRUE(part_in(directory / wire::to_text(own)) == holder.bytes);
}

TEST_F(PartWriter, WritesStripesForTheResponsibleNode) {
    const Holder responsible('a');
    ASSERT_EQ(claim.acquire(0), 0);
    StripedFile file = striped(responsible);
    const auto play_other_node = [this, &file](std::uint64_t bytes) {
        claim.heartbeat(0);
        if (bytes == kPartBytes && !std::filesystem::exists(path)) {
            EXPECT_EQ(file.complete(ignore_progress), 0);
            claim.release();
        }
    };
    EXPECT_EQ(write(Holder('b'), play_other_node), 0);
    EXPECT_THAT(writers_of_stripes(), ::testing::EndsWith("bbb")) << "the last one may be written twice";
}

TEST_F(PartWriter, TakesOverFromADeadWriterAndKeepsItsFinishedStripes) {
    die_while_writing(Holder('a'));
    EXPECT_EQ(write(Holder('b')), 0);
    EXPECT_EQ(writers_of_stripes(), "abbb");
    EXPECT_EQ(file_count(), 1);
}

TEST_F(PartWriter, NeverMixesPartsWithDifferentChecksums) {
    die_while_writing(Holder('a', 'x'));
    EXPECT_EQ(write(Holder('b', 'y')), 0);
    EXPECT_EQ(writers_of_stripes(), "bbbb");
    EXPECT_EQ(file_count(), 1);
}

TEST_F(PartWriter, APartThatShrinksGetsNoName) {
    const Holder holder('a');
    const auto shrink = [&holder](std::uint64_t) {
        EXPECT_EQ(::ftruncate(holder.file.get(), 0), 0);
    };
    EXPECT_EQ(striped(holder).complete(shrink), ENODATA);
    EXPECT_EQ(write(holder), ENODATA);
    EXPECT_FALSE(std::filesystem::exists(path));
}

}  // namespace
}  // namespace ddl::run
