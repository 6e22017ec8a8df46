// From samples and sections to the ranks that hold up a job.
#include "core/stacks/diagnosis.hpp"

#include <gmock/gmock.h>

#include "core/stacks/sample_history.hpp"
#include "core/stacks/stuck_ranks.hpp"
#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using State = ThreadSample::State;

constexpr const char* kInLoader = "load (a.py:5) < main (a.py:20)";
constexpr const char* kInModel = "forward (a.py:9) < main (a.py:21)";
constexpr const char* kInBackward = "_engine_run_backward (torch/autograd/graph.py:8) < main (a.py:22)";
constexpr const char* kInItem = "main (a.py:23)";

wire::RankStatus sampled(const std::function<ThreadSample(unsigned)>& sample, unsigned count = 250) {
    SampleHistory history;
    for (unsigned i = 0; i < count; ++i) {
        history.add(sample(i), Instant(i * 20ms));
    }
    const wire::Profile profile = history.profile({}, 4096);
    const bool computes = profile.running > 0 && profile.waiting == 0;
    const Duration idle_for = computes ? 0s : profile.sampled_for;
    return {.state = wire::RankState::kRunning, .profile = profile, .activity = {{idle_for, idle_for}}};
}

// Of the 25 samples of a step, 13 are in the model, and the rest after the loader's wait.
wire::RankStatus loading(unsigned samples, const char* wait = kInBackward, State state = State::kAsleep) {
    return sampled([=](unsigned i) {
        return ThreadSample{wire::parse_stack(i % 25 < 13             ? kInModel
                                              : i % 25 < 13 + samples ? kInLoader
                                                                      : wait)
                                .frames,
                            state, i};
    });
}

wire::RankStatus standing(const char* stack, State state = State::kAsleep, unsigned count = 250) {
    return sampled([=](unsigned) { return ThreadSample{wire::parse_stack(stack).frames, state}; }, count);
}

wire::RankStatus looping(const char* stack, State state = State::kAsleep) {
    return sampled([=](unsigned i) { return ThreadSample{wire::parse_stack(stack).frames, state, i / 50}; });
}

// In steps of 250 ms, which all ranks have just left.
wire::RankStatus timed(Duration load, Duration deviation = 2ms) {
    return {.state = wire::RankState::kRunning,
            .sections = {{"load", 40, load, deviation, 250ms - load}, {"sync", 40, 250ms - load, deviation, 0ms}}};
}

wire::Diagnosis diagnosis_of(std::vector<wire::RankStatus> ranks) {
    for (int number = 0; wire::RankStatus & rank : ranks) {
        rank.rank = number++;
    }
    return diagnose({.state = wire::JobState::kRunning, .nodes = {{.ranks = std::move(ranks)}}}, 5s);
}

std::vector<int> stuck_of(std::vector<wire::RankStatus> ranks) {
    for (int number = 0; wire::RankStatus & rank : ranks) {
        rank.rank = number++;
    }
    return stuck_ranks({.nodes = {{.ranks = std::move(ranks)}}}).ranks;
}

TEST(StuckRanks, AreThoseThatAreSuspendedOrDoNotWaitOrAreBehind) {
    using ::testing::ElementsAre;
    constexpr auto kRuns = wire::RankState::kRunning;
    EXPECT_THAT(stuck_of({standing(kInLoader), {.state = wire::RankState::kStopped}}), ElementsAre(1));
    EXPECT_THAT(stuck_of({looping(kInBackward), standing(kInLoader)}), ElementsAre(1));
    EXPECT_THAT(stuck_of({standing(kInItem), standing(kInLoader), standing(kInItem)}), ElementsAre(1));
    EXPECT_THAT(stuck_of({{.state = kRuns, .step = 8}, {.state = kRuns, .step = 7}}), ElementsAre(1));
    EXPECT_THAT(stuck_of({{.state = kRuns, .heartbeats = 8}, {.state = kRuns, .heartbeats = 7}}), ElementsAre(1));
    EXPECT_THAT(stuck_of({{.state = kRuns, .sections = {{"load", 8}}}, {.state = kRuns, .sections = {{"load", 7}}}}),
                ElementsAre(1));
    EXPECT_THAT(stuck_of({{.state = kRuns, .heartbeats = 80}, {.state = kRuns, .heartbeats = 7}}), ElementsAre());
    EXPECT_THAT(stuck_of({standing(kInBackward), standing(kInBackward)}), ElementsAre());
}

