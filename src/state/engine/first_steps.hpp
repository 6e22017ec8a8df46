// Decides when the first steps of a launch are over. During those steps, a set-up that could not resume ends the job,
// since that costs little. Afterwards it only gets a warning.
//
// This class does no I/O. refusal.cpp holds the process's only instance, which counts the steps of all its trainings.
#pragma once

#include <chrono>
#include <optional>

#include "base/time.hpp"

namespace ddl::state {

class FirstSteps {
public:
    static constexpr int kMaxSteps = 10;
    // Slow steps count as first steps only for this time, but three are needed to see which state changes.
    static constexpr std::chrono::minutes kMaxTime{10};
    static constexpr int kMinSteps = 3;

    void on_step(Instant now) {
        first_ = first_.value_or(now);
        ++steps_;
        are_over_ = are_over_ || steps_ >= kMaxSteps || (steps_ >= kMinSteps && now - *first_ >= kMaxTime);
    }
    [[nodiscard]] bool are_over() const {
        return are_over_;
    }

private:
    std::optional<Instant> first_;
    int steps_ = 0;
    bool are_over_ = false;
};

}  // namespace ddl::state
