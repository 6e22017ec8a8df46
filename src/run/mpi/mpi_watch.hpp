// Reports when a worker initializes MPI without an MPI launcher, and so forms an MPI world that contains only itself.
//
// A helper process (mpi_scan.hpp) observes the workers from outside; they get no variable and no descriptor. They are
// never joined into one world automatically, because a rank that does not call MPI_Init would then hang the others.
// run::Workers owns one MpiWatch for all rounds, because a worker can outlive a round. No function blocks.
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
    // Gets a sentence for the user. `is_certain` is false if the process may merely have loaded its MPI library.
    using Report = std::function<void(const std::string& text, bool is_certain)>;

    // `inherited` is the environment that the workers inherit. The helper is forked just after the first workers, or
    // at once in a job of many nodes. If the fork fails, nothing is watched.
    MpiWatch(Children& children, const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
             Report report);

    void begin_round(int world_size);
    void add_worker(pid_t worker);
    // Reads what the helper has found by now.
    void drain();

private:
    void start_helper();
    void report_if_found();

    std::vector<std::string> ignored_;
    Report report_;
    bool is_served_;
    int world_size_ = 1;
    std::string found_;  // The helper's answer, until it is reported.
    // The workers that were added before the helper started. Unset once the helper has been started.
    std::optional<std::vector<pid_t>> early_workers_{std::in_place};
    net::Timer start_;
    HelperProcess helper_;
};

}  // namespace ddl::run
