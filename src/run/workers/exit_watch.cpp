#include "run/workers/exit_watch.hpp"

#include <algorithm>
#include <csignal>

#include "os/clock.hpp"
#include "os/family.hpp"

namespace ddl::run {

// A script that goes on to another command had not been dying.
void ExitWatch::look(pid_t worker) {
    const pid_t program = os::program_of(worker);
    if (!os::is_dying(program)) {
        alive_at_ = os::now();
        dying_at_.reset();
    } else if (!dying_at_ || (program != program_ && program != worker)) {
        dying_at_ = os::now();
    }
    program_ = program;
}

std::optional<os::ExitStatus> ExitWatch::failure_of_wrapped(pid_t worker) const {
    if (!dying_at_ || program_ == worker || os::program_of(worker) != program_) {
        return std::nullopt;
    }
    return os::pending_failure(program_);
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
