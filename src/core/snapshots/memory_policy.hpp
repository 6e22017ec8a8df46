// Decides how much of a node's memory snapshots may take, and when they must give it back. Pure.
//
// The agent owns it, so it remembers the program's peak from round to round. That peak includes the program's
// shared memory, such as pinned buffers. Snapshots leave room for it and a reserve: a quarter of what the private peak
// leaves, and at least a tenth of the limit. The tightest limit decides.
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

// What is free now, less a tenth of the limit. For state that has no disk to go to, such as that of keep().
[[nodiscard]] std::uint64_t present_memory_room(std::span<const MemoryLimit> limits);

class MemoryPolicy {
public:
    // Returns the bytes that snapshots take, if that is known. It is slow, and so is called rarely.
    using CountSnapshots = std::function<std::optional<std::int64_t>()>;

    [[nodiscard]] wire::MemoryAdvice advise(
        std::span<const MemoryLimit> limits, Instant now, const CountSnapshots& count = [] { return std::nullopt; });
    // A worker was killed for lack of memory, so its peak is unknown. If snapshots may have had a share in that, they
    // get no more memory.
    void on_out_of_memory();

private:
    struct History {
        std::int64_t peak = 0;
        std::int64_t earlier_peak = 0;  // at `measured_at`
        Instant measured_at;
        double growth = 0;  // of the peak, in bytes per second; a use that only returns to its peak has none

        Instant near_peak_at = measured_at;
        Duration peak_lifetime = std::chrono::minutes(2);

        void add(std::int64_t program_bytes, Instant now);
        void forget_old_peak(std::int64_t program_bytes, std::int64_t negligible_bytes, Instant now);
    };

    // The program's use of one limit.
    struct Use {
        History private_memory;
        History all_memory;  // includes shared memory, which is counted rarely, so only its peak is used
        std::int64_t shared_bytes = 0;
        std::int64_t all_shared_at_count = 0;  // includes the snapshots' memory

        void update_shared_bytes(const MemoryLimit& limit, const CountSnapshots& count);
    };

    [[nodiscard]] static wire::MemoryAdvice advice_for(const MemoryLimit& limit, const Use& use);

    std::map<std::string, Use> uses_;
    bool has_had_large_snapshots_ = false;
    bool is_memory_denied_ = false;
};

}  // namespace ddl::core
