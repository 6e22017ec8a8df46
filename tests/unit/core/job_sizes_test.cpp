// The sizes that a job can take, and how its coordinator keeps to them.
#include "core/rounds/job_sizes.hpp"

#include <gmock/gmock.h>

#include <csignal>

#include "core/live/job_notes.hpp"
#include "core/live/steering.hpp"
#include "core/rounds/sick_nodes.hpp"
#include "unit/core/coordinator_harness.hpp"
#include "unit/core/job_fixture.hpp"
#include "wire/size_note.hpp"

namespace ddl::core {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kBothStop[] = "0:stop membership, 1:stop membership";
constexpr char kBothAreAsked[] = "0:steps ask, 1:steps ask";

SnapshotNeeds only_at(int nodes) {
    return {true, nodes, nodes, "flat buffers"};
}

SnapshotNeeds with_own_checkpoint(SnapshotNeeds needs) {
    needs.has_own_checkpoint = true;
    return needs;
}

wire::DoNotRetry refusal_of_round(std::uint32_t round) {
    return {{0, round}, 0, "wrong size"};
}

// Runs round 1 of a job for one to five nodes, of which so many have come.
CoordinatorHarness running(int nodes, int multiple = 1) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.min_nodes = 1;
    settings.terms.max_nodes = 5;
    settings.terms.node_multiple = multiple;
    CoordinatorHarness job(settings);
    for (int node = 0; node < nodes; ++node) {
        job.join(node);
    }
    if (job.count_sent<wire::Assignment>(0) == 0) {
        job.advance(settings.terms.last_call_timeout);
        job.time();
    }
    return job;
}

void end_workers(CoordinatorHarness& job, int nodes, std::uint32_t round = 1) {
    for (int node = 0; node < nodes; ++node) {
        job.say(node, CoordinatorHarness::ready(node, round));
    }
}

int opened_size(const CoordinatorHarness& job) {  // 0: the last event has opened no round
    return job.count_sent<wire::Assignment>(0) == 0 ? 0 : job.sent<wire::Assignment>(0).group_world_size;
}

std::string after(CoordinatorHarness& job, int seconds) {
    job.advance(std::chrono::seconds(seconds));
    return job.text(TimePassed{});
}

void take_snapshot(CoordinatorHarness& job) {
    for (const std::uint32_t order : {1U, 2U, 3U}) {
        for (const int node : {0, 1}) {
            job.say(node, wire::StepReport{{0, 1}, order, true, 7, order == 2, order == 3});
        }
    }
}

TEST(JobSizes, AreTheMultiplesWithinTheRange) {
    const JobSizes sizes = job_sizes(3, 9, 2);
    std::vector<int> largest;
    for (const int nodes : {3, 4, 5, 6, 9, 10}) {
        largest.push_back(sizes.largest_with(nodes));
        EXPECT_EQ(sizes.contains(nodes), largest.back() == nodes);
    }
    EXPECT_THAT(largest, ::testing::ElementsAre(0, 4, 4, 6, 8, 8));
    EXPECT_FALSE(job_sizes(3, 9, 2, only_at(5)).is_kept());
    EXPECT_EQ(job_sizes(3, 9, 2, only_at(6)).why_kept,
              "the job keeps its size of 6 nodes and cannot shrink or grow, because its snapshot loads only at world "
              "size 6 (flat buffers)");
}

TEST(JobSizes, FollowFromTheNotesOfAllTrainings) {
    JobNotes notes;
    notes.put({"size/0", "damaged"});
    EXPECT_EQ(notes.snapshot_needs(), SnapshotNeeds());
    notes.put({"size/1", wire::encode_fields(wire::SizeNote{false, 2, 2, "flat buffers"})});
    notes.put({"size/2", wire::encode_fields(wire::SizeNote{})});
    EXPECT_EQ(notes.snapshot_needs(), only_at(2));
    notes.put({"size/1", wire::encode_fields(wire::SizeNote{true})});
    EXPECT_EQ(notes.snapshot_needs(), SnapshotNeeds{true});
}

