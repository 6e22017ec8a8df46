// Which of several deaths was the first cause.
#include <csignal>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "core/rounds/restart_policy.hpp"
#include "restart_policy_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using wire::DeathKind;

DatedDeath worker(int rank, const std::string& node, milliseconds at) {
    DatedDeath dated{death(DeathKind::kExited, 1), Instant(at)};
    dated.death.rank = rank;
    dated.death.node = node;
    return dated;
}

DatedDeath loss(const std::string& node, milliseconds at) {
    DatedDeath dated{death(DeathKind::kNodeLost, 0), Instant(at)};
    dated.death.node = node;
    return dated;
}

std::vector<std::string> order(std::vector<DatedDeath> deaths) {
    std::vector<std::string> names;
    for (const wire::Death& one : first_cause(std::move(deaths))) {
        names.push_back(one.kind == DeathKind::kNodeLost ? one.node : std::to_string(one.rank));
    }
    return names;
}

TEST(CausalOrder, OfNothingIsNothing) {
    EXPECT_THAT(order({}), IsEmpty());
}

TEST(CausalOrder, IsByTime) {
    EXPECT_THAT(
        order({worker(1, "a", milliseconds(30)), worker(2, "b", milliseconds(10)), worker(3, "c", milliseconds(20))}),
        ElementsAre("2", "3", "1"));
}

TEST(CausalOrder, KeepsTheOrderOfArrivalAtTheSameTime) {
    EXPECT_THAT(order({worker(2, "a", milliseconds(5)), worker(1, "b", milliseconds(5))}), ElementsAre("2", "1"));
}

TEST(CausalOrder, WhoWaitsForAStoppedProcessHangsBecauseOfIt) {
    std::vector<DatedDeath> hung{worker(1, "a", milliseconds(10)), worker(2, "a", milliseconds(20)),
                                 worker(3, "b", milliseconds(15)), worker(4, "b", milliseconds(12))};
    for (DatedDeath& dated : hung) {
        dated.death.kind = DeathKind::kHung;
        dated.death.status = dated.death.rank == 2 ? SIGSTOP : SIGABRT;
    }
    EXPECT_THAT(order(hung), ElementsAre("2", "1", "3", "4"));
    hung.push_back(worker(5, "c", milliseconds(18)));
    EXPECT_THAT(order(hung), ElementsAre("5", "2", "1", "3", "4")) << "a death is a cause of its own";
    hung[1].death.status = SIGABRT;
    EXPECT_THAT(order(hung), ElementsAre("1", "4", "3", "5", "2"));
}

TEST(CausalOrder, PutsALossBeforeWhatItDidToOthers) {
    EXPECT_THAT(order({worker(1, "a", milliseconds(5000)), loss("b", milliseconds(5900))}), ElementsAre("b", "1"));
}

TEST(CausalOrder, LeavesALossThatCameMuchLaterBehind) {
    EXPECT_THAT(order({worker(1, "a", milliseconds(5000)), loss("b", milliseconds(6100))}), ElementsAre("1", "b"));
}

TEST(CausalOrder, KeepsWhatTheLostNodeItselfHadReportedFirst) {
    EXPECT_THAT(order({worker(1, "b", milliseconds(5000)), loss("b", milliseconds(5100))}), ElementsAre("1", "b"));
}

TEST(CausalOrder, PutsTheLostNodesReportsAndTheLossBeforeTheConsequences) {
    EXPECT_THAT(
        order({worker(7, "b", milliseconds(5000)), worker(1, "a", milliseconds(5050)), loss("b", milliseconds(5100))}),
        ElementsAre("7", "b", "1"));
}

TEST(CausalOrder, PutsAKilledRankBeforeThePeerThatSawItsSocketsClose) {
    for (const int signal : {SIGKILL, SIGSEGV, SIGBUS, SIGILL, SIGFPE}) {
        DatedDeath killed = worker(1, "a", milliseconds(5049));
        killed.death.kind = DeathKind::kSignalled;
        killed.death.status = signal;
        EXPECT_THAT(order({worker(0, "a", milliseconds(5000)), killed}), ElementsAre("1", "0"));
        killed.at += milliseconds(2);
        EXPECT_THAT(order({worker(0, "a", milliseconds(5000)), killed}), ElementsAre("0", "1"));
    }
}

TEST(CausalOrder, AnAbortMayBeAnAnswerToAPeersDeath) {
    DatedDeath aborted = worker(1, "a", milliseconds(5001));
    aborted.death.kind = DeathKind::kSignalled;
    aborted.death.status = SIGABRT;
    EXPECT_THAT(order({worker(0, "a", milliseconds(5000)), aborted}), ElementsAre("0", "1"));
}

DatedDeath saying(const std::string& error, DatedDeath dated) {
    dated.death.stderr_tail = {"Traceback (most recent call last):", "  File \"train.py\", line 7", error};
    return dated;
}

