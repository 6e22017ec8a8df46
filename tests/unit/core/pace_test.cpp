// From the samples of imagined ranks to the findings about slow ranks, data loaders and throttled GPUs.
#include <gmock/gmock.h>

#include <functional>
#include <random>

#include "core/live/gpu_history.hpp"
#include "core/live/pace_check.hpp"
#include "core/live/pace_suspicion.hpp"
#include "core/stacks/diagnosis.hpp"
#include "core/stacks/sample_history.hpp"
#include "support/stack_text.hpp"

namespace ddl::core::pace_test {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

constexpr const char* kWork = "forward (a.py:9) < train (a.py:21)";
constexpr const char* kExtra = "augment (a.py:5) < train (a.py:20)";
constexpr const char* kItem = "train (a.py:23)";
constexpr const char* kReduce = "all_reduce (torch/distributed/distributed_c10d.py:8) < train (a.py:22)";
constexpr const char* kBarrier = "barrier (torch/distributed/distributed_c10d.py:9) < train (a.py:25)";
constexpr const char* kReceive = "recv (torch/distributed/distributed_c10d.py:7) < train (a.py:19)";
constexpr const char* kBatch = "__next__ (x/site-packages/torch/utils/data/dataloader.py:7) < train (a.py:18)";
constexpr const char* kEvaluate = "forward (a.py:9) < run_evaluation (a.py:30) < train (a.py:24)";

// Returns where a rank is at a time, which is counted in tenths of a second.
using Program = std::function<const char*(int)>;

// In each step of a second, the rank is in `stack` for `tenths`, and works for the rest.
Program stepping(const char* stack, int tenths) {
    return [=](int time) {
        return time % 10 < tenths ? stack : kWork;
    };
}

Program pausing(const char* stack, int tenths, int every) {
    return [=](int time) {
        return time % every < tenths ? stack : stepping(kReduce, 1)(time);
    };
}

// Runs a whole check of ranks whose GPUs are as busy as `gpus` says, and returns the line of its finding.
std::string checked(const std::vector<Program>& programs, const std::vector<int>& gpus = {}, JobFindings known = {}) {
    std::vector<SampleHistory> histories(programs.size());
    PaceCheck check;
    check.begin(0);
    int time = 0;
    std::string line;
    while (const std::optional<PaceCheck::Request> request = check.request()) {
        const int until = time + static_cast<int>(request->delay / 100ms);
        wire::JobStatus status{.state = wire::JobState::kRunning,
                               .world_size = static_cast<int>(programs.size()),
                               .nodes = {{.name = "h0"}}};
        for (std::size_t rank = 0; rank < programs.size(); ++rank) {
            for (int at = time; at < until; ++at) {
                histories[rank].add({wire::parse_stack(programs[rank](at)).frames}, Instant(at * 100ms));
            }
            wire::Profile profile = histories[rank].profile(Instant(until * 100ms - request->window), 4096);
            profile.gpu_percent = gpus.empty() ? std::nullopt : std::optional(gpus[rank]);
            status.nodes[0].ranks.push_back(
                {.rank = static_cast<int>(rank), .state = wire::RankState::kRunning, .profile = profile});
        }
        time = until;
        for (const wire::FindingNote& report : check.on_answer(status, known)) {
            const std::optional<wire::JobNote> note = known.note_of(report, {});
            if (const auto news = note ? known.on_note(*note, {}) : std::nullopt) {
                line += news->holds ? news->message().line() : "over";
            }
        }
    }
    return line;
}

TEST(PaceCheck, NamesARankForWhichTheOthersWaitForAFifth) {
    EXPECT_EQ(checked({stepping(kExtra, 2), stepping(kReduce, 2)}),
              "rank 0 on h0 is slow, so that the other ranks wait for 20 % of the time: that time is spent in augment "
              "(a.py:5); share the extra work among all ranks, or take it out of the step");
    EXPECT_EQ(checked({stepping(kExtra, 1), stepping(kReduce, 1)}), "");
    EXPECT_EQ(checked({stepping(kReduce, 5), stepping(kReduce, 5)}), "");
    EXPECT_THAT(checked({pausing(kReduce, 30, 100), pausing(kExtra, 30, 100)}), HasSubstr("rank 1")) << "long steps";
}

TEST(PaceCheck, NamesASlowRankBetweenTheEvaluationsOfAnother) {
    for (const int every : {140, 200, 500}) {
        const auto program = [every](const char* off_step, const char* in_step) -> Program {
            return [=](int time) {
                return time % every < every / 4 ? off_step : stepping(in_step, 3)(time);
            };
        };
        EXPECT_THAT(checked({program(kEvaluate, kReduce), program(kBarrier, kExtra)}), HasSubstr("rank 1")) << every;
        EXPECT_THAT(checked({program(kEvaluate, kExtra), program(kBarrier, kReduce)}), HasSubstr("in augment"))
            << every;
    }
}

TEST(PaceCheck, LetsRanksEvaluatePauseWarmUpAndServePipelines) {
    EXPECT_EQ(checked({pausing(kEvaluate, 30, 100), pausing(kBarrier, 30, 100)}), "");
    EXPECT_EQ(checked({pausing(kExtra, 100, 250), pausing(kBarrier, 100, 250)}), "");
    EXPECT_EQ(checked({pausing(kExtra, 900, 1000), pausing(kBarrier, 900, 1000)}), "");
    EXPECT_EQ(checked({stepping(kReceive, 5), stepping(kExtra, 5)}), "");
    const auto at_first = [](const char* stack) -> Program {
        return [=](int time) {
            return stepping(stack, time < 380 ? 8 : 0)(time);
        };
    };
    EXPECT_EQ(checked({at_first(kExtra), at_first(kReduce)}), "");
}

TEST(PaceCheck, NamesTheLoaderUnlessTheGpuIsBusy) {
    EXPECT_THAT(checked({stepping(kBatch, 3)}),
                ::testing::StartsWith("the job waits for its data loader for 30 % of the time: "));
    EXPECT_THAT(checked({stepping(kReduce, 4), stepping(kBatch, 4)}, {99, 60}), HasSubstr("time, on rank 1: "));
    EXPECT_EQ(checked({stepping(kBatch, 2)}), "");
    EXPECT_EQ(checked({stepping(kBatch, 6)}, {95}), "");
    EXPECT_EQ(checked({pausing(kBatch, 900, 1000)}), "") << "it fills a buffer before its first batch";
}

TEST(PaceCheck, TellsFromTheGpusWhoWaitsInAnUnknownCall) {
    EXPECT_THAT(checked({stepping(kItem, 3), stepping(kExtra, 3)}, {99, 70}), HasSubstr("rank 1 on h0"));
    EXPECT_EQ(checked({stepping(kItem, 3), stepping(kExtra, 3)}, {99, 97}), "");
    EXPECT_EQ(checked({stepping(kItem, 3), stepping(kExtra, 3)}), "");
    EXPECT_EQ(checked({pausing(kItem, 200, 450), pausing(kExtra, 200, 450)}, {99, 60}), "");
}

TEST(PaceCheck, BlamesALongSectionOnlyIfOtherRanksWaitForIt) {
    const auto lost_percent = [](std::int64_t steps, int gpu_percent) {
        wire::JobStatus status{.state = wire::JobState::kRunning, .world_size = 2, .nodes = {{.name = "h0"}}};
        for (const int rank : {0, 1}) {
            wire::RankStatus one{.rank = rank, .state = wire::RankState::kRunning};
            one.sections = {{.name = "log", .count = rank == 0 ? steps : 100, .mean = rank == 0 ? 31ms : 1ms}};
            one.steps_per_second = 10;
            one.profile.emplace().gpu_percent = gpu_percent;
            status.nodes[0].ranks.push_back(one);
        }
        return diagnose_pace(status, 1min, Certainty::kSure).lost_percent;
    };
    EXPECT_EQ(lost_percent(99, 50), 30);
    EXPECT_EQ(lost_percent(99, 99), 0);
    EXPECT_EQ(lost_percent(70, 50), 0) << "the ranks are not in lockstep";
}

TEST(PaceCheck, TakesAFindingBackOnlyIfTheStepsShowThat) {
    JobFindings known;
    const wire::FindingNote slow{.kind = wire::FindingKind::kSlowRank, .subject = "0", .text = "slow"};
    ASSERT_TRUE(known.on_note(known.note_of(slow, {}).value(), {}));
    EXPECT_EQ(checked({stepping(kExtra, 4), stepping(kReduce, 4)}, {}, known), "");
    EXPECT_EQ(checked({stepping(kEvaluate, 10), stepping(kBarrier, 10)}, {}, known), "");
    EXPECT_EQ(checked({stepping("", 10), stepping(kReduce, 4)}, {}, known), "") << "rank 0 cannot be read";
    EXPECT_EQ(checked({stepping(kReduce, 1), stepping(kReduce, 1)}, {}, known), "over");
}

TEST(SampleRoles, TheInnermostTellingNameOutsideTheLoaderDecides) {
    const auto role = [](const std::string& stack) {
        return role_of(wire::parse_stack(stack).frames);
    };
    EXPECT_EQ(role("train_and_evaluate (a.py:1) < test_all (a.py:2)"), SampleRole::kStep);
    EXPECT_EQ(role("runEval (a.py:1)"), SampleRole::kOffStep);
    EXPECT_EQ(role("checkpoint (a.py:1)"), SampleRole::kStep);
    EXPECT_EQ(role_of_section("Checkpointing"), SampleRole::kOffStep);
    EXPECT_EQ(role_of_section("data_pipeline"), SampleRole::kStep);
    EXPECT_EQ(role("retrieval (a.py:1) < TestNet.forward (a.py:2)"), SampleRole::kStep);
    EXPECT_EQ(role("save_training_state (a.py:1) < train (a.py:2)"), SampleRole::kOffStep);
    EXPECT_EQ(role("_call_impl (m.py:1) < estimate (a.py:2) < decorate_context (c.py:3)"), SampleRole::kOffStep);
    EXPECT_EQ(role("_call_impl (m.py:1) < estimate (a.py:2) < no_grad (c.py:3)"), SampleRole::kOffStep);
    EXPECT_EQ(role(std::string("validate_image (a.py:1) < ") + kBatch), SampleRole::kLoader);
    EXPECT_EQ(role("__next__ (x/site-packages/torch/utils/data/dataloader.py:7) < validate (a.py:1)"),
              SampleRole::kOffStep);
}

TEST(SampleRoles, TheSourceShowsWaitsWithoutAFrame) {
    const WaitingLines found =
        waiting_lines("work = start()\nwork.wait()\nsleep(1)  # not work.wait()\ncomm.Allreduce(a, b)");
    EXPECT_THAT(found.lines, ::testing::ElementsAre(2, 4));
    EXPECT_FALSE(found.serve_pipeline);
    EXPECT_FALSE(waiting_lines("work.wait()  # not dist.isend(x)").serve_pipeline);
    EXPECT_TRUE(waiting_lines("dist.irecv(x, 0).wait()").serve_pipeline);
}

// Takes two samples a second until `end`, and returns the seconds at which a check of 20 s begins.
std::vector<int> checks_until(int end, const std::function<double(int)>& waiting_share, unsigned seed) {
    std::minstd_rand random(seed);
    PaceSuspicion suspicion;
    std::vector<int> checks;
    for (int second = 15; second < end; second += 5) {
        for (int sample = 0; sample < 10; ++sample) {
            suspicion.add(static_cast<double>(random() % 1000) < 1000 * waiting_share(second), Instant(second * 1s));
        }
        if (suspicion.is_check_due(1s, false, Instant(second * 1s))) {
            suspicion.on_check(Instant(second * 1s));
            checks.push_back(second);
            second += 20;
        }
    }
    return checks;
}

TEST(PaceSuspicion, NoticesNewWaitsSoonAndSteadyOnesRarely) {
    int in_time = 0;
    std::size_t in_steady_hours = 0;
    for (unsigned seed = 1; seed <= 100; ++seed) {
        const std::vector<int> checks = checks_until(
            660, [](int second) { return second < 600 ? 0.01 : 0.11; }, seed);
        in_time += !checks.empty() && checks.back() >= 600 ? 1 : 0;
        in_steady_hours += checks_until(
                               3600, [](int) { return 0.3; }, seed)
                               .size();
    }
    EXPECT_GE(in_time, 95);
    EXPECT_LE(in_steady_hours, 100U * 40);
    EXPECT_THAT(checks_until(
                    3600, [](int) { return 0.0; }, 1),
                ::testing::IsEmpty());
}

TEST(PaceSuspicion, NoticesAFallingSpeedWithinItsBudget) {
    PaceSuspicion suspicion;
    suspicion.set_speed(10);
    EXPECT_TRUE(suspicion.is_check_due(1s, false, Instant(10s)));
    suspicion.on_check(Instant(10s));
    EXPECT_FALSE(suspicion.is_check_due(1s, false, Instant(60s)));
    EXPECT_TRUE(suspicion.is_check_due(1s, false, Instant(70s))) << "the first check may have missed it";
    EXPECT_FALSE(suspicion.is_check_due(1s, true, Instant(70s)));
    suspicion.set_speed(20);
    EXPECT_FALSE(suspicion.is_check_due(1s, false, Instant(60s))) << "a rise is no cause";
    suspicion.set_speed(16);
    EXPECT_TRUE(suspicion.is_check_due(unspent_cpu_time(2900ms, 1h), false, Instant(60s)));
    EXPECT_FALSE(suspicion.is_check_due(unspent_cpu_time(3100ms, 1h), false, Instant(60s)));
}

TEST(GpuHistory, NamesALastingThrottleOnce) {
    GpuHistory history;
    const auto read = [&history](int times, std::uint64_t reasons, int clock_percent) {
        std::string said;
        for (int i = 0; i < times; ++i) {
            for (const wire::FindingNote& finding : history.add({{3, {1}, 80, reasons, clock_percent}}, "h0")) {
                said += finding.text.empty() ? "over" : finding.text;
            }
        }
        return said;
    };
    EXPECT_EQ(read(20, 0x1 | 0x2, 10), "") << "it idles, or its clocks are set";
    EXPECT_EQ(read(20, 0x4, 75), "") << "it runs at its power limit";
    EXPECT_EQ(read(5, 0x8 | 0x40, 40), "");
    EXPECT_EQ(read(20, 0x8 | 0x40, 40), "GPU 3 of h0 is throttled, because it is too hot (thermal slowdown)");
    EXPECT_THAT(read(20, 0x4, 30), HasSubstr("power cap"));
    EXPECT_EQ(read(20, 0, 100), "over");
    EXPECT_EQ(history.busy_percent(1), 80);
    EXPECT_EQ(history.busy_percent(0), std::nullopt);
}

}  // namespace
}  // namespace ddl::core::pace_test
