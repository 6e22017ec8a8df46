#include <gmock/gmock.h>

#include "core/snapshots/keeper.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using testing::AllOf;
using testing::HasSubstr;
using testing::Not;
using wire::DiskOrder;

// The node runs rank 1 of three, and holds the copies of rank 0.
class Keeper : public testing::Test {
protected:
    static constexpr std::uint64_t kPartBytes = 100'000'000;

    static wire::SnapshotId at(std::uint64_t step, std::uint64_t run = 1, std::uint64_t world_size = 3) {
        return {
            run, run, step, step, world_size, wire::SnapshotId::kHasOwnParts, wire::TrainingKey{7}, wire::LineageId{7}};
    }
    void hold(const wire::SnapshotId& id) {
        keeper_.hold({id, 0}, kPartBytes);
        keeper_.hold({id, 1}, kPartBytes);
    }
    void commit(const wire::SnapshotId& id, wire::CommitTerms terms = {}) {
        hold(id);
        keeper_.commit(id, terms);
    }
    // Returns the parts of the job, each as "step.index".
    std::string start() {
        std::string text;
        job_ = keeper_.start_job(now_).value_or(DiskJob());
        for (const auto& [name, fd] : job_.parts) {
            text += std::to_string(name.snapshot.step) + "." + std::to_string(name.index) + " ";
        }
        return text;
    }
    void end(Duration took = 1s, const std::string& error = "") {
        now_ += took;
        keeper_.on_job_ended(error, now_);
    }
    std::string run_jobs(Duration each = 1s) {
        std::string text = start();
        while (keeper_.running_job() != nullptr) {
            end(each);
            text += start();
        }
        return text;
    }
    std::string warnings() {
        std::string text;
        for (const auto& warning : keeper_.take_warnings()) {
            text += warning.text;
        }
        return text;
    }
    // The first snapshot takes `write_time`, and the second counts `elapsed` after a notice of 30 s.
    DiskOrder order_after(Duration elapsed, Duration write_time) {
        keeper_ = {"dir", {}, {1, 1, 1}, now_};
        commit(at(1));
        keeper_.on_leaving(30s, now_);
        start();
        now_ += elapsed;
        keeper_.on_progress(static_cast<std::uint64_t>(kPartBytes * ddl::seconds(elapsed) / ddl::seconds(write_time)),
                            now_);
        return wire::order_before_stop(keeper_.outlook(now_));
    }

    Instant now_;
    SnapshotKeeper keeper_{"dir", {}, {1, 1, 1}, now_};
    DiskJob job_;
};

TEST_F(Keeper, ANoticeWritesWhatCountsAndTheShareFirst) {
    commit(at(1));
    hold(at(2));
    EXPECT_EQ(run_jobs(), "");
    keeper_.on_notice(30s, now_);
    EXPECT_EQ(run_jobs(), "1.1 1.0 ");
}

TEST_F(Keeper, OnAFullDiskTheEndOfATrainingLeavesOneCompleteSnapshot) {
    commit(at(3), {DiskOrder::kPeriodicWrite});
    keeper_.keep_on_disk(at(2), {at(1)});
    EXPECT_EQ(start(), "3.1 ");
    keeper_.make_room_for_final_save(9 * kPartBytes);
    EXPECT_FALSE(keeper_.is_making_room() || keeper_.is_job_cancelled()) << "three whole snapshots fit";
    keeper_.make_room_for_final_save(9 * kPartBytes - 1);
    EXPECT_TRUE(keeper_.is_making_room() && keeper_.is_job_cancelled());
    end();
    start();
    EXPECT_TRUE(keeper_.is_making_room());
    EXPECT_TRUE(is_obsolete(job_, at(1)) && !is_obsolete(job_, at(2)) && is_obsolete(job_, at(3)));
    end();
    EXPECT_EQ(run_jobs(), "");
    EXPECT_FALSE(keeper_.is_making_room());
    keeper_.write_all_and_end();
    EXPECT_EQ(run_jobs(), "3.1 3.0 ");
}

