// Which snapshot is chosen, and who fetches and holds its parts.
#include "state/engine/resume_plan.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <random>

#include "state/engine/resume_codec.hpp"
#include "state/engine/retention.hpp"

namespace ddl::state {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using wire::SnapshotId;

constexpr wire::LineageId kTraining{77};

SnapshotId snapshot_of(std::uint64_t step, std::uint64_t ranks, std::uint64_t layout = SnapshotId::kHasOwnParts) {
    return {1, 1, step, step, ranks, layout, {}, kTraining};
}

// One rank on each node.
std::vector<ResumeOffer> nodes_of(std::uint64_t count, std::optional<std::uint64_t> reached = std::nullopt) {
    std::vector<ResumeOffer> offers(count);
    for (std::uint64_t node = 0; node < count; ++node) {
        offers[node].node = node;
        offers[node].contact.secret = 100 + node;
    }
    offers.back().mark = {.training = reached ? kTraining : wire::LineageId(), .run = 1, .step = reached.value_or(0)};
    return offers;
}

void put_on_shared_disk(std::vector<ResumeOffer>& offers, const SnapshotId& id) {
    for (ResumeOffer& offer : offers) {
        offer.on_disk.push_back({id, 0, id.world_size + 1});
    }
}

ResumeTask first_task(const std::vector<ResumeOffer>& offers, std::uint64_t at_least = 0, bool any_size = false) {
    return plan_resume(offers, {"/dir", at_least, any_size, {.lineage = wire::LineageId{5}}}).front();
}

std::string lines_of(const ResumeTask& task) {
    std::string lines;
    for (const std::string& warning : task.warnings) {
        lines += warning + "\n";
    }
    return lines + task.outcome;
}

// Steps 10 to 40 on a shared disk, and a request for one of them.
ResumeTask task_for_step(std::uint64_t step, std::uint64_t at_least = 0) {
    auto offers = nodes_of(2);
    for (const std::uint64_t present : {10U, 20U, 30U, 40U}) {
        put_on_shared_disk(offers, snapshot_of(present, 2));
    }
    return plan_resume(offers, {.directory = "/dir", .at_least = at_least, .exact_step = step}).front();
}

// The spares arrive one after the other. Returns the needs for which they were called.
std::vector<SpareNeed> plan_with(const std::vector<ResumeOffer>& offers, std::vector<ResumeOffer> spares,
                                 ResumeTask& task, ResumeRules rules = {}) {
    std::vector<SpareNeed> needs;
    const auto next_spare = [&needs, &spares](SpareNeed need) {
        needs.push_back(need);
        return needs.size() <= spares.size() ? std::vector{spares[needs.size() - 1]} : std::vector<ResumeOffer>();
    };
    task = plan_resume_with_spares(offers, rules, next_spare).front();
    return needs;
}

ResumeOffer spare_with(const SnapshotId& id, std::uint64_t first, std::uint64_t end) {
    return {.contact = {}, .on_disk = {{id, first, end}}};
}

TEST(ResumePlan, AFirstResumeTakesASnapshotThatOnlySparesHave) {
    ResumeTask task;
    const auto needs = plan_with(nodes_of(2), {spare_with(snapshot_of(10, 2), 0, 2)}, task);
    EXPECT_EQ(needs.front(), SpareNeed::kFirstResume);
    EXPECT_EQ(task.chosen.step, 10U);
    EXPECT_EQ(task.fetches.at(0).source.rank, kFirstSpare);
}

TEST(ResumePlan, AFirstResumeWaitsForTheNodesThatFormerSparesHaveDisplaced) {
    using enum SpareNeed;
    const SnapshotId id = snapshot_of(10, 3);
    auto offers = nodes_of(3);
    offers[0].on_disk = {{id, 0, 1}};
    ResumeTask task;
    EXPECT_THAT(plan_with(offers, {spare_with(id, 1, 2), spare_with(id, 2, 3)}, task),
                ElementsAre(kAbsentNodes, kAbsentNodes, kFirstResume));
    EXPECT_EQ(task.chosen, id);

    offers[1].on_disk = {{id, 1, 2}};
    offers[2].unfinished = {id};
    EXPECT_THAT(plan_with(offers, {}, task), ElementsAre(kFirstResume));
}

TEST(ResumePlan, ARestartCallsTheSparesOnlyIfItLacksParts) {
    auto offers = nodes_of(2, 10);
    ResumeTask task;
    EXPECT_THAT(plan_with(offers, {}, task), ElementsAre(SpareNeed::kMissingParts));

    put_on_shared_disk(offers, snapshot_of(10, 2));
    offers[0].in_memory = {{snapshot_of(11, 2), 0, 1}};
    EXPECT_THAT(plan_with(offers, {}, task), ElementsAre());

    SnapshotId of_another_run = snapshot_of(50, 2);
    of_another_run.run = 2;
    offers[0].on_disk.push_back({of_another_run, 0, 1});
    EXPECT_THAT(plan_with(offers, {spare_with(of_another_run, 1, 2)}, task), ElementsAre(SpareNeed::kMissingParts));
    EXPECT_EQ(task.chosen, of_another_run);
}

TEST(ResumePlan, AnEndedTrainingLooksForItsResultOnSparesBeforeItTakesUpAnotherStart) {
    auto offers = nodes_of(2, 10);
    SnapshotId other = snapshot_of(50, 2);
    other.lineage = wire::LineageId{78};
    put_on_shared_disk(offers, other);
    ResumeRules rules{.directory = "/dir", .is_key_unique = true};
    rules.has_ended = true;
    ResumeTask task;
    plan_with(offers, {spare_with(snapshot_of(10, 2), 0, 2)}, task, rules);
    EXPECT_EQ(task.chosen, snapshot_of(10, 2));
}

TEST(ResumePlan, ASpareBringsAnotherLineageOnlyIfTheKeyNamesOneTraining) {
    auto offers = nodes_of(2);
    put_on_shared_disk(offers, snapshot_of(10, 2));
    SnapshotId other = snapshot_of(50, 2);
    other.lineage = wire::LineageId{78};
    ResumeTask task;
    plan_with(offers, {spare_with(other, 0, 2)}, task);
    EXPECT_EQ(task.error, "");
    EXPECT_EQ(task.chosen.step, 10U);
    plan_with(offers, {spare_with(other, 0, 2)}, task, {.directory = "/dir", .is_key_unique = true});
    EXPECT_EQ(task.chosen, other);
}

TEST(ResumePlan, ANodeThatSharesTheListingOfRankZeroReadsItsOwnDisk) {
    auto offers = nodes_of(3, 10);
    offers[0].on_disk = {{snapshot_of(10, 3), 0, 3}};
    offers[2].shares_listing = true;
    const std::vector<ResumeTask> tasks = plan_resume(offers, {});
    EXPECT_NE(tasks[1].fetches.at(0).source.rank, 1U);
    EXPECT_EQ(tasks[2].fetches.at(0).source.rank, 2U);
    EXPECT_FALSE(tasks[2].needs_listings);
    offers[0].disk_error = "unreadable";
    EXPECT_TRUE(plan_resume(offers, {})[2].needs_listings);
}

TEST(ResumePlan, ASnapshotThatIsNotFiniteIsResumedOnlyByItsStep) {
    auto offers = nodes_of(2);
    put_on_shared_disk(offers, snapshot_of(20, 2));
    put_on_shared_disk(offers, snapshot_of(30, 2, SnapshotId::kHasOwnParts | SnapshotId::kNotFinite));
    const ResumeTask unasked = first_task(offers);
    EXPECT_EQ(unasked.chosen.step, 20U);
    EXPECT_EQ(unasked.on_disk.step, 20U);
    EXPECT_THAT(unasked.warnings, ElementsAre(AllOf(HasSubstr("not finite"), HasSubstr("--resume=30"))));
    EXPECT_EQ(plan_resume(offers, {.directory = "/dir", .exact_step = 30}).front().chosen.step, 30U);
    EXPECT_EQ(plan_resume(offers, {.directory = "/dir", .went_back_run = 1, .went_back_to = 30}).front().chosen.step,
              30U);
}

TEST(ResumePlan, TheFirstCompleteSnapshotThatAnyNodeHasMarkedIsPreserved) {
    auto offers = nodes_of(2);
    offers.front().on_disk = {{snapshot_of(10, 2), 0, 1}};
    put_on_shared_disk(offers, snapshot_of(20, 2));
    put_on_shared_disk(offers, snapshot_of(30, 2));
    offers.back().preserved = {snapshot_of(10, 2), snapshot_of(20, 2), snapshot_of(30, 2)};
    EXPECT_EQ(first_task(offers).preserved.step, 20U);
    EXPECT_EQ(first_task(offers).chosen.step, 30U);
    offers.back().can_preserve = false;
    EXPECT_FALSE(first_task(offers).can_preserve);
}

TEST(ResumePlan, AtAnotherSizeRanksFetchNoPiecesAndShareTheChecksOfFiles) {
    const SnapshotId id =
        snapshot_of(10, 1024, SnapshotId::kHasOwnParts | SnapshotId::kAnyWorldSize | SnapshotId::kHasPieces);
    auto offers = nodes_of(1000);
    put_on_shared_disk(offers, id);
    offers[5].in_memory = offers[9].in_memory = {{id, 0, 24}};
    ResumeRules rules{.directory = "/dir", .any_world_size = true, .uses_pieces = true};
    const auto checked_parts = [&offers, &rules] {
        std::size_t count = 0;
        for (const ResumeTask& task : plan_resume(offers, rules)) {
            EXPECT_TRUE(task.fetches.empty());
            EXPECT_LE(std::ranges::count_if(task.checks, &PartSource::is_on_disk), 2);
            count += task.checks.size();
        }
        return count;
    };
    EXPECT_EQ(checked_parts(), 1000U);
    rules.unreadable = id;
    EXPECT_EQ(checked_parts(), 1024U);

    const std::vector<ResumeTask> tasks = plan_resume(offers, rules);
    EXPECT_TRUE(tasks[1].holders.nodes.empty());
    EXPECT_LT(encode_holder_map(tasks[0].holders).size(), 100 * offers.size());
    std::vector<std::string> order;
    for (const HolderMap::Copy& copy : tasks[0].holders.copies_of(3, 9, 1)) {
        order.push_back((copy.is_on_disk ? "disk " : "memory ") + std::to_string(copy.node.rank));
    }
    EXPECT_THAT(order, ElementsAre("memory 9", "memory 5", "disk 9", "disk 1", "disk 2", "disk 3"));
}

TEST(ResumePlan, GoesBackToTheStepThatTheUserNames) {
    const ResumeTask task = task_for_step(20);
    EXPECT_EQ(task.chosen.step, 20U);
    EXPECT_EQ(task.on_disk, task.chosen);
    EXPECT_THAT(task.older, ElementsAre(snapshot_of(10, 2)));
    EXPECT_THAT(task_for_step(25).error, HasSubstr("--resume=25"));
    EXPECT_THAT(task_for_step(20, 35).error, HasSubstr("35"));
}

TEST(ResumePlan, NamesAnAbandonedSnapshotAndDoesNotLoadIt) {
    auto offers = nodes_of(2);
    put_on_shared_disk(offers, snapshot_of(20, 2));
    put_on_shared_disk(offers, snapshot_of(40, 2));
    const ResumeTask task =
        plan_resume(offers, {.directory = "/dir", .abandoned_run = 1, .went_back_run = 1, .went_back_to = 20}).front();
    EXPECT_EQ(task.chosen.step, 20U);
    EXPECT_THAT(task.warnings, ElementsAre(HasSubstr("--resume=40")));
}

TEST(Retention, KeepsThreeOlderSnapshotsThatReachFarBack) {
    std::vector<SnapshotId> older;
    for (std::uint64_t writes = 2; writes <= 3000; ++writes) {
        older.insert(older.begin(), snapshot_of(100 * (writes - 1), 1));
        older = thin_out(snapshot_of(100 * writes, 1), older, Thinning::kPeriodic);
        ASSERT_EQ(older.size(), std::min<std::size_t>(writes - 1, kOlderSnapshotsOnDisk));
        const auto age = [writes](const SnapshotId& id) {
            return writes - id.step / 100;
        };
        ASSERT_TRUE(writes < 100 || (age(older.back()) >= 10 && age(older.front()) <= writes / 8)) << writes;
    }
}

// The snapshots that a training keeps, with the newest first.
struct KeptSnapshots {
    void thin(Thinning when) {
        const SnapshotId newest = all.front();
        all = thin_out(newest, all, when);
        all.insert(all.begin(), newest);
    }
    void write_after(std::uint64_t steps, Thinning when) {
        all.insert(all.begin(), snapshot_of(steps + (all.empty() ? 0 : all.front().step), 1));
        thin(when);
    }

