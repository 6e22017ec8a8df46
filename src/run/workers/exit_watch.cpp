#include "run/workers/exit_watch.hpp"

#include <sys/wait.h>

#include <algorithm>
#include <csignal>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/procfs.hpp"

namespace ddl::run {

// A script that goes on to another command had not been dying.
void ExitWatch::look(pid_t worker) {
    const pid_t program = os::program_of(worker);
    if (!os::is_ending(program) && !os::dumps_core(program)) {
        alive_at_ = os::now();
        dying_at_.reset();
    } else if (!dying_at_ || (program != program_ && program != worker)) {
        dying_at_ = os::now();
    }
    program_ = program;
}

// proc(5): field 52 of stat, its last, is the status as waitpid() will give it.
std::optional<os::ExitStatus> ExitWatch::failure_of_wrapped(pid_t worker) const {
    if (!dying_at_ || program_ == worker || os::program_of(worker) != program_) {
        return std::nullopt;
    }
    const std::string stat = os::read_whole("/proc/" + std::to_string(program_) + "/stat").value_or("");
    const auto status = static_cast<int>(parse_integer(trim(stat.substr(stat.rfind(' ') + 1))).value_or(0));
    if (status == 0) {
        return std::nullopt;
    }
    return WIFSIGNALED(status) ? os::ExitStatus{true, WTERMSIG(status)} : os::ExitStatus{false, WEXITSTATUS(status)};
}

// It began between two looks. A crash or a kill is seldom the result of another death, so it gets the earlier time,
// unless it was over so fast that it cannot have been under way for long.
Duration ExitWatch::time_dying(os::ExitStatus status) const {
    if (!dying_at_) {
        return {};
    }
    const Duration seen = os::now() - *dying_at_;
    const bool is_sudden = status.signalled && status.number != SIGABRT;
    return seen + (is_sudden ? std::min<Duration>({seen, *dying_at_ - alive_at_, kLookPause}) : Duration());
}

}  // namespace ddl::run
