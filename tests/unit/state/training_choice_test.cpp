// Which stored training a new launch continues, and what it says about the others.
#include <gmock/gmock.h>

#include <map>
#include <random>

#include "base/text.hpp"
#include "state/training/choice.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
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
        request.with_digests = [](SourceFile file) {
            file.digest = file.path == "net.py" ? "b" : "";
            return file;
        };
        request.names_a_path = [](const std::string& argument) {
            return argument.ends_with(".pt");
        };
        request.profile = {
            .opening = {.shapes = 1, .optimizer = 1, .data = 1, .length = 10, .weights_seed = 1, .weights = 1},
            .folder_digest = 1,
            .command_digest = 1,
            .world_size = 1,
            .keeps_seed = true};
        request.origin.variables = {{"SEED", 1}, {"LOG", 1}};
        request.digest_of_variable = [this](const std::string& name) {
            return std::ranges::find(request.origin.variables, name, &Variable::name)->value_digest;
        };
        stored.reserve(8);
        add({100, 500});
    }

    StoredTraining& add(std::set<std::uint64_t> steps) {
        const std::uint64_t number = stored.size() + 1;
        return stored.emplace_back(StoredTraining{
            {now, {wire::TrainingKey{number}, wire::LaunchId{number}, number}, "", request.profile, request.origin},
            false,
            std::move(steps)});
    }
    void name_by_identity() {
        now.named_by = NamedBy::kIdentity;
        now.identity = "name";
        now.files.clear();
        then() = now;
    }
    // Adds the next training of a program that has several. It differs from the others in its data.
    StoredTraining& add_sibling(std::set<std::uint64_t> steps) {
        TrainingRecord& last = stored.back().record;
        last.history.has_ended = last.history.has_successor = last.profile.has_siblings = true;
        ++opening.data;
        StoredTraining& next = add(std::move(steps));
        next.record.profile.has_siblings = true;
        next.record.history.launch = last.history.launch;
        return next;
    }
    void requeue() {
        for (StoredTraining& one : stored) {
            one.record.description.job = "4711";
        }
        now.job = "4711";
        now.requeues = 1;
    }
    void name_by_key(std::uint64_t key) {
        now.declared_name = wire::training_name(wire::TrainingKey{key});
    }
    // Chooses again with the flags that the last message has offered for continuing, and returns the key as choose().
    std::uint64_t follow_remedy() {
        const std::size_t begin = said.find("pass --", said.contains("from it") ? said.find("from it") : 0);
        const std::string flags = said.substr(begin, said.find_first_of(",;\n", begin) - begin);
        EXPECT_THAT(said, HasSubstr("to continue"));
        const ResumeMode earlier_mode = request.mode;
        const std::string earlier_name = now.declared_name;
        for (const std::string_view word : split(flags, ' ')) {
            now.declared_name = word.starts_with("--name=") ? word.substr(word.find('=') + 1) : now.declared_name;
        }
        const std::uint64_t key =
            choose(flags.contains("--resume=latest") ? ResumeMode{ModeKind::kLatest} : earlier_mode);
        request.mode = earlier_mode;
        now.declared_name = earlier_name;
        return key;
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
    OpeningState& opening = request.profile.opening;
    std::vector<StoredTraining> stored;
    TrainingChoice choice;
    std::string said;
};

TEST_F(TrainingChoiceTest, ContinuesInSilenceIfNothingHasChanged) {
    now.files.pop_back();  // this launch has not imported it yet
    EXPECT_EQ(choose(), 1U);
    EXPECT_EQ(said, "");
}

TEST_F(TrainingChoiceTest, NamesWhatDiffersAndTheWayToGoOn) {
    now.files.back() = {"other/net.py", "net", "c"};
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, AllOf(HasSubstr("net.py"), HasSubstr("--resume=latest"), HasSubstr("--resume=never")));
    now.arguments.back() = "2";
    EXPECT_TRUE(starts_anew());
    EXPECT_THAT(said, AllOf(HasSubstr("--seed 1"), HasSubstr("--seed 2")));
    EXPECT_EQ(choose({ModeKind::kStep, 500}), 1U);
}