DatedDeath told_to_end(DatedDeath dated) {
    dated.death.kind = DeathKind::kSignalled;
    dated.death.status = SIGTERM;
    dated.death.told_to_end = true;
    return dated;
}

TEST(CausalOrder, AnErrorThatLacksItsMessageDoesNotOutweighAnExit) {
    for (const char* start : {"RuntimeError", "RuntimeError: "}) {
        const DatedDeath stopped = told_to_end(saying(start, worker(2, "a", milliseconds(10))));
        EXPECT_THAT(order({stopped, worker(1, "a", milliseconds(11))}), ElementsAre("1", "2"));
    }
}

TEST(CausalOrder, WhatASurvivorSaysComesAfterAllElse) {
    const DatedDeath survivor = saying("RuntimeError: Connection closed by peer", worker(0, "a", milliseconds(10)));
    const DatedDeath late = saying("RuntimeError: Socket Timeout", worker(3, "b", milliseconds(20)));
    EXPECT_THAT(order({survivor, late, worker(1, "a", milliseconds(900))}), ElementsAre("1", "0", "3"));
    EXPECT_THAT(order({survivor, loss("c", milliseconds(5000))}), ElementsAre("c", "0"));
    EXPECT_THAT(order({late, survivor}), ElementsAre("0", "3")) << "by time, where nothing else is known";
    DatedDeath killed = survivor;
    killed.death.kind = DeathKind::kSignalled;
    killed.death.status = SIGKILL;
    EXPECT_THAT(order({killed, worker(1, "a", milliseconds(900))}), ElementsAre("0", "1"));
}

TEST(CausalOrder, ACauseIsAsOldAsWhatItDidToOthers) {
    DatedDeath survivor = saying("RuntimeError: Connection closed by peer", worker(0, "a", milliseconds(10)));
    survivor.death.age = milliseconds(990);
    DatedDeath cause = worker(1, "a", milliseconds(900));
    cause.death.age = milliseconds(100);
    EXPECT_EQ(first_cause({survivor, cause}, {}, {{"a", 0, 2}}).front().age, milliseconds(990));
}

TEST(CausalOrder, WhoHadFailedBeforeItWasToldToEndCounts) {
    const DatedDeath culprit = told_to_end(saying("ValueError: bad", worker(2, "b", milliseconds(5))));
    EXPECT_THAT(order({worker(0, "a", milliseconds(10)), culprit}), ElementsAre("2", "0"));
    DatedDeath earlier = worker(0, "a", milliseconds(2));
    EXPECT_THAT(order({earlier, culprit}), ElementsAre("2", "0")) << "a survivor may exit with 1 and say nothing";
    earlier.death.status = 17;
    EXPECT_THAT(order({earlier, culprit}), ElementsAre("0", "2"));
}

