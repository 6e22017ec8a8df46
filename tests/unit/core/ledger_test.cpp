#include "core/rounds/ledger.hpp"

#include <gtest/gtest.h>

#include <random>
#include <tuple>

#include "core/agent/last_words.hpp"
#include "core/agent/start_time.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

Instant at_second(int count) {
    return Instant(std::chrono::seconds(count));
}

// 5 s of waiting, 10 s of start, 100 steps of 1 s, a hang of 30 s, and 2 s to stop.
Ledger after_a_hang() {
    Ledger ledger(at_second(0));
    ledger.open_round(at_second(5));
    ledger.note_progress({{}, 10s}, at_second(20));
    ledger.note_stall(30s, at_second(145));
    ledger.stop_round(at_second(145));
    ledger.note_progress({{}, 10s, 0, 100}, at_second(146));
    ledger.end_round(at_second(147));
    ledger.note_failure({.node = "n1", .on_this_node = 1});
    return ledger;
}

TEST(Ledger, BooksEachPartOfAFailureToItsCause) {
    Ledger ledger = after_a_hang();
    ledger.open_round(at_second(150));
    ledger.note_progress({{}, 1s, 80}, at_second(152));
    ledger.note_progress({{}, 1s, 80, 200}, at_second(271));
    EXPECT_EQ(ledger.record(at_second(271)).account,
              (wire::JobAccount{2, 1, 271s, 200s, 30s, 2s, 8s, 11s, 20s, 20, {{"n1", 1, 1}}}));
}

TEST(Ledger, ARoundWithoutAStepDoesNotHideTheRepetition) {
    Ledger ledger = after_a_hang();
    ledger.open_round(at_second(147));
    ledger.end_round(at_second(148));
    ledger.open_round(at_second(148));
    ledger.note_progress({{}, {}, 90}, at_second(149));
    EXPECT_EQ(ledger.record(at_second(149)).account.repeated_steps, 10);
}

TEST(Ledger, ARestartThatConnectsButMakesNoStepIsNoTraining) {
    Ledger ledger = after_a_hang();
    ledger.open_round(at_second(147));
    ledger.note_progress({{}, 2s}, at_second(150));
    ledger.end_round(at_second(187));
    EXPECT_EQ(ledger.account(at_second(187)).training, 100s);
    EXPECT_EQ(ledger.account(at_second(187)).starting, 50s);
}

TEST(Ledger, AStandstillIsNoTrainingWhileItLastsAndIsBookedOnce) {
    Ledger ledger(at_second(0));
    ledger.open_round(at_second(0));
    ledger.note_progress({{}, 1s, 0}, at_second(2));
    ledger.begin_standstill(5s, at_second(106));
    EXPECT_EQ(ledger.account(at_second(200)).training, 100s);
    ledger.end_standstill(at_second(201));
    ledger.note_stall(100s, at_second(202));  // a collective's timeout tells of the same pause
    ledger.end_round(at_second(202));
    const wire::JobAccount account = ledger.account(at_second(202));
    EXPECT_EQ(std::tuple(account.training, account.detecting, account.standstill), std::tuple(100s, 101s, 100s));
}

TEST(Ledger, ThePauseBeforeAFailureIsNoTraining) {
    for (const int told_at : {50, 101}) {
        Ledger ledger(at_second(0));
        ledger.open_round(at_second(0));
        ledger.note_progress({.generation = {}, .start_time = 10s, .overdue = told_at == 50 ? 4s : 0s}, at_second(50));
        ledger.stop_round(at_second(100));
        if (told_at > 100) {
            ledger.note_progress({.generation = {}, .overdue = 5s}, at_second(told_at));
        }
        ledger.end_round(at_second(102));
        EXPECT_EQ(ledger.account(at_second(102)).training, told_at > 100 ? 86s : 90s);
    }
}

TEST(Ledger, AFailedStartIsNoTrainingOnceAnyStartWasSeen) {
    Ledger ledger(at_second(0));
    ledger.open_round(at_second(0));
    ledger.end_round(at_second(20));
    ledger.open_round(at_second(20));
    EXPECT_EQ(ledger.account(at_second(20)).starting, 0s);
    ledger.note_progress({{}, 5s}, at_second(30));
    ledger.end_round(at_second(40));
    ledger.open_round(at_second(40));
    ledger.end_round(at_second(43));
    EXPECT_EQ(ledger.account(at_second(43)).starting, 28s);
    EXPECT_EQ(ledger.account(at_second(43)).training, 15s);
}

TEST(Ledger, WithoutStepsTrainingIsUnknownUntilTheProgramEnds) {
    Ledger ledger(at_second(0));
    ledger.open_round(at_second(0));
    EXPECT_EQ(ledger.account(at_second(9)).unknown, 9s);
    EXPECT_EQ(ledger.account(at_second(9), true).unknown, std::nullopt);
    ledger.note_steps();
    EXPECT_EQ(ledger.account(at_second(9)).unknown, std::nullopt);
}

