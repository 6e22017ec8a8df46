// Leads the coordinator's check of whether a slow rank or the data loader holds up the job, and writes its findings.
//
// run::PaceWatch owns this class, which does no I/O. All nodes first sample their ranks for 15 s, and most checks of a
// healthy job end there. Otherwise they sample for a minute in all. A loss is reported only if the whole minute proves
// it and the last 20 s still show it, so that a warm-up which has ended raises no warning.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/live/findings.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

class PaceCheck {
public:
    // After `delay`, the coordinator asks all nodes to sample for `window`, or to report on the past `window`.
    struct Request {
        Duration delay{};
        Duration window{};
        bool fetches = false;
    };

    void begin(std::uint64_t generation) {
        generation_ = generation;
        step_ = 0;
    }
    void stop() {
        step_ = SIZE_MAX;
    }
    // Returns the next request, or nullopt if the check has ended.
    [[nodiscard]] std::optional<Request> request() const;
    // Takes the answer to that request, and returns the findings that are to be reported or taken back.
    [[nodiscard]] std::vector<wire::FindingNote> on_answer(const wire::JobStatus& status, const JobFindings& known);

private:
    std::uint64_t generation_ = 0;
    std::size_t step_ = SIZE_MAX;
    wire::Diagnosis lately_;
    std::vector<int> named_ranks_;  // The slow ranks that the user was told of.
};

[[nodiscard]] bool has_pace_finding(const JobFindings& known);

}  // namespace ddl::core
