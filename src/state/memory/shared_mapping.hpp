// SharedMapping is a writable mapping of a state's file. The node's other ranks may borrow its pages, that is, map them
// too.
//
// A borrower would crash if it wrote to a page that the file has lost. So this class ends the loans before the file
// shrinks by a block. Positions count from the start of the file. Only one thread at a time may use an object.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

namespace ddl::state {

class SharedMapping {
public:
    static constexpr std::uint64_t kBlockBytes = std::uint64_t{1} << 20U;

    [[nodiscard]] static constexpr std::uint64_t start_of_block(std::uint64_t position) {
        return position - (position % kBlockBytes);
    }

    // Maps the file from `begin`, which must be the start of a block, to `end`. On failure it returns null and sets
    // errno.
    [[nodiscard]] static std::unique_ptr<SharedMapping> open(int file, std::uint64_t begin, std::uint64_t end,
                                                             bool populates);
    SharedMapping(const SharedMapping&) = delete;
    SharedMapping& operator=(const SharedMapping&) = delete;
    ~SharedMapping();

    // Adapts the mapping to a new file size, which may move it. Call it after the file has grown, or before it shrinks.
    // On failure, end() is unchanged and errno is set.
    void set_end(std::uint64_t end);
    [[nodiscard]] std::uint64_t begin() const {
        return begin_;
    }
    [[nodiscard]] std::uint64_t end() const {
        return end_;
    }
    [[nodiscard]] char* at(std::uint64_t position) const {
        return start_ + (position - begin_);
    }

    // Takes the page faults of a large write in advance, so that the caller can time them. It needs Linux 5.14.
    void populate(std::uint64_t position, std::uint64_t size);

    // Keeps `loans` alive in place of the previous value. While that object lives, other processes may keep pages of
    // the file mapped.
    void keep_loans(std::shared_ptr<void> loans) {
        loans_ = std::move(loans);
    }

private:
    SharedMapping(char* start, std::uint64_t begin, std::uint64_t end, bool is_populated);

    char* start_;
    const std::uint64_t begin_;
    std::uint64_t end_;
    // The size of the mapping. It reaches to the end of a block, so that the file can grow a little without moving it.
    std::size_t mapped_bytes_;
    // For each block, whether its pages have been faulted in.
    std::vector<bool> is_populated_;
    std::shared_ptr<void> loans_;
};

}  // namespace ddl::state
