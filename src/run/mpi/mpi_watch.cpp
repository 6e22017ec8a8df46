#include "run/mpi/mpi_watch.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "run/mpi/mpi_scan.hpp"

namespace ddl::run {

MpiWatch::MpiWatch(Children& children, const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
                   std::function<void(const std::string&)> warn)
    : children_(children), warn_(std::move(warn)), is_served_(plan.mpi.served()), start_(children.loop()) {
    // The agent's own launcher can join one worker of each node, but takes several for the same rank.
    if (plan.workers > 1 && !is_served_) {
        ignored_ = inherited;
    }
}

void MpiWatch::start_helper() {
    Result<Helper> helper = children_.fork("ddl-mpi-watch", [this](const os::Fd& socket) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        scan_for_mpi(socket, *early_workers_, ignored_);
    });
    early_workers_.reset();
    if (helper) {
        helper_ = std::move(*helper);
        watch_ = children_.loop().watch_readable(helper_.socket.get(), [this] { drain(); });
    }
}

void MpiWatch::begin_round(int world_size) {
    world_size_ = world_size;
    warn_if_found();
}

void MpiWatch::add_worker(pid_t worker) {
    // Workers should not wait for a fork, and none has loaded and started MPI so soon.
    constexpr std::chrono::milliseconds kFirstScan(3);
    if (early_workers_) {
        early_workers_->push_back(worker);
        start_.start(kFirstScan, [this] { start_helper(); });
    } else if (helper_.socket) {
        ::send(helper_.socket.get(), &worker, sizeof worker, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
}

// An error is no end: if the helper leaves a pid unread, ECONNRESET comes before its answer.
void MpiWatch::drain() {
    std::array<char, 128> name{};
    const ssize_t count = helper_.socket ? ::recv(helper_.socket.get(), name.data(), name.size(), MSG_DONTWAIT) : -1;
    if (count > 0) {
        found_ = printable({name.data(), static_cast<std::size_t>(count)});
        warn_if_found();
    } else if (count == 0) {
        watch_.reset();
        helper_ = {};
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
