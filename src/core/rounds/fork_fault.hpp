// Decides whether a round may have failed only because its workers were forked from a preloader, a process that has
// imported the program's modules in advance.
//
// RestartPolicy calls this pure function. If the answer is yes, it tries fresh workers without counting a restart. The
// true cause cannot be known, and a wrong yes costs only one slow start, so any early failure of the program gives yes.
#pragma once

#include <vector>

#include "base/job_settings.hpp"
#include "core/rounds/failure_streak.hpp"

namespace ddl::core {

// `deaths` must not be empty, and starts with the death that caused the failure. `now` is when the round was stopped.
[[nodiscard]] bool may_be_fault_of_forks(const std::vector<wire::Death>& deaths, const RoundWork& work,
                                         const JobSettings& rules, Instant now);

}  // namespace ddl::core
