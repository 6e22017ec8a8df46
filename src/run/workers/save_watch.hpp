// Finds out whether workers that were asked to end for a restart may still be saving their work.
//
// Owned by Driver. It samples every process in a worker's process group, since that is what a SIGKILL would hit, and
// leaves the judgement to core::SaveSigns. Reads /proc for some milliseconds; never signals.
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
    std::map<pid_t, core::SaveSigns> signs_;  // of the processes in the last look
};

}  // namespace ddl::run
