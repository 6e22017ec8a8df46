#include "run/workers/script_watch.hpp"

#include <algorithm>
#include <csignal>
#include <utility>
#include <vector>

#include "core/rounds/first_cause.hpp"
#include "core/stacks/shutdown.hpp"
#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

// Python ignores SIGXFSZ from the moment at which it installs its handlers, and never undoes that.
bool has_dropped_interrupt_handler(const os::ProcessFacts& python) {
    const auto ignores = [&python](int signal) {
        return (python.ignored_signals >> (signal - 1) & 1U) != 0;
    };
    return ignores(SIGXFSZ) && !ignores(SIGINT) && !os::catches(python.pid, SIGINT);
}

std::optional<bool> is_in_its_script(pid_t program) {
    return os::bounded_read(program, stacks::is_in_main_module).value_or(std::nullopt);
}

std::vector<wire::Frames> python_threads_of(pid_t pid) {
    const auto read = [](pid_t process) {
        const std::optional<stacks::PythonProcess> python = stacks::PythonProcess::open(process);
        return python ? python->all_stacks() : std::vector<wire::Frames>();
    };
    return os::bounded_read(pid, read).value_or(std::vector<wire::Frames>());
}

}  // namespace

// A wrapper that has no child at the moment may be about to pass on its program's crash, so nothing is forgotten then.
void ScriptWatch::look(pid_t worker, std::optional<Instant> traceback_at) {
    const pid_t program = os::program_of(worker);
    const std::optional<os::ProcessFacts> facts = os::read_process(program);
    if (!facts || facts->exiting || (program != program_ && os::is_wrapper(program))) {
        return;
    }
    if (std::exchange(program_, program) != program) {
        has_script_removed_handler_ = false;
    }
    python_name_ = stacks::is_python_interpreter(program) ? facts->command : "";
    was_finalizing_ = false;
    if (python_name_.empty()) {
        return;
    }
    if (!has_script_removed_handler_ && has_dropped_interrupt_handler(*facts)) {
        const std::optional<bool> is_in_script = is_in_its_script(program);
        has_script_removed_handler_ = is_in_script.value_or(!os::is_dying(program));
        was_finalizing_ = !has_script_removed_handler_;
    }
    const Instant now = os::now();
    if (traceback_at && *traceback_at > traceback_checked_at_ && now - *traceback_at > core::kSlowestTidying) {
        traceback_checked_at_ = now;
        ran_on_at_ = is_in_its_script(program).value_or(false) ? now : ran_on_at_;
    }
}

void ScriptWatch::look_at_zombie(pid_t worker) {
    const std::optional<os::ProcessFacts> facts = os::read_process(worker);
    if (facts && (program_ == worker || program_ == 0)) {
        const bool is_python = facts->command == python_name_ || facts->command.starts_with("python");
        was_finalizing_ = is_python && !has_script_removed_handler_ && has_dropped_interrupt_handler(*facts);
    }
}

std::optional<Duration> ScriptWatch::time_since_caught_error() const {
    return ran_on_at_ ? std::optional(os::now() - *ran_on_at_) : std::nullopt;
}

bool is_past_its_script(pid_t program) {
    const std::optional<os::ProcessFacts> facts = os::read_process(program);
    if (!facts || !stacks::is_python_interpreter(program)) {
        return false;
    }
    // The stack of a running thread may be read only in part, so two readings must agree.
    for (int reading = 0; reading < 2; ++reading) {
        if (!core::shows_shutdown(python_threads_of(program), has_dropped_interrupt_handler(*facts))) {
            return false;
        }
    }
    return std::ranges::none_of(os::descendants_of(program, {}), [](const os::ProcessFacts& child) {
        return core::any_waits_for_ranks(python_threads_of(child.pid));
    });
}

}  // namespace ddl::run
