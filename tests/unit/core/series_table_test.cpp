#include <gmock/gmock.h>

#include <csignal>
#include <functional>

#include "base/one_of.hpp"
#include "core/live/job_notes.hpp"
#include "core/snapshots/series_table.hpp"
#include "wire/memory_advice.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

// The node runs the only rank. Each training is named by its directory, and effects are logged as text.
class SeriesOfNode : public testing::Test {
protected:
    using Code = wire::PartAnswer::Code;
    static constexpr wire::TrainingKey kKey{7};

    SeriesOfNode() {
        begin_round();
    }

    static wire::SnapshotId at(std::uint64_t step) {
        return {1, 1, step, step, 1, wire::SnapshotId::kHasOwnParts, kKey, wire::LineageId{7}};
    }
    static std::string text_of(const DiskJob& job) {
        std::string text = job.kind == DiskJob::Kind::kFree     ? "free "
                           : job.kind == DiskJob::Kind::kRemove ? "remove "
                           : job.parts.empty()                  ? ""
                                                                : "write ";
        text += text.empty() ? "" : job.directory + "; ";
        for (const DiskJob& further : job.further_removals) {
            text += "with " + further.directory + "; ";
        }
        return text;
    }
    void log(const SeriesEffects& effects) {
        const Cases cases{
            [this](const series_effect::StartJob& effect) {
                log_ += text_of(effect.job);
                running_.push_back(effect.series);
                last_job_ = effect.job;
            },
            [this](const series_effect::KillJob& effect) { log_ += "kill " + effect.series.directory + "; "; },
            [this](const series_effect::SendPart& effect) { log_ += effect.is_dropped ? "drop; " : "lend; "; },
            [this](const series_effect::ReleaseOwnership& effect) {
                log_ += "release " + effect.series.directory + "; ";
            },
            [this](const SnapshotKeeper::Warning& warning) { warnings_ += warning.text; },
            [this](const series_effect::TellJob& effect) { notes_.put(effect.note); },
            [](const auto& /*other*/) {},
        };
        for (const SeriesEffect& effect : effects) {
            std::visit(cases, effect);
        }
    }
    // Ends all disk jobs, and returns the log since the last call.
    std::string settle(const std::string& error = "") {
        while (!running_.empty()) {
            for (const SeriesKey& key : std::exchange(running_, {})) {
                log(table_.on_job_ended(key, error, now_));
            }
        }
        return std::exchange(log_, "");
    }
    wire::PartAnswer ask(const std::string& directory, SeriesRequest::Action action) {
        SeriesTable::Reply reply = table_.on_request({{directory, kKey}, std::move(action), sender_}, now_);
        log(reply.effects);
        return reply.answer;
    }
    wire::PartAnswer open(const std::string& directory) {
        return ask(directory, request::Open{wire::SeriesId{std::hash<std::string>()(directory)}});
    }
    void begin_round() {
        log(table_.begin_round({++generation_, 0, 1}));
    }
    // Opens and resumes a training, which then takes the snapshot of step 1.
    void train(const std::string& directory) {
        open(directory);
        ask(directory, request::Own{"owner"});
        ask(directory, request::List{});
        ask(directory, request::KeepOnDisk{});
        ask(directory, request::Hold{{at(1), 0}, 100});
        ask(directory, request::Commit{at(1)});
        ask(directory, request::Poll{});
    }
    void train_and_finish(const std::string& directory) {
        train(directory);
        ask(directory, request::Finish{at(1)});
    }
    void poll(const std::string& directory, int times) {
        for (; times > 0; --times) {
            now_ += wire::kLongestMemoryPoll;
            ask(directory, request::Poll{});
        }
    }
    std::string end(bool has_job_succeeded) {
        if (has_job_succeeded) {
            table_.on_job_succeeded(notes_.with_prefix(kSeriesNotePrefix), now_);
        }
        log(table_.end(has_job_succeeded, now_));
        return settle();
    }
    // Another node takes this one's place for a round, in which it does `work`.
    void replace_node(const std::function<void()>& work) {
        SeriesTable spare = std::exchange(table_, SeriesTable({.temporary_directory = "/private"}));
        begin_round();
        work();
        settle();
        table_ = std::move(spare);
    }
    void end_worker(bool is_signalled, int status, bool was_stopped) {
        WorkerEnded ended;
        ended.signalled = is_signalled;
        ended.status = status;
        ended.stopped = was_stopped;
        table_.on_worker_ended(ended);
    }

    Instant now_ = Instant() + 1h;
    std::uint64_t generation_ = 0;
    int sender_ = 101;
    SeriesTable table_{{.limits = {30s}, .temporary_directory = "/private"}};
    std::vector<SeriesKey> running_;
    JobNotes notes_;
    DiskJob last_job_;
    std::string log_;
    std::string warnings_;
};