TEST_F(TrainingChoiceTest, ADeclaredNameTakesThePlaceOfTheArgumentsButNotOfTheFiles) {
    now.declared_name = then().declared_name = "base";
    now.arguments.back() = "2";
    EXPECT_EQ(choose(), 1U);
    EXPECT_THAT(said, HasSubstr("--seed 2"));
    now.files.front().digest = "edited";
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(follow_remedy(), 1U);
    now = then();
    for (const char* name : {"other", ""}) {
        now.declared_name = name;
        EXPECT_TRUE(starts_anew());
        EXPECT_THAT(said, HasSubstr("--name=base"));
        EXPECT_EQ(follow_remedy(), 1U);
    }
}

TEST_F(TrainingChoiceTest, TheNameThatTheListShowsChoosesAmongTrainings) {
    add({7});
    now.arguments.back() = "2";
    for (const std::uint64_t key : {1U, 2U}) {
        name_by_key(key);
        EXPECT_EQ(choose(), key);
    }
    name_by_key(3);
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, TheKeyOfOneTrainingNamesTheOthersOfItsProgramToo) {
    add_sibling({7});
    now.arguments.back() = "2";
    for (const std::uint64_t key : {1U, 2U}) {
        name_by_key(key);
        for (opening.data = 1; opening.data <= 2; ++opening.data) {
            EXPECT_EQ(choose(), opening.data);
        }
    }
}

TEST_F(TrainingChoiceTest, AKeyGivesNoFoldTheStateOfAnother) {
    opening.weights_seed = 0;
    stored.front().record.profile.opening = {.weights = 1, .numbers = 1};
    add_sibling({7}).record.profile.opening = {.weights = 1, .numbers = 2};
    name_by_key(2);
    for (opening.numbers = 1; opening.numbers <= 2; ++opening.numbers) {
        EXPECT_EQ(choose(), opening.numbers);
    }
}

// Each bit of `changes` is one way in which the launch differs from the stored training.
TEST_F(TrainingChoiceTest, EachRemedyContinuesTheTraining) {
    const ChoiceRequest unchanged = request;
    const StoredTraining training = stored.front();
    for (unsigned changes = 0; changes < 1U << 12U; ++changes) {
        const auto has = [changes](unsigned bit) {
            return (changes >> bit) & 1U;
        };
        request = unchanged;
        stored = {training};
        now.files.front().digest = has(0) != 0 ? "edited" : "a";
        if (has(1) != 0) {
            add({}).is_finished = true;
        }
        now.arguments.back() = has(2) != 0 ? "2" : "1";
        now.array_task = has(3) != 0 ? "3" : "";
        request.origin.variables[0].value_digest += has(4);
        opening.optimizer += has(5);
        opening.data += has(6);
        opening.weights += has(7);
        opening.weights_seed = stored.front().record.profile.opening.weights_seed = has(8);
        stored.front().record.history.has_ended = has(9) != 0;
        stored.front().record.profile.was_left = has(10) != 0;
        if (choose({has(11) != 0 ? ModeKind::kLatest : ModeKind::kAuto}) != 1U) {
            const std::string message = said;
            ASSERT_TRUE(message.contains("step 500") || choice.subject == &stored.back()) << changes << ": " << message;
            ASSERT_TRUE(!message.contains("to continue") || follow_remedy() == 1U)
                << changes << ": " << message << said;
            ASSERT_TRUE(message.contains("to continue") || has(9) != 0 || has(1) != 0) << changes << ": " << message;
        }
    }
}

TEST_F(TrainingChoiceTest, LatestTakesNoTrainingWithOtherArguments) {
    now.arguments.back() = "2";
    EXPECT_TRUE(is_refused({ModeKind::kLatest}));
    EXPECT_THAT(said, HasSubstr("--name=training-"));
    EXPECT_EQ(follow_remedy(), 1U);
    stored.front().is_running = true;
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
    stored.front().is_running = false;
    ++opening.weights;
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
}

TEST_F(TrainingChoiceTest, OnlyLatestIgnoresTheJobsIdInTheArguments) {
    then().job = "4711";
    then().arguments.emplace_back("--run=job4711");
    now.job = "4712";
    now.arguments.emplace_back("--run=job4712");
    EXPECT_TRUE(starts_anew());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
}

