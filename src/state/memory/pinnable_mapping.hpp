// A writable mapping of a state's file, whose pages a GPU's driver may pin and the node's other ranks may borrow.
//
// A pinned page that is cut off the file stays with the driver, and a later copy into it would be lost. So pins and
// loans end here before the file loses such a page or the mapping moves. Only whole blocks are pinned, so that a state
// can vary a little in size. Positions count from the file's start. One thread at a time.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>

namespace ddl::state {

class PinnableMapping {
public:
    static constexpr std::uint64_t kBlockBytes = std::uint64_t{1} << 20U;
    // The pages stay pinned as long as the result lives.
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

    // Starts a new use of the buffer. wants_pin() asks for at most one pin in each use, so that a growing file is not
    // pinned again after every write.
    void begin_use();
    [[nodiscard]] bool wants_pin() const;
    void pin(const Pinner& pinner);
    [[nodiscard]] bool is_pinned() const {
        return pin_ != nullptr;
    }
    [[nodiscard]] std::uint64_t pinned_end() const {  // also if the pinner has failed
        return pinned_end_;
    }
    [[nodiscard]] std::chrono::nanoseconds pin_time() const {  // in this use
        return pin_time_;
    }

    // Other processes may keep the pages pinned as long as `loans` lives. It replaces the earlier ones.
    void keep_loans(std::shared_ptr<void> loans) {
        loans_ = std::move(loans);
    }

private:
    PinnableMapping(char* start, std::uint64_t begin, std::uint64_t end);
    void unpin();

    char* start_;
    const std::uint64_t begin_;
    std::uint64_t end_;
    std::size_t mapped_bytes_;  // up to a block's end, so that a little growth does not move the mapping
    std::uint64_t pinned_end_;
    bool has_pinned_in_use_ = false;
    std::chrono::nanoseconds pin_time_{};
    std::shared_ptr<void> pin_;
    std::shared_ptr<void> loans_;
};

}  // namespace ddl::state
