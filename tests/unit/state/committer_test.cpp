#include "state/engine/committer.hpp"

#include <gmock/gmock.h>

#include <algorithm>

#include "base/one_of.hpp"

namespace ddl::state {
namespace {

using namespace std::chrono_literals;

// Rank 1 of four nodes. It holds the copies of rank 0, and rank 2 is its holder. The other ranks vote as it does.
class Committing : public testing::Test {
protected:
    static ResumeTask task() {
        return {.next = {.run = 2, .world_size = 4}, .holder = {2}, .heirs = {{0}, {2}, {3}}};
    }

    // Carries out actions until the rank is idle, and returns a word for each.
    std::string run(Committer::Action action) {
        std::string done;
        const Cases perform{[&](const Committer::Vote& vote) {
                                done += "vote ";
                                return committer_.on_voted(vote.values);
                            },
                            [&](const Committer::Seal& seal) {
                                done += "seal ";
                                sealed_ = seal.parts.back();
                                return committer_.on_sealed(seal_error_);
                            },
                            [&](const Committer::Copy& copy) {
                                done += std::to_string(copy.part.index) + ">" + std::to_string(copy.to.rank) + " ";
                                return committer_.on_copied(answers_.at(copy.to.rank), "no answer", now_);
                            },
                            [&](Committer::AskDisk) { return committer_.on_disk_state(disk_); },
                            [&](const Committer::Commit& commit) {
                                done += "commit";
                                terms_ = commit.terms;
                                return Committer::Action();
                            },
                            [](Committer::Idle) {
                                return Committer::Action();
                            }};
        while (!std::holds_alternative<Committer::Idle>(action)) {
            action = std::visit(perform, action);
        }
        return done;
    }
    std::string take(std::uint64_t step, const std::string& failure = "") {
        return run(committer_.on_draft({.step = step, .has_own = true, .failure = failure}, now_));
    }