TEST_F(TrainingChoiceTest, PythonFilesAreComparedByTheirTokens) {
    now.files.front() = {"train.py", "__main__", "with a comment", "code"};
    EXPECT_TRUE(is_refused()) << "release 0.7.0 has stored no tokens";
    then().files.front().tokens = "code";
    EXPECT_EQ(choose(), 1U);
    now.files.front().tokens = "other code";
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, AnUnchangedCommandNeverStartsAnewAfterAnEarlierRelease) {
    for (unsigned facts = 0; facts < 16; ++facts) {
        stored.resize(1);
        stored.front().record.history = {wire::TrainingKey{1}, wire::LaunchId{1}, 1};
        const bool has_siblings = (facts & 1U) != 0;
        if (has_siblings) {
            add_sibling({7});
        }
        stored.back().record.history.has_ended = (facts & 2U) != 0;
        for (StoredTraining& one : stored) {
            one.record.profile = {.world_size = 1, .has_siblings = has_siblings, .keeps_seed = (facts & 4U) != 0};
        }
        if (choose({(facts & 8U) != 0 ? ModeKind::kLatest : ModeKind::kAuto}) != 1U) {
            ASSERT_EQ(choice.kind, ChoiceKind::kRefused) << facts << ": " << said;
            EXPECT_EQ(follow_remedy(), 1U) << facts << ": " << said;
        }
    }
}

TEST_F(TrainingChoiceTest, AFileOfUnknownContentEqualsNothing) {
    then().files.front().digest = now.files.front().digest = "";
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, AnotherModelIsNeverLoaded) {
    now.model = "wider";
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, AllOf(HasSubstr("--resume=never"), Not(HasSubstr("--resume=latest"))));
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

TEST_F(TrainingChoiceTest, ARequeueAcceptsAnEdit) {
    now.job = then().job = "7";
    now.files.front().digest = "edited";
    EXPECT_EQ(choose(), 0U) << "a second step in the same allocation";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
}

TEST_F(TrainingChoiceTest, ARequeueWithOtherArgumentsNeedsTheSameStepAndAnEqualOpeningState) {
    requeue();
    now.arguments.emplace_back("--run=09:15");
    now.job_step = then().job_step = "0";
    EXPECT_EQ(choose(), 1U);
    now.job_step = "1";
    EXPECT_TRUE(starts_anew());
    now.job_step = "0";
    ++opening.weights;
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, ARequeueFindsItsTrainingInAnotherFolder) {
    requeue();
    ++request.profile.folder_digest;
    EXPECT_EQ(training_before_requeue(stored, request), &stored.front());
    now.job = "4712";
    EXPECT_EQ(training_before_requeue(stored, request), nullptr);
    now.job = "4711";
    ++opening.data;
    EXPECT_EQ(training_before_requeue(stored, request), nullptr);
}

TEST_F(TrainingChoiceTest, ARequeueNeverTakesTheTrainingOfAnotherLaunchOfItsBatchScript) {
    now.arguments.back() = "2";
    add({7});
    requeue();
    EXPECT_EQ(choose(), 2U) << "the exact name comes first";
    now.arguments.emplace_back("--run=09:15");
    EXPECT_TRUE(starts_anew());
    stored.front().is_finished = true;
    EXPECT_TRUE(starts_anew()) << "this may be the first launch again";
    then().job_step = now.job_step = "0";
    stored.back().record.description.job_step = "1";
    EXPECT_TRUE(starts_anew());
    now.job_step = "1";
    EXPECT_EQ(choose(), 2U);
}

TEST_F(TrainingChoiceTest, AnIdentityNamesTheTrainingUnlessTheUserNamesACheckpoint) {
    name_by_identity();
    now.arguments.insert(now.arguments.end(), {"--resume", "good.pt"});
    EXPECT_EQ(choose(), 1U);
    request.has_loaded_checkpoint = true;
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, HasSubstr("good.pt"));
    now.checkpoint = "good.pt";
    EXPECT_TRUE(starts_anew());
    now = then();
    now.identity = "other";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
}

TEST_F(TrainingChoiceTest, WithAnIdentityAnotherOpeningStateIsStillRefused) {
    name_by_identity();
    now.job = then().job = "7";
    for (std::uint64_t* const part : {&opening.data, &opening.optimizer, &opening.weights_seed}) {
        request.profile = stored.front().record.profile;
        ++*part;
        for (now.requeues = 0; now.requeues < 2; ++now.requeues) {
            EXPECT_EQ(is_refused(), part == &opening.data || now.requeues == 0);
            EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
        }
    }
}

