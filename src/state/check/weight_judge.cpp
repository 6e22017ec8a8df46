#include "state/check/weight_judge.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/concat.hpp"
#include "state/engine/draft.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

void WeightJudge::expect(WeightReading reading) {
    const std::lock_guard lock(mutex_);
    of_draft_ = std::move(reading);
}

DraftVerdict WeightJudge::judge(SnapshotDraft& draft, Exchange& exchange) {
    std::unique_lock lock(mutex_);
    WeightReading reading = std::exchange(of_draft_, {});
    // A draft that cannot be checked must not take the place of the last finite snapshot.
    reading.is_presumed_not_finite = !reading.is_comparable && not_finite_step_;
    lock.unlock();
    // The memory may hold the garbage of an aborted collective if the draft has failed.
    if (!draft.failure.empty()) {
        reading = {};
    }
    for (SnapshotDraft::Part& part : draft.parts) {
        if (part.buffer && part.table && !reading.tensors.empty()) {
            const auto table = PieceTable::decode(part.table->encode(part.bytes).value_or(""), part.bytes);
            scan_part(reading, table.value_or(PieceTable()), part.buffer->data());
        }
    }
    DraftVerdict verdict = agree(reading, exchange).verdict;
    verdict.is_difference_named = has_named_drift_ || has_named_value_ || !verdict.is_finite;
    are_apart_ = are_apart_ || verdict.loses_replica;
    return verdict;
}

bool WeightJudge::judge_look(const WeightReading& reading, Exchange& exchange) {
    return agree(reading, exchange).is_suspicion;
}

// Only the first ranks report, since all ranks of a large job may find the same.
void WeightJudge::judge_alone(const WeightReading& reading) {
    constexpr int kReportingRanks = 64;
    if (const std::string text = non_finite_text(reading, place()); !text.empty()) {
        on_not_finite(session_.world.rank < kReportingRanks ? text : "", reading.step);
    }
}

// One vote suffices while all is well and all ranks hold the same replicas. Weights that are not finite are not
// compared, since the bits of NaN vary.
WeightJudge::Outcome WeightJudge::agree(const WeightReading& reading, Exchange& exchange) {
    const std::string not_finite = non_finite_text(reading, place());
    std::uint64_t digest = 0;
    bool matters = false;
    bool has_groups = false;
    for (const TensorReading& tensor : reading.tensors) {
        digest += tensor.role.source >= 0 ? tensor.digest : 0;
        matters = matters || tensor.role.is_stored_once || is_unreported(tensor.role);
        has_groups = has_groups || tensor.role.source > 0;
    }
    enum Slot : std::uint8_t {
        kNotFinite,
        kPresumed,
        kUnsynchronized,
        kNotComparable,
        kMatters,
        kGroups,
        kStep,
        kNotStep,
        kDigest,
        kNotDigest
    };
    const Exchange::Values all = exchange.greatest(
        {vote_for_lowest(!not_finite.empty()), reading.is_presumed_not_finite, reading.is_unsynchronized,
         !reading.is_comparable, matters, has_groups, reading.step, ~reading.step, digest, ~digest});
    if (all[kNotFinite] != 0 && all[kUnsynchronized] != 0) {
        const std::lock_guard lock(mutex_);
        return {.is_suspicion = !not_finite_step_};
    }
    if (all[kNotFinite] != 0) {
        on_not_finite(all[kNotFinite] == vote_for_lowest(true) ? not_finite : "", all[kStep]);
        return {.verdict = {.is_finite = false}};
    }
    if (all[kPresumed] != 0) {
        return {.verdict = {.is_finite = false}};
    }
    const bool may_differ = all[kDigest] != ~all[kNotDigest] || all[kGroups] != 0;
    const bool can_compare = all[kNotComparable] == 0 && all[kStep] == ~all[kNotStep];
    const Outcome outcome = may_differ && can_compare && all[kMatters] != 0
                                ? compare(reading, exchange, all[kUnsynchronized] != 0)
                                : Outcome();
    healthy_at_ = outcome.is_suspicion ? healthy_at_.load() : Clock::now();
    return outcome;
}

