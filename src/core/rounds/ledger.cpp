#include "core/rounds/ledger.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/deadline.hpp"

namespace ddl::core {

using wire::JobAccount;

void Ledger::follow_round(const wire::JobRecord& record, Instant now) {
    *this = Ledger(now);
    record_ = record;
    column_ = &JobAccount::training;
}

bool Ledger::adopt_if_later(const wire::JobRecord& record, Instant now) {
    const auto knowledge = [](const wire::JobRecord& one) {
        return std::tuple(one.account.rounds, one.account.failures, one.reached_step.has_value());
    };
    if (knowledge(record) <= knowledge(record_)) {
        return false;
    }
    *this = Ledger(now);
    record_ = record;
    return true;
}

void Ledger::open_round(Instant now) {
    follow_round(record(now), now);
    ++record_.account.rounds;
}

void Ledger::note_progress(const wire::RoundProgress& progress, Instant now) {
    if (column_ == &JobAccount::waiting) {
        return;
    }
    book(now);
    // A node that starts late may report a longer start-up time, so this can happen several times in a round.
    if (progress.start_time && *progress.start_time > round_.start_time) {
        move_from_round(&JobAccount::starting, *progress.start_time - round_.start_time);
        round_.start_time = *progress.start_time;
        book_failed_start();
    }
    if (progress.first_step >= 0 && !round_.first_step) {
        round_.first_step = progress.first_step;
        count_repeated_steps(*progress.first_step);
    }
    round_.last_step = std::max(round_.last_step, progress.last_step);
    if (progress.overdue) {
        round_.step_due_at = std::max(round_.step_due_at, now - std::max(*progress.overdue, Duration::zero()));
        round_.step_due_told_at = now;
    }
    if (round_.first_step || progress.overdue) {
        note_steps();
    }
}

void Ledger::note_stall(Duration lasted, Instant now) {
    if (is_running()) {
        round_.stalled_at = earliest({round_.stalled_at, now - std::max(lasted, Duration::zero())});
    }
}

void Ledger::begin_standstill(Duration lasted, Instant now) {
    if (column_ == &JobAccount::training) {
        book(now);
        record_.account.standstill += lose_time_since(now - lasted, now);
        column_ = &JobAccount::detecting;
    }
}

void Ledger::end_standstill(Instant now) {
    if (column_ == &JobAccount::detecting) {
        book(now);
        column_ = &JobAccount::training;
        round_.resumed_at = now;
        round_.trained_until.reset();
    }
}

void Ledger::stop_round(Instant now) {
    if (is_running()) {
        book(now);
        lose_time_since(round_.stalled_at.value_or(now), now);
        round_.stopped_at = now;
        column_ = &JobAccount::stopping;
    }
}

void Ledger::end_round(Instant now) {
    stop_round(now);
    book(now);
    if (std::exchange(column_, &JobAccount::waiting) == &JobAccount::waiting) {
        return;
    }
    constexpr auto kCauseIsAwaited = std::chrono::seconds(3);
    if (round_.step_due_told_at > Instant() && round_.step_due_told_at + kCauseIsAwaited >= round_.stopped_at) {
        // Count the time since the next step was due as lost. The condition above ignores reports from over 3 s before
        // the stop, because the other workers went on after that worker ended.
        lose_time_since(round_.step_due_at, now);
    }
    // Treat a round that reported no step as one that never finished starting. This applies if it reported no start-up
    // time either, or if an earlier round did report steps.
    if (!round_.first_step && (round_.start_time == Duration::zero() || record_.reached_step)) {
        record_.unstarted += std::exchange(round_.training, {});
        book_failed_start();
    }
    if (round_.first_step && round_.last_step >= round_.first_step) {
        record_.reached_step = round_.last_step;
        record_.step_time = round_.training / std::max<std::int64_t>(*round_.last_step - *round_.first_step, 1);
    }
}

void Ledger::note_failure(const wire::FailureStreak& streak, bool is_in_streak) {
    JobAccount& account = record_.account;
    record_.streak = streak;
    record_.failed_round = account.rounds;
    ++account.failures;
    account.same_error_rounds = streak.same_error;
    account.program_fault_rank = streak.followed_from.empty() ? std::nullopt : std::optional(streak.rank);
    for (wire::NodeFailures& node : account.nodes) {
        node.in_a_row = 0;
        node.excluded = node.excluded && node.name != streak.followed_from;
    }
    if (!streak.node.empty()) {
        wire::NodeFailures& node = entry(streak.node);
        node.failures += is_in_streak ? 1 : 0;
        node.in_a_row = streak.on_this_node;
        std::ranges::stable_sort(account.nodes, std::greater(), &wire::NodeFailures::failures);
    }
}

bool Ledger::set_excluded(const std::string& node, bool excluded) {
    return std::exchange(entry(node).excluded, excluded) != excluded;
}

wire::JobRecord Ledger::record(Instant now) const {
    Ledger current = *this;
    current.book(now);
    return std::move(current.record_);
}

JobAccount Ledger::account(Instant now, bool has_outcome) const {
    JobAccount account = record(now).account;
    if (!account.steps_reported && !has_outcome && account.rounds > 0) {
        account.unknown = account.training;
    }
    return account;
}

bool Ledger::is_running() const {
    return column_ == &JobAccount::training || column_ == &JobAccount::detecting;
}

void Ledger::book(Instant now) {
    const Duration passed = std::max(now - booked_until_, Duration::zero());
    booked_until_ += passed;
    record_.account.*column_ += passed;
    record_.account.total += passed;
    round_.training += column_ == &JobAccount::training ? passed : Duration::zero();
    record_.account.standstill += column_ == &JobAccount::detecting ? passed : Duration::zero();
}

Duration Ledger::move_from_round(Column to, Duration time) {
    const Duration moved = std::clamp(time, Duration::zero(), round_.training);
    round_.training -= moved;
    record_.account.training -= moved;
    record_.account.*to += moved;
    return moved;
}

// Moves the time since `since` from training to the time lost in detecting a fault, and returns the amount. Several
// reports may describe the same pause, so time that was already moved is not moved again.
Duration Ledger::lose_time_since(Instant since, Instant now) {
    const Instant until = round_.trained_until.value_or(now);
    const Instant from = std::min(std::max(since, round_.resumed_at), until);
    round_.trained_until = from;
    return move_from_round(&JobAccount::detecting, until - from);
}

// Moves the time of rounds that ended while still starting from training to start-up. This is done only once the
// program has reported a start-up time, because otherwise a failed start cannot be told from training.
void Ledger::book_failed_start() {
    JobAccount& account = record_.account;
    if (account.starting > Duration::zero()) {
        const Duration lost = std::min(std::exchange(record_.unstarted, {}), account.training - round_.training);
        account.training -= lost;
        account.starting += lost;
    }
}

// Counts the steps that a round repeats because it resumes at `first_step`, before the step that the job had reached.
// Their time is taken from the training time of the earlier rounds, whose results were not saved.
void Ledger::count_repeated_steps(std::int64_t first_step) {
    JobAccount& account = record_.account;
    const std::int64_t reached = std::exchange(record_.reached_step, std::nullopt).value_or(first_step);
    const std::int64_t steps = std::max(reached, first_step) - first_step;
    const Duration earlier = account.training - round_.training;
    const bool exceeds = steps > 0 && record_.step_time > earlier / steps;
    const Duration lost = exceeds ? earlier : record_.step_time * steps;
    const std::int64_t before = account.repeated_steps.value_or(0);
    account.repeated_steps = before + std::min(steps, INT64_MAX - before);
    account.training -= lost;
    account.repeating += lost;
}

// Returns the node's entry, and adds one if needed. If the list is full, the node with the fewest failures is removed
// first. An excluded node is removed only if all listed nodes are excluded.
wire::NodeFailures& Ledger::entry(const std::string& node) {
    std::vector<wire::NodeFailures>& nodes = record_.account.nodes;
    if (const auto found = std::ranges::find(nodes, node, &wire::NodeFailures::name); found != nodes.end()) {
        return *found;
    }
    if (nodes.size() >= wire::kMaxAccountNodes) {
        nodes.erase(std::ranges::min_element(
            nodes, {}, [](const wire::NodeFailures& one) { return std::pair(one.excluded, one.failures); }));
    }
    return nodes.emplace_back(wire::NodeFailures{node});
}

}  // namespace ddl::core
