// `ddlaunch restart`: when it is refused, when the round ends, and how long the command waits.
#include <gmock/gmock.h>

#include "core/live/resume_wait.hpp"
#include "core/live/steering.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class RestartCommand : public ::testing::Test {
protected:
    RestartCommand() {
        job_.run();
    }
    void request() {
        job_.step(RestartRequested{"asked"});
    }
    void answer(std::uint32_t order, Duration pause = {}) {
        for (const int node : {0, 1}) {
            job_.say(node, wire::StepReport{{0, 1}, order, true, 7, order == 2, order == 3, pause});
        }
    }
    bool stops() const {
        return job_.count_sent<wire::Stop>(1) == 1 && job_.sent<wire::Stop>(1).ends_processes;
    }

    CoordinatorHarness job_;
};

TEST_F(RestartCommand, RehearsesAndUsesUpNoRestart) {
    request();
    answer(1);
    answer(2);
    EXPECT_TRUE(job_.sent<wire::StepOrder>(1).is_rehearsal);
    job_.say(0, wire::CheckpointDone{{0, 1}});
    EXPECT_FALSE(stops());
    answer(3);
    ASSERT_TRUE(stops());
    job_.say(1, CoordinatorHarness::failed(1, 1));
    job_.say(0, CoordinatorHarness::ready(0, 1));
    job_.say(1, CoordinatorHarness::ready(1, 1));
    EXPECT_EQ(job_.sent<wire::Assignment>(1).restart_count, 0);
}

TEST_F(RestartCommand, AWorkerEndsOnlyItsOwnRoundAndUsesUpNoRestart) {
    job_.step(RestartRequested{"late", Generation{0, 7}.number()});
    EXPECT_FALSE(stops());
    job_.step(RestartRequested{"asked", Generation{0, 1}.number()});
    ASSERT_TRUE(stops());
    job_.say(1, CoordinatorHarness::failed(1, 1));
    job_.say(0, CoordinatorHarness::ready(0, 1));
    job_.say(1, CoordinatorHarness::ready(1, 1));
    EXPECT_EQ(job_.sent<wire::Assignment>(1).restart_count, 0);
}

TEST_F(RestartCommand, WaitsForSlowStepsButNotForEver) {
    const Instant began = job_.now();
    request();
    answer(1, 60s);
    answer(2, 60s);
    EXPECT_EQ(job_.sent<wire::StepOrder>(1).left, 405s);
    job_.time();
    EXPECT_TRUE(stops());
    EXPECT_EQ(job_.now() - began, 405s);
}

TEST_F(RestartCommand, DoesNotWaitAfterALongStandstill) {
    job_.advance(100s);
    job_.say(0, wire::RoundProgress{.generation = {0, 1}, .pace = wire::StepPace{true, true, 50s, 1s}});
    request();
    EXPECT_TRUE(stops());
}

TEST_F(RestartCommand, DoesNotWaitAfterASecondRequest) {
    request();
    request();
    EXPECT_TRUE(stops());
}

TEST_F(RestartCommand, DoesNotWaitForWorkersWithoutSteps) {
    request();
    job_.say(1, wire::StepReport{{0, 1}, 1, false});
    EXPECT_TRUE(stops());
}

TEST(RestartRefusal, NeedsARunningRoundOfNodesThatKnowIt) {
    const auto refusal = [](const Overview& view) {
        const auto decision = Steering().decide({control::RestartJob{}}, view);
        return decision ? "" : decision.error().message;
    };
    Overview view{{.state = wire::JobState::kRunning, .nodes = {{.state = wire::NodeState::kFinished}}}, {PeerId{0}}};
    EXPECT_EQ(refusal(view), "");
    view.sizes.min = 2;
    EXPECT_THAT(refusal(view), HasSubstr("too few"));
    view.status.state = wire::JobState::kGathering;
    EXPECT_THAT(refusal(view), HasSubstr("between"));
}

TEST(ResumeWait, EndsWithTheCodeOfWhatItHears) {
    using enum wire::ResumeCheck;
    constexpr int kWaits = -1;
    const auto code = [](const control::Resumes& resumes) {
        const auto outcome = ResumeWait(1, {}).on_resumes(resumes, {});
        return outcome ? static_cast<int>(outcome->code) : kWaits;
    };
    EXPECT_EQ(code({{}, 1, false}), kWaits);
    EXPECT_EQ(code({{}, 2, false}), 0);
    EXPECT_EQ(code({{}, 2, true}), kWaits);
    EXPECT_EQ(code({{}, 1, true, 0}), 1);
    EXPECT_EQ(code({{}, 2, true, 0}), 0);
    EXPECT_EQ(code({{}, 2, true, 9}), 1);
    EXPECT_EQ(code({{{.check = kExact}}, 2, true}), 0);
    EXPECT_EQ(code({{{.check = kExact}, {.check = kUnchecked}}, 2, true}), kWaits);
    EXPECT_EQ(code({{{.check = kExact}, {.check = kDiffered}}, 2, true, 9}), 3);
}

TEST(ResumeWait, GivesUpOnAProgramThatStepsWithoutAVerdict) {
    ResumeWait wait(1, {});
    const control::Resumes pending{{{.step = 40}}, 2, true};
    for (int step = 0; step < 6; ++step) {
        const Instant now(step * 9min);
        EXPECT_FALSE(wait.on_resumes(pending, now));
        wait.on_status({.generation = 2, .nodes = {{.ranks = {{.step = step}}}}}, now);
    }
    EXPECT_THAT(wait.on_resumes(pending, Instant(45min)).value().lines, ElementsAre(HasSubstr("step 40")));
}

TEST(ResumeWait, GivesUpOnWorkersThatHangOrFailAgain) {
    ResumeWait wait(1, {});
    EXPECT_FALSE(wait.on_resumes({{}, 2, true}, {}));
    EXPECT_EQ(wait.on_time(Instant(10min)).value().code, ResumeWait::ExitCode::kUnknown);
    EXPECT_FALSE(wait.on_resumes({{}, 3, true}, {})) << "steps that differ lead to a second resume";
    const control::Resumes of_a_later_round{{{.check = wire::ResumeCheck::kExact}}, 4, true};
    EXPECT_EQ(wait.on_resumes(of_a_later_round, {}).value().code, ResumeWait::ExitCode::kUnknown);
}

}  // namespace
}  // namespace ddl::core