TEST_F(Keeper, OnAFullDiskOneOfSeveralNodesKeepsTheAgreedSnapshot) {
    for (const std::uint64_t ranks : {1U, 3U}) {
        keeper_ = {"dir", {}, {1, 0, ranks}, now_};
        wire::SnapshotId newer = at(3);
        newer.layout = wire::SnapshotId::kHasReplicatedPart;
        keeper_.hold({newer, newer.world_size}, kPartBytes);
        keeper_.commit(newer, {DiskOrder::kPeriodicWrite});
        keeper_.keep_on_disk(at(2), {});
        run_jobs();
        ASSERT_EQ(keeper_.saved_work().complete, newer);
        keeper_.make_room_for_final_save(0);
        start();
        EXPECT_EQ(job_.keep, ranks == 1 ? at(2) : newer);
    }
}

TEST_F(Keeper, OnAFullDiskTheOnlyWriteIsNotGivenUp) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    keeper_.make_room_for_final_save(0);
    EXPECT_FALSE(keeper_.is_making_room() || keeper_.is_job_cancelled());
}

TEST_F(Keeper, ARoundCancelsTheWriteOfALongWaitAndThePeriodicOneStaysDue) {
    commit(at(1));
    keeper_.on_long_wait();
    EXPECT_EQ(start(), "1.1 ");
    keeper_.begin_round({2, 1, 1});
    EXPECT_TRUE(keeper_.is_job_cancelled());
    end(300s);
    EXPECT_EQ(run_jobs(), "");
    EXPECT_TRUE(keeper_.is_write_due(300s, now_));
}

TEST_F(Keeper, ACancelledWriteIsReleasedBeforeItIsTriedAgain) {
    commit(at(1));
    keeper_.on_long_wait();
    start();
    keeper_.begin_round({2, 1, 1});
    keeper_.on_notice(30s, now_);
    end();
    start();
    EXPECT_THAT(job_.cancelled, testing::ElementsAre(wire::PartName{at(1), 1}));
    end(1s, "killed");
    EXPECT_EQ(run_jobs(), "1.1 1.0 ");
    EXPECT_EQ(warnings(), "");
}

TEST_F(Keeper, AStopWritesBeforeItCleansUp) {
    using Kind = DiskJob::Kind;
    commit(at(1));
    keeper_.on_leaving(30s, now_);
    start();
    commit(at(2), {DiskOrder::kWriteInstead});
    keeper_.write_all_and_end();
    for (const Kind kind : {Kind::kLast, Kind::kLast, Kind::kRemoveCancelled, Kind::kRemoveFragments}) {
        end();
        start();
        EXPECT_EQ(job_.kind, kind);
    }
    end();
    EXPECT_FALSE(keeper_.start_job(now_));
}

TEST_F(Keeper, WhatIsNoLongerKeptGoesAtTheRoundsFirstSnapshot) {
    commit(at(3));
    keeper_.keep_on_disk(at(3), {at(1)});
    EXPECT_FALSE(keeper_.start_job(now_));
    commit(at(5));
    start();
    EXPECT_TRUE(is_obsolete(job_, at(2)));
    EXPECT_FALSE(is_obsolete(job_, at(1)) || is_obsolete(job_, at(3)) || is_obsolete(job_, at(4)));
    end();
    keeper_.keep_on_disk(at(3), {at(1)});
    EXPECT_FALSE(keeper_.start_job(now_));
}

TEST_F(Keeper, ASoleNodeDoesNotWriteASnapshotThatWasCutShort) {
    keeper_ = {"dir", {}, {1, 0, 2}, now_};
    commit(at(1, 1, 2));
    keeper_.hold({at(2, 1, 2), 0}, kPartBytes);
    keeper_.write_all_and_end();
    EXPECT_EQ(run_jobs(), "1.0 1.1 ");
}

TEST_F(Keeper, ANoticeMakesTheWriteOfALongWaitOutlastARound) {
    commit(at(1));
    keeper_.on_long_wait();
    keeper_.on_notice(30s, now_);
    keeper_.begin_round({2, 1, 1});
    EXPECT_EQ(run_jobs(), "1.1 1.0 ");
}

TEST_F(Keeper, APreservedSnapshotIsMarkedFirstAndWrittenEvenIfTheJobSucceeds) {
    commit(at(1));
    keeper_.preserve(at(1));
    commit(at(2, 2), {DiskOrder::kWriteInstead});
    EXPECT_FALSE(keeper_.drop({at(1), 1}, false, now_));
    keeper_.remove_all_and_end(at(2, 2));
    start();
    EXPECT_EQ(job_.kind, DiskJob::Kind::kMark);
    end();
    EXPECT_EQ(run_jobs(), "1.1 1.0 ");
}

