// Estimates how many steps a rank makes per second, from samples of its step number.
//
// run::ProgressWatch owns this class, and takes a sample about once a second and for each status request. The rate is
// the mean of the last 15 to 30 seconds, or the rate of the last step if steps take longer. This class does no I/O.
#pragma once

#include <cstdint>
#include <optional>

#include "base/time.hpp"

namespace ddl::core {

class StepRate {
public:
    void record(std::uint64_t step, Instant now);
    // Returns the rate, or nullopt until two different steps have been seen. The rate falls when the next step is late,
    // and is zero when the rank has stalled.
    [[nodiscard]] std::optional<double> per_second(Instant now) const;

private:
    struct Mark {
        std::uint64_t step = 0;
        Instant first_seen{};
        std::uint64_t count = 0;  // The number of marks that were recorded before this one.
    };

    Mark window_start_;
    Mark next_window_start_;
    std::optional<Mark> last_;
};

}  // namespace ddl::core
