// Which stored training a new launch continues, and what it says about the others.
#include <gmock/gmock.h>

#include <map>
#include <random>

#include "state/training/choice.hpp"

namespace ddl::state {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ChoiceKind = TrainingChoice::Kind;
using ModeKind = ResumeMode::Kind;

// The directory has one unfinished training at step 500, and the launch is described exactly like it.
class TrainingChoiceTest : public ::testing::Test {
protected:
    TrainingChoiceTest() {
        request.description = {.named_by = NamedBy::kCommand,
                               .arguments = {"train.py", "--seed", "1"},
                               .files = {{"train.py", "__main__", "a"}, {"net.py", "net", "b"}}};
        request.launch = wire::LaunchId{99};
        request.digest_of = [](const std::string& path) {
            return path == "net.py" ? "b" : "";
        };
        request.names_a_path = [](const std::string& argument) {
            return argument.ends_with(".pt");
        };
        request.call.profile = {std::vector<std::uint64_t>(kTraitCount), 1};
        request.origin.variables = {{"SEED", 1}, {"LOG", 1}};
        request.digest_of_variable = [this](const std::string& name) {
            return std::ranges::find(request.origin.variables, name, &Variable::name)->value_digest;
        };
        stored.reserve(8);
        add({100, 500});
    }

    StoredTraining& add(std::set<std::uint64_t> steps) {
        const std::uint64_t number = stored.size() + 1;
        return stored.emplace_back(StoredTraining{{now,
                                                   {wire::TrainingKey{number}, wire::LaunchId{number}, number},
                                                   "",
                                                   request.call.profile,
                                                   request.origin},
                                                  false,
                                                  std::move(steps)});
    }
    void name_by_identity() {
        now.named_by = NamedBy::kIdentity;
        now.identity = "name";
        now.files.clear();
        then() = now;
    }
    void change(Trait trait) {
        ++request.call.profile.traits[static_cast<std::size_t>(trait)];
        ++request.origin.fresh_state;
    }
    [[nodiscard]] bool is_refused(ResumeMode mode = {}) {
        choose(mode);
        return choice.kind == ChoiceKind::kRefused;
    }
    [[nodiscard]] bool starts_anew(ResumeMode mode = {}) {
        choose(mode);
        return choice.kind == ChoiceKind::kNew;
    }
    Description& then() {
        return stored.front().record.description;
    }
    // The key of the training that is continued; 0: none is.
    std::uint64_t choose(ResumeMode mode = {}) {
        request.mode = mode;
        choice = choose_training(stored, request);
        said.clear();
        for (const UserLine& line : choice.lines) {
            said += line.message.line() + "\n";
        }
        return choice.kind == ChoiceKind::kContinue ? choice.subject->record.history.key : wire::TrainingKey();
    }

    ChoiceRequest request;
    Description& now = request.description;
    std::vector<StoredTraining> stored;
    TrainingChoice choice;
    std::string said;
};

TEST_F(TrainingChoiceTest, ContinuesInSilenceIfNothingHasChanged) {
    now.files.pop_back();  // this launch has not imported it yet
    EXPECT_EQ(choose(), 1U);
    EXPECT_EQ(said, "");
}

// Release 0.4.0 stored no traits, and numbered the equal trainings of a program instead.
TEST_F(TrainingChoiceTest, StagesWithoutTraitsAreToldApartByTheirNumbers) {
    add({7}).record.description.call = 1;
    stored[0].record.profile = stored[1].record.profile = {};
    EXPECT_EQ(choose(), 1U);
    request.calls_in_same_place = 1;
    EXPECT_EQ(choose(), 2U);
    request.calls_in_same_place = 2;
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, NamesWhatDiffersAndTheWayToGoOn) {
    now.files.back() = {"other/net.py", "net", "c"};
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, AllOf(HasSubstr("net.py"), HasSubstr("--resume=latest"), HasSubstr("--resume=never")));
    now.arguments.back() = "2";
    EXPECT_TRUE(starts_anew());
    EXPECT_THAT(said, AllOf(HasSubstr("--seed 1"), HasSubstr("--seed 2")));
    EXPECT_EQ(choose({ModeKind::kStep, 500}), 1U);
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    EXPECT_THAT(said, HasSubstr("--seed 2"));
}