TEST(JobSizes, FollowFromANote) {
    JobNotes notes;
    notes.put({"size/1", wire::encode_fields(wire::SizeNote{false, 2, 2, "flat buffers"})});
    EXPECT_EQ(notes.snapshot_needs(), only_at(2));
    notes.put({"size/1", wire::encode_fields(wire::SizeNote{false, 2, 2, "flat buffers", true})});
    EXPECT_EQ(notes.snapshot_needs(), with_own_checkpoint(only_at(2)));
}

TEST(JobSizes, LimitResizeAndDrain) {
    Job job = job_of(4, true);
    const auto refusal = [&job](const auto& command) {
        Overview view = overview_of(job, {}, wire::JobState::kRunning);
        view.status.max_nodes = 4;
        const auto decision = Steering().decide({command}, view);
        return decision ? "" : decision.error().message;
    };
    job.settings.terms.node_multiple = 2;
    EXPECT_EQ(refusal(control::ResizeJob{2}) + refusal(control::DrainNode{"n3"}), "");
    EXPECT_THAT(refusal(control::ResizeJob{3}), HasSubstr("--node-multiple 2"));
    job.snapshot_needs = only_at(4);
    EXPECT_THAT(refusal(control::ResizeJob{2}), HasSubstr("flat buffers"));
    EXPECT_THAT(refusal(control::DrainNode{"n3"}), HasSubstr("flat buffers"));
    job.snapshot_needs = with_own_checkpoint(only_at(4));
    EXPECT_EQ(refusal(control::ResizeJob{2}) + refusal(control::DrainNode{"n3"}), "");
    job.snapshot_needs = {};
    job.settings.terms.min_nodes = 3;
    EXPECT_THAT(refusal(control::DrainNode{"n3"}), HasSubstr("minimum of 4"));
}

TEST(JobSizes, LimitExclusions) {
    Job job = job_of(4);
    wire::JobRecord record;
    record.account.nodes.push_back({.name = "n3", .excluded = true});
    job.settings.terms.min_nodes = 3;
    EXPECT_EQ(nodes_to_leave_out(job, record, 4).size(), 1U);
    job.settings.terms.node_multiple = 2;
    EXPECT_TRUE(nodes_to_leave_out(job, record, 4).empty());
}

TEST(NodeMultiple, AnArrivalThatCannotBeUsedCostsNoRestart) {
    CoordinatorHarness job = running(2, 2);
    job.join(2);
    EXPECT_THAT(job.sent<wire::Notice>(2).message.line(), HasSubstr("--node-multiple"));
    EXPECT_EQ(after(job, 10), "-");
    job.join(3);
    EXPECT_EQ(after(job, 1), kBothStop);
    end_workers(job, 2);
    EXPECT_EQ(opened_size(job), 4);
}

TEST(NodeMultiple, ALossSetsASurvivorAside) {
    CoordinatorHarness job = running(4, 2);
    EXPECT_EQ(job.now(), Instant()) << "a fifth node is not waited for";
    job.step(SnapshotNeeds{true});
    job.gone(3);
    end_workers(job, 3);
    EXPECT_EQ(opened_size(job), 2);
    EXPECT_EQ(after(job, 10), "-");
}

TEST(KeptSize, ArrivalsWaitUntilALaterTrainingCanUseThem) {
    CoordinatorHarness job = running(2);
    job.step(only_at(2));
    job.join(2);
    EXPECT_THAT(job.sent<wire::Notice>(2).message.line(), AllOf(HasSubstr("flat buffers"), HasSubstr("spare")));
    EXPECT_EQ(after(job, 10), "-");
    job.step(SnapshotNeeds{});
    EXPECT_EQ(after(job, 10), "-");
    job.step(SnapshotNeeds{true});
    EXPECT_EQ(after(job, 1), kBothAreAsked);
}

TEST(KeptSize, OnlyANodeWithAsManyWorkersReplacesALostOne) {
    for (const bool comes : {true, false}) {
        CoordinatorHarness job = running(2);
        job.step(only_at(2));
        job.gone(1);
        end_workers(job, 1);
        EXPECT_EQ(opened_size(job), 0);
        wire::Hello larger = job.hello(2);
        larger.node.workers = 2;
        job.arrive(2);
        job.say(2, larger);
        job.say(2, CoordinatorHarness::ready(2));
        EXPECT_EQ(opened_size(job), 0);
        if (comes) {
            job.join(3);
            EXPECT_EQ(job.sent<wire::Assignment>(3).world_size, 2);
        } else {
            after(job, 60);
            EXPECT_EQ(job.sent<wire::Assignment>(0).world_size, 3);
            job.say(0, refusal_of_round(2));
            EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
            EXPECT_THAT(job.sent<wire::JobOver>(0).why, AllOf(HasSubstr("flat buffers"), HasSubstr("wrong size")));
        }
    }
}

