#include "core/rounds/failure_streak.hpp"

#include <gtest/gtest.h>

#include <csignal>

#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

wire::Death error_on(const char* node, int rank, const char* error = "ValueError: nan at step 70") {
    wire::Death death;
    death.node = node;
    death.rank = rank;
    death.status = 1;
    death.stderr_tail = {error};
    return death;
}

wire::Death kill_on(const char* node, int rank) {
    wire::Death death = error_on(node, rank, "");
    death.kind = wire::DeathKind::kSignalled;
    death.status = SIGKILL;
    return death;
}

wire::FailureStreak streak_of(const std::vector<wire::Death>& first_causes) {
    wire::FailureStreak streak;
    for (const wire::Death& death : first_causes) {
        streak = next_streak(streak, {death}, 1min, {});
    }
    return streak;
}

TEST(FailureStreak, AnyFailuresOfOneNodeCountUntilAnotherNodeFails) {
    EXPECT_EQ(streak_of({kill_on("a", 0), error_on("a", 1), kill_on("a", 1)}).on_this_node, 3);
    EXPECT_EQ(streak_of({kill_on("a", 0), kill_on("b", 2), kill_on("a", 0)}).on_this_node, 1);
}

TEST(FailureStreak, SharedErrorsAndVictimsDoNotCountAgainstANode) {
    const auto counted = [](std::vector<DatedDeath> deaths) {
        return next_streak({}, first_cause(std::move(deaths), {}, {{"a", 0, 2}, {"b", 2, 2}}), 1min, {}).on_this_node;
    };
    EXPECT_EQ(counted({{error_on("a", 0)}, {error_on("a", 1)}}), 1);
    EXPECT_EQ(counted({{error_on("a", 0)}, {error_on("b", 2)}}), 0);
    EXPECT_EQ(counted({{error_on("a", 0, "RuntimeError: Connection closed by peer")}}), 0);
}

TEST(FailureStreak, AFailureFollowsItsRankOnlyIfItIsTheSameAndComesAsSoon) {
    EXPECT_EQ(streak_of({error_on("a", 1), error_on("b", 1), error_on("b", 1)}).followed_from, "a");
    EXPECT_EQ(streak_of({kill_on("a", 1), kill_on("a", 1), kill_on("b", 1)}).followed_from, "a");
    EXPECT_EQ(streak_of({kill_on("a", 1), kill_on("b", 1)}).followed_from, "");
    EXPECT_EQ(streak_of({error_on("a", 1), error_on("b", 2)}).followed_from, "");
    EXPECT_EQ(streak_of({error_on("a", 1), error_on("b", 1, "KeyError: x")}).followed_from, "");
    EXPECT_EQ(next_streak(streak_of({error_on("a", 1)}), {error_on("b", 1)}, 1h, {}).followed_from, "");
}

TEST(FailureStreak, EachSignOfProgressEndsARunOfTheSameError) {
    const wire::Death nan = error_on("a", 0);
    const wire::FailureStreak once = streak_of({nan});
    EXPECT_EQ(streak_of({nan, error_on("b", 3), nan}).same_error, 3);
    EXPECT_EQ(streak_of({nan, error_on("a", 0, "ValueError: nan at step 140")}).same_error, 1);
    EXPECT_EQ(next_streak(once, {nan}, 1min, {.wrote_checkpoint = true}).same_error, 1);
    EXPECT_EQ(next_streak(once, {nan}, 1h, {}).same_error, 1);
    EXPECT_EQ(streak_of({kill_on("a", 0), kill_on("a", 0)}).same_error, 0);

    const wire::FailureStreak at_step_70 = next_streak({}, {nan}, 1h, {70});
    EXPECT_EQ(next_streak(at_step_70, {nan}, 1h, {70}).same_error, 2);
    EXPECT_EQ(next_streak(at_step_70, {nan}, 1min, {71}).same_error, 1);
}

TEST(FailureStreak, OnlyALimitEndsTheJobForTheSameError) {
    for (const int limit : {0, 3}) {
        JobSettings rules;
        rules.max_restarts = 9;
        rules.same_error_limit = limit;
        RestartPolicy policy(rules);
        std::optional<wire::JobOver> over;
        while (!over) {
            over = policy.judge({error_on("a", 0)}, 1min, {}).over;
        }
        EXPECT_EQ(over->restart_count, limit == 0 ? 9 : 2);
        EXPECT_EQ(over->exit_code, limit == 0 ? 1 : kExitDontRetry);
    }
}

}  // namespace
}  // namespace ddl::core