TEST(CausalOrder, AnOldTracebackOfWhoStillRanWasCaught) {
    DatedDeath old = told_to_end(saying("ValueError: bad", worker(2, "b", milliseconds(5))));
    const DatedDeath death = worker(0, "a", milliseconds(60'000));
    EXPECT_THAT(order({death, old}), ElementsAre("0", "2"));
    EXPECT_THAT(order({saying("RuntimeError: Socket Timeout", death), old}), ElementsAre("2", "0"))
        << "but it explains why the others waited in vain";
    old.death.message = "shard 17 is damaged";
    EXPECT_THAT(order({death, old}), ElementsAre("2", "0")) << "nobody writes an error file and goes on";
}

TEST(CausalOrder, WhoIsStillInItsProgramTidiesUpForAMomentAtMost) {
    DatedDeath caught = told_to_end(saying("OSError: no cache", worker(2, "b", milliseconds(5000))));
    caught.death.ran_on = true;
    EXPECT_THAT(order({worker(0, "a", milliseconds(5900)), caught}), ElementsAre("2", "0"));
    EXPECT_THAT(order({worker(0, "a", milliseconds(6100)), caught}), ElementsAre("0", "2"));
    const DatedDeath survivor = saying("RuntimeError: Socket Timeout", worker(0, "a", milliseconds(60'000)));
    EXPECT_THAT(order({survivor, caught}), ElementsAre("2", "0")) << "nothing else explains it";
}

DatedDeath leaving(DatedDeath dated) {
    dated.death.status = 0;
    return dated;
}

TEST(CausalOrder, WhoLeftEarlyIsTheCauseOfWhatOnlySurvivorsSay) {
    const DatedDeath survivor = saying("RuntimeError: Connection closed by peer", worker(0, "a", milliseconds(30)));
    const DatedDeath first = leaving(worker(1, "a", milliseconds(10)));
    const DatedDeath second = leaving(worker(3, "b", milliseconds(20)));
    EXPECT_THAT(order({survivor, second, first}), ElementsAre("1", "0"));
    EXPECT_THAT(order({survivor, first, worker(2, "a", milliseconds(40))}), ElementsAre("2", "0"))
        << "another cause is known";
    EXPECT_THAT(order({second, first}), ElementsAre("1")) << "others may have failed on other nodes";
    EXPECT_FALSE(has_own_status(first.death)) << "the job has not ended with 0";
    DatedDeath reported = leaving(worker(4, "a", milliseconds(5)));
    reported.death.message = "shard 17 is damaged";
    EXPECT_THAT(order({survivor, first, reported, worker(2, "a", milliseconds(40))}), ElementsAre("4", "2", "0"));
}

TEST(CausalOrder, AFailedAccessToPeerMemoryIsTheCauseOnlyWithoutAnother) {
    const auto saying = [](int rank, int at, const std::string& error) {
        DatedDeath dated = worker(rank, "a", milliseconds(at));
        dated.death.stderr_tail = {"RuntimeError: " + error};
        return dated;
    };
    const DatedDeath access =
        saying(0, 20, "CUDA error: invalid access of peer GPU memory over nvlink or a hardware error");
    const DatedDeath survivor = saying(2, 10, "Connection closed by peer");
    EXPECT_THAT(order({access, survivor, saying(1, 900, "CUDA error: uncorrectable ECC error encountered")}),
                ElementsAre("1", "0", "2"));
    EXPECT_THAT(order({access, survivor}), ElementsAre("0", "2"));
}

TEST(CausalOrder, ACrashAfterATimeoutIsNoCause) {
    DatedDeath crash{death(DeathKind::kSignalled, SIGSEGV), Instant(milliseconds(10))};
    crash.death.rank = 0;
    crash.death.stderr_tail = {"[rank0]:[E1230 05:27:29.1 WorkNCCL.cpp:379] [TC] Operation timed out after 2942 ms"};
    EXPECT_THAT(order({crash, worker(1, "a", milliseconds(90))}), ElementsAre("1", "0"));
}

// The rank that is named, and whether its node is counted.
std::pair<int, bool> blame(std::vector<DatedDeath> deaths) {
    const wire::Death first = first_cause(std::move(deaths), {}, {{"a", 0, 2}, {"b", 2, 2}}).front();
    return {first.rank, !first.undecided};
}

TEST(FirstCause, CountsANodeOnlyWithoutARivalOnAnother) {
    DatedDeath culprit = saying("ValueError: bad", worker(2, "b", milliseconds(100)));
    const DatedDeath other = worker(0, "a", milliseconds(200));
    EXPECT_EQ(blame({culprit, saying("RuntimeError: Connection closed by peer", other)}), std::pair(2, true));
    EXPECT_EQ(blame({culprit, worker(3, "b", milliseconds(200))}), std::pair(2, true));
    EXPECT_EQ(blame({culprit, other}), std::pair(2, false));
    EXPECT_EQ(blame({culprit, saying("StepError: step 7 failed", other)}), std::pair(2, false));
    EXPECT_EQ(blame({leaving(worker(2, "b", milliseconds(100))), other}), std::pair(0, false));
    culprit.death.kind = DeathKind::kSignalled;
    culprit.death.status = SIGKILL;
    EXPECT_EQ(blame({culprit, saying("StepError: step 7 failed", other)}), std::pair(2, true));
}

TEST(FirstCause, CountsAStoppedRankOnlyIfTheTroubleBeganWithItsError) {
    DatedDeath stopped = told_to_end(saying("ValueError: bad", worker(2, "b", milliseconds(5000))));
    stopped.death.ran_on = true;
    const auto survivor = [](int at) {
        return saying("RuntimeError: Connection closed by peer", worker(0, "a", milliseconds(at)));
    };
    EXPECT_EQ(blame({stopped, survivor(5100)}), std::pair(2, true));
    EXPECT_EQ(blame({stopped, survivor(9000)}), std::pair(2, false));
    stopped.death.may_be_old = true;
    EXPECT_EQ(blame({stopped, survivor(5100)}), std::pair(2, false));
}

TEST(FirstCause, AnEarlierErrorAboutAPeerDoesNotCancelARanksOwn) {
    const auto blame_after = [](std::size_t steps) {
        DatedDeath culprit = worker(2, "b", milliseconds(200));
        std::vector<std::string>& lines = culprit.death.stderr_tail;
        lines = {"b:7:7 [0] NCCL WARN socketPollConnect: connect returned Connection refused"};
        lines.insert(lines.end(), steps, "step done");
        lines.insert(lines.end(), {"Traceback (most recent call last):", "  File \"t.py\", line 1", "ValueError: bad"});
        return blame({culprit, saying("RuntimeError: Connection closed by peer", worker(0, "a", milliseconds(100)))});
    };
    EXPECT_EQ(blame_after(2), std::pair(2, false));
    EXPECT_EQ(blame_after(30), std::pair(2, true));
}

TEST(CausalOrder, OfTwoLossesIsByTime) {
    EXPECT_THAT(order({loss("b", milliseconds(200)), loss("a", milliseconds(100))}), ElementsAre("a", "b"));
}

}  // namespace
}  // namespace ddl::core