TEST_F(TrainingChoiceTest, AnEditReplacesOnlyATrainingThatWasAbortedEarly) {
    stored.front().was_aborted = true;
    ++opening.data;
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
    ++opening.weights;
    EXPECT_TRUE(starts_anew());
    request.origin.has_drawn = true;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, OtherWeightsOfANativeProgramCountOnlyTogetherWithAVariable) {
    opening.weights_seed = stored.front().record.profile.opening.weights_seed = 0;
    ++opening.weights;
    EXPECT_EQ(choose(), 1U);
    request.origin.variables[0].value_digest = 2;
    EXPECT_TRUE(is_refused());
    EXPECT_TRUE(is_refused({ModeKind::kLatest}));
    EXPECT_EQ(follow_remedy(), 1U);
}

TEST_F(TrainingChoiceTest, AnUnseededScriptGetsTheStoredSeedOnlyIfItMayContinue) {
    stored.front().record.origin.seed = 5;
    request.origin.seed = 6;
    request.may_restart_for_seed = true;
    EXPECT_EQ(choose(), 1U);
    request.origin.has_drawn = true;
    ++opening.data;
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
    ++opening.weights;
    stored.front().record.profile = request.profile;
    EXPECT_TRUE(starts_anew()) << "the next run of a sweep";
    request.origin = second.record.origin;
    request.profile = second.record.profile;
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
    EXPECT_EQ(follow_remedy(), 1U);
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
    EXPECT_EQ(follow_remedy(), 1U);
}

TEST_F(TrainingChoiceTest, EachTrainingOfAnOldReleaseHasReplacedTheEarlierOnes) {
    now.files.front().digest = "second";
    add({}).is_finished = true;
    stored[0].record.profile = stored[1].record.profile = {};
    EXPECT_TRUE(starts_anew());
}

TEST_F(TrainingChoiceTest, ARequeuedSweepKeepsItsRunsApart) {
    now.job = then().job = "101";
    now.requeues = 1;
    request.origin.variables[0].value_digest = 2;
    ++opening.weights;
    EXPECT_TRUE(starts_anew());
    EXPECT_TRUE(starts_anew({ModeKind::kLatest}));
    StoredTraining& finished = add({});
    finished.is_finished = true;
    finished.record.description.job = "100";
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished);
    stored.front().record.profile = request.profile;
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished) << "the variable need not show";
}

TEST_F(TrainingChoiceTest, AChangedVariableIsRefusedAtAnotherWorldSizeAlthoughTheShardsDiffer) {
    request.profile.world_size = 2;
    request.origin.variables[1].value_digest = 2;
    for (std::uint64_t* const part : {&opening.weights, &opening.optimizer}) {
        ++*part;
        EXPECT_TRUE(is_refused());
        EXPECT_THAT(said, HasSubstr("LOG"));
    }
    stored.front().record.history.has_ended = true;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, AnotherWorldSizeExplainsOtherSettingsButNoOtherData) {
    request.profile.world_size = 2;
    ++opening.optimizer;
    EXPECT_EQ(choose(), 1U);
    ++opening.data;
    EXPECT_TRUE(is_refused());
    EXPECT_EQ(choose({ModeKind::kLatest}), 1U);
    name_by_identity();
    EXPECT_TRUE(is_refused());
    now.job = then().job = "7";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
}

TEST_F(TrainingChoiceTest, WithAnIdentityOtherSettingsShowTheEditAfterAnEarlyAbort) {
    name_by_identity();
    stored.front().was_aborted = true;
    ++opening.data;
    EXPECT_TRUE(is_refused());
    ++opening.optimizer;
    EXPECT_TRUE(starts_anew());
    stored.front().record.history.minutes = kFirstMinutes;
    EXPECT_TRUE(is_refused());
}

TEST_F(TrainingChoiceTest, OtherSettingsWithoutAVisibleCauseMayBeTheNextTrialOfASearch) {
    ++opening.optimizer;
    EXPECT_TRUE(is_refused({ModeKind::kLatest}));
    EXPECT_EQ(follow_remedy(), 1U);
    EXPECT_EQ(choose({ModeKind::kStep, 500}), 1U);
}

TEST_F(TrainingChoiceTest, NoFlagIsOfferedToACallThatFitsNoneOfSeveralTrainings) {
    add_sibling({7});
    ++opening.data;
    EXPECT_TRUE(is_refused());
    EXPECT_THAT(said, Not(HasSubstr("to continue")));
}

TEST_F(TrainingChoiceTest, ALaunchThatHasTrainedIsNotRefused) {
    request.may_refuse = false;
    ++opening.data;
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
    EXPECT_EQ(follow_remedy(), 1U);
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
            opening.weights_seed = request.origin.variables[0].value_digest = one_in(4) ? 1 : 2;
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
