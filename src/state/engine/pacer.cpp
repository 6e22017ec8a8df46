#include "state/engine/pacer.hpp"

#include <algorithm>
#include <utility>

#include "worker/agent_link.hpp"
#include "worker/agent_notes.hpp"
#include "worker/keyboard_interrupt.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

constexpr std::chrono::milliseconds kLookAtTime(20);
constexpr std::chrono::microseconds kLookAtVotes(50);
// A vote that takes longer than this is abandoned and repeated for a later step, because the training thread may be
// blocked until the vote ends.
constexpr std::chrono::milliseconds kVoteTimeout(2000);
constexpr int kVotesPerMillisecond = 10;
constexpr std::uint64_t kMaxDistance = std::uint64_t{1} << 30U;

// Asks the agent for the job's age and its number of faults.
wire::FaultHistory ask_for_fault_history() {
    const std::string text = worker::note_text(wire::kFaultHistoryKey);
    return wire::decode_fields<wire::FaultHistory>(text).value_or(wire::FaultHistory());
}

}  // namespace

Pacer::Pacer(SnapshotSession& session, Copier& copier, Exchange exchange)
    : session_(session),
      copier_(copier),
      exchange_(std::move(exchange)),
      idle_since_(worker::Deadline::Clock::now()),
      history_(ask_for_fault_history()),
      thread_(worker::start_quiet_thread([this] { run(); })) {
}

Pacer::~Pacer() {
    session_.is_closing = true;
    exchange_.interrupt();
    thread_.join();
    exchange_.retire();
}

bool Pacer::is_due(std::uint64_t step) noexcept {
    if (meter_.wants_steps()) {
        meter_.on_step(sample());
        contention_ = meter_.contention();
    }
    wire::StepWord word = wire::ask_about(words_, step);
    for (; word == wire::StepWord::kWait && !worker::is_interrupted(); word = wire::word_about(words_, step)) {
        std::this_thread::sleep_for(kLookAtVotes);
    }
    if (word == wire::StepWord::kStop) {
        // Restart the interval now, because the program may never take the snapshot that is due.
        on_done();
        wire::withdraw_step(words_);
    }
    return word == wire::StepWord::kStop;
}

void Pacer::on_begin() noexcept {
    idle_since_ = worker::Deadline::Clock::time_point::max();
    earlier_link_time_ = session_.link.time.load();
    if (session_.world.local_world_size < session_.world.world_size) {
        meter_.on_snapshot(sample());
        contention_ = meter_.contention();
        session_.link.share = link_share(contention_, session_.options.stall_budget);
    }
}

void Pacer::on_done() noexcept {
    idle_since_ = worker::Deadline::Clock::now();
}

// This is the pacer's thread. If it loses the store, it passes the error to the copier, which warns the user.
void Pacer::run() try {
    while (!session_.is_closing) {
        if (is_time()) {
            // The buffers are allocated only now, after the training has taken the memory that it needs.
            session_.pool.prepare(session_.is_closing);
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
    const worker::Deadline::Clock::time_point idle_since = idle_since_;
    const Copier::Progress copier = copier_.await();
    const auto now = worker::Deadline::Clock::now();
    if (copier.is_busy || copier.is_over || copier.is_pinned || idle_since > now) {
        return false;
    }
    // The next snapshot stores each rank's replica. It replaces the discarded draft, and so waits for no interval.
    const bool is_replacement = copier.loses_replica && !std::exchange(has_ordered_replacement_, true);
    return is_replacement || idle_since <= now - snapshot_interval(facts(copier));
}

PaceFacts Pacer::facts(const Copier::Progress& copier) const {
    const std::chrono::nanoseconds link_time = session_.link.time.load() - earlier_link_time_.load();
    return {.cost = copier.stall + contention_.load() * link_time,
            .budget = session_.options.stall_budget,
            .job_age = PaceFacts::Seconds(history_.age_seconds) + (worker::Deadline::Clock::now() - began_),
            .faults = history_.faults,
            .world_size = session_.world.world_size,
            .failures = copier.failures};
}

ContentionMeter::Sample Pacer::sample() const {
    const std::chrono::microseconds stalled(worker::progress_page().snapshot.stalled.load());
    return {worker::Deadline::Clock::now() - began_ - stalled, session_.link.time, session_.link.is_copying};
}

// Agrees with the other ranks on a step, and doubles the distance to that step after each failed proposal. The first
// exchange is also a barrier, which waits until the interval has passed on every rank.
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

}  // namespace ddl::state
