// How many steps a rank does in a second, judged by the step numbers that it has been seen at.
//
// Owned by run::ProgressWatch, which looks about once a second and for each status. Pure. The rate is the mean of
// the last 15 to 30 seconds, or that of the last step if steps take longer.
#pragma once

#include <cstdint>
#include <optional>

#include "base/time.hpp"

namespace ddl::core {

class StepRate {
public:
    void record(std::uint64_t step, Instant now);
    // Unset until two steps have been seen. It falls when the next step is late, and is zero when the rank stands
    // still.
    [[nodiscard]] std::optional<double> per_second(Instant now) const;

private:
    struct Mark {
        std::uint64_t step = 0;
        Instant first_seen{};
        std::uint64_t count = 0;  // how many marks were recorded before this one
    };

    Mark window_start_;
    Mark next_window_start_;
    std::optional<Mark> last_;
};

}  // namespace ddl::core