    std::vector<SnapshotId> all;
};

// The launches together make fewer steps than lie between two periodic writes.
TEST(Retention, StopsAndShortLaunchesCostNoOldSnapshot) {
    for (unsigned seed = 0; seed < 200; ++seed) {
        std::mt19937 dice(seed);
        KeptSnapshots kept;
        for (auto writes = 4 + dice() % 200; writes > 0; --writes) {
            kept.write_after(3000 + dice() % 500, Thinning::kPeriodic);
        }
        const std::vector<SnapshotId> old(kept.all.begin() + 1, kept.all.end());
        for (int launch = 0; launch < 50; ++launch) {
            const std::vector<SnapshotId> listed = kept.all;
            for (auto writes = 1 + dice() % 3; writes > 0; --writes) {
                kept.write_after(1 + dice() % 10, Thinning::kAtStop);
            }
            ASSERT_EQ(std::vector<SnapshotId>(kept.all.begin() + 1, kept.all.end()), listed) << seed;
            kept.thin(Thinning::kIrregular);
            kept.write_after(dice() % 10, Thinning::kIrregular);
            ASSERT_EQ(std::vector<SnapshotId>(kept.all.begin() + 1, kept.all.end()), old) << seed;
        }
    }
}

TEST(Retention, ShortLaunchesAloneSpreadTheSnapshotsOverTheTraining) {
    for (unsigned seed = 0; seed < 20; ++seed) {
        std::mt19937 dice(seed);
        KeptSnapshots kept;
        for (int launch = 0; launch < 500; ++launch) {
            kept.write_after(50 + dice() % 50, Thinning::kIrregular);
            const std::uint64_t half = kept.all.front().step / 2;
            ASSERT_LE(kept.all.size(), kOlderSnapshotsOnDisk + 1);
            ASSERT_TRUE(launch < 10 || (kept.all.back().step <= half && kept.all[1].step >= half)) << seed;
        }
    }
}

TEST(ResumePlan, SaysNothingAtTheStartOfATraining) {
    const ResumeTask task = first_task(nodes_of(2));
    EXPECT_FALSE(task.chosen);
    EXPECT_EQ(lines_of(task), "");
    EXPECT_EQ(task.next, (SnapshotId{.run = 1, .nonce = task.next.nonce, .lineage = wire::LineageId{5}}));
}

TEST(ResumePlan, PassesOverASnapshotThatAFaultHasCutShortInSilence) {
    auto offers = nodes_of(2, 10);
    offers[0].in_memory = {{snapshot_of(10, 2), 0, 2}, {snapshot_of(11, 2), 0, 1}};
    const ResumeTask task = first_task(offers);
    EXPECT_EQ(task.chosen.step, 10U);
    EXPECT_EQ(lines_of(task), "resuming from the snapshot of step 10 in memory");
    EXPECT_EQ(task.next.run, 2U);
}

TEST(ResumePlan, GoesBackToTheDiskWithALineWhenBothHoldersAreLost) {
    auto offers = nodes_of(3, 10);
    offers[0].in_memory = {{snapshot_of(10, 3), 0, 1}, {snapshot_of(10, 3), 2, 3}};
    put_on_shared_disk(offers, snapshot_of(4, 3));
    const ResumeTask task = first_task(offers);
    EXPECT_EQ(task.chosen.step, 4U);
    EXPECT_EQ(task.on_disk, task.chosen);
    EXPECT_THAT(lines_of(task), AllOf(HasSubstr("step 10 is incomplete"), HasSubstr("rank 1"), HasSubstr("go back"),
                                      HasSubstr("step 4 in /dir")));
}

TEST(ResumePlan, SaysSoWhenNothingIsLeft) {
    EXPECT_THAT(lines_of(first_task(nodes_of(2, 10))), AllOf(HasSubstr("step 10"), HasSubstr("no snapshot is loaded")));
}

TEST(ResumePlan, PrefersTheProgramsCheckpointOnlyIfItIsNewer) {
    auto offers = nodes_of(1, 10);
    offers[0].in_memory = {{snapshot_of(10, 1), 0, 1}};
    EXPECT_EQ(first_task(offers, 10).chosen.step, 10U);
    EXPECT_FALSE(first_task(offers, 11).chosen);
    EXPECT_THAT(lines_of(first_task(offers, 11)), AllOf(HasSubstr("checkpoint of step 11"), Not(HasSubstr("go back"))));
}

TEST(ResumePlan, LoadsOnlyReplicatedStateAtAnotherWorldSize) {
    constexpr auto kBoth = SnapshotId::kHasOwnParts | SnapshotId::kHasReplicatedPart;
    const auto is_loaded = [](std::uint64_t layout, bool any_size) {
        auto offers = nodes_of(3);
        put_on_shared_disk(offers, snapshot_of(10, 2, layout));
        const ResumeTask task = first_task(offers, 0, any_size);
        EXPECT_EQ(lines_of(task).find("world of size 2") == std::string::npos, static_cast<bool>(task.chosen));
        return static_cast<bool>(task.chosen);
    };
    EXPECT_TRUE(is_loaded(SnapshotId::kHasReplicatedPart, false));
    EXPECT_FALSE(is_loaded(kBoth, true));
    EXPECT_FALSE(is_loaded(kBoth | SnapshotId::kAnyWorldSize, false));
    EXPECT_TRUE(is_loaded(kBoth | SnapshotId::kAnyWorldSize, true));
}

TEST(ResumePlan, RefusesToLoseStepsToAnotherWorldSizeUnlessTheProgramHasACheckpoint) {
    auto offers = nodes_of(3);
    put_on_shared_disk(offers, snapshot_of(5, 3));
    put_on_shared_disk(offers, snapshot_of(10, 2));
    EXPECT_THAT(plan_resume(offers, {.directory = "/dir", .fixed_size_cause = "flat buffers"}).back().error,
                AllOf(HasSubstr("step 10"), HasSubstr("(flat buffers)"), HasSubstr("--resume=never")));
    EXPECT_EQ(first_task(offers, 7).error, "");
    EXPECT_EQ(plan_resume(offers, {.directory = "/dir", .has_own_checkpoint = true}).front().error, "");
    EXPECT_EQ(plan_resume(offers, {.directory = "/dir", .exact_step = 5}).front().error, "");
    EXPECT_EQ(plan_resume(offers, {.directory = "/dir", .exact_step = 10}).front().needed.nodes, 2);
}

TEST(ResumePlan, CountsTheNodesThatASnapshotNeeds) {
    std::vector<int> nodes;
    for (const std::uint64_t ranks : {1U, 2U, 4U, 5U}) {
        auto offers = nodes_of(3);
        offers[2].node = 1;
        put_on_shared_disk(offers, snapshot_of(10, ranks));
        nodes.push_back(first_task(offers).needed.nodes);
    }
    EXPECT_THAT(nodes, ElementsAre(1, 0, 0, 3));
}

TEST(ResumePlan, ASmallerLaunchExpectsMissingPartsOnTheMissingNodes) {
    auto offers = nodes_of(1);
    offers[0].on_disk = {{snapshot_of(10, 3), 0, 2}};
    EXPECT_EQ(first_task(offers).needed.nodes, 3);
}

TEST(ResumePlan, ASmallerRoundExpectsMissingPartsOnlyOfASnapshotThatHasCounted) {
    const auto needed_nodes = [](std::uint64_t reached) {
        auto offers = nodes_of(1, reached);
        offers[0].in_memory = {{snapshot_of(10, 3), 0, 2}};
        return first_task(offers).needed.nodes;
    };
    EXPECT_EQ(needed_nodes(10), 3);
    EXPECT_EQ(needed_nodes(0), 0);
}

TEST(ResumePlan, TriesAnotherCopyOfADamagedPartBeforeAnOlderSnapshot) {
    auto offers = nodes_of(3, 10);
    const wire::PartName part{snapshot_of(10, 3), 0};
    offers[0].in_memory = offers[1].in_memory = {{part.snapshot, 0, 3}};
    put_on_shared_disk(offers, part.snapshot);
    put_on_shared_disk(offers, snapshot_of(4, 3));
    std::vector<PartSource> tried;
    for (ResumeTask task = first_task(offers); task.chosen.step == 10; task = first_task(offers)) {
        tried.push_back(task.fetches.at(0).source);
        offers[0].unusable = tried;
        ASSERT_LT(tried.size(), 9U);
    }
    EXPECT_THAT(tried, ElementsAre(PartSource{part, 0, false}, PartSource{part, 1, false}, PartSource{part, 0, true},
                                   PartSource{part, 1, true}));
    EXPECT_EQ(first_task(offers).on_disk.step, 4U);
}

TEST(ResumePlan, SetsAsideWhatHasFailedToLoadTwice) {
    auto offers = nodes_of(2, 10);
    put_on_shared_disk(offers, snapshot_of(10, 2));
    put_on_shared_disk(offers, snapshot_of(4, 2));
    offers[1].rejected = {snapshot_of(10, 2)};
    const ResumeTask task = first_task(offers);
    EXPECT_EQ(task.chosen.step, 4U);
    EXPECT_EQ(task.on_disk.step, 4U);
    EXPECT_THAT(task.rejected, ElementsAre(snapshot_of(10, 2)));
    EXPECT_THAT(lines_of(task), HasSubstr("/dir/rejected"));
}

TEST(ResumePlan, NeverLoadsAnotherTraining) {
    SnapshotId foreign = snapshot_of(500, 1);
    foreign.lineage = wire::LineageId{78};
    auto offers = nodes_of(1, 0);
    put_on_shared_disk(offers, foreign);
    EXPECT_FALSE(first_task(offers).chosen);
    EXPECT_THAT(lines_of(first_task(offers)), HasSubstr("another training"));
    offers[0].mark = {};
    EXPECT_EQ(first_task(offers).next.lineage, 78U) << "a launch takes up the training that it finds";
    put_on_shared_disk(offers, snapshot_of(4, 1));
    EXPECT_THAT(first_task(offers).error, AllOf(HasSubstr("step500"), HasSubstr("step4")));
}

// Four nodes with a disk each have written shards of step 100. Two of them are in a new launch.
class OutOfReach : public testing::Test {
protected:
    static constexpr std::uint64_t kShards = SnapshotId::kHasOwnParts | SnapshotId::kAnyWorldSize;

