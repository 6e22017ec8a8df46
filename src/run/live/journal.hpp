// Writes a job's course down: the events of rounds and happenings, and the line at a round's start. Prunes old logs.
//
// Owned by Driver. Decides nothing about the job.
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
    // `logs`: this node's folder for the round; empty: none.
    void begin_round(const core::StartWorkers& start, const std::string& logs);
    // "round 1: ranks 0-7 on h0, 8-15 on h1; master at h0:31368". Only a coordinator knows the others' ranks.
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
    int rounds_ = 0;                    // with --keep-logs
    bool joined_late_ = false;          // so an earlier agent of this node may have left logs
    std::vector<std::string> folders_;  // that have not been pruned, the oldest first
    std::vector<std::string> in_use_;   // by local rank: a worker that stays writes on where it began
};

}  // namespace ddl::run
