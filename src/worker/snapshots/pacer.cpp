#include "worker/snapshots/pacer.hpp"

#include <algorithm>
#include <utility>

#include "worker/quiet_thread.hpp"
#include "worker/snapshots/pacing.hpp"

namespace ddl::worker {
namespace {

constexpr std::chrono::milliseconds kLookAtTime(20);
constexpr std::chrono::microseconds kLookAtVotes(50);
// A vote that takes longer is held again on a later step, since the training may be waiting for it.
constexpr std::chrono::milliseconds kVoteTimeout(2000);
constexpr int kVotesPerMillisecond = 10;
constexpr std::uint64_t kMaxDistance = std::uint64_t{1} << 30U;
// After that, a disk that is slow or hangs costs the memory of one more snapshot.
constexpr std::chrono::seconds kLongestPin(60);

}  // namespace

Pacer::Pacer(SnapshotSession& session, Copier& copier, Exchange exchange)
    : session_(session),
      copier_(copier),
      exchange_(std::move(exchange)),
      idle_since_(Deadline::Clock::now()),
      thread_(start_quiet_thread([this] { run(); })) {
}

Pacer::~Pacer() {
    session_.is_closing = true;
    exchange_.interrupt();
    thread_.join();
    exchange_.retire();
}

bool Pacer::is_due(std::uint64_t step) noexcept {
    wire::StepWord word = wire::ask_about(words_, step);
    for (; word == wire::StepWord::kWait; word = wire::word_about(words_, step)) {
        std::this_thread::sleep_for(kLookAtVotes);
    }
    if (word == wire::StepWord::kStop) {
        on_done();  // the program may not take it
        wire::withdraw_step(words_);
    }
    return word == wire::StepWord::kStop;
}

void Pacer::on_begin() noexcept {
    idle_since_ = Deadline::Clock::time_point::max();
}

void Pacer::on_done() noexcept {
    idle_since_ = Deadline::Clock::now();
}

// The copier says what has become of a store that is lost.
void Pacer::run() try {
    while (!session_.is_closing) {
        if (is_time()) {
            session_.pool.prepare(session_.is_closing);  // only now has the training taken the memory that it needs
            agree();
        } else {
            std::this_thread::sleep_for(kLookAtTime);
        }
    }
} catch (const std::exception& error) {
    wire::withdraw_step(words_);
    copier_.give_up(error.what());
}

bool Pacer::is_time() {
    if (words_.asked == 0 || words_.order != 0) {
        return false;
    }
    const Deadline::Clock::time_point idle_since = idle_since_;
    const Copier::Progress copier = copier_.await();
    const auto now = Deadline::Clock::now();
    const auto interval =
        snapshot_interval(copier.stall, session_.options.stall_budget, session_.world.world_size, copier.failures);
    return !copier.is_busy && !copier.is_over && (!copier.pinned_since || now - *copier.pinned_since > kLongestPin) &&
           idle_since <= now - std::max(interval, interval_for_checks(session_.observed_steps));
}

// The first exchange also waits until it is time for every rank.
void Pacer::agree() {
    const auto limit = kVoteTimeout + std::chrono::milliseconds(session_.world.world_size / kVotesPerMillisecond);
    for (distance_ = std::max<std::uint64_t>(distance_ / 2, 1);; distance_ = std::min(2 * distance_, kMaxDistance)) {
        const std::uint64_t step = exchange_.greatest({words_.asked - 1}).front() + distance_;
        const auto refusals = exchange_.greatest_within({!wire::propose_step(words_, step)}, limit);
        if (refusals && refusals->front() == 0) {
            wire::agree_on_step(words_, step, 0);
            return;
        }
        wire::withdraw_step(words_);
    }
}

}  // namespace ddl::worker