TEST_F(TrainingChoiceTest, TheProgramMayBeToldToResumeFromItsNewestState) {
    const auto continues_with = [this](const std::vector<std::string>& added) {
        now.arguments = then().arguments;
        now.arguments.insert(now.arguments.begin() + 1, added.begin(), added.end());
        return choose() == 1U;
    };
    EXPECT_FALSE(continues_with({"--resume", "good.pt"}));
    EXPECT_FALSE(continues_with({"--resume=100"}));
    EXPECT_FALSE(continues_with({"--resume-weights-only"}));
    EXPECT_FALSE(continues_with({"--resume", "--lr=2"}));
    EXPECT_TRUE(continues_with({"--resume=auto"}));
    EXPECT_TRUE(continues_with({"--resume_from_checkpoint", "latest"}));
    EXPECT_TRUE(continues_with({"--resume"}));
    std::swap(now.arguments, then().arguments);
    EXPECT_EQ(choose(), 0U) << "a launch that drops the flag starts anew";
}

TEST_F(TrainingChoiceTest, AnOldRecordOfAChildProcessHasNoScript) {
    then().arguments = {"-c", "from multiprocessing.spawn import spawn_main", "--multiprocessing-fork", "--seed", "1"};
    EXPECT_EQ(choose(), 1U);
    then().arguments = {"-c", "from multiprocessing.forkserver import main", "--seed", "1"};
    EXPECT_EQ(choose(), 1U);
    now.arguments.back() = "2";
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, AFileOfUnknownContentEqualsNothing) {
    then().files.front().digest = now.files.front().digest = "";
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, AnotherModelIsNeverLoaded) {
    now.model = "wider";
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, AllOf(HasSubstr("--resume=never"), ::testing::Not(HasSubstr("--resume=latest"))));
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    EXPECT_EQ(choose({ModeKind::kStep, 500}), 0U);
    EXPECT_EQ(choice.kind, ChoiceKind::kRefused);
}

TEST_F(TrainingChoiceTest, APortedLoopTakesOverOnlyATrainingOfResumable) {
    then().model = "124c7d580b88139e";
    now.model = "0123456789abcdef";
    now.files.front().digest = "ported";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    request.continues_resumable = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    stored.front().record.remarks = "{}";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U) << "a trainer's record";
    stored.front().record.remarks.clear();
    then().model = "named state";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U) << "a record of C++";
}

TEST_F(TrainingChoiceTest, ARequeueNeedsOnlyTheSameArguments) {
    now.job = then().job = "7";
    now.files.front().digest = "edited";
    EXPECT_EQ(choose(), 0U) << "a second step in the same allocation";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
    now.arguments.back() = "2";
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, AnIdentityNamesTheTrainingUnlessTheUserNamesACheckpoint) {
    name_by_identity();
    now.arguments.insert(now.arguments.end(), {"--resume", "good.pt"});
    EXPECT_EQ(choose(), 1U);
    request.call.has_loaded_checkpoint = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    now = then();
    now.identity = "other";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
}

TEST_F(TrainingChoiceTest, OtherSettingsOrDataAreRefusedEvenWithAnIdentityOrAfterARequeue) {
    name_by_identity();
    now.job = then().job = "7";
    for (const Trait trait : {Trait::kData, Trait::kSettings, Trait::kSeed}) {
        request.call.profile = stored.front().record.profile;
        change(trait);
        for (now.requeues = 0; now.requeues < 2; ++now.requeues) {
            EXPECT_EQ(is_refused(), trait != Trait::kSeed || now.requeues == 0) << "a requeue may bring another seed";
            EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
        }
    }
    now.requeues = 0;
    stored.front().record.profile.traits.resize(7);
    EXPECT_EQ(choose(), 1U) << "release 0.6.0 has not kept the script's seed";
}