// The worker has the pid 100. Requests come from the pid 101, so from a program behind a wrapper.
class WrappedSeries : public SeriesOfNode {
protected:
    void run_worker(const std::function<void()>& work, int pid = 100) {
        log(table_.on_worker_event(WorkerStarted{0, pid}));
        work();
        log(table_.on_worker_event(WorkerEnded{}));
        settle();
    }
};

TEST_F(WrappedSeries, StaysIfItsProcessWasNotSeenToEndWell) {
    run_worker([this] { train_and_finish("a"); });
    EXPECT_EQ(end(true), "write a; ");
    EXPECT_NE(warnings_, "");
}

TEST_F(WrappedSeries, IsRemovedIfItsProcessReportsItsEnd) {
    run_worker([this] {
        train_and_finish("a");
        ask("", request::EndedWell{});
    });
    EXPECT_EQ(end(true), "remove a; ");
}

class ContainedSeries : public WrappedSeries {
protected:
    // Two ranks outside the agent's pid namespace finish a training.
    std::string end_after(int good_ends) {
        sender_ = 0;
        run_worker([this, good_ends] {
            train_and_finish("a");
            ask("a", request::Finish{at(1)});
            for (int ends = 0; ends < good_ends; ++ends) {
                ask("", request::EndedWell{});
            }
        });
        return end(true);
    }
};

TEST_F(ContainedSeries, StaysIfOneProcessHasNotEndedWell) {
    EXPECT_EQ(end_after(1), "write a; ");
}

TEST_F(ContainedSeries, IsRemovedIfAllProcessesHaveEndedWell) {
    EXPECT_EQ(end_after(2), "remove a; ");
}

TEST_F(WrappedSeries, IsRemovedIfItsProcessIsTheWorkerOfALaterRound) {
    run_worker([this] { train_and_finish("a"); });
    begin_round();
    run_worker([this] { train_and_finish("a"); }, sender_);
    EXPECT_EQ(end(true), "remove a; ");
}

TEST_F(SeriesOfNode, APartIsLentAndDroppedOnlyWhileItIsHeld) {
    train("a");
    EXPECT_EQ(ask("a", request::List{}).text, wire::to_text(wire::PartName{at(1), 0}) + "\n");
    for (int times = 0; times < 2; ++times) {
        ask("a", request::Get{{at(1), 0}});
        ask("a", request::Drop{{at(1), 0}});
    }
    EXPECT_EQ(settle(), "lend; drop; ");
    EXPECT_EQ(ask("a", request::List{}).text, "");
}

TEST_F(SeriesOfNode, OnlyAForcedDropTakesAPartFromItsWrite) {
    train("a");
    log(table_.on_long_wait(now_));
    EXPECT_EQ(ask("a", request::Drop{{at(1), 0}}).code, Code::kBusy);
    EXPECT_EQ(ask("a", request::Drop{{at(1), 0}, true}).code, Code::kDone);
    EXPECT_EQ(settle(), "write a; drop; kill a; ");
}

TEST_F(SeriesOfNode, TheNumberOfPartsIsLimited) {
    for (std::uint64_t step = 1; step <= wire::kMaxHeldParts; ++step) {
        ASSERT_EQ(ask("a", request::Hold{{at(step), 0}}).code, Code::kDone);
    }
    EXPECT_EQ(ask("a", request::Hold{{at(0), 0}}).code, Code::kRefused);
}

TEST_F(SeriesOfNode, ATrainingKeepsItsFirstDirectory) {
    train("a");
    const wire::PartAnswer answer = ask("b", request::Open{wire::SeriesId{std::hash<std::string>()("a")}});
    EXPECT_EQ(answer.text, "a");
    EXPECT_EQ(answer.value, wire::kSeriesIsOwned);
}

TEST_F(SeriesOfNode, AFinishedTrainingIsWrittenAndFreedWhenTheNextResumes) {
    train_and_finish("a");
    EXPECT_EQ(settle(), "");
    train("b");
    EXPECT_EQ(settle(), "write a; free a; release a; ");
    EXPECT_EQ(last_job_.parts.size(), 1U);
    EXPECT_EQ(ask("a", request::List{}).text, "");
}

TEST_F(SeriesOfNode, APartThatCannotBeWrittenIsNotFreed) {
    train_and_finish("a");
    train("b");
    EXPECT_EQ(settle("no room"), "write a; ");
    EXPECT_THAT(warnings_, HasSubstr("no room"));
    EXPECT_NE(ask("a", request::List{}).text, "");
}