TEST(KeptSize, ARoundOfAnotherSizeMakesWayWithoutARestart) {
    for (const int nodes : {1, 3}) {
        CoordinatorHarness job = running(2);
        EXPECT_EQ(job.text(only_at(nodes)), kBothStop);
        EXPECT_EQ(job.say(0, refusal_of_round(1)), "-");
        job.join(2);
        end_workers(job, 2);
        EXPECT_EQ(opened_size(job), nodes);
        EXPECT_EQ(job.sent<wire::Assignment>(0).restart_count, 0);
    }
}

TEST(KeptSize, OneThatTheFlagsRuleOutEndsTheJob) {
    CoordinatorHarness job = running(2, 2);
    EXPECT_EQ(job.text(only_at(3)), "-");
    job.say(0, refusal_of_round(1));
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitDontRetry);
}

SnapshotNeeds parts_beyond(int nodes) {
    JobNotes notes;
    notes.put({"size/1", wire::encode_fields(wire::SizeNote{false, 8, 8, "absent parts", false, nodes + 1})});
    return notes.snapshot_needs();
}

TEST(MissingParts, EachLargerRoundIsTriedUntilNoNodeComes) {
    CoordinatorHarness job = running(2);
    EXPECT_EQ(job.text(parts_beyond(2)), kBothStop);
    EXPECT_EQ(job.say(0, refusal_of_round(1)), "-");
    end_workers(job, 2);
    EXPECT_EQ(opened_size(job), 0);
    job.join(2);
    EXPECT_EQ(opened_size(job), 0);
    job.advance(coordinator_settings().terms.last_call_timeout);
    job.time();
    ASSERT_EQ(opened_size(job), 3);
    EXPECT_EQ(job.sent<wire::Assignment>(0).restart_count, 0);
    job.step(parts_beyond(3));
    end_workers(job, 3, 2);
    after(job, 60);
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
    EXPECT_THAT(job.sent<wire::JobOver>(0).why, AllOf(HasSubstr("absent parts"), HasSubstr("--resume=never")));
}

TEST(MissingParts, AJobThatCannotGrowEndsAtOnce) {
    EXPECT_EQ(job_sizes(1, 5, 2, parts_beyond(2)).min, 4);
    CoordinatorHarness job = running(4, 2);
    EXPECT_EQ(job.text(parts_beyond(4)), "-");
    job.say(0, refusal_of_round(1));
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitDontRetry);
}

// A job whose snapshot needs two nodes has waited in vain for the second, and runs round 2 without it.
class WaivedSize : public ::testing::Test {
protected:
    void SetUp() override {
        job_.step(only_at(2));
        job_.gone(1);
        end_workers(job_, 1);
        after(job_, 59);
        ASSERT_EQ(opened_size(job_), 0);
        after(job_, 1);
        ASSERT_EQ(opened_size(job_), 1);
    }

    CoordinatorHarness job_ = running(2);
};

TEST_F(WaivedSize, CostsNoFurtherRestartAndIsAnnounced) {
    EXPECT_EQ(job_.sent<wire::Assignment>(0).restart_count, 1);
    EXPECT_THAT(job_.sent<wire::Notice>(0).message.line(), HasSubstr("world size 1"));
}

TEST_F(WaivedSize, EndsWhenTheProgramGoesOn) {
    EXPECT_EQ(job_.text(SnapshotNeeds{true}), "-");
    job_.say(0, wire::DoNotRetry{{0, 2}, 0, "bad data"});
    EXPECT_EQ(job_.sent<wire::JobOver>(0).exit_code, kExitDontRetry);
}

TEST_F(WaivedSize, EndsWhenNodesComeBeforeTheProgramResumes) {
    job_.join(2);
    job_.join(3);
    after(job_, 1);
    job_.say(0, wire::StepReport{{0, 2}, 1, false});
    after(job_, 0);
    end_workers(job_, 1, 2);
    EXPECT_EQ(opened_size(job_), 2);
    job_.gone(3);
    job_.gone(2);
    end_workers(job_, 1, 3);
    EXPECT_EQ(opened_size(job_), 0);
}

