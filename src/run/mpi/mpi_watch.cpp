#include "run/mpi/mpi_watch.hpp"

#include <utility>

#include "base/text.hpp"
#include "run/mpi/mpi_scan.hpp"

namespace ddl::run {

MpiWatch::MpiWatch(Children& children, const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
                   Report report)
    : report_(std::move(report)),
      is_served_(plan.mpi.served()),
      start_(children.loop()),
      helper_(children, [this](std::string_view name) {
          found_ = printable(name);
          report_if_found();
      }) {
    // An MPI launcher that started this agent can serve one worker per node, but would give several workers the same
    // rank. With several workers, its inherited variables therefore do not count as a launcher.
    if (plan.workers > 1 && !is_served_) {
        ignored_ = inherited;
    }
    // In a large job, fork the helper now. A coordinator needs about 30 KiB per node, and a helper that is forked after
    // the nodes have joined would keep a copy of that memory.
    constexpr int kMaxNodesForLateFork = 100;
    if (plan.rendezvous.max_nodes > kMaxNodesForLateFork) {
        start_helper();
    }
}

void MpiWatch::start_helper() {
    static_cast<void>(helper_.start("ddl-mpi-watch",
                                    [this](const os::Fd& socket) { scan_for_mpi(socket, *early_workers_, ignored_); }));
    early_workers_.reset();
}

void MpiWatch::begin_round(int world_size) {
    world_size_ = world_size;
    report_if_found();
}

void MpiWatch::add_worker(pid_t worker) {
    // The helper's fork is delayed so that it does not hold up the start of the workers. No worker can load and
    // initialize MPI in this short time.
    constexpr std::chrono::milliseconds kFirstScan(3);
    if (early_workers_) {
        early_workers_->push_back(worker);
        start_.start(kFirstScan, [this] { start_helper(); });
    } else {
        helper_.tell({reinterpret_cast<const char*>(&worker), sizeof worker});
    }
}

void MpiWatch::drain() {
    while (helper_.read()) {
    }
}

void MpiWatch::report_if_found() {
    if (world_size_ > 1 && !found_.empty()) {
        const char* const remedy = is_served_ ? "its wrapper must pass on the variables that --mpi sets"
                                              : "add --mpi=on to join them, or --mpi=off to leave them apart";
        const std::string found = std::exchange(found_, "");
        report_(found.substr(1) + " has started MPI on its own, so the " + std::to_string(world_size_) +
                    " workers do not form one MPI world; " + remedy,
                found.front() == kCertainMpiStart);
    }
}

}  // namespace ddl::run