TEST_F(SeriesOfNode, ARequestEndsARetirement) {
    train_and_finish("a");
    train("b");
    ask("a", request::List{});
    EXPECT_EQ(settle(), "write a; ");
}

TEST_F(SeriesOfNode, ATrainingThatFallsSilentWhileAnotherPollsRetires) {
    train("a");
    train("b");
    for (int times = 0; times < 10; ++times) {
        poll("b", 1);
        poll("a", 1);
    }
    poll("b", 2);
    EXPECT_EQ(settle(), "");
    poll("b", 1);
    EXPECT_EQ(settle(), "write a; free a; release a; ");
}

TEST_F(SeriesOfNode, ATrainingThatARoundPassesOverIsFreedLateAndStaysOwned) {
    train("a");
    begin_round();
    train("b");
    poll("b", 29);
    EXPECT_EQ(settle(), "");
    poll("b", 1);
    EXPECT_EQ(settle(), "write a; free a; ");
    begin_round();
    train("b");
    EXPECT_EQ(settle(), "release a; ");
}

TEST_F(SeriesOfNode, OnlyWhatTheRoundHasNotUsedIsOfferedWhenMemoryIsShort) {
    train("a");
    train("b");
    begin_round();
    ask("b", request::List{});
    ASSERT_THAT(table_.unused_series_in_memory(), testing::ElementsAre(SeriesKey{"a", kKey}));
    log(table_.retire({"a", kKey}, now_));
    EXPECT_EQ(settle(), "write a; free a; ");
    EXPECT_TRUE(table_.unused_series_in_memory().empty());
}

TEST_F(SeriesOfNode, ASuccessDeletesAllFinishedTrainingsInOneJob) {
    train_and_finish("a");
    train_and_finish("b");
    settle();
    EXPECT_EQ(end(true), "remove a; with b; ");
    EXPECT_EQ(table_.closing_line(), "");
    EXPECT_EQ(table_.saved_work(true).directory, "");
}

TEST_F(SeriesOfNode, AFailureDeletesNothing) {
    train_and_finish("a");
    EXPECT_EQ(end(false), "write a; ");
    EXPECT_NE(table_.closing_line(), "");
    EXPECT_EQ(table_.saved_work(false).complete, at(1));
}

TEST_F(SeriesOfNode, ASuccessDeletesNothingIfTheLastTrainingIsUnfinished) {
    train_and_finish("a");
    train("b");
    settle();
    EXPECT_EQ(end(true), "write b; ");
}

TEST_F(SeriesOfNode, ATrainingThatResumesAgainIsNoLongerFinished) {
    train_and_finish("a");
    begin_round();
    ask("a", request::List{});
    EXPECT_EQ(end(true), "write a; ");
}

TEST_F(SeriesOfNode, ANodeWritesNothingAfterASuccessWithoutIt) {
    train("a");
    end_worker(true, SIGTERM, true);
    EXPECT_EQ(end(true), "");
}

TEST_F(SeriesOfNode, ASpareDeletesWhatHasFinishedWithoutIt) {
    train("a");
    end_worker(true, SIGTERM, true);
    replace_node([this] {
        train_and_finish("a");
        train_and_finish("b");
    });
    EXPECT_EQ(end(true), "remove a; with b; ");
    EXPECT_EQ(last_job_.subject, at(1));
}

TEST_F(SeriesOfNode, ASpareDeletesInItsOwnDirectory) {
    ask("own", request::Open{wire::SeriesId{std::hash<std::string>()("a")}});
    ask("own", request::List{});
    replace_node([this] { train_and_finish("a"); });
    EXPECT_EQ(end(true), "remove own; ");
}

TEST_F(SeriesOfNode, ASpareDeletesNothingIfTheJobHasLeftItsLastTrainingUnfinished) {
    train_and_finish("a");
    end_worker(true, SIGTERM, true);
    replace_node([this] { train("b"); });
    EXPECT_EQ(end(true), "");
}

TEST_F(SeriesOfNode, ATrainingInATemporaryDirectoryCountsAsTheLastOneForASpareToo) {
    train_and_finish("a");
    end_worker(true, SIGTERM, true);
    replace_node([this] { train("/private/b"); });
    EXPECT_EQ(end(true), "");
}

TEST_F(SeriesOfNode, ASpareDeletesIfTheLastTrainingHasFinishedInATemporaryDirectory) {
    train_and_finish("a");
    end_worker(true, SIGTERM, true);
    replace_node([this] { train_and_finish("/private/b"); });
    EXPECT_EQ(end(true), "remove a; ");
}

TEST_F(SeriesOfNode, ASpareKeepsATrainingThatTheJobHasTakenUpAgain) {
    train_and_finish("a");
    end_worker(true, SIGTERM, true);
    replace_node([this] {
        train("a");
        train_and_finish("b");
    });
    EXPECT_EQ(end(true), "remove b; ");
}