TEST_F(TrainingChoiceTest, AnEditReplacesOnlyATrainingThatWasAbortedEarly) {
    stored.front().was_aborted = true;
    change(Trait::kData);
    EXPECT_TRUE(is_refused()) << "no file is edited";
    now.files.front().digest = "edited";
    EXPECT_TRUE(starts_anew());
    stored.front().record.history.minutes = kFirstMinutes;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, AVariableMakesAnotherTrainingOnlyIfItVisiblyChangesASeededOne) {
    request.origin.variables[1].value_digest = 2;
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, HasSubstr("LOG"));
    change(Trait::kTensors);
    EXPECT_TRUE(is_refused()) << "a native program may be unseeded";
    stored.front().record.origin.seed = 5;
    EXPECT_TRUE(starts_anew());
    stored.front().record.origin.seed = 0;
    request.origin.variables[0].value_digest = 2;
    EXPECT_TRUE(starts_anew());
    request.origin.has_drawn = true;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, AnUnseededScriptGetsTheStoredSeedOnlyIfItMayContinue) {
    stored.front().record.origin.seed = 5;
    request.origin.seed = 6;
    request.may_restart_for_seed = true;
    EXPECT_EQ(choose(), 1U);
    request.origin.has_drawn = true;
    change(Trait::kData);
    choose();
    EXPECT_EQ(choice.kind, ChoiceKind::kNeedsSeed);
    EXPECT_TRUE(starts_anew({ModeKind::kNever}));
    stored.front().is_finished = true;
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, ArrayTasksFormAChainOnlyIfAskedAndIfTheyIgnoreTheirIndex) {
    then().array_task = "1";
    now.array_task = "2";
    EXPECT_TRUE(starts_anew());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    request.reads_array_index = true;
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
    request.reads_array_index = false;
    stored.front().is_running = true;
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
}

TEST_F(TrainingChoiceTest, OnlyALaunchThatDiffersStartsBesideARunningTraining) {
    stored.front().is_running = true;
    EXPECT_TRUE(is_refused());
    EXPECT_TRUE(is_refused({ModeKind::kLatest}));
    EXPECT_TRUE(starts_anew({ModeKind::kNever}));
    now.files.front().digest = "edited";
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, ATrainingThatWasGivenUpStopsNoLaterLaunch) {
    now.files.front().digest = "second";
    EXPECT_TRUE(starts_anew({ModeKind::kNever}));
    StoredTraining& second = add({7});
    second.record.history.given_up_before = choice.given_up_before;
    request.origin.variables[0].value_digest = 2;
    change(Trait::kTensors);
    stored.front().record.origin.fresh_state = request.origin.fresh_state;
    EXPECT_TRUE(starts_anew()) << "the next run of a sweep";
    request.origin = second.record.origin;
    now.files.front().digest = "third";
    EXPECT_TRUE(is_refused());
    second.is_running = true;
    EXPECT_TRUE(starts_anew());
    EXPECT_EQ(choice.given_up_before, 2U) << "the new record may outlive the second";
}

TEST_F(TrainingChoiceTest, ATestBesideARunningTrainingDoesNotHideIt) {
    now.files.front().digest = "second";
    StoredTraining& test = add({});
    test.is_finished = true;
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    test.is_finished = false;
    test.was_aborted = true;
    test.steps = {3};
    now.files.front().digest = "third";
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choice.subject, &stored.front());
}

TEST_F(TrainingChoiceTest, AChainDoesNotReturnToAnAttemptAtDebugging) {
    stored.front().was_aborted = true;
    now.files.front().digest = "second";
    add({}).is_finished = true;
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished);
    EXPECT_THAT(said, HasSubstr("--resume=500"));
}

TEST_F(TrainingChoiceTest, EachTrainingOfAnOldReleaseHasReplacedTheEarlierOnes) {
    now.files.front().digest = "second";
    add({}).is_finished = true;
    stored[0].record.profile.traits.resize(7);
    stored[1].record.profile.traits.resize(7);
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, ARequeuedSweepKeepsItsRunsApart) {
    now.job = then().job = "101";
    now.requeues = 1;
    request.origin.variables[0].value_digest = 2;
    change(Trait::kTensors);
    EXPECT_TRUE(starts_anew());
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
    StoredTraining& finished = add({});
    finished.is_finished = true;
    finished.record.description.job = "100";
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished);
    stored.front().record.origin.fresh_state = request.origin.fresh_state;
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished) << "the variable need not show";
}

TEST_F(TrainingChoiceTest, AChangedVariableIsRefusedAtAnotherWorldSizeAlthoughTheShardsDiffer) {
    request.call.profile.world_size = 2;
    request.origin.variables[1].value_digest = 2;
    for (const Trait trait : {Trait::kTensors, Trait::kSettings}) {
        change(trait);
        EXPECT_TRUE(is_refused());
        EXPECT_THAT(said, HasSubstr("LOG"));
    }
    stored.front().record.history.has_ended = true;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, AtAnotherWorldSizeOnlyARequeueGivesOtherSettingsToACallThatMayBeAFurtherTrial) {
    request.call.profile.world_size = 2;
    change(Trait::kTensors);
    EXPECT_EQ(choose(), 1U);
    change(Trait::kSettings);
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    now.job = then().job = "7";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
}

