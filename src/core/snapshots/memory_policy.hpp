// Decides how much of a node's memory snapshots may take, and when they must give it back. It does no I/O.
//
// The agent owns the policy, so the program's peak memory use is remembered from round to round. That peak includes the
// program's shared memory, such as pinned buffers. Snapshots must leave room for the peak and for a reserve. The
// reserve is a quarter of the difference between the memory limit and the peak of the program's private memory, and at
// least a tenth of the limit. If several limits apply, the tightest decides.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "base/memory_limit.hpp"
#include "base/time.hpp"
#include "wire/memory_advice.hpp"

namespace ddl::core {

// Returns the bytes that are free now under the tightest limit, less a tenth of that limit. This is the budget for
// state that cannot be moved to disk.
[[nodiscard]] std::uint64_t present_memory_room(std::span<const MemoryLimit> limits);

class MemoryPolicy {
public:
    // A callback that returns how many bytes the snapshots take, if that is known. It is slow, so it is called rarely.
    using CountSnapshots = std::function<std::optional<std::int64_t>()>;

    [[nodiscard]] wire::MemoryAdvice advise(
        std::span<const MemoryLimit> limits, Instant now, const CountSnapshots& count = [] { return std::nullopt; });
    // Records that a worker was killed for lack of memory, which means that its real peak is unknown. If snapshots were
    // large enough to have contributed, they get no memory from now on.
    void on_out_of_memory();

private:
    struct History {
        std::int64_t peak = 0;
        std::int64_t earlier_peak = 0;  // The value that `peak` had at `measured_at`.
        Instant measured_at;
        // How fast `peak` grows, in bytes per second. Memory use that only climbs back to an earlier peak is no growth.
        double growth = 0;

        Instant near_peak_at = measured_at;
        Duration peak_lifetime = std::chrono::minutes(2);

        void add(std::int64_t program_bytes, Instant now);
        void forget_old_peak(std::int64_t program_bytes, std::int64_t negligible_bytes, Instant now);
    };

    // The program's memory use, as counted against one memory limit.
    struct Use {
        History private_memory;
        // The history of private plus shared memory. Shared memory is measured rarely, so only the peak is used.
        History all_memory;
        std::int64_t shared_bytes = 0;
        // The total shared memory, including the snapshots, when `shared_bytes` was last updated.
        std::int64_t all_shared_at_count = 0;

        void update_shared_bytes(const MemoryLimit& limit, const CountSnapshots& count);
    };

    [[nodiscard]] static wire::MemoryAdvice advice_for(const MemoryLimit& limit, const Use& use);

    std::map<std::string, Use> uses_;
    bool has_had_large_snapshots_ = false;
    bool is_memory_denied_ = false;
};

}  // namespace ddl::core
