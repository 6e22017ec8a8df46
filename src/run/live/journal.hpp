// Writes the job's events to the event log, builds the line that is printed at the start of a round, and removes the
// logs of old rounds.
//
// Driver owns this object. It makes no decisions about the job.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/node.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/event_log.hpp"

namespace ddl::run {

class Journal {
public:
    Journal(const plan::LaunchPlan& plan, core::Node& node, EventLog& events, FileProcess& files)
        : plan_(plan), node_(node), events_(events), files_(files) {
    }

    void write_news();
    // Records the start of a round. `logs` is this node's log folder for the round, or empty if no logs are written.
    void begin_round(const core::StartWorkers& start, const std::string& logs);
    // Returns a line such as "round 1 begins: ranks 0-7 on h0, ranks 8-15 on h1; master at h0:31368; logs in …". Only
    // the coordinator knows the ranks of other nodes, so any other node lists just its own.
    [[nodiscard]] std::string round_line(const wire::Assignment& round) const;

    [[nodiscard]] const std::string& store() const {
        return store_;
    }
    [[nodiscard]] const std::string& logs() const {
        return logs_;
    }

private:
    void prune(const std::vector<int>& kept);

    const plan::LaunchPlan& plan_;
    core::Node& node_;
    EventLog& events_;
    FileProcess& files_;
    std::string store_;
    std::string logs_;
    int rounds_ = 0;  // The number of rounds that this agent has begun. It is counted only with --keep-logs.
    // This agent joined after the first round, so an earlier agent on this node may have left logs.
    bool joined_late_ = false;
    std::vector<std::string> folders_;  // The rounds' log folders that have not been removed yet, oldest first.
    // The log folder that each local rank writes to. A worker that is kept running across a restart goes on writing to
    // the folder of the round in which it started.
    std::vector<std::string> in_use_;
};

}  // namespace ddl::run