    Committer committer_{{1, 1, 1}, task()};
    Instant now_;
    std::string seal_error_;
    std::array<CopyOutcome, 4> answers_{};
    Committer::DiskState disk_;
    wire::PartName sealed_;
    wire::CommitTerms terms_;
};

TEST_F(Committing, BadWeightsReplaceNoSnapshotExceptMarkedBeforeAStop) {
    take(1);
    const wire::PartName first = sealed_;
    const auto take_with = [this](DraftVerdict verdict, bool is_before_stop) {
        return run(committer_.on_draft(
            {.step = 2, .has_own = true, .is_before_stop = is_before_stop, .verdict = verdict}, now_));
    };
    EXPECT_EQ(take_with({.is_finite = false}, false), "vote ");
    EXPECT_EQ(take_with({.loses_replica = true}, true), "vote ");
    EXPECT_FALSE(committer_.is_unwanted(first) || first.snapshot.has(wire::SnapshotId::kNotFinite));
    EXPECT_TRUE(committer_.take_warnings().empty());
    take_with({.is_finite = false}, true);
    EXPECT_TRUE(committer_.counts() && sealed_.snapshot.has(wire::SnapshotId::kNotFinite));
}

TEST_F(Committing, OnlyASnapshotThatCountsReplacesTheOneBefore) {
    EXPECT_EQ(take(1), "vote seal 1>2 vote vote commit");
    const wire::PartName first = sealed_;
    EXPECT_EQ(take(2, "no room"), "vote ");
    seal_error_ = "no room";
    EXPECT_EQ(take(3), "vote seal vote ");
    EXPECT_FALSE(committer_.counts() || committer_.is_unwanted(first));
    EXPECT_TRUE(committer_.is_unwanted(sealed_));
    EXPECT_EQ(committer_.take_warnings().size(), 1U);
    seal_error_.clear();
    take(4);
    EXPECT_TRUE(committer_.counts() && committer_.is_unwanted(first));
}

TEST_F(Committing, TheWritesOfAStopReplaceEachOtherOnDisk) {
    disk_.is_due = true;
    for (const std::uint64_t step : {1000U, 2000U, 3000U, 4000U, 4001U, 4002U, 4003U, 4004U}) {
        disk_.outlook.has_notice = step > 4000;
        take(step);
        disk_.written = sealed_.snapshot;
    }
    std::vector<std::uint64_t> steps{committer_.on_disk().step};
    for (const wire::SnapshotId& id : committer_.older_on_disk()) {
        steps.push_back(id.step);
    }
    EXPECT_THAT(steps, testing::ElementsAre(4003U, 4000U, 3000U, 2000U, 1000U));
}

TEST_F(Committing, TheJobsStallLeavesOutTheWaitForALateRank) {
    const auto job_stall = [this](const Committer::Draft& own, const Committer::Draft& other) {
        Committer::Values votes = std::get<Committer::Vote>(committer_.on_draft(own, now_)).values;
        const auto other_vote = std::get<Committer::Vote>(Committer({2, 2, 1}, task()).on_draft(other, now_));
        std::ranges::transform(votes, other_vote.values, votes.begin(), std::ranges::max);
        run(committer_.on_voted(votes));
        return committer_.job_stall();
    };
    EXPECT_EQ(job_stall({.stall = 6s, .stalled_at = 10s}, {.stall = 1s, .stalled_at = 15s}), 1s);
    EXPECT_EQ(committer_.longest_stall(), 6s);
    EXPECT_EQ(job_stall({.stall = 6s, .stalled_at = 10s}, {.stall = 1s, .stalled_at = 10s}), 6s) << "a slow writer";
    EXPECT_EQ(job_stall({.stall = 2s, .stalled_at = 10s}, {.stall = 2s, .stalled_at = 5h}), 2s) << "a wrong clock";
}

TEST_F(Committing, AFailedCopyIsReportedOnceAndTriedAgainAfterAMinute) {
    answers_[2] = CopyOutcome::kFailed;
    EXPECT_EQ(take(1), "vote seal 1>2 vote vote commit");
    EXPECT_TRUE(terms_.is_less_safe);
    EXPECT_EQ(take(2), "vote seal vote vote commit");
    EXPECT_FALSE(terms_.is_less_safe);
    now_ += 60s;
    EXPECT_EQ(take(3), "vote seal 1>2 vote vote commit");
    EXPECT_EQ(committer_.take_warnings().size(), 1U);
}

TEST_F(Committing, PartsOfAnotherWorldSizeStayAndAreAllHandedOver) {
    ResumeTask resized = task();
    resized.chosen = {.run = 1, .world_size = 6, .layout = wire::SnapshotId::kHasOwnParts};
    resized.heirs = {{3}};
    committer_ = Committer({.rank = 1, .first_on_node = 1, .ranks_on_node = 2}, resized);
    const std::vector<wire::PartName> held{{resized.chosen, 2}, {resized.chosen, 5}};
    EXPECT_EQ(run(committer_.adopt_resumed()), "");
    take(1, "no room");
    EXPECT_FALSE(committer_.is_unwanted(held[1]));
    committer_.on_leaving();
    EXPECT_EQ(run(committer_.hand_over(held)), "2>3 5>3 ");
    take(2);
    EXPECT_TRUE(committer_.is_unwanted(held[1]));
}

TEST_F(Committing, ALeavingRankGivesEachPartToARankThatStays) {
    take(1);
    const std::vector<wire::PartName> held{{sealed_.snapshot, 0}, sealed_};
    EXPECT_EQ(run(committer_.hand_over(held)), "");
    committer_.on_leaving();
    answers_[0] = answers_[2] = CopyOutcome::kLeaving;
    EXPECT_EQ(run(committer_.hand_over(held)), "1>2 1>0 1>3 0>0 0>2 0>3 ");
    EXPECT_EQ(run(committer_.hand_over(held)), "");
    EXPECT_EQ(take(2), "vote seal 1>2 1>0 1>3 vote vote commit");
}

TEST_F(Committing, OrdersAWriteWhenOneIsDueAndNoDiskIsBusy) {
    disk_ = {.is_due = true, .is_busy = true};
    take(1);
    EXPECT_EQ(terms_.order, wire::DiskOrder::kNone);
    disk_ = {.is_due = true};
    take(2);
    EXPECT_EQ(terms_.order, wire::DiskOrder::kPeriodicWrite);
    EXPECT_FALSE(committer_.on_disk());
    disk_ = {.written = sealed_.snapshot, .outlook = {.has_notice = true}};
    take(3);
    EXPECT_EQ(terms_.order, wire::DiskOrder::kWriteNext);
    EXPECT_EQ(committer_.on_disk(), disk_.written);
}

}  // namespace
}  // namespace ddl::state
