// Warns when a worker starts MPI without a launcher, and so is a world of one.
//
// The workers are only looked at, by a helper process (mpi_scan.hpp): they get no variable and no descriptor. They are
// never joined into one world, where a rank that does not call MPI_Init would hang the others. Owned by run::Workers
// for all rounds, because workers can outlive one. Never blocks.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "net/timer.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/helper_process.hpp"

namespace ddl::run {

class MpiWatch {
public:
    // `inherited` is the environment that the workers inherit. The helper is forked just after the first workers, or
    // at once in a job of many nodes. If the fork fails, nothing is watched.
    MpiWatch(Children& children, const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
             std::function<void(const std::string&)> warn);

    void begin_round(int world_size);
    void add_worker(pid_t worker);
    // Reads what the helper has found by now.
    void drain();

private:
    void start_helper();
    void warn_if_found();

    std::vector<std::string> ignored_;
    std::function<void(const std::string&)> warn_;
    bool is_served_;
    int world_size_ = 1;
    std::string found_;                                               // a process that has not been reported yet
    std::optional<std::vector<pid_t>> early_workers_{std::in_place};  // unset once the helper was started
    net::Timer start_;
    HelperProcess helper_;
};

}  // namespace ddl::run