TEST(StuckRanks, AreNeitherUnreadNorWaiting) {
    using ::testing::ElementsAre;
    for (const char* unread : {"", "ioctl (libc.so.6)"}) {
        EXPECT_THAT(stuck_of({standing(unread), standing(kInBackward), standing(kInLoader)}), ElementsAre(2));
        EXPECT_THAT(stuck_of({standing(unread), standing(kInBackward)}), ElementsAre());
        EXPECT_THAT(diagnosis_of({standing(unread), standing(kInBackward)}).ranks, ElementsAre());
    }
    std::vector ranks{standing("cudaMemcpyAsync (libcudart.so.12) < log (a.py:3)"), standing(kInBackward)};
    ranks[0].step = 7;
    ranks[1].step = 8;
    EXPECT_THAT(stuck_of(ranks), ElementsAre());
}

TEST(StuckRanks, MayHaveExited) {
    using ::testing::ElementsAre;
    const wire::RankStatus exited{.state = wire::RankState::kFinished};
    EXPECT_THAT(stuck_of({standing(kInBackward), exited}), ElementsAre(1));
    EXPECT_THAT(stuck_of({standing(kInItem), exited, standing(kInItem)}), ElementsAre(1));
    EXPECT_THAT(stuck_of({standing(kInLoader), exited}), ElementsAre(0));
    EXPECT_THAT(diagnosis_of({standing(kInBackward), exited}).text, ::testing::HasSubstr(": rank 1 has exited"));
}

std::string verdict(std::vector<wire::RankStatus> ranks) {
    const wire::Diagnosis found = diagnosis_of(std::move(ranks));
    std::string text(name_of(found.pace));
    for (const int rank : found.ranks) {
        text += " " + std::to_string(rank);
    }
    return text;
}

TEST(Diagnosis, TheRankThatWaitsLeastIsSlow) {
    const wire::Diagnosis found = diagnosis_of({loading(3), loading(11)});
    EXPECT_EQ(found.text, "the other ranks wait for rank 1: they work 64% of the time, rank 1 works 96%");
    EXPECT_EQ(found.stack, wire::parse_stack(kInLoader)) << "not the model, where it spends more, but so do all";
    EXPECT_EQ(verdict({loading(11), loading(11), loading(3), loading(3)}), "slow 0 1");
    EXPECT_EQ(verdict({loading(3), loading(3, kInBackward, State::kRunning)}), "slow 1") << "it computes gradients";
    EXPECT_EQ(verdict({loading(9), loading(11)}), "even");
    EXPECT_EQ(verdict({loading(11), loading(3), loading(11)}), "even") << "a fast rank holds up nobody";
}

TEST(Diagnosis, WithoutAKnownWaitOnlyAMinorityStandsOut) {
    EXPECT_EQ(verdict({loading(3, kInItem), loading(11, kInItem), loading(3, kInItem)}), "uneven 1");
    EXPECT_EQ(verdict({loading(3, kInItem), loading(11, kInItem)}), "");
}

TEST(Diagnosis, AHangNamesWhoDoesNotWait) {
    EXPECT_EQ(verdict({standing(kInBackward), standing(kInLoader)}), "hung 1");
    EXPECT_EQ(verdict({looping(kInLoader), standing(kInBackward)}), "hung 0");
    EXPECT_EQ(verdict({looping(kInBackward), standing(kInLoader)}), "hung 1") << "a wait may poll";
    EXPECT_EQ(verdict({standing(kInBackward), standing(kInBackward, State::kStopped)}), "hung 1");
    EXPECT_EQ(verdict({standing(kInBackward), standing(kInBackward)}), "hung");
    EXPECT_EQ(verdict({standing(""), standing("")}), "hung");
    EXPECT_EQ(verdict({standing(kInItem), standing(kInLoader), standing(kInItem)}), "hung 1");
    EXPECT_EQ(verdict({standing(kInItem), standing(kInLoader)}), "hung");
    EXPECT_EQ(verdict({standing(kInItem), standing(""), standing(kInItem)}), "hung");
    wire::RankStatus on_gpu = standing(kInItem, State::kRunning);
    on_gpu.usage = {.cpu_percent = 100, .gpu_percent = 100};
    on_gpu.activity = {5s, 5s};
    EXPECT_EQ(verdict({on_gpu, standing(kInLoader)}), "hung 1");
}

TEST(Diagnosis, AHangMayBeginJustAfterTheFirstSamples) {
    const auto polling_from = [](unsigned first) {
        return sampled([=](unsigned i) {
            return ThreadSample{wire::parse_stack(i < first ? kInLoader : kInBackward).frames, State::kAsleep, i};
        });
    };
    EXPECT_EQ(verdict({polling_from(50), standing(kInLoader)}), "hung 1");
    EXPECT_EQ(verdict({polling_from(125), standing(kInLoader)}), "slow 1");
}