TEST_F(TrainingChoiceTest, AnotherWorldSizeExplainsOtherSettingsButNoOtherData) {
    request.call.site = CallSite::kOnce;
    request.call.profile.world_size = 2;
    change(Trait::kSettings);
    EXPECT_EQ(choose(), 1U);
    change(Trait::kData);
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    name_by_identity();
    request.call.has_identity = true;
    EXPECT_TRUE(is_refused());
    now.job = then().job = "7";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
}

TEST_F(TrainingChoiceTest, WithAnIdentityOtherSettingsShowTheEditAfterAnEarlyAbort) {
    name_by_identity();
    request.call.has_identity = stored.front().was_aborted = true;
    change(Trait::kData);
    EXPECT_TRUE(is_refused());
    change(Trait::kSettings);
    EXPECT_TRUE(starts_anew());
    stored.front().record.history.minutes = kFirstMinutes;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, OtherSettingsInALoopContinueOnlyByTheirStep) {
    request.call.site = CallSite::kInLoop;
    now.files.front().digest = "edited";
    change(Trait::kSettings);
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, HasSubstr("--resume=500 to continue it"));
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
    EXPECT_EQ(choose({ModeKind::kStep, 500}), 1U);
}

TEST_F(TrainingChoiceTest, ALaunchThatHasTrainedIsNotRefused) {
    request.may_refuse = false;
    change(Trait::kData);
    EXPECT_TRUE(starts_anew());
    EXPECT_THAT(said, HasSubstr("its data"));
}

TEST_F(TrainingChoiceTest, TheUserDecidesOnATrainingThatItsProgramHasStopped) {
    stored.front().record.profile.was_left = true;
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
}

TEST_F(TrainingChoiceTest, AfterAFreshStartTheFurtherSnapshotIsNamed) {
    EXPECT_EQ(choose({ModeKind::kNever}), 0U);
    add({3});
    EXPECT_EQ(choose(), 2U);
    EXPECT_THAT(said, HasSubstr("--resume=500"));
}

TEST_F(TrainingChoiceTest, AFinishedTrainingEndsAChain) {
    stored.front() = {stored.front().record, true};
    EXPECT_EQ(choose(), 0U);
    EXPECT_THAT(said, HasSubstr("finished"));
    EXPECT_THAT(choice.superseded, ::testing::ElementsAre(1U));
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished);
    now.files.front().digest = "edited";
    EXPECT_TRUE(is_refused({ModeKind::kLatest}));
    now.arguments.back() = "2";
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kNew);
}

TEST_F(TrainingChoiceTest, AStepIsNotForAProgramsEarlierTraining) {
    stored.front().record.history.has_successor = true;
    EXPECT_EQ(choose({ModeKind::kStep, 7}), 1U);
    EXPECT_FALSE(choice.goes_back);
}

TEST_F(TrainingChoiceTest, AfterAnEditAStepIsStillForTheInterruptedStage) {
    now.files.front().digest = "edited";
    request.is_first_of_launch = false;
    EXPECT_EQ(choose({ModeKind::kStep, 100}), 1U);
    EXPECT_TRUE(choice.goes_back);
    stored.front().record.history.has_successor = true;
    EXPECT_EQ(choose({ModeKind::kStep, 100}), 1U);
    EXPECT_FALSE(choice.goes_back);
}

TEST_F(TrainingChoiceTest, ASkippedFoldIsNeitherOfferedNorGivenToAnotherIdentity) {
    name_by_identity();
    now.identity = "the next fold";
    stored.front().record.history.has_ended = stored.front().record.history.has_successor = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(said, "");
    choose({ModeKind::kStep, 500});
    EXPECT_EQ(choice.kind, ChoiceKind::kRefused);
}

TEST_F(TrainingChoiceTest, ANewSettingsFileIsADifferenceUnlessTheTrainingHasWrittenIt) {
    now.files.push_back({"checkpoint-20/state.json", "", "c"});
    EXPECT_EQ(choose(), 0U);
    then().outputs = {output_pattern("checkpoint-5/state.json")};
    EXPECT_EQ(choose(), 1U);
}

