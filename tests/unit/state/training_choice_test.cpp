// Which stored training a new launch continues, and what it says about the others.
#include <gmock/gmock.h>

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
        stored.reserve(8);
        add({100, 500});
    }

    StoredTraining& add(std::set<std::uint64_t> steps) {
        const std::uint64_t number = stored.size() + 1;
        return stored.emplace_back(StoredTraining{
            {now, {wire::TrainingKey{number}, wire::LaunchId{number}, number}}, false, std::move(steps)});
    }
    void name_by(NamedBy named_by) {
        now.named_by = then().named_by = named_by;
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
        return choice.continued != nullptr ? choice.continued->record.history.key : wire::TrainingKey();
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
    EXPECT_EQ(choose(), 1U);
    request.call_number_of_0_4 = 1;
    EXPECT_EQ(choose(), 2U);
    request.call_number_of_0_4 = 2;
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, NamesWhatDiffersAndTheWayToGoOn) {
    now.files.back() = {"other/net.py", "net", "c"};
    EXPECT_EQ(choose(), 0U);
    EXPECT_THAT(said, AllOf(HasSubstr("net.py"), HasSubstr("--resume=500")));
    now.arguments.back() = "2";
    EXPECT_EQ(choose(), 0U);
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
    EXPECT_THAT(said, HasSubstr("--resume=500"));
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
    name_by(NamedBy::kIdentity);
    now.arguments.insert(now.arguments.end(), {"--resume", "good.pt"});
    EXPECT_EQ(choose(), 1U);
    request.call.has_loaded_checkpoint = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    now = then();
    now.identity = "other";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
}

TEST_F(TrainingChoiceTest, TheDirectoryNamesTheTrainingOnlyOutsideArrays) {
    name_by(NamedBy::kDirectory);
    now.arguments.back() = "2";
    EXPECT_EQ(choose(), 1U);
    EXPECT_EQ(choice.lines.at(0).level, LogLevel::kWarning);
    now.array_task = then().array_task = "1";
    EXPECT_EQ(choose(), 0U);
}

TEST_F(TrainingChoiceTest, ATaskContinuesItsOwnOrAnEndedOneWithTheSameCommand) {
    then().array_task = "1";
    now.array_task = "2";
    EXPECT_EQ(choose(), 1U);
    EXPECT_THAT(said, AllOf(HasSubstr("task 1"), HasSubstr("task 2")));
    stored.front().is_running = true;
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    EXPECT_EQ(choice.kind, ChoiceKind::kNew);
    stored.front().is_running = false;
    add({5}).record.history.has_twin = true;
    EXPECT_EQ(choose(), 2U);
    now.array_task = "3";
    EXPECT_EQ(choose(), 0U) << "tasks 1 and 2 ran side by side, so this is no chain";
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
}

TEST_F(TrainingChoiceTest, SeparateTasksNeitherContinueNorMentionEachOther) {
    then().array_task = "1";
    now.array_task = "2";
    request.ignores_other_tasks = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(said, "");
    stored.front().is_finished = true;
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    EXPECT_EQ(choice.kind, ChoiceKind::kNew);
}

TEST_F(TrainingChoiceTest, TwinsAreKeptApartAndLaterNeedAChoice) {
    stored.front().is_running = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_TRUE(choice.has_twin);
    EXPECT_EQ(choose({ModeKind::kLatest}), 0U);
    EXPECT_EQ(choice.kind, ChoiceKind::kRefused);
    stored.front().is_running = false;
    add({40}).record.history.has_twin = true;
    EXPECT_EQ(choose(), 0U);
    EXPECT_EQ(choose({ModeKind::kStep, 40}), 2U);
    now.job = then().job = "7";
    now.requeues = 1;
    EXPECT_EQ(choose(), 1U);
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
    now.files.front().digest = "edited";
    choose({ModeKind::kLatest});
    EXPECT_EQ(choice.kind, ChoiceKind::kFinished);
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
    name_by(NamedBy::kIdentity);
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

}  // namespace
}  // namespace ddl::state