TEST(Ledger, ASuccessorGoesOnFromTheLatestRecordWhateverItsClock) {
    const wire::JobRecord latest = after_a_hang().record(at_second(147));
    wire::JobRecord stale = latest;
    stale.account.failures = 0;
    Ledger successor(at_second(9000));
    EXPECT_TRUE(successor.adopt_if_later(latest, at_second(9001)));
    EXPECT_FALSE(successor.adopt_if_later(stale, at_second(9002)));
    EXPECT_EQ(successor.record(at_second(9004)), after_a_hang().record(at_second(150)));
}

TEST(Ledger, AFailureOutsideTheStreakCountsForNoNode) {
    Ledger ledger = after_a_hang();
    ledger.note_failure({.node = "n1", .on_this_node = 1}, false);
    const wire::JobAccount account = ledger.record(at_second(147)).account;
    EXPECT_EQ(account.failures, 2);
    EXPECT_EQ(account.nodes.at(0).failures, 1);
}

TEST(Ledger, AFullListKeepsTheExcludedAndTheWorstNodes) {
    Ledger ledger(at_second(0));
    ledger.set_excluded("excluded", true);
    ledger.note_failure({"worst"});
    ledger.note_failure({"worst"});
    for (int i = 0; i < 100; ++i) {
        ledger.note_failure({"n" + std::to_string(i)});
    }
    const wire::JobAccount account = ledger.record(at_second(0)).account;
    EXPECT_EQ(account.failures, 102);
    ASSERT_EQ(account.nodes.size(), wire::kMaxAccountNodes);
    EXPECT_EQ(account.nodes.front().name, "worst");
    EXPECT_EQ(account.nodes.back().name, "excluded");
}

TEST(Ledger, ThePartsAddUpToTheElapsedTimeInAnyHistory) {
    std::mt19937 random(29);
    const auto below = [&random](unsigned limit) {
        return static_cast<int>(random() % limit);
    };
    Ledger ledger(at_second(0));
    for (int time = 0; time < 20'000; time += below(5)) {
        const Instant now = at_second(time);
        const Duration any = std::chrono::seconds(below(40) - 5);
        switch (below(7)) {
            case 0:
                ledger.open_round(now);
                break;
            case 1:
                ledger.note_progress({{}, any, below(100), below(9) == 0 ? INT64_MAX : below(200)}, now);
                break;
            case 2:
                ledger.note_stall(any, now);
                break;
            case 4:
                ledger.begin_standstill(any, now);
                break;
            case 5:
                ledger.end_standstill(now);
                break;
            case 3:
                ledger.stop_round(now);
                break;
            default:
                ledger.end_round(now);
        }
        const wire::JobAccount account = ledger.record(now).account;
        Duration sum = account.training;
        ASSERT_GE(sum, 0s) << time;
        for (const wire::LostTime& lost : wire::kLostTimes) {
            ASSERT_GE(account.*lost.time, 0s) << time;
            sum += account.*lost.time;
        }
        ASSERT_EQ(sum, now - at_second(0));
        ASSERT_EQ(sum, account.total);
    }
}

TEST(Ledger, ACollectivesTimeoutWasSpentWaiting) {
    const auto waited = [](const char* error) {
        wire::Death death;
        death.stderr_tail = {error};
        return time_spent_waiting(death);
    };
    EXPECT_EQ(waited("RuntimeError: Timed out waiting 1800000ms for recv"), 30min);
    EXPECT_EQ(waited("collective operation timeout: WorkNCCL(SeqNum=5) ran for 600060 milliseconds"), 600'060ms);
    EXPECT_EQ(waited("ValueError: load() ran for 9000 rows"), 0s);
}

TEST(StartTime, EndsWithTheLastConnectionOnceThereIsOneForEachRank) {
    StartTime start(2);
    EXPECT_EQ(start.on_connection("h0", 8s), std::nullopt);
    EXPECT_EQ(start.value(), std::nullopt);
    EXPECT_EQ(start.on_connection("h0", 8s), 4s);
    EXPECT_EQ(start.on_connection("h0", 10s), 5s);
    EXPECT_EQ(start.on_connection("h0", 1h), std::nullopt);
    EXPECT_EQ(start.value(), 10s);
}

TEST(StartTime, IsExtendedByALateNodeOnly) {
    StartTime start(2, 2);
    EXPECT_EQ(start.on_connection("h0", 2s), std::nullopt);
    EXPECT_EQ(start.on_connection("h0", 2s), 1s);
    EXPECT_EQ(start.on_connection("h0", 20s), std::nullopt);
    EXPECT_EQ(start.on_connection("h1", 30s), 15s);
    EXPECT_EQ(start.on_connection("login", 90s), std::nullopt);
    EXPECT_EQ(start.value(), 30s);
}

}  // namespace
}  // namespace ddl::core
