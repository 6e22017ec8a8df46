#include "run/workers/script_watch.hpp"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <iterator>
#include <utility>
#include <vector>

#include "core/agent/wrapper_script.hpp"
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

std::string name_in_command_line(pid_t pid) {
    const auto read = [](pid_t process) {
        return os::read_whole("/proc/" + std::to_string(process) + "/cmdline").value_or("");
    };
    return core::program_name_in(os::bounded_read(pid, read).value_or(""));
}

// Returns the text of the shell script that the command runs, or "" if it names none.
std::string shell_script_of(const std::vector<std::string>& command, const std::filesystem::path& directory) {
    constexpr std::uintmax_t kLargestScript = 100'000;
    std::string_view before;
    for (const std::string& argument : command) {
        if (before.starts_with('-') && !before.starts_with("--") && before.ends_with('c')) {
            return argument;
        }
        std::error_code error;
        if (std::filesystem::file_size(directory / argument, error) <= kLargestScript) {
            std::string text = os::read_whole((directory / argument).string()).value_or("");
            const std::string first_line = text.substr(0, text.find('\n'));
            if (argument.ends_with(".sh") || before.ends_with("sh") ||
                (first_line.starts_with("#!") && first_line.find("sh") != std::string::npos)) {
                return text;
            }
        }
        before = argument;
    }
    return "";
}

}  // namespace

// A wrapper that has no child at the moment may be about to pass on its program's crash, so nothing is forgotten then.
void ScriptWatch::look(pid_t worker, std::optional<Instant> traceback_at) {
    const pid_t program = os::program_of(worker);
    const std::optional<os::ProcessFacts> facts = os::read_process(program);
    if (!facts || facts->exiting || (program != program_ && os::is_wrapper(program))) {
        return;
    }
    if (std::exchange(command_, facts->command) != facts->command || program != program_) {
        program_name_ = name_in_command_line(program);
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

bool ScriptWatch::has_seen_last_program(const std::vector<std::string>& command, const std::string& directory) const {
    return core::is_last_program(shell_script_of(command, directory), program_name_);
}

bool is_past_its_script(pid_t program) {
    const std::optional<os::ProcessFacts> facts = os::read_process(program);
    if (!facts || !stacks::is_python_interpreter(program)) {
        return false;
    }
    // The stack of a running thread may be read only in part, so two readings must agree.
    std::vector<wire::Frames> threads;
    for (int reading = 0; reading < 2; ++reading) {
        threads = python_threads_of(program);
        if (!core::shows_shutdown(threads, has_dropped_interrupt_handler(*facts))) {
            return false;
        }
    }
    const bool joins = core::joins_at_exit(threads.front());
    threads.erase(threads.begin());
    for (const os::ProcessFacts& child : os::descendants_of(program, {})) {
        std::ranges::move(python_threads_of(child.pid), std::back_inserter(threads));
    }
    const auto may_train = [script = name_in_command_line(program)](const wire::Frames& frames) {
        return core::may_train(frames, script);
    };
    return !core::any_waits_for_ranks(threads) && !(joins && std::ranges::any_of(threads, may_train));
}

}  // namespace ddl::run
