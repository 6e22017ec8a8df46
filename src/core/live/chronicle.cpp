#include "core/live/chronicle.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

constexpr std::size_t kMostTextBytes = 1024;

std::int64_t ms_of(Instant time) {
    return time.time_since_epoch() / std::chrono::milliseconds(1);
}

template <class T>
void append_bounded(std::deque<T>& all, T one) {
    if (all.size() == Chronicle::kKept) {
        all.pop_front();
    }
    all.push_back(std::move(one));
}

template <class T>
std::vector<T> last_of(const std::deque<T>& all, std::size_t most) {
    return {all.end() - static_cast<std::ptrdiff_t>(std::min(all.size(), most)), all.end()};
}

wire::JobEvent happening_of(wire::EventKind event, const wire::Death& cause, const std::string& text) {
    using wire::DeathKind;
    const bool has_status = cause.kind != DeathKind::kNodeLost && cause.kind != DeathKind::kHung;
    return {event,      text,
            cause.node, cause.rank < 0 ? std::nullopt : std::optional(cause.rank),
            cause.kind, has_status ? std::optional(cause.status) : std::nullopt};
}

}  // namespace

void Chronicle::on_event(const AgentEvent& event, Instant now) {
    if (const auto* said = std::get_if<FromCoordinator>(&event)) {
        on_message(said->message, now);
    } else if (const auto* down = std::get_if<SessionDown>(&event)) {
        welcomed_ = false;
        stop_round(wire::RoundOutcome::kFailed, "lost the coordinator: " + down->why, now);
    } else if (const auto* started = std::get_if<WorkerStarted>(&event)) {
        const int local_rank = started->local_rank;
        rank(local_rank) = {base_rank_ + local_rank, local_rank, started->pid, wire::RankState::kRunning};
    } else if (const auto* ended = std::get_if<WorkerEnded>(&event)) {
        wire::RankStatus& one = rank(ended->local_rank);
        one.exit_code = ended->status + (ended->signalled ? kExitSignalBase : 0);
        one.state = ended->stopped                              ? wire::RankState::kEnded
                    : one.exit_code == 0 || ended->after_script ? wire::RankState::kFinished
                                                                : wire::RankState::kFailed;
    }
}

void Chronicle::on_message(const wire::Message& message, Instant now) {
    if (const auto* welcome = std::get_if<wire::Welcome>(&message)) {
        welcomed_ = true;
        job_id_ = welcome->job_id;
        if (std::exchange(handed_over_, false)) {
            note_coordinator_left(now);
        }
        coordinator_ = welcome->coordinator.name;
    } else if (const auto* stop = std::get_if<wire::Stop>(&message)) {
        stop_round(
            stop->reason == wire::StopReason::kFailure ? wire::RoundOutcome::kFailed : wire::RoundOutcome::kChanged,
            stop->why, now);
    } else if (const auto* notice = std::get_if<wire::Notice>(&message); notice != nullptr && notice->cause) {
        const std::string text = notice->message.line();
        if (!std::exchange(restart_told_, true) && !rounds_.empty() &&
            rounds_.back().outcome == wire::RoundOutcome::kFailed) {
            // Replace the reason with the true cause. The failure that was noticed first may only have resulted from
            // it.
            rounds_.back().why = text.substr(0, kMostTextBytes);
        }
        note_cause(*notice->cause, text, now);
        note(happening_of(wire::EventKind::kRestart, *notice->cause, text), now);
    } else if (notice != nullptr && !notice->excluded.empty()) {
        note({wire::EventKind::kNodeExcluded, notice->message.line(), notice->excluded}, now);
    }
}

void Chronicle::on_effect(const AgentEffect& effect, Instant now) {
    if (const auto* start = std::get_if<StartWorkers>(&effect)) {
        begin_round(*start, now);
    } else if (const auto* drop = std::get_if<DropSession>(&effect)) {
        on_event(SessionDown{drop->why}, now);
    } else if (const auto* report = std::get_if<Report>(&effect)) {
        const wire::JobOver& over = report->over;
        if (round_runs()) {
            wire::RoundStatus& round = rounds_.back();
            round.ended_ms = ms_of(now);
            round.outcome = over.exit_code == 0              ? wire::RoundOutcome::kFinished
                            : over.exit_code == kExitStopped ? wire::RoundOutcome::kStopped
                                                             : wire::RoundOutcome::kFailed;
            round.why = over.why;
        }
        if (!over.deaths.empty()) {
            note_cause(over.deaths.front(), core::describe(over.deaths.front()), now);
        }
    }
}

