// A writable mapping of a state's file, whose pages a GPU's driver may pin and the node's other ranks may borrow.
//
// A pinned page that is cut off the file stays with the driver, and a later copy into it would be lost. So pins and
// loans end here before the file loses such a page. Pages are pinned in pieces, which stay when the file grows. A piece
// has only whole blocks, so that a state can vary a little in size. Positions count from the file's start. One thread
// at a time.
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
    // A GPU gets no work during a pin, which runs at 1 to 8 GB/s. Some kernels also refuse to pin over 2 GB at once.
    static constexpr std::uint64_t kMaxPieceBytes = 64 * kBlockBytes;
    // The pages stay pinned as long as the result lives. Null means that the driver has refused.
    using Pinner = std::function<std::shared_ptr<void>(std::span<char> pages)>;

    [[nodiscard]] static constexpr std::uint64_t start_of_block(std::uint64_t position) {
        return position - position % kBlockBytes;
    }

    // `begin` is the start of a block. Null: errno says why.
    [[nodiscard]] static std::unique_ptr<PinnableMapping> open(int file, std::uint64_t begin, std::uint64_t end,
                                                               bool populates);
    PinnableMapping(const PinnableMapping&) = delete;
    PinnableMapping& operator=(const PinnableMapping&) = delete;
    ~PinnableMapping();

    // Call it after the file has grown, and before it shrinks. If it fails, end() stays and errno says why.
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
    [[nodiscard]] bool is_pinned() const;  // it has pieces, and none was refused
    // Returns the next position at which a piece begins or ends, or may do so later.
    [[nodiscard]] std::uint64_t next_border(std::uint64_t position) const;

    // Other processes may keep the pages pinned as long as `loans` lives. It replaces the earlier ones.
    void keep_loans(std::shared_ptr<void> loans) {
        loans_ = std::move(loans);
    }

private:
    struct Piece {
        std::uint64_t begin = 0;
        std::shared_ptr<void> pin;  // null if the driver has refused, which is not asked again
    };

    PinnableMapping(char* start, std::uint64_t begin, std::uint64_t end, bool is_populated);
    bool remap(std::size_t bytes);

    char* start_;
    const std::uint64_t begin_;
    std::uint64_t end_;
    std::size_t mapped_bytes_;               // reaches past the file's end, so that growth does not move the mapping
    std::vector<bool> is_populated_;         // for each block
    std::map<std::uint64_t, Piece> pieces_;  // by their ends
    std::shared_ptr<void> loans_;
};

}  // namespace ddl::state
