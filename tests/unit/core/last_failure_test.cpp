// A failure that no restart follows: the coordinator says so when it stops the round, and the workers get their time.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct FailureRow {
    const char* what;
    JobSettings rules;
    int code;
    bool last;        // said at once
    bool last_later;  // once the first cause is known
};

JobSettings rules(int restarts, std::vector<int> never = {}, bool free_node_loss = false) {
    JobSettings result = coordinator_settings().terms;
    result.max_restarts = restarts;
    result.no_restart_codes = std::move(never);
    result.free_node_loss = free_node_loss;
    return result;
}

TEST(LastFailure, IsSaidAsSoonAsItIsKnown) {
    const std::vector<FailureRow> table = {
        {"no restarts", rules(0), 1, true, false},
        {"restarts left", rules(1), 1, false, false},
        {"a code that is never restarted", rules(1, {3}), 3, false, true},
        {"another code", rules(1, {3}), 1, false, false},
        {"a lost node may turn out to be the cause", rules(0, {}, true), 1, false, true},
    };
    for (const FailureRow& row : table) {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.adopt(row.rules);
        CoordinatorHarness coordinator(settings);
        coordinator.run();
        coordinator.say(1, CoordinatorHarness::failed(1, 1, row.code));
        EXPECT_EQ(coordinator.sent<wire::Stop>(0).last, row.last) << row.what;
        coordinator.advance(milliseconds(200));
        const std::string later = coordinator.text(TimePassed{});
        EXPECT_EQ(later, row.last_later ? "0:stop failure, 1:stop failure" : "-") << row.what;
    }
}

TEST(LastFailure, IsNoneForAHang) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.adopt(rules(0));
    CoordinatorHarness coordinator(settings);
    coordinator.run();
    wire::Failed hung = CoordinatorHarness::failed(1, 1);
    hung.death.kind = wire::DeathKind::kHung;
    coordinator.say(1, hung);
    EXPECT_FALSE(coordinator.sent<wire::Stop>(0).last) << "its ranks wait for each other and save nothing";
}

// n0 has failed and is ready; the workers of n1 are still ending.
TEST(LongSaves, TheCoordinatorWaitsAsLongAsANodeHasGraceLeft) {
    for (const bool job_is_over : {false, true}) {
        CoordinatorHarness coordinator;
        job_is_over ? coordinator.be_over() : coordinator.stop_with_one_ready();
        const auto pass = [&coordinator](Duration time) {
            coordinator.advance(time);
            return coordinator.text(TimePassed{});
        };
        for (std::uint64_t beat = 1; beat <= 10; ++beat) {
            coordinator.say(1, wire::Beat{beat, true});
            EXPECT_EQ(pass(seconds(30)).find("drop"), std::string::npos);
        }
        coordinator.say(1, wire::Beat{11, false});
        EXPECT_NE(pass(seconds(15)).find("drop"), std::string::npos);
    }
}

// Whether n1 is still waited for after five minutes of such beats.
bool outlasts_teardown(CoordinatorHarness& coordinator) {
    for (std::uint64_t beat = 1; beat <= 10; ++beat) {
        coordinator.say(1, wire::Beat{beat, false, true});
        coordinator.advance(seconds(30));
        if (coordinator.text(TimePassed{}).find("drop") != std::string::npos) {
            return false;
        }
    }
    return true;
}

TEST(Teardown, IsWaitedForUnlessAFailedJobCanGoOnWithoutTheNode) {
    CoordinatorHarness needed;
    needed.stop_with_one_ready();
    EXPECT_TRUE(outlasts_teardown(needed));

    CoordinatorHarness over;
    over.be_over();
    EXPECT_TRUE(outlasts_teardown(over));

    CoordinatorHarness with_spare;
    with_spare.stop_with_one_ready();
    with_spare.join(2);
    EXPECT_FALSE(outlasts_teardown(with_spare));

    CoordinatorHarness growing;
    growing.grow();
    growing.time();
    growing.say(0, CoordinatorHarness::ready(0, 1));
    EXPECT_TRUE(outlasts_teardown(growing)) << "a lost node would cost a restart";
}

