// The parts of a transfer between GPU and host that need no GPU: slots, threads, pages, and the room for a copy.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <random>

#include "state/io/threads.hpp"
#include "state/memory/gpu_copy.hpp"
#include "state/memory/pages.hpp"
#include "state/memory/pinned_ring.hpp"

namespace ddl::state {
namespace {

constexpr std::uint64_t kMebibyte = std::uint64_t{1} << 20U;
constexpr std::uint64_t kGibibyte = std::uint64_t{1} << 30U;

// Returns how many bytes of each buffer the loads cover, after checking that no segments overlap or leave a gap.
std::vector<std::size_t> covered_by(const std::vector<SlotLoad>& loads, std::size_t buffers) {
    std::vector<std::size_t> covered(buffers);
    for (const SlotLoad& load : loads) {
        std::size_t used = 0;
        for (const SlotSegment& segment : load) {
            EXPECT_TRUE(segment.offset == covered[segment.buffer] && segment.offset % 32 == 0);
            EXPECT_GE(segment.offset_in_slot, used);
            covered[segment.buffer] += segment.size;
            used = segment.offset_in_slot + segment.size;
        }
        EXPECT_TRUE(used > 0 && used <= kSlotBytes);
    }
    return covered;
}

TEST(PinnedRing, SlotsHoldEachByteOnceAndSplitNoElement) {
    const std::string memory(3 * kSlotBytes, '.');
    for (unsigned seed = 0; seed < 50; ++seed) {
        std::mt19937 chance(seed);
        std::vector<ByteCopy> copies;
        std::vector<std::size_t> sizes;
        for (int buffer = 0; buffer < 20; ++buffer) {
            sizes.push_back((chance() % memory.size()) >> (chance() % 25));
            copies.push_back({.from = std::string_view(memory).substr(0, sizes.back())});
        }
        EXPECT_EQ(covered_by(pack_into_slots(copies), copies.size()), sizes) << seed;
    }
}

TEST(PinnedRing, ManySamplesShareOneSlot) {
    EXPECT_THAT(pack_into_slots(std::vector<ByteCopy>(4096, {.from = "sample"})), ::testing::SizeIs(1));
}

TEST(SharedTasks, EachIsTakenOnce) {
    std::vector<std::atomic<int>> taken(1000);
    share_tasks(taken.size(), 8, [&taken](const NextTask& next) {
        while (const auto task = next()) {
            ++taken[*task];
        }
    });
    EXPECT_TRUE(std::ranges::all_of(taken, [](const auto& count) { return count == 1; }));
}

TEST(SharedTasks, AFailureEndsTheOthersAndIsThrown) {
    const auto fail_once = [](const NextTask& next) {
        while (const auto task = next()) {
            if (*task == 5) {
                throw std::length_error("task 5");
            }
        }
    };
    EXPECT_THROW(share_tasks(SIZE_MAX, 8, fail_once), std::length_error);
}

TEST(Pages, AllocatingKeepsTheBytesThatAreThere) {
    const os::Fd file(::memfd_create("pages", MFD_CLOEXEC));
    const std::size_t size = (3 * kHugePageBytes) + 5;
    ASSERT_EQ(::pwrite(file.get(), "kept", 4, kHugePageBytes + 9000), 4);
    EXPECT_GT(bytes_without_pages(file.get()), 0U);
    ASSERT_TRUE(allocate_pages(file.get(), 0, size));
    EXPECT_EQ(bytes_without_pages(file.get()), 0U);
    const Mapping mapping(map_pages(file.get(), 0, size, MAP_SHARED), Unmap{size});
    std::string expected(size, '\0');
    EXPECT_TRUE(std::string_view(mapping.get(), size) == expected.replace(kHugePageBytes + 9000, 4, "kept"));
}

TEST(Pages, AMappingStaysAlignedWithItsFileAsItGrows) {
    const os::Fd file(::memfd_create("pages", MFD_CLOEXEC));
    ASSERT_TRUE(allocate_pages(file.get(), 0, 9 * kMebibyte));
    const auto mapping = SharedMapping::open(file.get(), kMebibyte, 2 * kMebibyte, false);
    *mapping->at(kMebibyte) = 'x';
    for (const std::uint64_t end : {2 * kMebibyte, 4 * kMebibyte, 9 * kMebibyte}) {
        mapping->set_end(end);
        EXPECT_EQ(reinterpret_cast<std::uintptr_t>(mapping->at(kMebibyte)) % kHugePageBytes, kMebibyte);
        EXPECT_EQ(*mapping->at(kMebibyte), 'x');
    }
}

TEST(Pages, ABufferLeavesThemToTheCallerOnlyIfAllRanksHaveRoom) {
    for (const int ranks : {2, 3}) {
        StateBuffer buffer({.memory_room = [] {
            return 20 * kMebibyte;
        }});
        ASSERT_TRUE(buffer.extend_without_pages(8 * kMebibyte, ranks));
        EXPECT_EQ(bytes_without_pages(buffer.fd()) > 0, ranks == 2);
        EXPECT_EQ(buffer.size(), 8 * kMebibyte);
    }
}

TEST(Pages, ABufferThatMovesToDiskDoesNotAllocateThem) {
    std::uint64_t room = 20 * kMebibyte;
    StateBuffer buffer({.memory_room = [&room] { return room; }, .overflow = std::filesystem::current_path()});
    buffer.append("head");
    ASSERT_TRUE(buffer.extend_without_pages(8 * kMebibyte, 1));
    const os::Fd in_memory(::dup(buffer.fd()));
    // The seals keep the file's pages, so that they can be counted after the move.
    ASSERT_EQ(::fcntl(in_memory.get(), F_ADD_SEALS, F_SEAL_SHRINK), 0);
    room = 0;
    buffer.append("tail");
    EXPECT_TRUE(buffer.is_on_disk() && buffer.data() == "head" + std::string(8 * kMebibyte, '\0') + "tail");
    EXPECT_GT(bytes_without_pages(in_memory.get()), 4 * kMebibyte);
}

TEST(GpuCopy, LeavesRoomForOthersAndIsNotMadeOfASmallState) {
    EXPECT_TRUE(has_room_for_gpu_copy(16 * kGibibyte, 21 * kGibibyte, 80 * kGibibyte));
    EXPECT_FALSE(has_room_for_gpu_copy(16 * kGibibyte, 20 * kGibibyte, 80 * kGibibyte));
    EXPECT_TRUE(has_room_for_gpu_copy(kGibibyte, 3 * kGibibyte, 8 * kGibibyte));
    EXPECT_FALSE(has_room_for_gpu_copy(kGibibyte, 2 * kGibibyte, 8 * kGibibyte));
    EXPECT_FALSE(has_room_for_gpu_copy(kMebibyte, 80 * kGibibyte, 80 * kGibibyte));
}

}  // namespace
}  // namespace ddl::state
