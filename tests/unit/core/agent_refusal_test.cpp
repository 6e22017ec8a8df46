// What an agent does after a job has refused it, if its platform would take an error exit for the job's failure.
#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

std::string refuse_waiting(AgentHarness& agent) {
    return agent.text(JoinForbidden{"copy the token", true});
}

TEST(RefusedAgent, WarnsOnceAndWaitsForAsLongAsTheJobRefusesIt) {
    AgentHarness agent;
    refuse_waiting(agent);
    EXPECT_THAT(agent.last<Say>().message.line(), HasSubstr("copy the token"));
    // That is longer than the join timeout.
    for (int attempt = 0; attempt < 100; ++attempt) {
        agent.advance(10s);
        ASSERT_EQ(agent.text(AgentTime{}), "-");
        ASSERT_EQ(refuse_waiting(agent), "-");
    }
}

TEST(RefusedAgent, ExitsWithZeroSoonAfterTheLastRefusal) {
    AgentHarness agent;
    refuse_waiting(agent);
    agent.step(SessionRetry{"connection refused"});
    agent.time();
    EXPECT_EQ(agent.now(), Instant(15s));
    EXPECT_EQ(agent.last<Finish>().exit_code, 0);
    EXPECT_THAT(agent.last<Report>().over.why, HasSubstr("copy the token"));
}

TEST(RefusedAgent, InAPodWaitsUntilTheCoordinatorCanHaveBeenReplaced) {
    AgentSettings settings = agent_settings();
    settings.terms.nodes_are_replaced = true;
    AgentHarness agent(settings);
    refuse_waiting(agent);
    EXPECT_EQ(agent.next_deadline(), Instant(settings.join_timeout));
}

TEST(RefusedAgent, ThatGetsInLaterFailsAsAnyOtherNode) {
    AgentHarness agent;
    refuse_waiting(agent);
    agent.seek_again();
    agent.advance(agent_settings().terms.rejoin_timeout);
    agent.time();
    EXPECT_EQ(agent.last<Finish>().exit_code, kExitTooFewNodes);
}

TEST(RefusedAgent, ThatHasBeenInARoundDoesNotTakeARefusalForSuccess) {
    AgentHarness agent;
    agent.seek_again();
    EXPECT_EQ(refuse_waiting(agent), "-");
    agent.advance(agent_settings().terms.rejoin_timeout);
    agent.time();
    EXPECT_EQ(agent.last<Finish>().exit_code, kExitTooFewNodes);
}

}  // namespace
}  // namespace ddl::core