// Records that the previous coordinator's node has left, unless it is already recorded as lost. That happens if a
// worker reported the node as faulty, since such a node also hands over.
void Chronicle::note_coordinator_left(Instant now) {
    const std::uint64_t generation = rounds_.empty() ? 0 : rounds_.back().generation;
    const bool lost = std::any_of(history_.begin(), history_.end(), [this, generation](const wire::JobEvent& one) {
        return one.event == wire::EventKind::kNodeLost && one.host == coordinator_ && one.generation == generation;
    });
    if (!lost && !coordinator_.empty()) {
        note({wire::EventKind::kNodeLeft, "node " + coordinator_ + " left", coordinator_}, now);
    }
}

void Chronicle::begin_round(const StartWorkers& start, Instant now) {
    const wire::Assignment& round = start.assignment;
    stop_round(wire::RoundOutcome::kFailed, "the node lost contact with the job",
               now);  // If the last round still counts as running, this node has missed its end.
    // Record the restart now if this node missed its announcement because it had no coordinator at the time.
    if (!std::exchange(restart_told_, false) && !rounds_.empty() &&
        round.restart_count > rounds_.back().restart_count) {
        note({wire::EventKind::kRestart, rounds_.back().why}, now);
    }
    append_bounded(rounds_, {round.generation.number(), round.restart_count, round.group_world_size, round.world_size,
                             ms_of(now), std::nullopt, wire::RoundOutcome::kRunning, "", round.round()});
    base_rank_ = round.base_rank;
    for (wire::RankStatus& one : ranks_) {
        one.rank = base_rank_ + one.local_rank;
    }
}

void Chronicle::stop_round(wire::RoundOutcome outcome, const std::string& why, Instant now) {
    if (round_runs()) {
        rounds_.back().ended_ms = ms_of(now);
        rounds_.back().outcome = outcome;
        rounds_.back().why = why.substr(0, kMostTextBytes);
        note({wire::EventKind::kRoundStopping, why}, now);
    }
}

void Chronicle::note_cause(const wire::Death& cause, const std::string& text, Instant now) {
    if (cause.kind == wire::DeathKind::kHung) {
        note(happening_of(wire::EventKind::kHang, cause, text), now);
    } else if (cause.kind == wire::DeathKind::kNodeLost) {
        // Avoid a duplicate: if the coordinator runs on this node, it has already recorded the loss.
        for (auto one = history_.rbegin(); one != history_.rend() && one->event != wire::EventKind::kRestart; ++one) {
            if (one->event == wire::EventKind::kNodeLost && one->host == cause.node) {
                return;
            }
        }
        note({wire::EventKind::kNodeLost, text, cause.node}, now);
    }
}

void Chronicle::note(wire::JobEvent happening, Instant now) {
    happening.text.resize(std::min(happening.text.size(), kMostTextBytes));
    happening.generation = rounds_.empty() ? 0 : rounds_.back().generation;
    happening.round = rounds_.empty() ? std::nullopt : std::optional(rounds_.back().round);
    happening.time_ms = ms_of(now);
    if (happening.event == wire::EventKind::kWaiting && news_ == 0 && !history_.empty() &&
        history_.back().event == wire::EventKind::kWaiting) {
        history_.pop_back();
    }
    append_bounded(history_, std::move(happening));
    ++news_;
}

std::vector<wire::JobEvent> Chronicle::take_news() {
    return last_of(history_, std::exchange(news_, 0));
}

void Chronicle::describe(wire::JobStatus& status, std::size_t most, std::int64_t zero_ms) const {
    status.job_id = job_id_.empty() ? status.job_id : job_id_;
    status.rounds = last_of(rounds_, most);
    for (wire::RoundStatus& round : status.rounds) {
        round.began_ms += zero_ms;
        round.ended_ms = round.ended_ms ? std::optional(*round.ended_ms + zero_ms) : std::nullopt;
    }
    if (status.generation == 0 && !rounds_.empty()) {
        status.generation = rounds_.back().generation;
        status.world_size = rounds_.back().world_size;
        status.restart_count = std::max(status.restart_count, rounds_.back().restart_count);
    }
    std::set<std::string> listed;
    for (const wire::NodeStatus& node : status.nodes) {
        listed.insert({node.name, node.name + " (" + node.address + ")"});
    }
    status.history = last_of(history_, most);
    for (auto one = status.history.rbegin(); one != status.history.rend(); ++one) {
        one->time_ms += zero_ms;
        const bool lost = one->event == wire::EventKind::kNodeLost;
        if ((lost || one->event == wire::EventKind::kNodeLeft) && listed.insert(one->host).second) {
            status.nodes.push_back({.name = one->host,
                                    .state = lost ? wire::NodeState::kLost : wire::NodeState::kLeft,
                                    .answered = false});
        }
    }
}

bool Chronicle::round_runs() const {
    return !rounds_.empty() && !rounds_.back().ended_ms;
}

wire::RankStatus& Chronicle::rank(int local_rank) {
    const auto index = static_cast<std::size_t>(local_rank);
    ranks_.resize(std::max(ranks_.size(), index + 1));
    return ranks_[index];
}

}  // namespace ddl::core
