// A job with an agent in each Slurm task, as status and drain see it.
#include "core/live/task_nodes.hpp"

#include <gtest/gtest.h>

#include "core/live/steering.hpp"

namespace ddl::core {
namespace {

Overview tasks_on(const std::vector<std::string>& machines) {
    Overview view;
    for (const std::string& name : machines) {
        const auto rank = static_cast<int>(view.peers.size());
        view.peers.push_back(static_cast<PeerId>(rank + 1));
        view.status.nodes.push_back({.name = name,
                                     .state = wire::NodeState::kRunning,
                                     .group_rank = rank,
                                     .base_rank = rank,
                                     .workers = 1,
                                     .ranks = {{.rank = rank}}});
    }
    view.status.state = wire::JobState::kRunning;
    return view;
}

TEST(TaskNodes, AMachineHasTheRanksAndTheWorstStateOfItsTasks) {
    Overview view = tasks_on({"n1", "n1", "n2", "n2"});
    view.status.nodes[0].state = wire::NodeState::kFinished;
    view.status.nodes[3].state = wire::NodeState::kLost;
    const wire::JobStatus once = with_machines_as_nodes(view.status, 2);
    for (const wire::JobStatus& status : {once, with_machines_as_nodes(once, 2)}) {
        ASSERT_EQ(status.nodes.size(), 2U);
        EXPECT_EQ(status.max_nodes, 2);
        EXPECT_EQ(status.nodes[0].state, wire::NodeState::kRunning);
        const wire::NodeStatus& second = status.nodes[1];
        EXPECT_EQ(second.state, wire::NodeState::kLost);
        EXPECT_EQ(std::tuple(second.group_rank, second.base_rank, second.workers), std::tuple(1, 2, 2));
        EXPECT_EQ(std::pair(second.ranks[1].rank, second.ranks[1].local_rank), std::pair(3, 1));
    }
}

TEST(TaskNodes, AlternatingRanksAreNoRange) {
    EXPECT_EQ(with_machines_as_nodes(tasks_on({"n1", "n2", "n1", "n2"}).status, 2).nodes[1].base_rank, -1);
}

TEST(TaskNodes, DrainKnowsTheMachinesName) {
    const auto decision =
        Steering().decide({control::DrainNode{"n2"}}, with_machines_as_nodes(tasks_on({"n1", "n1", "n2", "n2"}), 2));
    ASSERT_FALSE(decision);
    EXPECT_TRUE(decision.error().message.starts_with("without n2 the job has fewer nodes than its minimum of 2"));
}

}  // namespace
}  // namespace ddl::core