WeightJudge::Outcome WeightJudge::compare(const WeightReading& reading, Exchange& exchange, bool is_unsynchronized) {
    const int rank = session_.world.rank;
    std::vector<int> sources;
    for (const TensorReading& tensor : reading.tensors) {
        if (const int source = tensor.role.source;
            source >= 0 && source != rank && !std::ranges::contains(sources, source)) {
            sources.push_back(source);
        }
    }
    const std::vector<std::string> digests = exchange.texts_of(sources, digests_of_source(reading, rank));
    std::vector<TensorRole> differing;
    for (std::size_t index = 0; index < sources.size(); ++index) {
        std::ranges::move(differing_tensors(reading, sources[index], digests[index]), std::back_inserter(differing));
    }
    const bool loses_replica = std::ranges::any_of(differing, &TensorRole::is_stored_once);
    std::erase_if(differing, [this](const TensorRole& tensor) { return !is_unreported(tensor); });
    const auto weight = std::ranges::find(differing, true, &TensorRole::is_weight);
    const auto value = std::ranges::find(differing, false, &TensorRole::is_weight);
    enum Slot : std::uint8_t { kWeight, kValue, kLosesReplica };
    const Exchange::Values all = exchange.greatest(
        {vote_for_lowest(weight != differing.end()), vote_for_lowest(value != differing.end()), loses_replica});
    if (is_unsynchronized) {
        return {.is_suspicion = all[kWeight] != 0};
    }
    if (all[kWeight] == vote_for_lowest(true)) {
        report(wire::FindingKind::kDrift, drift_message(*weight, rank, reading.step));
    }
    if (all[kValue] == vote_for_lowest(true)) {
        tell_of_snapshots(LogLevel::kWarning, drift_message(*value, rank, reading.step));
    }
    has_named_drift_ = has_named_drift_ || all[kWeight] != 0;
    has_named_value_ = has_named_value_ || all[kValue] != 0;
    return {.verdict = {.loses_replica = all[kLosesReplica] != 0}};
}

bool WeightJudge::is_unreported(const TensorRole& tensor) const {
    return tensor.cause != DriftCause::kExcused && !(tensor.is_weight ? has_named_drift_ : has_named_value_);
}

std::uint64_t WeightJudge::vote_for_lowest(bool is_candidate) const {
    return static_cast<std::uint64_t>(is_candidate ? session_.world.world_size - session_.world.rank : 0);
}

std::string WeightJudge::place() const {
    return session_.world.world_size > 1 ? " on rank " + std::to_string(session_.world.rank) : "";
}

// `text` is empty unless this rank reports. A look may be judged only after a later snapshot has shown that the weights
// are finite again.
void WeightJudge::on_not_finite(const std::string& text, std::uint64_t step) {
    const std::lock_guard lock(mutex_);
    const bool is_new_text = not_finite_.empty() && !text.empty();
    if (step >= last_finite_.step && (!std::exchange(not_finite_step_, step) || is_new_text)) {
        not_finite_ = text;
        keep_last_finite();
    }
}

// A snapshot that was being committed when a look found NaN takes the place of the one that was preserved then.
void WeightJudge::on_commit(const wire::SnapshotId& id) {
    const std::lock_guard lock(mutex_);
    last_finite_ = id;
    if (id.step < not_finite_step_) {
        keep_last_finite();
        return;
    }
    not_finite_step_.reset();
    if (!std::exchange(not_finite_, {}).empty()) {
        report(wire::FindingKind::kNotFinite, {});
    }
}

void WeightJudge::distrust_resumed() {
    const std::lock_guard lock(mutex_);
    last_finite_ = {};
}

void WeightJudge::keep_last_finite() {
    const bool is_kept = last_finite_ && session_.agent.preserve(last_finite_, wire::kLastFinite);
    const std::string step = std::to_string(last_finite_.step);
    const std::string remedy =
        is_kept ? "to go back to the last finite snapshot, end the job, remove the cause, and add --resume=" + step
                : "no snapshot has finite weights, so end the job, remove the cause, and add --resume=never";
    if (!not_finite_.empty()) {
        report(wire::FindingKind::kNotFinite, {.what = not_finite_, .remedy = remedy + " to its command"}, step);
    }
}

void WeightJudge::report(wire::FindingKind kind, const UserMessage& message, std::string subject) const {
    worker::report_finding({.kind = kind,
                            .topic = std::to_string(session_.agent.key()),
                            .subject = std::move(subject),
                            .text = message.what,
                            .remedy = message.remedy,
                            .percent = 100,
                            .lost_ms = (Clock::now() - healthy_at_.load()) / std::chrono::milliseconds(1)});
}

}  // namespace ddl::state