TEST_F(WaivedSize, ARefusalDoesNotEndAJobThatHasItsNodesAgain) {
    job_.join(2);
    job_.say(0, refusal_of_round(2));
    end_workers(job_, 1, 2);
    EXPECT_EQ(opened_size(job_), 2);
    EXPECT_EQ(job_.sent<wire::Assignment>(0).restart_count, 1);
}

TEST(KeptSize, AJobThatIsToGrowStillWaitsForALostNode) {
    CoordinatorHarness job = running(2);
    job.step(Resized{4});
    job.step(with_own_checkpoint(only_at(2)));
    job.gone(1);
    end_workers(job, 1);
    EXPECT_EQ(opened_size(job), 0);
    after(job, 60);
    EXPECT_EQ(opened_size(job), 1);
}

TEST(KeptSize, IsWaivedAtOnceForANodeThatLeavesForGood) {
    CoordinatorHarness job = running(2);
    job.step(only_at(2));
    job.say(1, wire::Leaving{SIGINT, ""});
    job.gone(1);
    end_workers(job, 1);
    EXPECT_EQ(opened_size(job), 1);
    job.say(0, refusal_of_round(2));
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitStopped);
}

TEST(KeptSize, IsNotWaivedBelowWhatTheFlagsAllow) {
    CoordinatorHarness job = running(2, 2);
    job.step(only_at(2));
    job.gone(1);
    end_workers(job, 1);
    after(job, 60);
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
    EXPECT_THAT(job.sent<wire::JobOver>(0).why, HasSubstr("--resume=never"));
}

TEST(KeptSize, ReturnsIfTheProgramRefusesAResize) {
    CoordinatorHarness job = running(2);
    job.step(with_own_checkpoint(only_at(2)));
    job.step(Resized{1});
    EXPECT_EQ(after(job, 1), kBothAreAsked);
    take_snapshot(job);
    EXPECT_EQ(after(job, 0), kBothStop);
    end_workers(job, 2);
    EXPECT_EQ(opened_size(job), 1);
    job.step(only_at(2));  // its checkpoint is gone
    job.say(0, refusal_of_round(2));
    end_workers(job, 1, 2);
    EXPECT_EQ(opened_size(job), 2);
    EXPECT_EQ(job.sent<wire::Assignment>(0).restart_count, 0);
    EXPECT_EQ(after(job, 10), "-");
}

class SnapshotBeforeGrowth : public ::testing::Test {
protected:
    void SetUp() override {
        job_.step(SnapshotNeeds{true});
        job_.join(2);
        ASSERT_EQ(after(job_, 1), kBothAreAsked);
    }

    CoordinatorHarness job_ = running(2);
};

TEST_F(SnapshotBeforeGrowth, IsAwaitedAlsoWhenAnotherNodeComes) {
    job_.join(3);
    EXPECT_EQ(after(job_, 1), "-");
    take_snapshot(job_);
    EXPECT_EQ(after(job_, 0), kBothStop);
}

TEST_F(SnapshotBeforeGrowth, IsNotAwaitedFromWorkersThatAreStillStarting) {
    job_.say(1, wire::StepReport{{0, 1}, 1, false});
    EXPECT_EQ(after(job_, 0), kBothStop);
}

TEST_F(SnapshotBeforeGrowth, HasATimeLimit) {
    for (const std::uint32_t order : {1U, 2U}) {
        job_.say(0, wire::StepReport{{0, 1}, order, true, 7, true});
        job_.say(1, wire::StepReport{{0, 1}, order, true, 7, true});
    }
    EXPECT_EQ(after(job_, 44), "-");
    EXPECT_EQ(after(job_, 1), kBothStop);
}

TEST_F(SnapshotBeforeGrowth, CallsTheGrowthOffIfItLoadsOnlyAtThisSize) {
    job_.step(only_at(2));
    take_snapshot(job_);
    EXPECT_THAT(after(job_, 60), Not(HasSubstr("stop")));
}

}  // namespace
}  // namespace ddl::core