TEST_F(Keeper, ATrainingThatEndsWithoutFiniteWeightsKeepsItsWaysBack) {
    keeper_.keep_on_disk(at(2), {at(1)});
    commit(at(3));
    keeper_.preserve_last_finite(at(3));
    keeper_.remove_all_and_end(at(4));
    start();
    EXPECT_TRUE(job_.kind == DiskJob::Kind::kMark && job_.is_last_finite);
    end();
    start();
    EXPECT_EQ(job_.kind, DiskJob::Kind::kRemove);
    EXPECT_FALSE(is_obsolete(job_, at(1)) || is_obsolete(job_, at(2)));
    end();
    EXPECT_EQ(run_jobs(), "3.1 3.0 ");
}

TEST_F(Keeper, AFailureToPreserveIsToldAndTheNextRoundTriesAgain) {
    commit(at(1));
    keeper_.preserve(at(1));
    start();
    end(1s, "no space");
    EXPECT_THAT(warnings(), HasSubstr("preserved"));
    keeper_.preserve(at(1));
    EXPECT_EQ(run_jobs(), "");
    keeper_.begin_round({2, 1, 1});
    keeper_.preserve(at(1));
    EXPECT_FALSE(keeper_.drop({at(1), 1}, false, now_));
    EXPECT_TRUE(keeper_.drop({at(1), 1}, true, now_));
    EXPECT_THAT(warnings(), HasSubstr("preserved"));
}

TEST_F(Keeper, ANewerSnapshotTakesThePlaceOfAWriteOnlyIfThatIsSafeAndNeeded) {
    EXPECT_EQ(order_after(200ms, 25s), DiskOrder::kWriteInstead) << "hardly any time is lost";
    EXPECT_EQ(order_after(3s, 25s), DiskOrder::kWriteNext) << "the speed is not known";
    EXPECT_EQ(order_after(6s, 8s), DiskOrder::kWriteNext) << "both fit";
    EXPECT_EQ(order_after(6s, 15s), DiskOrder::kWriteInstead) << "only one fits";
    EXPECT_EQ(order_after(10s, 25s), DiskOrder::kWriteNext) << "the newer one does not fit";
}

TEST_F(Keeper, FollowsEachOrderDuringANotice) {
    for (const auto& [order, expected] : {std::pair(DiskOrder::kWriteNext, "1.1 2.1 2.0 1.0 "),
                                          {DiskOrder::kWriteInstead, "2.1 2.0 "},
                                          {DiskOrder::kPeriodicWrite, "2.1 2.0 "},
                                          {DiskOrder::kNone, "2.1 2.0 "}}) {
        keeper_ = {"dir", {}, {1, 1, 1}, now_};
        commit(at(1));
        keeper_.on_leaving(30s, now_);
        commit(at(2), {order});
        EXPECT_EQ(run_jobs(), expected);
    }
}

TEST_F(Keeper, CopiesMakeWayForAShare) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    end();
    EXPECT_EQ(start(), "1.0 ");
    commit(at(2));
    keeper_.on_leaving(30s, now_);
    EXPECT_TRUE(keeper_.is_job_cancelled());
    end(0s, "killed");
    EXPECT_EQ(run_jobs() + warnings(), "2.1 2.0 1.0 ");
}

TEST_F(Keeper, AWriteThatMissesTheTimeLimitIsNotBegun) {
    keeper_ = {"dir", {.ends_at = now_ + 120s}, {1, 1, 1}, now_};
    commit(at(1));
    keeper_.on_leaving(110s, now_);
    commit(at(2), {DiskOrder::kWriteNext});
    EXPECT_EQ(run_jobs(100s), "1.1 1.0 ");
    EXPECT_THAT(warnings(), AllOf(HasSubstr("step 2"), HasSubstr("time limit")));
}

TEST_F(Keeper, WhatASuccessorDoesNotReplaceIsWrittenBeforeItIsDropped) {
    for (const auto& [successor, is_less_safe] : {std::pair(at(3, 2), false), {at(99, 2, 2), false}, {at(51), true}}) {
        keeper_ = {"dir", {}, {1, 1, 1}, now_};
        commit(at(50));
        commit(successor, {.is_less_safe = is_less_safe});
        EXPECT_FALSE(keeper_.drop({at(50), 0}, false, now_));
        EXPECT_EQ(run_jobs(), "50.1 50.0 ");
        EXPECT_TRUE(keeper_.drop({at(50), 0}, false, now_));
    }
}

