#include "run/mpi/mpi_watch.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "os/helper_process.hpp"
#include "os/kernel.hpp"
#include "run/mpi/mpi_scan.hpp"

namespace ddl::run {

MpiWatch::MpiWatch(net::Loop& loop, const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
                   std::function<void(const std::string&)> warn)
    : warn_(std::move(warn)), is_served_(plan.mpi.served()) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        return;
    }
    os::Fd ours(ends[0]);
    os::Fd theirs(ends[1]);
    pid_ = os::fork_helper();
    if (pid_ == 0) {
        ::prctl(PR_SET_NAME, "ddl-mpi-watch");
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        // The agent's own launcher can join one worker of each node, but takes several for the same rank.
        const bool is_shared = plan.workers > 1 && !is_served_;
        scan_for_mpi(os::keep_only(std::move(theirs)), is_shared ? inherited : std::vector<std::string>());
        ::_exit(0);
    }
    if (pid_ > 0) {
        pidfd_ = os::watch_child(pid_);
        socket_ = std::move(ours);
        watch_ = loop.watch_readable(socket_.get(), [this] { drain(); });
    }
}

MpiWatch::~MpiWatch() {
    end_helper();
}

void MpiWatch::begin_round(int world_size) {
    world_size_ = world_size;
    warn_if_found();
}

void MpiWatch::add_worker(pid_t worker) {
    if (socket_) {
        ::send(socket_.get(), &worker, sizeof worker, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
}

// An error is no end: if the helper leaves a pid unread, ECONNRESET comes before its answer.
void MpiWatch::drain() {
    std::array<char, 128> name{};
    const ssize_t count = socket_ ? ::recv(socket_.get(), name.data(), name.size(), MSG_DONTWAIT) : -1;
    if (count > 0) {
        found_ = printable({name.data(), static_cast<std::size_t>(count)});
        warn_if_found();
    } else if (count == 0) {
        end_helper();
    }
}

void MpiWatch::end_helper() {
    watch_.reset();
    socket_.reset();
    if (pid_ > 0) {
        os::await_helper(std::exchange(pid_, -1), pidfd_, os::OnTimeout::kKill);
    }
}

void MpiWatch::warn_if_found() {
    if (world_size_ > 1 && !found_.empty()) {
        const char* const remedy = is_served_ ? "its wrapper must pass on the variables that --mpi sets"
                                              : "add --mpi=on to join them, or --mpi=off to silence this";
        warn_(std::exchange(found_, "") + " has started MPI on its own, so the " + std::to_string(world_size_) +
              " workers do not form one MPI world; " + remedy);
    }
}

}  // namespace ddl::run
