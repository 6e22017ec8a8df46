// What a coordinator and an agent do about a node that runs another release.
#include <gmock/gmock.h>

#include <string>

#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using ::testing::HasSubstr;

// Lets the node n2 greet the coordinator, and returns the effects. `round` is the last round that n2 has run.
std::string greet_with_release(CoordinatorHarness& coordinator, const std::string& release, std::uint32_t round = 0) {
    wire::Hello hello = coordinator.hello(2);
    hello.release = release;
    hello.last = {0, round};
    coordinator.arrive(2);
    return coordinator.say(2, hello);
}

// A scheduler has started these nodes, so the coordinator knows when too few of them can come.
CoordinatorSettings with_started_nodes(std::vector<std::string> names) {
    CoordinatorSettings settings = coordinator_settings();
    settings.node_names = std::move(names);
    return settings;
}

TEST(OtherRelease, ASpareIsRefusedAndTheRoundGoesOn) {
    CoordinatorHarness coordinator;
    coordinator.run();
    EXPECT_EQ(greet_with_release(coordinator, "9.0.0"), "say, 2:refused, drop 2");
    const std::string reason = wire::release_mismatch("n2", "9.0.0", "n0").line();
    EXPECT_EQ(coordinator.sent<wire::Refused>(2).reason, reason);
    EXPECT_THAT(coordinator.said(), HasSubstr(reason));
}

TEST(OtherRelease, IsRefusedByAJobThatIsOver) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, wire::Finished{{0, 1}});
    coordinator.say(1, wire::Finished{{0, 1}});
    EXPECT_EQ(greet_with_release(coordinator, "9.0.0"), "say, 2:refused, drop 2");
}

TEST(OtherRelease, EndsTheWaitOfAJobThatCannotBeginWithoutTheNode) {
    CoordinatorHarness coordinator(with_started_nodes({"n0", "n2"}));
    coordinator.gather();
    EXPECT_THAT(greet_with_release(coordinator, "9.0.0"), HasSubstr("0:job_over 2"));
}

TEST(OtherRelease, DoesNotEndAJobThatWaitsForAReplacement) {
    CoordinatorHarness coordinator(with_started_nodes({"n0", "n2"}));
    coordinator.run();
    coordinator.gone(1);
    coordinator.say(0, CoordinatorHarness::ready(0, 1));
    EXPECT_EQ(greet_with_release(coordinator, "9.0.0"), "say, 2:refused, drop 2");
}

TEST(OtherRelease, ARestartedHostGivesWayToTheRunningJob) {
    CoordinatorHarness coordinator;
    coordinator.gather();
    greet_with_release(coordinator, "9.0.0", 4);
    const auto over = coordinator.sent<wire::JobOver>(0);
    EXPECT_EQ(over.exit_code, 2);
    EXPECT_THAT(over.why, HasSubstr(wire::release_mismatch("n2", "9.0.0", "n0").line()));
    EXPECT_EQ(coordinator.count_sent<wire::JobOver>(2), 0);
    EXPECT_EQ(coordinator.count_sent<wire::Refused>(2), 1);
}

TEST(OtherRelease, AMemberEndsNoJobThatHasRunAndNoOtherJob) {
    CoordinatorHarness has_run;
    has_run.run();
    has_run.gone(1);
    has_run.say(0, CoordinatorHarness::ready(0, 1));
    EXPECT_EQ(greet_with_release(has_run, "9.0.0", 4), "2:refused, drop 2, 0:notice");

    CoordinatorHarness other_job;
    other_job.gather();
    wire::Hello hello = other_job.hello(2);
    hello.release = "9.0.0";
    hello.last = {0, 4};
    hello.terms.command_digest = "other";
    other_job.arrive(2);
    EXPECT_EQ(other_job.say(2, hello), "2:refused, drop 2, 0:notice");
}

TEST(OtherRelease, ARefusedNewcomerExitsWithBothReleases) {
    AgentHarness agent;
    agent.join();
    EXPECT_THAT(agent.hear(wire::Refused{.reason = "", .release = "9.0.0"}), HasSubstr("finish 2"));
    EXPECT_THAT(agent.last<Report>().over.why, HasSubstr(wire::release_mismatch("it", "9.0.0", "this node").line()));
}

TEST(OtherRelease, ARefusedMemberKeepsLookingAndSaysWhy) {
    AgentHarness agent;
    agent.seek_again();
    agent.join();
    agent.hear(wire::Refused{.reason = "", .release = "9.0.0"});
    EXPECT_NO_THROW(static_cast<void>(agent.last<DropSession>()));
    agent.time();
    EXPECT_THAT(agent.last<Say>().message.line(), HasSubstr(wire::release_mismatch("it", "9.0.0", "this node").line()));
    agent.join();
    agent.hear(wire::Welcome{"job", 1, {}});
    EXPECT_NO_THROW(static_cast<void>(agent.last<PrepareStore>()));
}

}  // namespace
}  // namespace ddl::core