TEST_F(Keeper, APartThatALeaverHasHandedOverStaysUntilTheNextRound) {
    commit(at(1));
    keeper_.on_notice(30s, now_);
    run_jobs();
    keeper_.hold({at(1), 2}, kPartBytes);
    EXPECT_FALSE(keeper_.drop({at(1), 2}, false, now_));
    keeper_.begin_round({2, 1, 1});
    EXPECT_TRUE(keeper_.drop({at(1), 2}, false, now_));
}

TEST_F(Keeper, ASlowWriteKeepsItsPartsAndAHungOneIsCancelled) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    keeper_.on_progress(1000, now_ + 500s);
    EXPECT_FALSE(keeper_.drop({at(1), 1}, false, now_ + 550s));
    EXPECT_TRUE(keeper_.drop({at(1), 1}, false, now_ + 561s));
    EXPECT_TRUE(keeper_.is_job_cancelled());
    EXPECT_THAT(warnings(), HasSubstr("no progress"));
}

TEST_F(Keeper, ASnapshotThatHasGivenUpMemoryIsNeverCalledWritten) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    EXPECT_TRUE(keeper_.drop({at(1), 1}, true, now_));
    keeper_.write_all_and_end();
    EXPECT_EQ(run_jobs(), "1.0 ");
    EXPECT_FALSE(keeper_.written() || keeper_.share_on_disk());
    EXPECT_EQ(keeper_.closing_line(), "");
}

TEST_F(Keeper, AWriteThatFailsAfterItsPartHasMovedIsRepeated) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    keeper_.hold({at(1), 1}, kPartBytes);
    end(1s, "no data");
    EXPECT_EQ(run_jobs(), "1.1 1.0 ");
}

TEST_F(Keeper, AFailedFetchKeepsTheCountOfFailedLoads) {
    keeper_.loads().on_loading(at(1), 1);
    keeper_.loads().on_fetch_failed(at(1));
    keeper_.loads().on_worker_failed();
    EXPECT_EQ(keeper_.loads().failed_rounds().at(at(1)), 1U);
}

TEST_F(Keeper, WarnsOnceAndEarlyOfANoticeThatIsTooShort) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    keeper_.on_progress(kPartBytes / 10, now_ + 5s);
    EXPECT_THAT(warnings(), AllOf(HasSubstr("takes about 50 s"), HasSubstr("--shutdown-timeout=100")));
    end(50s);
    EXPECT_EQ(warnings(), "");
    EXPECT_EQ(keeper_.write_time(), 50s);
    EXPECT_EQ(short_notice_warning("dir", 29s, {}), "");
    EXPECT_THAT(short_notice_warning("dir", 200s, {600s, now_, 120s}),
                AllOf(HasSubstr("--end-notice=400"), Not(HasSubstr("--shutdown-timeout"))));
}

TEST_F(Keeper, TheDiskIsWrittenATenthOfTheTimeAndALargeStateAtOnce) {
    hold(at(1));
    EXPECT_FALSE(keeper_.is_write_due(300s, now_));
    keeper_.hold({at(1), 1}, 20 * kPartBytes);
    EXPECT_TRUE(keeper_.is_write_due(300s, now_));
    keeper_.commit(at(1), {DiskOrder::kPeriodicWrite});
    run_jobs(50s);
    EXPECT_FALSE(keeper_.is_write_due(300s, now_ + 899s));
    EXPECT_TRUE(keeper_.is_write_due(300s, now_ + 900s));
}

TEST_F(Keeper, WritesThatNeverBecomeCompleteDoNotPileUp) {
    keeper_.keep_on_disk(at(1), {});
    for (const std::uint64_t step : {2U, 3U, 4U}) {
        run_jobs();
        commit(at(step), {DiskOrder::kPeriodicWrite});
    }
    start();
    EXPECT_TRUE(is_obsolete(job_, at(2)));
    EXPECT_FALSE(is_obsolete(job_, at(1)) || is_obsolete(job_, at(3)));
}

