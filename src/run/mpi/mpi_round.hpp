// Serves PMI and PMIx, the protocols with which MPI libraries start up, to this node's workers for one round.
//
// run::Workers owns this object. It first learns from the other nodes which ranks run where, and starts the PMIx
// process; then the workers may start. It performs the effects of core::MpiWorld, and never blocks. The destructor
// kills the PMIx process and removes the round's files, so the workers must have ended before it runs.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/mpi/mpi_world.hpp"
#include "net/store_client.hpp"
#include "net/timer.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/children.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

class MpiRound {
public:
    // Of these callbacks, only `ready` may destroy the MpiRound.
    struct Callbacks {
        // The event loop calls this once, when the workers may start or the setup has failed. After a failure, MPI is
        // not served.
        std::function<void(const Result<void>&)> ready;
        std::function<void(const core::MpiRankFailed&)> failed;
        std::function<void(const std::string&)> warn;
    };

    // Creates `directory` for the round's files. `environment` is a worker's environment, which the PMIx process gets.
    MpiRound(Children& children, const plan::LaunchPlan& plan, const wire::Assignment& round, std::string directory,
             std::vector<std::string> environment, Callbacks callbacks);
    MpiRound(const MpiRound&) = delete;
    MpiRound& operator=(const MpiRound&) = delete;
    ~MpiRound();

    // Adds a worker's MPI variables and PMI socket to `request`. Call this after `ready`. The caller must keep the
    // returned socket open until the worker is spawned.
    [[nodiscard]] Result<os::Fd> admit(const plan::RankPlace& place, os::SpawnRequest& request);
    // Processes the messages that a worker sent before it ended. This may call the `failed` callback.
    void drain(int local_rank);
    // Records that the worker will take no further part in MPI. Either it has exited with 0, or it was kept running
    // from the previous round and so cannot join this round's MPI world.
    void on_exited(int local_rank);

    [[nodiscard]] bool has_joined(int local_rank) const;

private:
    void exchange(std::string records);
    void on_exchanged(const Result<std::string>& records);
    void on_layout(const std::string& records);
    [[nodiscard]] Result<void> start_pmix(const std::string& records);
    [[nodiscard]] std::string describe_task(const plan::TaskPlace& task);
    [[nodiscard]] Result<void> join_pmix(const std::string& socket);
    void listen_to_pmix(os::Fd socket);
    void on_pmix(std::string_view bytes);
    void on_pmix_lost(const std::string& why);
    void finish_start(Result<void> result);
    void perform_effects();
    void perform(const core::PmiReply& effect);
    void perform(core::MpiExchange& effect);
    void perform(core::PmixFenceDone& effect);
    void perform(const core::MpiRankFailed& effect) const;
    void perform(const core::MpiWarning& effect) const;

    Children& children_;
    const plan::LaunchPlan& plan_;
    int first_rank_;
    int world_size_;
    std::string directory_;
    std::vector<std::string> environment_;
    Callbacks callbacks_;
    net::Timer timer_;
    bool starting_ = true;
    bool watches_start_ = false;  // Whether the timer that warns of a slow MPI_Init has been started.
    net::StoreClient store_;
    std::string key_prefix_;
    int nodes_;
    int exchanges_ = 0;
    std::optional<core::MpiWorld> world_;
    std::vector<std::unique_ptr<net::Stream>> pmi_;  // The PMI connection of each local rank.
    os::Fd pmix_listener_;  // The machine's other Slurm tasks reach this agent's PMIx process here.
    std::unique_ptr<Child> pmix_process_;
    std::unique_ptr<net::Stream> pmix_;
    wire::MpiRecordParser pmix_parser_;
    // The environment variables that libpmix has provided for each local rank.
    std::vector<std::vector<std::string>> pmix_variables_;
};

}  // namespace ddl::run
