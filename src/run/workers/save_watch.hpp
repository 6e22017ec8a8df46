// Finds out whether workers that were asked to end for a restart may still be saving their work.
//
// Driver owns this object. It samples every process in a worker's process group, because a SIGKILL would hit them all,
// and core::SaveSigns judges the samples. It reads /proc for some milliseconds and never sends a signal.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>

#include "core/agent/agent_events.hpp"
#include "core/stacks/save_signs.hpp"

namespace ddl::run {

class SaveWatch {
public:
    [[nodiscard]] core::SavesSeen look(const core::LookForSaves& effect, const std::function<pid_t(int)>& first_group);

private:
    std::map<pid_t, core::SaveSigns> signs_;  // The state of each process that the last look() sampled.
};

}  // namespace ddl::run
