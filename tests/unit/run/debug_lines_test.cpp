#include "run/output/debug_lines.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>

namespace ddl::run {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;

class DebugLinesTest : public ::testing::Test {
protected:
    template <class Passed>
    void pass(Passed passed, Duration after = 0ms) {
        now_ += after;
        if (std::string line = lines_.of(std::move(passed), now_); !line.empty()) {
            said_.push_back(std::move(line));
        }
    }
    void event(core::NodeEvent event, Duration after = 0ms) {
        pass(std::move(event), after);
    }
    void effect(core::NodeEffect effect, Duration after = 0ms) {
        pass(std::move(effect), after);
    }

    DebugLines lines_;
    Instant now_{100s};
    std::vector<std::string> said_;
};

TEST_F(DebugLinesTest, TellWhoComesAndGoes) {
    wire::Hello hello;
    hello.node.name = "h1";
    hello.node.workers = 8;
    hello.node.connection_address = "10.0.0.2";
    event(core::PortSaid{PeerId{1}, hello});
    hello.node.name = "h2";
    hello.node.announced_address = "trainer-2";
    hello.last = {0, 3};
    event(core::PortSaid{PeerId{2}, hello});
    event(core::PortSaid{PeerId{2}, wire::Beat{}});
    event(core::PortGone{PeerId{1}, "connection reset"});
    event(core::PortGone{PeerId{1}, "no answer"});
    event(core::LinkUp{"10.0.0.2", "h0", 29400});
    EXPECT_THAT(said_, ElementsAre("h1 asks to join: 8 workers, address 10.0.0.2",
                                   "h2 asks to join: 8 workers, address trainer-2, last generation 3",
                                   "h1 disconnected: connection reset", "agent 1 disconnected: no answer",
                                   "connected to the coordinator at h0:29400, from 10.0.0.2"));
}

TEST_F(DebugLinesTest, TimeEachRound) {
    core::StartWorkers start;
    start.assignment.generation = {0, 1};
    start.assignment.base_rank = 2;
    start.assignment.world_size = 4;
    start.assignment.group_rank = 1;
    start.assignment.group_world_size = 2;
    start.assignment.master_addr = "h0";
    start.assignment.master_port = 31000;
    effect(core::CloseStore{});
    effect(start);
    event(core::AgentEvent(core::WorkerStarted{1, 77}), 5ms);
    core::WorkerEnded ended;
    ended.local_rank = 1;
    ended.signalled = true;
    ended.status = SIGKILL;
    event(core::AgentEvent(ended), 2s);
    effect(core::CloseStore{}, 1ms);
    effect(core::CloseStore{}, 1ms);
    start.assignment.generation = {0, 2};
    effect(start, 3ms);
    EXPECT_THAT(
        said_,
        ElementsAre("round 1 begins: node rank 1 of 2, first rank 2, world size 4, worker store at h0:31000",
                    "rank 3 runs as pid 77, 0.005 s after the round's start",
                    "rank 3 ended by SIGKILL, 2.005 s after the round's start", "round 1 is over after 2.006 s",
                    "round 2 begins: node rank 1 of 2, first rank 2, world size 4, worker store at h0:31000, 0.004 s "
                    "after the previous round ended"));
}

TEST_F(DebugLinesTest, TellOfVotes) {
    const wire::Contact candidate{"h2", "i2", "10.0.0.3", 4000};
    event(core::PortSaid{PeerId{5}, wire::VoteRequest{"job", 2, true, {}, candidate, "i1"}});
    effect(core::ToPort{PeerId{5}, wire::Vote{2, true, true, 0}});
    effect(core::SayTo{"i2", wire::VoteRequest{"job", 4, false, {}, candidate, "i2"}});
    event(core::CallSaid{"i2", wire::Vote{4, false, false, 6}});
    EXPECT_THAT(said_,
                ElementsAre("agent 5 asks for a trial vote for h2 (10.0.0.3:4000) in term 2",
                            "this node grants a trial vote in term 2 to agent 5",
                            "asking i2 for a vote for h2 (10.0.0.3:4000) in term 4", "i2 refuses its vote in term 4"));
}

}  // namespace
}  // namespace ddl::run
