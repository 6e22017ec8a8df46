// No two ranks ever stop at different steps: random jobs with slow and fast ranks and messages that take their time, by
// seed; and two real threads, for the order of what each side writes and reads.
#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <thread>

#include "core/rounds/step_agreement.hpp"

namespace ddl::core {
namespace {

using std::chrono::microseconds;
using wire::StepWord;

// Workers, their agents and the coordinator, with one queue of what happens next.
class JobOfSteps {
public:
    explicit JobOfSteps(unsigned seed) : random_(seed) {
        const int nodes = pick(1, 4);
        const int workers = pick(1, 3);
        together_ = pick(0, 1) == 1;
        slowest_message_ = pick(100, 30'000);
        std::set<PeerId> members;
        for (int node = 0; node < nodes; ++node) {
            members.insert(PeerId(node));
            for (int i = 0; i < workers; ++i) {
                Rank& rank = ranks_.emplace_back();
                rank.node = node;
                rank.stride = 1;
                rank.slowness = pick(50, 5'000);
                at(pick(0, 3'000), [this, &rank] { begin_step(rank); });
            }
        }
        if (pick(0, 3) == 0) {
            for (Rank& rank : ranks_) {
                rank.stride = 10;  // all ask about each tenth step only
            }
        }
        at(pick(4'000, 60'000), [this, members] {
            agreement_.emplace(members, now());
            tell_all();
        });
    }

    void run() {
        while (!queue_.empty() && now_us_ < 200'000'000 && !over()) {
            const auto next = queue_.begin();
            now_us_ = next->first;
            const std::function<void()> happen = std::move(next->second);
            queue_.erase(next);
            happen();
        }
    }
    // The steps at which ranks have stopped, and how many have.
    std::multiset<std::uint64_t> stops;
    [[nodiscard]] std::size_t ranks() const {
        return ranks_.size();
    }
    [[nodiscard]] bool failed() const {
        return agreement_->phase() == StepAgreement::Phase::kFailed;
    }

private:
    struct Rank {
        int node = 0;
        std::uint64_t stride = 1;
        long slowness = 0;
        std::uint64_t step = 0;
        bool stopped = false;
        wire::StepWords words{};
    };

    int pick(int least, int most) {
        return std::uniform_int_distribution<int>(least, most)(random_);
    }
    void at(long delay, std::function<void()> what) {
        queue_.emplace(now_us_ + delay, std::move(what));
    }
    [[nodiscard]] Instant now() const {
        return Instant(microseconds(now_us_));
    }
    [[nodiscard]] bool over() const {
        return agreement_ && (stops.size() == ranks_.size() || (failed() && settled_ + 200'000 < now_us_));
    }

    // In a job that computes together nobody is more than a step ahead.
    void begin_step(Rank& rank) {
        for (const Rank& other : ranks_) {
            if (together_ && other.step + 1 < rank.step && !other.stopped) {
                at(50, [this, &rank] { begin_step(rank); });
                return;
            }
        }
        const bool asks = rank.step % rank.stride == 0;
        decide(rank, asks ? wire::ask_about(rank.words, rank.step) : StepWord::kGoOn);
    }
    void decide(Rank& rank, StepWord word) {
        if (word == StepWord::kWait) {
            at(100, [this, &rank] { decide(rank, wire::word_about(rank.words, rank.step)); });
            return;
        }
        if (word == StepWord::kStop) {
            rank.stopped = true;
            stops.insert(rank.step);
            return;
        }
        ++rank.step;
        at(pick(1, 2) * rank.slowness, [this, &rank] { begin_step(rank); });
    }

    void tell_all() {
        const auto order = agreement_->take_order();
        settled_ = now_us_;
        if (!order) {
            return;
        }
        std::set<int> nodes;
        for (const Rank& rank : ranks_) {
            nodes.insert(rank.node);
        }
        for (const int node : nodes) {  // links keep the order of what is sent
            long& arrives = links_[node];
            arrives = std::max(arrives + 1, now_us_ + pick(50, slowest_message_));
            at(arrives - now_us_, [this, node, order] { obey(node, *order); });
        }
        if (const auto deadline = agreement_->next_deadline()) {
            at(std::chrono::duration_cast<microseconds>(*deadline - now()).count(), [this] {
                agreement_->time(now());
                tell_all();
            });
        }
    }
    void obey(int node, const wire::StepOrder& order) {
        std::vector<wire::StepWords*> words;
        for (Rank& rank : ranks_) {
            if (rank.node == node) {
                words.push_back(&rank.words);
            }
        }
        const wire::StepReport report = carry_out(order, words, std::chrono::milliseconds(0));
        at(pick(50, slowest_message_), [this, node, report] {
            agreement_->heard(PeerId(node), report, now());
            tell_all();
        });
    }

    std::mt19937 random_;
    bool together_ = false;
    int slowest_message_ = 0;
    long now_us_ = 0;
    long settled_ = 0;
    std::multimap<long, std::function<void()>> queue_;
    std::map<int, long> links_;
    std::deque<Rank> ranks_;
    std::optional<StepAgreement> agreement_;
};

TEST(StepAgreementRandom, AllRanksStopAtTheSameStepOrNone) {
    int agreed = 0;
    constexpr unsigned kSeeds = 600;
    for (unsigned seed = 0; seed < kSeeds; ++seed) {
        JobOfSteps job(seed);
        job.run();
        const std::set<std::uint64_t> steps(job.stops.begin(), job.stops.end());
        ASSERT_LE(steps.size(), 1U) << "seed " << seed;
        ASSERT_EQ(job.stops.size(), job.failed() ? 0 : job.ranks()) << "seed " << seed;
        agreed += job.failed() ? 0 : 1;
    }
    EXPECT_GT(agreed, static_cast<int>(kSeeds * 9 / 10)) << "failing is safe, but nothing to be proud of";
}

TEST(StepWords, EitherTheWorkerSeesTheProposalOrTheAgentTheWorker) {
    wire::StepWords words{};
    std::atomic<std::uint64_t> turn{0};
    std::atomic<std::uint64_t> done{0};
    std::atomic<bool> went_on{false};
    constexpr std::uint64_t kTurns = 2000;
    std::thread worker([&] {
        for (std::uint64_t step = 1; step <= kTurns; ++step) {
            while (turn.load() < step) {
                std::this_thread::yield();
            }
            went_on = wire::ask_about(words, step) == StepWord::kGoOn;
            done = step;
        }
    });
    for (std::uint64_t step = 1; step <= kTurns; ++step) {
        turn = step;
        const bool accepted = wire::propose_step(words, step);
        while (done.load() < step) {
            std::this_thread::yield();
        }
        ASSERT_FALSE(accepted && went_on && step > 1) << "the worker has passed step " << step << ", which holds";
        wire::withdraw_step(words);
    }
    worker.join();
}

}  // namespace
}  // namespace ddl::core