TEST_F(Keeper, BothJobsOfARetryKeepTheShareThatWasWrittenLast) {
    commit(at(2), {DiskOrder::kPeriodicWrite});
    commit(at(3), {DiskOrder::kWriteNext});
    run_jobs();
    commit(at(4), {DiskOrder::kPeriodicWrite});
    for (const char* const parts : {"4.1 ", "4.0 "}) {
        EXPECT_EQ(start(), parts);
        EXPECT_TRUE(is_obsolete(job_, at(1)));
        EXPECT_FALSE(is_obsolete(job_, at(3))) << parts;
        end();
    }
}

TEST_F(Keeper, ARetryKeepsTheLastThreeRescuedSnapshots) {
    for (const std::uint64_t step : {10U, 20U, 30U, 40U}) {
        commit(at(step));
        commit(at(step + 1), {.order = DiskOrder::kPeriodicWrite, .is_less_safe = true});
        run_jobs();
    }
    commit(at(50), {DiskOrder::kPeriodicWrite});
    start();
    EXPECT_TRUE(is_obsolete(job_, at(10)) && is_obsolete(job_, at(31)));
    EXPECT_FALSE(is_obsolete(job_, at(20)) || is_obsolete(job_, at(30)) || is_obsolete(job_, at(40)));
}

TEST_F(Keeper, ARetryKeepsWhatEarlierRunsMayHaveCompletedWhileThereIsRoom) {
    commit(at(4, 2), {DiskOrder::kPeriodicWrite});
    run_jobs();
    commit(at(8, 2), {DiskOrder::kPeriodicWrite});
    start();
    EXPECT_FALSE(is_obsolete(job_, at(1))) << "no snapshot is known to be complete";
    end();

    keeper_.keep_on_disk(at(2), {});
    start();
    EXPECT_TRUE(is_obsolete(job_, at(1)));
    EXPECT_FALSE(is_obsolete(job_, at(3)));
    job_.older.clear();
    EXPECT_TRUE(is_obsolete(job_, at(3)));
}

TEST_F(Keeper, ARejectedSnapshotIsMovedAwayAndNotWrittenBack) {
    commit(at(1));
    keeper_.reject(at(1));
    EXPECT_FALSE(keeper_.drop({at(1), 1}, false, now_));
    EXPECT_EQ(start(), "1.0 1.1 ");
    EXPECT_EQ(job_.kind, DiskJob::Kind::kReject);
    end();
    keeper_.write_all_and_end();
    EXPECT_EQ(run_jobs(), "");
}

TEST_F(Keeper, FailedLoadsGoToDiskAndKeepOlderFiles) {
    commit(at(2));
    keeper_.keep_on_disk(at(2), {});
    keeper_.loads().on_loading(at(2), 0);
    keeper_.loads().on_worker_failed();
    keeper_.write_all_and_end();
    start();
    EXPECT_EQ(job_.small_files.at(0).name, wire::failed_loads_name(at(2), 1));
    EXPECT_FALSE(is_obsolete(job_, at(1)));
}

TEST_F(Keeper, ARetiredTrainingLeavesTheMemoryOnlyWhenItIsOnDisk) {
    commit(at(1));
    keeper_.set_retiring(true);
    start();
    end(1s, "the disk is full");
    EXPECT_FALSE(keeper_.start_job(now_));
    keeper_.set_retiring(false);
    keeper_.set_retiring(true);
    while (!start().empty()) {
        end();
    }
    EXPECT_EQ(job_.kind, DiskJob::Kind::kFree);
}

TEST_F(Keeper, TheEndOfATrainingCancelsItsWriteAndRemovesItsFiles) {
    commit(at(1), {DiskOrder::kPeriodicWrite});
    start();
    keeper_.remove_all_and_end(at(1));
    EXPECT_TRUE(keeper_.is_job_cancelled());
    end();
    start();
    EXPECT_TRUE(is_obsolete(job_, at(1)));
}

TEST_F(Keeper, TheClosingLinePromisesOnlyWhatThisNodeKnows) {
    commit(at(1));
    hold(at(2));
    keeper_.write_all_and_end();
    EXPECT_EQ(keeper_.closing_line(), "");
    EXPECT_EQ(run_jobs(), "1.1 1.0 2.1 2.0 ");
    EXPECT_EQ(keeper_.closing_line(),
              "this node's share of the snapshot of step 1 is in dir; keep it, because a new launch needs the shares "
              "of all nodes");
}

}  // namespace
}  // namespace ddl::core
