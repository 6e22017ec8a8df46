// Arranges for one worker to leave a record if it crashes, and makes a stack of that record.
//
// Owned by Workers, one for each worker. By default the shim (src/modules/shim.cpp) is preloaded where
// that is harmless; with --crash-stacks=trace the stack reader follows the worker instead. Never blocks.
#pragma once

#include <functional>
#include <map>

#include "core/agent/agent.hpp"
#include "plan/launch_plan.hpp"
#include "run/workers/stack_reader.hpp"
#include "stacks/shim_target.hpp"

namespace ddl::run {

// The path of one of our modules for LD_PRELOAD. Empty if it is missing, or if that list cannot name it.
[[nodiscard]] std::string preloadable_path(std::string_view module);

// Where the shim is, and which programs can load it. Each file is read once, so a round needs a new object.
class ShimLookup {
public:
    [[nodiscard]] const std::string& path();  // empty if there is none that the loader could take
    [[nodiscard]] stacks::ShimTarget target_of(const std::vector<std::string>& arguments,
                                               const std::vector<std::string>& environment);

private:
    std::optional<std::string> path_;
    std::map<std::pair<std::string, std::string>, stacks::ShimTarget> targets_;  // by program and PATH
};

// A static program cannot load the shim, and its stdio writes whole lines at once only to a terminal.
[[nodiscard]] bool needs_terminal(const plan::LaunchPlan& plan, const std::vector<std::string>& environment,
                                  ShimLookup& shim);

class CrashCatcher {
public:
    // Changes `request`, which must be spawned next.
    CrashCatcher(net::Loop& loop, StackReader& reader, ShimLookup& shim, plan::CrashStacks mode,
                 os::SpawnRequest& request);

    // Passes on the end of a worker that has failed: at once, or within 3 s if it has left a record. `sink` may destroy
    // this object.
    void add_stack(core::WorkerEnded ended, const std::function<void(core::AgentEvent)>& sink);

private:
    StackReader& reader_;
    plan::CrashStacks mode_;
    stacks::ShimTarget target_;
    os::Fd record_;
    wire::Stack stack_;
    std::vector<StackReader::Pending> pending_;
    net::Timer limit_;
};

}  // namespace ddl::run
