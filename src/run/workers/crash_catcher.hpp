// Makes one worker leave a crash record if it crashes, and turns that record into a stack trace.
//
// Workers owns one CrashCatcher for each worker. By default, the shim library (src/modules/shim.cpp), which writes the
// record, is added to LD_PRELOAD where that is harmless. With --crash-stacks=trace, the stack reader process traces the
// worker instead. This class never blocks.
#pragma once

#include <functional>
#include <map>

#include "core/agent/agent.hpp"
#include "plan/launch_plan.hpp"
#include "run/workers/stack_reader.hpp"
#include "stacks/shim_target.hpp"

namespace ddl::run {

inline constexpr char kShimModule[] = "ddlaunch-shim.so";

// Returns the path of one of ddlaunch's shared libraries, for use in LD_PRELOAD. Returns "" if the library is missing,
// or if its path has characters that LD_PRELOAD cannot hold.
[[nodiscard]] std::string preloadable_path(std::string_view module);

// Finds the shim library, and determines which programs can load it. Results are cached and the files may change, so
// each round needs a new object.
class ShimLookup {
public:
    // Returns the shim's path, or "" if there is no shim that can be preloaded.
    [[nodiscard]] const std::string& path();
    [[nodiscard]] stacks::ShimTarget target_of(const std::vector<std::string>& arguments,
                                               const std::vector<std::string>& environment);

private:
    std::optional<std::string> path_;
    // The key is the program and the value of PATH.
    std::map<std::pair<std::string, std::string>, stacks::ShimTarget> targets_;
};

// Whether the program needs a pseudo-terminal to get line-buffered output. That is so for a statically linked program:
// it cannot load the shim, which turns on line buffering, and its stdio is line-buffered only on a terminal.
[[nodiscard]] bool needs_terminal(const plan::LaunchPlan& plan, const std::vector<std::string>& environment,
                                  ShimLookup& shim);

class CrashCatcher {
public:
    // Adds the shim or the tracer to `request`. The caller must spawn that request next.
    CrashCatcher(net::Loop& loop, StackReader& reader, ShimLookup& shim, plan::CrashStacks mode,
                 os::SpawnRequest& request);

    // Whether one of the worker's processes has crashed in the last seconds.
    [[nodiscard]] bool has_recent_record() const;
    // Whether that process had already begun to exit with code 0, so that an exit handler or a destructor has crashed.
    [[nodiscard]] bool has_crashed_after_success() const;

    // Adds the crash stack to a failed worker's `ended` event, and passes the event to `sink`. That happens at once, or
    // within 3 s if a crash record must be read. `sink` may destroy this object.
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
