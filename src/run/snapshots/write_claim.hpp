// Decides which node writes a part's file, when several nodes hold the part and share the directory.
//
// The node that creates the claim file PART.partial-claim0 is responsible; O_EXCL is atomic on NFS since version 3.
// That node keeps rewriting the claim file with its progress. If the updates stop, the other nodes compete for
// PART.partial-claim1, and so on. A claim only saves work: if two nodes both consider themselves responsible, they
// still produce a correct file. write_parts() uses this class. All calls block.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace ddl::run {

inline constexpr char kClaimSuffix[] = ".partial-claim";

struct ClaimState {
    // Identifies the holder of the claim, and differs for each new holder. 0 if the claim file is still empty.
    std::uint64_t writer = 0;
    std::uint64_t heartbeats = 0;
    std::uint64_t done_bytes = 0;
    // The id of the holder's agent (DiskJob::agent).
    std::uint64_t agent = 0;

    friend bool operator==(const ClaimState&, const ClaimState&) = default;
};

class WriteClaim {
public:
    explicit WriteClaim(std::string part_path, std::uint64_t agent = 0)
        : part_path_(std::move(part_path)), agent_(agent) {
    }

    // Tries to create claim number `attempt`. Returns 0 or errno; EEXIST means that another node holds the claim.
    [[nodiscard]] int acquire(unsigned attempt);
    void release();
    // Writes the progress to the claim file, if the claim is held. Any thread may call this.
    void heartbeat(std::uint64_t done_bytes);

    // Reads claim number `attempt`. Returns nullopt if no node holds it.
    [[nodiscard]] std::optional<ClaimState> read(unsigned attempt) const;
    // Whether a helper process of this agent has claimed the part, and no other node has taken over since.
    [[nodiscard]] bool is_of_this_agent() const;

private:
    [[nodiscard]] std::string path_of(unsigned attempt) const;
    void store(int file) const;

    const std::string part_path_;
    const std::uint64_t agent_;
    std::mutex mutex_;       // Guards held_path_ and state_.
    std::string held_path_;  // Empty while no claim is held.
    ClaimState state_;
};

}  // namespace ddl::run
