#include "run/children/children.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include <cerrno>
#include <csignal>
#include <cstring>

#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/fd_pair.hpp"
#include "os/kernel.hpp"
#include "os/procfs.hpp"

namespace ddl::run {
namespace {

// Closes all descriptors of a forked helper except `fd` and `kept`, and points the standard streams at /dev/null.
// Otherwise the helper would keep the agent's output open, and a reader would see no EOF when the agent dies. `fd` is
// moved before the standard streams are replaced, because it may be 0, 1 or 2.
os::Fd close_all_but(os::Fd fd, std::vector<int> kept) {
    constexpr int kPlace = Children::kFirstKept - 1;
    const int first_free = Children::kFirstKept + static_cast<int>(kept.size());
    for (int& one : kept) {
        one = ::fcntl(one, F_DUPFD, first_free);
    }
    ::dup2(fd.release(), kPlace);
    for (int place = Children::kFirstKept; const int one : kept) {
        ::close(place);
        ::dup2(one, place++);
    }
    os::close_from(first_free);
    const int nowhere = ::open("/dev/null", O_RDWR);
    for (int standard = 0; standard < kPlace; ++standard) {
        if (::dup2(nowhere, standard) < 0) {
            ::close(standard);
        }
    }
    if (nowhere > kPlace) {
        ::close(nowhere);
    }
    return os::Fd(kPlace);
}

}  // namespace

Child::~Child() {
    if (!status_) {
        kill(SIGKILL);
        owner_.running_[pid_].handle = nullptr;
    }
}

int Child::exit_fd() const {
    return status_ ? -1 : owner_.running_.at(pid_).pidfd.get();
}

void Child::kill(int signal) const {
    if (!status_) {
        ::kill(pid_, signal);
    }
}

std::optional<os::ExitStatus> Child::wait(Duration limit) {
    if (!status_) {
        owner_.wait(pid_, os::now() + limit);
    }
    return status_;
}

bool Child::wait_or_abandon(Duration limit) {
    if (wait(limit)) {
        return true;
    }
    owner_.running_.erase(pid_);
    status_ = os::ExitStatus();
    return false;
}

Children::Children(net::Loop& loop)
    : loop_(loop),
      inherited_(os::has_children() ? os::children_of(::getpid()) : std::vector<pid_t>()),
      may_get_foreign_orphans_(!inherited_.empty() || ::getpid() == 1) {
    if (may_get_foreign_orphans_) {
        os::mark_descendants();
    }
}

Children::~Children() {
    const Instant deadline = os::now() + std::chrono::seconds(1);
    for (auto next = running_.begin(); next != running_.end();) {
        wait((next++)->first, deadline);
    }
}

std::expected<std::unique_ptr<Child>, os::SpawnFailure> Children::spawn(const os::SpawnRequest& request,
                                                                        OnExit on_exit) {
    auto process = os::spawn(request);
    if (!process) {
        return unexpected(process.error());
    }
    return adopt(std::move(*process), std::move(on_exit));
}

Result<Helper> Children::fork(const char* name, const std::function<void(os::Fd)>& body, OnExit on_exit,
                              const std::vector<int>& kept) {
    Result<os::SocketPair> sockets = os::make_socket_pair(SOCK_SEQPACKET);
    if (!sockets) {
        return unexpected(sockets.error());
    }
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    // The child inherits the blocked signals, so Ctrl-C cannot end it before its work is done.
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    const pid_t pid = ::fork();
    if (pid == 0) {
        ::prctl(PR_SET_NAME, name);
        body(close_all_but(std::move(sockets->theirs), kept));
        ::_exit(0);
    }
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);  // This call preserves the errno of fork().
    sockets->theirs.reset();
    os::Fd pidfd = pid > 0 ? os::watch_child(pid) : os::Fd();
    if (!pidfd) {
        const std::string why = std::strerror(errno);
        if (pid > 0) {
            ::kill(pid, SIGKILL);
        }
        return fail(why);
    }
    return Helper{adopt({pid, std::move(pidfd)}, std::move(on_exit)), std::move(sockets->ours)};
}

std::unique_ptr<Child> Children::adopt(os::Child process, OnExit on_exit) {
    auto child = std::make_unique<Child>(*this, process.pid, std::move(on_exit));
    auto watch = loop_.watch_readable(process.pidfd.get(), [this, pid = process.pid] { on_ended(pid); });
    running_[process.pid] = {child.get(), std::move(process.pidfd), std::move(watch)};
    return child;
}

Child* Children::reap(pid_t pid) {
    const std::optional<os::ExitStatus> status = os::reap(pid);
    if (!status) {
        return nullptr;
    }
    std::erase(inherited_, pid);
    const auto entry = running_.extract(pid);
    Child* const child = entry ? entry.mapped().handle : nullptr;
    if (child != nullptr) {
        child->status_ = status;
    }
    return child;
}

void Children::on_ended(pid_t pid) {
    const auto entry = running_.find(pid);
    if (entry != running_.end() && entry->second.handle != nullptr && entry->second.handle->before_reaping_) {
        entry->second.handle->before_reaping_();
    }
    if (Child* const child = reap(pid); child != nullptr && child->on_exit_) {
        std::exchange(child->on_exit_, nullptr)(child->status_.value_or(os::ExitStatus()));
    }
}

void Children::wait(pid_t pid, Instant deadline) {
    pollfd ended{running_[pid].pidfd.get(), POLLIN, 0};
    while (::poll(&ended, 1, os::milliseconds_until(deadline)) < 0 && errno == EINTR) {
    }
    reap(pid);
}

void Children::reap_ended() {
    while (const std::optional<pid_t> pid = os::ended_child()) {
        on_ended(*pid);
    }
}

int Children::reap_orphans() const {
    return os::reap_strangers(known());
}

std::vector<pid_t> Children::known() const {
    std::vector<pid_t> pids = inherited_;
    for (const auto& [pid, entry] : running_) {
        pids.push_back(pid);
    }
    return pids;
}

}  // namespace ddl::run