TEST_F(SeriesOfNode, ATrainingThatAnotherJobHasTakenOverIsNeitherWrittenNorDeleted) {
    train_and_finish("a");
    log(table_.on_taken_over({"a", kKey}, now_));
    EXPECT_NE(warnings_, "");
    EXPECT_EQ(open("a").value, wire::kSeriesIsTakenOver);
    EXPECT_EQ(end(true), "");
}

TEST_F(SeriesOfNode, InAnotherLaunchATrainingKeepsItsPartsButIsNeitherOwnedNorFinished) {
    train_and_finish("a");
    notes_ = {};
    log(table_.on_other_launch());
    EXPECT_EQ(settle(), "release a; ");
    EXPECT_EQ(open("a").value, 0U);
    EXPECT_EQ(end(true), "write a; ");
}

TEST_F(SeriesOfNode, ANodeWritesAgainOnceItHasJoinedTheLaunchThatTookItsTrainingOver) {
    train("a");
    log(table_.on_taken_over({"a", kKey}, now_));
    notes_ = {};
    log(table_.on_other_launch());
    EXPECT_EQ(open("a").value, 0U);
    train("a");
    EXPECT_EQ(end(false), "write a; ");
}

TEST_F(SeriesOfNode, SnapshotsInThePrivateDirectoryAreNeitherPreservedNorPromised) {
    train("/private/a");
    EXPECT_EQ(ask("/private/a", request::Preserve{at(1)}).code, Code::kRefused);
    end(false);
    EXPECT_EQ(table_.closing_line(), "");
    EXPECT_EQ(table_.saved_work(false).directory, "");
}

TEST_F(SeriesOfNode, OnlyAWorkersOwnFailureCountsAgainstALoad) {
    const auto fail_twice = [this](bool is_signalled, int status, bool was_stopped) {
        for (int rounds = 0; rounds < 2; ++rounds) {
            begin_round();
            ask("a", request::Loading{at(1)});
            end_worker(is_signalled, status, was_stopped);
        }
        return ask("a", request::List{}).text;
    };
    EXPECT_EQ(fail_twice(true, SIGKILL, false), "");
    EXPECT_EQ(fail_twice(false, 1, true), "");
    EXPECT_EQ(fail_twice(false, 1, false), wire::to_text(at(1)) + "\n");
}

TEST_F(SeriesOfNode, ObservationsGoToDiskWithTheirSnapshot) {
    train("a");
    ask("a", request::Observe{{at(1), 0}, "seen"});
    EXPECT_EQ(ask("a", request::Observed{{at(1), 0}}).text, "seen\n");
    log(table_.on_notice(30s, now_));
    ASSERT_EQ(last_job_.small_files.size(), 1U);
    EXPECT_EQ(last_job_.small_files.front().text, "seen\n");
}

TEST_F(SeriesOfNode, RequestsAreDecodedWithTheirNamesAndNumbers) {
    const auto decode = [](wire::PartAction action, const std::string& name, std::optional<std::uint64_t> file) {
        return decode_series_request({action, 1, kKey, 1, "a", name}, file).action;
    };
    using enum wire::PartAction;
    const std::string part = wire::to_text(wire::PartName{at(1), 0});
    EXPECT_EQ(std::get<request::Hold>(decode(kHold, part, 5)).bytes, 5U);
    EXPECT_TRUE(std::get<request::Drop>(decode(kDrop, part, {})).is_forced);
    EXPECT_TRUE(std::holds_alternative<request::Damaged>(decode(kHold, part, {})));
    EXPECT_TRUE(std::holds_alternative<request::Damaged>(decode(kGet, "junk", {})));
    EXPECT_EQ(std::get<request::Observe>(decode(kObserve, wire::to_text(at(1)), {})).part.snapshot, at(1));

    const auto keep =
        std::get<request::KeepOnDisk>(decode(kDisk, wire::to_text(at(2)) + "\n" + wire::to_text(at(1)), {}));
    EXPECT_EQ(keep.newest, at(2));
    EXPECT_EQ(keep.older, std::vector{at(1)});
    EXPECT_EQ(keep.write_interval, 1s);

    const std::string owner = wire::training_name(kKey) + ".owner1-2";
    EXPECT_EQ(std::get<request::Own>(decode(kOwn, owner, 0)).owner_file, owner);
    EXPECT_EQ(std::get<request::Own>(decode(kOwn, owner, {})).owner_file, "");
    EXPECT_EQ(std::get<request::Own>(decode(kOwn, owner + "/../x", 0)).owner_file, "");
}

}  // namespace
}  // namespace ddl::core
