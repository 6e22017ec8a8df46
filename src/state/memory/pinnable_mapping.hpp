// PinnableMapping is a writable mapping of a state's file. The GPU driver may pin its pages, and the node's other ranks
// may borrow them, that is, map and pin them too.
//
// If the file is truncated while a page is pinned, the driver keeps the old page, and a later copy into it would be
// lost. So this class ends the pins and loans before the file loses such a page. Pages are pinned in ranges called
// pieces, which stay pinned when the file grows. A piece covers only whole blocks, so that a state can vary a little in
// size without being unpinned. Positions count from the start of the file. Only one thread at a time may use an object.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <vector>

namespace ddl::state {

class PinnableMapping {
public:
    static constexpr std::uint64_t kBlockBytes = std::uint64_t{1} << 20U;
    // The most that is pinned in one call. A GPU gets no work while memory is being pinned, at 1 to 8 GB/s. Some Linux
    // kernels also refuse to pin over 2 GB at once.
    static constexpr std::uint64_t kMaxPieceBytes = 64 * kBlockBytes;
    // A callback that pins `pages`. They stay pinned as long as the result lives. It returns null if the driver
    // refuses.
    using Pinner = std::function<std::shared_ptr<void>(std::span<char> pages)>;

    [[nodiscard]] static constexpr std::uint64_t start_of_block(std::uint64_t position) {
        return position - position % kBlockBytes;
    }

    // Maps the file from `begin`, which must be the start of a block, to `end`. On failure it returns null and sets
    // errno.
    [[nodiscard]] static std::unique_ptr<PinnableMapping> open(int file, std::uint64_t begin, std::uint64_t end,
                                                               bool populates);
    PinnableMapping(const PinnableMapping&) = delete;
    PinnableMapping& operator=(const PinnableMapping&) = delete;
    ~PinnableMapping();

    // Adapts the mapping to a new file size. Call it after the file has grown, or before it shrinks. On failure, end()
    // is unchanged and errno is set.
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

    [[nodiscard]] bool wants_pin(std::uint64_t position) const;
    // Pins the piece that contains `position`, for which wants_pin() must hold. The first call may move the mapping.
    void pin(std::uint64_t position, const Pinner& pinner);
    // Returns whether at least one piece is pinned, and the driver has refused none.
    [[nodiscard]] bool is_pinned() const;
    // Returns the next position after `position` at which a pinned piece begins or ends, or at which a future piece
    // may.
    [[nodiscard]] std::uint64_t next_border(std::uint64_t position) const;

    // Keeps `loans` alive in place of the previous value. While that object lives, other processes may keep pages of
    // the file pinned.
    void keep_loans(std::shared_ptr<void> loans) {
        loans_ = std::move(loans);
    }

private:
    struct Piece {
        std::uint64_t begin = 0;
        // The handle is null if the driver has refused to pin this piece. Pinning is then not tried again.
        std::shared_ptr<void> pin;
    };

    PinnableMapping(char* start, std::uint64_t begin, std::uint64_t end, bool is_populated);
    bool remap(std::size_t bytes);

    char* start_;
    const std::uint64_t begin_;
    std::uint64_t end_;
    // The size of the mapping. It reaches past the end of the file, so that the file can grow without moving the
    // mapping.
    std::size_t mapped_bytes_;
    // For each block, whether its pages have been faulted in.
    std::vector<bool> is_populated_;
    // The pinned pieces, keyed by their end positions.
    std::map<std::uint64_t, Piece> pieces_;
    std::shared_ptr<void> loans_;
};

}  // namespace ddl::state