TEST(Teardown, HoldsTheRejoinTimeout) {
    CoordinatorSettings settings = coordinator_settings();
    CoordinatorHarness coordinator(settings);
    coordinator.gather_again();
    coordinator.greet(2);
    coordinator.advance(settings.terms.rejoin_timeout);
    coordinator.say(2, wire::Beat{1, false, true});
    coordinator.step(TimePassed{});
    EXPECT_EQ(coordinator.count_sent<wire::JobOver>(0), 0);
    coordinator.advance(settings.farewell_timeout);
    coordinator.step(TimePassed{});
    EXPECT_EQ(coordinator.count_sent<wire::JobOver>(0), 1) << "no further beat has come";
}

TEST(Addresses, AProxyOnTheCoordinatorsHostHidesNoNode) {
    const auto voter = [](const std::string& seen, const std::string& own) {
        CoordinatorSettings settings = coordinator_settings();
        settings.own_addresses = {"10.0.0.1"};
        settings.terms.max_nodes = 2;
        settings.terms.takeover = true;
        settings.terms.lease = seconds(10);
        CoordinatorHarness coordinator(settings);
        coordinator.join(0);
        wire::Hello hello = coordinator.hello(1);
        hello.node.connection_address = own;
        hello.node.addresses = {"10.0.0.2"};
        hello.node.hub_port = 7;
        coordinator.step(PeerArrived{CoordinatorHarness::id(1), seen});
        coordinator.say(1, hello);
        coordinator.say(1, CoordinatorHarness::ready(1));
        const std::vector<wire::Contact> voters = coordinator.count_sent<wire::Propose>(1) > 0
                                                      ? coordinator.sent<wire::Propose>(1).config.voters
                                                      : coordinator.sent<wire::Assignment>(1).config.voters;
        return voters.size() > 1 ? voters.back().address : "no voter";
    };
    EXPECT_EQ(voter("127.0.0.6", "10.0.0.2"), "10.0.0.2");
    EXPECT_EQ(voter("10.0.0.1", "10.0.0.2"), "10.0.0.2");
    EXPECT_EQ(voter("192.168.0.9", "10.0.0.2"), "no voter") << "behind NAT";
    EXPECT_EQ(voter("127.0.0.1", "127.0.0.1"), "no voter") << "through a forwarded port";
}

TEST(LongSaves, EachNodeHearsWhetherAnotherSaves) {
    CoordinatorHarness coordinator;
    coordinator.stop();
    const auto hears = [&coordinator](int peer, bool saving) {
        coordinator.say(peer, wire::Beat{1, saving});
        return coordinator.sent<wire::Lease>(peer).others_save;
    };
    EXPECT_FALSE(hears(1, true));
    EXPECT_TRUE(hears(0, false));
    EXPECT_FALSE(hears(1, false));
    EXPECT_FALSE(hears(0, false));
    EXPECT_FALSE(hears(1, true));
    coordinator.gone(1);
    EXPECT_FALSE(hears(0, false));
}

Duration time_to_kill(Duration restart_grace, bool last, bool said_later) {
    AgentSettings settings = agent_settings();
    settings.restart_grace = restart_grace;
    AgentHarness agent(settings);
    agent.run();
    const Instant start = agent.now();
    std::string done = agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "why", false, last && !said_later});
    if (said_later) {
        done += agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "why", false, true});
    }
    while (done.find("KILL to 0+1") == std::string::npos) {
        done = agent.time();
    }
    return agent.now() - start;
}

TEST(LastFailure, LeavesTheWorkersTheShutdownTimeout) {
    EXPECT_EQ(time_to_kill(seconds(2), false, false), seconds(2));
    EXPECT_EQ(time_to_kill(seconds(2), true, false), seconds(30));
    EXPECT_EQ(time_to_kill(seconds(2), true, true), seconds(30));
    EXPECT_EQ(time_to_kill(seconds(60), true, false), seconds(60)) << "whoever asked for more has it";
    EXPECT_EQ(time_to_kill(seconds(0), true, false), seconds(0)) << "whoever asked for none";
}

}  // namespace
}  // namespace ddl::core