TEST_F(TrainingChoiceTest, ARequeueDoesNotGoBackAgain) {
    now.job = then().job = "7";
    stored.front().record.history.abandoned_run = 3;
    stored.front().record.history.went_back_to = 100;
    choose({ModeKind::kStep, 100});
    EXPECT_TRUE(choice.goes_back);
    now.requeues = 1;
    EXPECT_EQ(choose({ModeKind::kStep, 100}), 1U);
    EXPECT_FALSE(choice.goes_back);
    EXPECT_EQ(choose({ModeKind::kNever}), 1U);
}

// The histories of tests/sim have one job at a time. These have array tasks, sweeps, Ctrl-C and jobs side by side.
class GeneratedDays : public TrainingChoiceTest {
protected:
    bool one_in(unsigned count) {
        return dice() % count == 0;
    }
    [[nodiscard]] bool is_own(const StoredTraining& one) const {
        return one.record.description.array_task == now.array_task && one.record.origin == request.origin;
    }
    [[nodiscard]] bool is_edited(const StoredTraining& one) const {
        return one.record.description.files != now.files;
    }
    [[nodiscard]] bool is_wanted(const StoredTraining& one) const {
        return is_own(one) && !one.is_finished && !one.is_running && !given_up[one.record.history.key] &&
               !(one.was_aborted && is_edited(one));
    }

    void check_choice(ModeKind mode) const {
        const bool is_any_wanted = std::ranges::any_of(stored, [this](const auto& one) { return is_wanted(one); });
        const StoredTraining* const subject = choice.subject;
        ASSERT_TRUE(subject == nullptr || is_own(*subject)) << said;
        if (choice.kind == ChoiceKind::kContinue) {
            ASSERT_TRUE(mode == ModeKind::kLatest || !is_edited(*subject));
        } else if (choice.kind == ChoiceKind::kRefused) {
            ASSERT_TRUE(subject->is_running         ? !is_edited(*subject)
                        : mode == ModeKind::kLatest ? subject->is_finished
                                                    : is_wanted(*subject));
        } else if (is_any_wanted) {
            ASSERT_TRUE(mode == ModeKind::kNever || choice.kind == ChoiceKind::kFinished) << said;
            ASSERT_THAT(said, HasSubstr("not using the snapshot"));
        }
    }

    // Runs the chosen training. Each running job then goes on, or is stopped, aborted or finished.
    void train(ModeKind mode) {
        const wire::TrainingKey key =
            choice.subject != nullptr ? choice.subject->record.history.key : wire::TrainingKey{++uses};
        std::erase_if(stored, [this, key](const StoredTraining& one) {
            return one.record.history.key == key || std::ranges::count(choice.superseded, one.record.history.key) > 0;
        });
        for (const StoredTraining& one : stored) {
            given_up[one.record.history.key] |=
                mode == ModeKind::kNever && one.record.description.array_task == now.array_task;
        }
        given_up[key] = false;
        add({5}).record.history = {.key = key, .used_at = ++uses, .given_up_before = choice.given_up_before};
        stored.back().is_running = true;
        for (StoredTraining& one : stored) {
            if (one.is_running && !one_in(3)) {
                one.is_running = false;
                one.is_finished = one_in(3);
                one.was_aborted = !one.is_finished && one_in(2);
                one.steps = one.is_finished ? std::set<std::uint64_t>() : one.steps;
            }
        }
    }

    std::mt19937 dice;
    std::uint64_t uses = 0;
    mutable std::map<std::uint64_t, bool> given_up;
};

TEST_F(GeneratedDays, NoLaunchGetsAnotherTrainingOrPassesOverItsOwn) {
    request.reads_array_index = true;
    for (unsigned day = 0; day < 2000; ++day) {
        dice.seed(day);
        stored.clear();
        for (int launch = 0; launch < 12; ++launch) {
            now.array_task = one_in(4) ? "1" : "2";
            now.files.front().digest = one_in(3) ? std::to_string(dice() % 4) : now.files.front().digest;
            request.origin.fresh_state = request.origin.variables[0].value_digest = one_in(4) ? 1 : 2;
            const ModeKind mode = one_in(6) ? ModeKind::kNever : one_in(3) ? ModeKind::kLatest : ModeKind::kAuto;
            choose({mode});
            ASSERT_NO_FATAL_FAILURE(check_choice(mode)) << "day " << day << ", launch " << launch;
            if (choice.kind == ChoiceKind::kNew || choice.kind == ChoiceKind::kContinue) {
                train(mode);
            }
        }
    }
}

}  // namespace
}  // namespace ddl::state