TEST(Diagnosis, ARankThatWorksIsNeverHung) {
    wire::RankStatus uploads = standing(kInLoader);
    uploads.activity = {1s, 1s};
    EXPECT_EQ(verdict({standing(kInBackward), standing(kInBackward), uploads}), "slow 2");
    wire::RankStatus may_compute = standing(kInLoader);
    may_compute.activity->idle_for = 0s;
    EXPECT_EQ(verdict({standing(kInBackward), may_compute}), "slow 1");
}

TEST(Diagnosis, PrintingIsNoWork) {
    wire::RankStatus prints = standing(kInBackward);
    prints.silent_for = 1s;
    EXPECT_EQ(verdict({prints, prints}), "hung");
}

TEST(Diagnosis, WithoutSamplesAHangTakesAMinute) {
    for (const Duration idle_for : {59s, 60s}) {
        const wire::RankStatus rank{.state = wire::RankState::kRunning, .activity = {{idle_for, idle_for}}};
        const wire::JobStatus job{.state = wire::JobState::kRunning, .nodes = {{.ranks = {rank}}}};
        EXPECT_EQ(diagnose(job, 0s).pace == wire::Pace::kHung, idle_for == 60s);
    }
}

TEST(Diagnosis, AnUnchangingStackIsNotYetAHang) {
    EXPECT_EQ(verdict({looping(kInModel, State::kRunning), looping(kInModel, State::kRunning)}), "even");
    EXPECT_EQ(verdict({looping(kInBackward), looping(kInBackward)}), "even");
    EXPECT_EQ(verdict({standing("", State::kRunning)}), "");
    EXPECT_EQ(verdict({standing(kInBackward, State::kAsleep, 50), standing(kInLoader, State::kAsleep, 50)}), "");
    wire::RankStatus drives_its_gpu = standing("cudaStreamSynchronize (a.out) < main (a.cpp:3)", State::kRunning);
    EXPECT_EQ(verdict({drives_its_gpu, drives_its_gpu}), "");
    wire::RankStatus joins_a_thread = standing(kInItem);
    joins_a_thread.activity = {0s, 0s};
    EXPECT_EQ(verdict({joins_a_thread}), "");
}

TEST(Diagnosis, ShowsThePlaceThatAllRanksShare) {
    for (const std::size_t ranks : {1U, 4U}) {
        const wire::Diagnosis polling = diagnosis_of(std::vector(ranks, looping(kInLoader)));
        EXPECT_EQ(polling.pace, wire::Pace::kUnknown);
        EXPECT_THAT(polling.text, ::testing::StartsWith("every rank sleeps in one place"));
        EXPECT_EQ(polling.stack, wire::parse_stack(kInLoader));
    }
    EXPECT_EQ(diagnosis_of({standing(kInLoader), standing(kInLoader)}).stack, wire::parse_stack(kInLoader));
    EXPECT_EQ(diagnosis_of({standing(kInLoader), standing(kInItem)}).stack, wire::Stack());
    EXPECT_EQ(diagnosis_of({loading(3), loading(3)}).stack, wire::Stack());
}

TEST(Diagnosis, StacksCannotTellASlowGpu) {
    const wire::RankStatus rank = looping("synchronize (torch/cuda/__init__.py:1) < main (a.py:23)", State::kRunning);
    const wire::Diagnosis found = diagnosis_of({rank, rank});
    EXPECT_NE(found.pace, wire::Pace::kEven);
    EXPECT_NE(found.text.find("cannot tell"), std::string::npos) << found.text;
}

TEST(Diagnosis, SectionsTellWorkingFromWaiting) {
    EXPECT_EQ(diagnosis_of({timed(50ms), timed(250ms)}).text,
              "section 'load' takes 250 ms on rank 1 and 50 ms on the other ranks");
    EXPECT_EQ(verdict({timed(240ms), timed(160ms), timed(160ms)}), "slow 0");
    EXPECT_EQ(verdict({timed(240ms), timed(50ms), timed(240ms)}), "");
    EXPECT_EQ(verdict({timed(240ms), timed(220ms)}), "");
    EXPECT_EQ(verdict({timed(150ms, 100ms), timed(100ms, 100ms)}), "") << "chance";
    EXPECT_EQ(verdict({timed(8ms), timed(1ms)}), "") << "too small a part of the step";
}

TEST(SampleHistory, WorkOnManyLinesCountsForTheCaller) {
    const auto spread = [](unsigned i) {
        return ThreadSample{wire::parse_stack("decode (a.py:" + std::to_string(i % 40) + ") < " + kInLoader).frames};
    };
    const wire::Profile profile = sampled(spread, 5000).profile.value();
    ASSERT_EQ(profile.places.size(), 1U);
    EXPECT_EQ(profile.places[0].stack, wire::parse_stack(kInLoader));
    EXPECT_EQ(profile.places[0].samples, static_cast<int>(SampleHistory::kMaxSamples));
}

}  // namespace
}  // namespace ddl::core
