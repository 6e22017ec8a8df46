// Decides which of the nodes that hold a part, and share a directory, is responsible for the part's file.
//
// The node that creates PART.partial-claim0 is; O_EXCL is atomic on NFS since version 3. It keeps rewriting the claim
// with its progress. When that stops, the others compete for claim 1, and so on. A claim only saves work: two nodes
// that both take themselves for responsible still produce a correct file. Used by write_parts(). All calls block.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace ddl::run {

inline constexpr char kClaimSuffix[] = ".partial-claim";

struct ClaimState {
    std::uint64_t writer = 0;  // differs from one holder of the claim to the next; 0: it has written nothing yet
    std::uint64_t heartbeats = 0;
    std::uint64_t done_bytes = 0;
    std::uint64_t agent = 0;  // DiskJob::agent; 0 in the claims of release 0.4.0

    friend bool operator==(const ClaimState&, const ClaimState&) = default;
};

class WriteClaim {
public:
    explicit WriteClaim(std::string part_path, std::uint64_t agent = 0)
        : part_path_(std::move(part_path)), agent_(agent) {
    }

    [[nodiscard]] int acquire(unsigned attempt);  // 0 or errno; EEXIST: another node has it
    void release();
    void heartbeat(std::uint64_t done_bytes);  // from any thread; does nothing unless the claim is held

    [[nodiscard]] std::optional<ClaimState> read(unsigned attempt) const;  // nullopt: nobody has it
    [[nodiscard]] bool is_of_this_agent() const;  // one of its processes has claimed the part, and no node took over

private:
    [[nodiscard]] std::string path_of(unsigned attempt) const;
    void store(int file) const;

    const std::string part_path_;
    const std::uint64_t agent_;
    std::mutex mutex_;       // for what follows
    std::string held_path_;  // empty: no claim is held
    ClaimState state_;
};

}  // namespace ddl::run