    void SetUp() override {
        offers_[0].on_disk = {{far_, 0, 1}};
        offers_[1].on_disk = {{far_, 0, 2}};
    }

    [[nodiscard]] ResumeTask plan() const {
        return decode_resume_task(encode_resume_task(plan_resume(offers_, rules_).front())).value_or(ResumeTask());
    }

    // Plays a round that writes a snapshot of this step.
    SnapshotId train_to(std::uint64_t step) {
        const ResumeTask task = plan();
        EXPECT_EQ(task.error, "");
        SnapshotId id = task.next;
        id.step = step;
        id.layout = kShards;
        put_on_shared_disk(offers_, id);
        offers_.back().mark = {.training = id.lineage, .run = id.run, .step = step};
        return id;
    }

    void relaunch() {
        offers_.back().mark = {};
    }

    SnapshotId far_ = snapshot_of(100, 4, kShards);
    std::vector<ResumeOffer> offers_ = nodes_of(2);
    ResumeRules rules_{.directory = "/dir",
                       .any_world_size = true,
                       .next = {.nonce = UINT64_MAX, .world_size = 2, .lineage = wire::LineageId{5}},
                       .is_key_unique = true};
};

TEST_F(OutOfReach, ANewLaunchAsksForMoreNodes) {
    EXPECT_THAT(plan().error, AllOf(HasSubstr("step 100"), HasSubstr("rank 2"), HasSubstr("--resume=never")));
    EXPECT_EQ(plan().needed.least_nodes, 3);
    EXPECT_EQ(plan().needed.nodes, 4);
    rules_.exact_step = 100;
    EXPECT_EQ(plan().needed.least_nodes, 3);
}

TEST_F(OutOfReach, AnOwnCheckpointAndANewTrainingNeedNoWaitAndDamageIsRefusedAtOnce) {
    rules_.must_resume = true;
    for (bool* const rule : {&rules_.has_own_checkpoint, &rules_.is_new_training}) {
        *rule = true;
        rules_.must_resume = !rules_.is_new_training;
        EXPECT_EQ(plan().error, "");
        *rule = false;
    }
    rules_.must_resume = true;
    offers_[1].unusable = {{{far_, 1}, 1, true}};
    EXPECT_THAT(plan().error, HasSubstr("--resume=never"));
    EXPECT_EQ(plan().needed.least_nodes, 0);
}

TEST_F(OutOfReach, AnOlderSnapshotServesIfAsLargeAWorldHasWrittenIt) {
    put_on_shared_disk(offers_, snapshot_of(10, 2, kShards));
    EXPECT_THAT(plan().error, HasSubstr("--resume=10"));
    put_on_shared_disk(offers_, snapshot_of(90, 4, kShards));
    train_to(95);
    put_on_shared_disk(offers_, far_);
    EXPECT_EQ(plan().chosen, far_);
}

TEST_F(OutOfReach, AHalfCopiedOrUnreadableDirectoryStopsALaunchThatMustResume) {
    offers_[0].on_disk = offers_[1].on_disk;
    EXPECT_EQ(plan().error, "");
    rules_.must_resume = true;
    EXPECT_NE(plan().error, "");
    EXPECT_EQ(plan().needed.least_nodes + plan().needed.nodes, 0);
    offers_[0].unfinished = {far_};
    EXPECT_NE(plan().error, "") << "an earlier snapshot was complete";
    offers_[1].disk_error = "no access";
    EXPECT_THAT(plan().error, HasSubstr("no access"));
    rules_.must_resume = false;
    EXPECT_EQ(plan().error, "");
}

TEST_F(OutOfReach, ATrainingsFirstSnapshotMayNeverHaveBeenComplete) {
    rules_.must_resume = true;
    for (const std::uint64_t count : {1U, 2U}) {
        offers_ = nodes_of(2);
        SnapshotId id = train_to(3);
        id.nonce += count;
        offers_[0].on_disk = offers_[1].on_disk = {{id, 0, 1}};
        relaunch();
        EXPECT_NE(plan().error, "");
        offers_[0].unfinished = {id};
        EXPECT_EQ(plan().error.empty(), count == 1);
    }
}

TEST_F(OutOfReach, ALaunchIsRefusedIfAllPartsOfALongTrainingAreGone) {
    offers_ = nodes_of(2);
    rules_.must_resume = true;
    EXPECT_EQ(plan().error, "");
    rules_.must_have_snapshots = true;
    EXPECT_THAT(plan().error, HasSubstr("no complete snapshot"));
}

TEST_F(OutOfReach, AJobThatLosesNodesGoesOnAndTakesTheSnapshotUpLater) {
    rules_.must_resume = true;
    offers_.back().mark = {.training = kTraining, .run = 1, .step = 100};
    train_to(5);
    relaunch();
    EXPECT_THAT(plan().warnings, ElementsAre(HasSubstr("step 100")));
    train_to(9);
    put_on_shared_disk(offers_, far_);
    for (int launch = 0; launch < 2; ++launch, relaunch()) {
        EXPECT_EQ(plan().chosen, far_);
        EXPECT_EQ(plan().on_disk, far_);
        EXPECT_THAT(plan().warnings, ElementsAre(AllOf(HasSubstr("taking up"), HasSubstr("step 9"))));
    }
    train_to(101);
    EXPECT_THAT(plan().warnings, ElementsAre());
}

TEST_F(OutOfReach, AnEndedTrainingThatHasLostItsResultTakesUpAnotherStart) {
    offers_ = nodes_of(2);
    train_to(200);
    for (ResumeOffer& offer : offers_) {
        offer.in_memory = offer.on_disk = {};
    }
    put_on_shared_disk(offers_, far_);
    rules_.has_ended = true;
    EXPECT_EQ(plan().chosen, far_);
}

TEST_F(OutOfReach, AfterAStartOnFreshNodesTheFurtherLineageWins) {
    for (const std::uint64_t step : {5U, 200U}) {
        offers_ = nodes_of(2);
        const SnapshotId fresh = train_to(step);
        put_on_shared_disk(offers_, far_);
        rules_.is_key_unique = false;
        EXPECT_EQ(plan().chosen, fresh);
        rules_.is_key_unique = rules_.has_ended = true;
        EXPECT_EQ(plan().chosen, fresh);
        rules_.has_ended = false;
        for (int launch = 0; launch < 2; ++launch, relaunch()) {
            EXPECT_EQ(plan().chosen, step < far_.step ? far_ : fresh);
            EXPECT_EQ(plan().next.lineage, plan().chosen.lineage);
        }
    }
}

TEST_F(OutOfReach, AProgramThatHasGoneBackStaysThere) {
    put_on_shared_disk(offers_, far_);
    train_to(7);
    train_to(8);
    relaunch();
    EXPECT_EQ(plan().chosen.step, 8U);
    EXPECT_THAT(plan().warnings, ElementsAre(HasSubstr("--resume=100")));
    SnapshotId without_horizon = snapshot_of(3, 2);
    without_horizon.run = 9;
    put_on_shared_disk(offers_, without_horizon);
    EXPECT_EQ(plan().chosen, without_horizon);
}

TEST_F(OutOfReach, AUserWhoGoesBackAlsoAbandonsRunsOnAbsentDisks) {
    put_on_shared_disk(offers_, snapshot_of(10, 2, kShards));
    rules_.exact_step = 10;
    rules_.abandoned_run = train_to(12).run - 1;
    rules_.exact_step.reset();
    far_.run = 7;
    put_on_shared_disk(offers_, far_);
    EXPECT_EQ(plan().chosen.step, 12U);
}

std::vector<ResumeOffer> random_layout(std::mt19937& random, std::uint64_t ranks) {
    std::vector<ResumeOffer> offers = nodes_of(ranks, 10);
    for (std::uint64_t rank = 1; rank < ranks; ++rank) {
        offers[rank].node = offers[rank - 1].node + (random() % 3 == 0 ? 1 : 0);
    }
    return offers;
}

// The holders that one plan names are enough for the next, whichever node is lost and however the ranks then lie.
TEST(ResumePlan, SurvivesTheLossOfAnyNode) {
    std::mt19937 random(43);  // NOLINT(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed)
    for (int trial = 0; trial < 300; ++trial) {
        const std::uint64_t ranks = 2 + (random() % 20);
        const SnapshotId id = snapshot_of(10, ranks);
        const std::vector<ResumeOffer> before = random_layout(random, ranks);
        const std::vector<ResumeTask> earlier = plan_resume(before, {});
        std::vector<ResumeOffer> after = random_layout(random, ranks);
        const std::uint64_t lost = random() % (before.back().node + 1);
        std::vector<std::set<wire::PartName>> held(ranks);  // by the first rank of the node that they are on now
        for (std::uint64_t rank = 0; rank < ranks; ++rank) {
            for (const std::uint64_t node : {before[rank].node, before[earlier[rank].holder.rank].node}) {
                const auto first = std::ranges::find(after, node % (after.back().node + 1), &ResumeOffer::node);
                if (node != lost) {
                    held[static_cast<std::size_t>(first - after.begin())].insert({id, rank});
                }
            }
        }
        for (std::uint64_t rank = 0; rank < ranks; ++rank) {
            after[rank].in_memory = ranges_of(held[rank]);
            after[rank] = decode_resume_offer(encode_resume_offer(after[rank])).value_or(ResumeOffer());
        }
        const std::vector<ResumeTask> tasks = plan_resume(after, {});
        ASSERT_EQ(tasks.front().chosen == id, before.back().node > 0) << trial;
        for (std::uint64_t rank = 0; rank < ranks && tasks.front().chosen; ++rank) {
            const ResumeTask task = decode_resume_task(encode_resume_task(tasks[rank])).value_or(ResumeTask());
            const auto& [source, contact] = task.fetches.at(0);
            ASSERT_TRUE(source.part.index == rank && held[source.rank].contains(source.part)) << trial;
            ASSERT_EQ(contact.secret, after[source.rank].contact.secret);
        }
    }
}

TEST(ResumePlan, NamesAMachineThatKeepsSomeOfItsCopies) {
    auto offers = nodes_of(3);
    offers[1].location.host = offers[2].location.host = "large";
    EXPECT_THAT(first_task(offers).warnings, ElementsAre(HasSubstr("machine of rank 1")));
    EXPECT_EQ(first_task(offers).outcome, "");
    offers[0].location.host = "large";
    EXPECT_THAT(first_task(offers).warnings, ElementsAre());
}

TEST(ResumePlan, SpreadsTheFetchesOfNewNodesOverTheHolders) {
    constexpr std::uint64_t kNodes = 4000;
    auto offers = nodes_of(kNodes, 10);
    const SnapshotId id = snapshot_of(10, kNodes / 2, SnapshotId::kHasReplicatedPart);
    for (std::uint64_t node = 0; node < kNodes / 2; ++node) {
        offers[node].in_memory = {{id, id.replicated_index(), id.replicated_index() + 1}};
    }
    std::vector<int> served(kNodes);
    for (const ResumeTask& task : plan_resume(offers, {})) {
        ++served[task.fetches.at(0).source.rank];
    }
    EXPECT_EQ(std::ranges::max(served), 2) << "itself and one other";
}

}  // namespace
}  // namespace ddl::state
