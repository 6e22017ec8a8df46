#include "run/workers/exit_watch.hpp"

#include <algorithm>
#include <csignal>

#include "os/clock.hpp"
#include "os/family.hpp"

namespace ddl::run {

// If a wrapper script goes on to another command, only its previous command was exiting, so dying_at_ is reset.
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

// The worker began to die at some time between two calls of look(). A crash or a kill is seldom caused by another
// worker's death, so it is dated to the earlier call, which favours it as the first cause. The added time is at most
// the observed time, because a death that ended quickly cannot have been under way for long.
Duration ExitWatch::time_dying(os::ExitStatus status) const {
    if (!dying_at_) {
        return {};
    }
    const Duration seen = os::now() - *dying_at_;
    const bool is_sudden = status.signalled && status.number != SIGABRT;
    return seen + (is_sudden ? std::min<Duration>({seen, *dying_at_ - alive_at_, kLookPause}) : Duration());
}

}  // namespace ddl::run
