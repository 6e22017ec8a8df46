#include "run/workers/crash_catcher.hpp"

#include <sys/mman.h>

#include "base/concat.hpp"
#include "os/clock.hpp"
#include "os/module.hpp"
#include "os/wall_clock.hpp"
#include "plan/host_facts.hpp"
#include "stacks/crash_record.hpp"

namespace ddl::run {
namespace {

void preload_shim(os::SpawnRequest& request, const std::string& shim, int record) {
    constexpr std::string_view kPreload = "LD_PRELOAD=";
    auto list =
        std::ranges::find_if(request.environment, [&](const auto& entry) { return entry.starts_with(kPreload); });
    if (shim.empty()) {
        return;
    }
    if (list == request.environment.end()) {
        request.environment.push_back(concat({kPreload, shim}));
    } else {
        *list += ":" + shim;
    }
    struct stat info {};
    ::fstat(record, &info);
    // Ask the shim for line buffering only if LogPump has given the worker a stdout that leads to a log. An inherited
    // stdout may carry data, so it keeps its normal buffering.
    struct stat out {};
    const bool wants_lines = request.standard_out >= 0 && ::fstat(request.standard_out, &out) == 0 &&
                             (S_ISREG(out.st_mode) || S_ISFIFO(out.st_mode));
    request.environment.push_back(
        concat({stacks::kShimVariable, "=", std::to_string(::getpid()), " ", std::to_string(record), " ",
                std::to_string(info.st_ino), " ", std::to_string(wants_lines ? out.st_ino : 0)}));
}

// Returns advice on how to get a stack for a crash that left none. A Python program that aborts needs no advice,
// because its libraries print the reason.
std::string advice_for(stacks::ShimTarget target, int signal) {
    if (target == stacks::ShimTarget::kPython) {
        return signal == SIGABRT
                   ? ""
                   : "to see where it crashes, set PYTHONFAULTHANDLER=1, or pass --crash-stacks=trace for native code";
    }
    return "to see where it crashes, pass --crash-stacks=trace";
}

}  // namespace

// The dynamic loader splits LD_PRELOAD at blanks and colons and expands $ tokens, so such paths are skipped.
std::string preloadable_path(std::string_view module) {
    for (const std::string& folder : os::module_folders()) {
        std::string path = os::path_as_kept(concat({folder, "/", module}));
        if (path.starts_with('/') && path.find_first_of(" :$") == std::string::npos &&
            ::access(path.c_str(), R_OK) == 0) {
            return path;
        }
    }
    return "";
}

const std::string& ShimLookup::path() {
    return path_ ? *path_ : path_.emplace(preloadable_path(kShimModule));
}

stacks::ShimTarget ShimLookup::target_of(const std::vector<std::string>& arguments,
                                         const std::vector<std::string>& environment) {
    const std::string program = arguments.empty() ? "" : arguments.front();
    const std::string folders(plan::lookup(environment, "PATH").value);
    const auto [found, is_new] = targets_.try_emplace({program, folders});
    if (is_new) {
        found->second = stacks::shim_target_in_path(program.c_str(), folders.c_str());
    }
    return found->second;
}

bool needs_terminal(const plan::LaunchPlan& plan, const std::vector<std::string>& environment, ShimLookup& shim) {
    return plan.supervision.crash_stacks != plan::CrashStacks::kOff &&
           shim.target_of(plan.program.argv, environment) == stacks::ShimTarget::kStaticGlibc;
}

CrashCatcher::CrashCatcher(net::Loop& loop, StackReader& reader, ShimLookup& shim, plan::CrashStacks mode,
                           os::SpawnRequest& request)
    : reader_(reader), mode_(mode), target_(shim.target_of(request.arguments, request.environment)), limit_(loop) {
    const bool is_traced = mode == plan::CrashStacks::kTrace;
    const bool loads_shim = mode != plan::CrashStacks::kOff && target_ == stacks::ShimTarget::kLoadsIt;
    if (loads_shim || is_traced) {
        record_.reset(::memfd_create("ddlaunch-crash", MFD_CLOEXEC));
    }
    if (loads_shim) {
        preload_shim(request, shim.path(), is_traced ? -1 : record_.get());
    }
    if (is_traced && record_) {
        request.tracer = reader.spawn_socket();
        request.tracer_tag = record_.get();
    }
}

bool CrashCatcher::has_recent_record() const {
    // An older crash record is ignored, because a script may survive a child's crash and later fail for another reason.
    constexpr auto kRecent = std::chrono::seconds(10);
    struct stat info {};
    return ::fstat(record_.get(), &info) == 0 && info.st_size > 0 &&
           os::wall_now().time_since_epoch() - std::chrono::seconds(info.st_mtim.tv_sec) < kRecent;
}

bool CrashCatcher::has_crashed_after_success() const {
    stacks::CrashRecord record;
    return has_recent_record() && ::pread(record_.get(), &record, sizeof record, 0) == sizeof record &&
           record.is_after_success != 0;
}

void CrashCatcher::add_stack(core::WorkerEnded ended, const std::function<void(core::AgentEvent)>& sink) {
    constexpr auto kLimit = std::chrono::seconds(3);
    constexpr int kShellsOffset = 128;
    const int signal = ended.status - (ended.signalled ? 0 : kShellsOffset);
    const bool is_crash = std::ranges::count(stacks::kCrashSignals, signal) > 0;
    struct stat info {};
    ::fstat(record_.get(), &info);
    const bool has_record = is_crash ? info.st_size > 0 : !ended.signalled && has_recent_record();
    // With --crash-stacks=trace, ask the stack reader even without a record, because it may know why there is none.
    if (!has_record && !(is_crash && mode_ == plan::CrashStacks::kTrace)) {
        ended.stack.source = is_crash && mode_ == plan::CrashStacks::kAuto ? advice_for(target_, signal) : "";
        sink(std::move(ended));
        return;
    }
    stack_.source = "its stack could not be read";
    const auto finish = [this, ended, sink, ended_at = os::now()] {
        limit_.cancel();
        pending_ = {};
        core::WorkerEnded dated = ended;
        dated.stack = stack_;
        dated.error_age = ended.error_age.value_or(Duration::zero()) + (os::now() - ended_at);
        sink(std::move(dated));
    };
    // Resolving source files and line numbers may take too long, so first ask for the function names alone.
    for (const bool with_lines : {false, true}) {
        const stacks::StackRequest request{
            .kind = stacks::StackRequest::Kind::kCrash, .record = record_.get(), .with_lines = with_lines};
        pending_.push_back(reader_.ask(request, [this, finish, is_crash, with_lines](stacks::StackAnswer answer) {
            if (!answer.threads.empty()) {
                stack_ = std::move(answer.threads.front().stack);
                stack_.source = is_crash ? "where it crashed" : "where one of its processes had crashed";
            }
            if (with_lines) {
                finish();
            }
        }));
    }
    limit_.start(pending_.back() ? kLimit : Duration::zero(), finish);
}

}  // namespace ddl::run
