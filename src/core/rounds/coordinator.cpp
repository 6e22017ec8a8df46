#include "core/rounds/coordinator.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/deadline.hpp"
#include "core/notice.hpp"
#include "core/rounds/large_job.hpp"
#include "core/rounds/sick_nodes.hpp"

namespace ddl::core {
namespace {

// Whether the machine runs several Slurm tasks. If so, one of its agents may be present while another has failed.
bool has_several_tasks(const Job& job, const std::string& machine) {
    return std::ranges::count(job.settings.node_names, machine) > 1;
}

// Names one agent of the machine for a message.
std::string agent_text(const Job& job, const std::string& machine) {
    return (has_several_tasks(job, machine) ? "a task on node " : "node ") + machine;
}

using wire::StopReason;

constexpr Duration kNoticeInterval = std::chrono::seconds(10);

int world_size_of(const Proposal& round) {
    return assign_ranks(round.order).front().world_size;
}

// Whether the job waits long enough for a lost node to reboot, or for a replacement to be started elsewhere.
bool waits_for_new_agents(const Job& job) {
    constexpr auto kShortestReboot = std::chrono::seconds(60);
    return job.settings.terms.rejoin_timeout > kShortestReboot;
}

bool is_own_node_leaving(const Job& job) {
    return job.roster.contains(PeerId::kLocal) && job.roster.at(PeerId::kLocal).leaving;
}

}  // namespace

Coordinator::Coordinator(CoordinatorSettings settings, std::unique_ptr<Mandate> mandate, Instant now)
    : job_{std::move(settings), now},
      mandate_(std::move(mandate)),
      history_(mandate_->succession().rounds()),
      policy_(job_.settings.terms),
      ledger_(now),
      leases_(job_.settings.terms.lease, now) {
    gather(Duration::zero());
    mandate_->succession().hold_for_spares(job_, std::get<Gathering>(phase_));
}

std::vector<CoordinatorEffect> Coordinator::step(const CoordinatorEvent& event, Instant now) {
    job_.news.clear();
    if (now - std::exchange(job_.now, now) > longest_pause(job_.settings.terms.lease)) {
        leases_.excuse_all(now);
    }
    if (const auto* said = std::get_if<PeerSaid>(&event)) {
        on_message(said->peer, said->message);
    } else if (const auto* arrived = std::get_if<PeerArrived>(&event)) {
        job_.roster.add(arrived->peer, arrived->address);
        if (!arrived->reached_at.empty()) {
            job_.settings.endpoint_host = job_.settings.self.address = arrived->reached_at;
        }
    } else if (const auto* gone = std::get_if<PeerGone>(&event)) {
        if (job_.roster.contains(gone->peer) && job_.roster.at(gone->peer).hello) {
            mandate_->on_hung_up(job_.roster.at(gone->peer), job_.now);
        }
        job_.leavers.erase(gone->peer);
        on_gone(gone->peer, gone->why);
    } else if (const auto* resized = std::get_if<Resized>(&event)) {
        on_resized(resized->nodes);
    } else if (const auto* restart = std::get_if<RestartRequested>(&event)) {
        if (auto* round = in<Running>()) {
            if (!restart->by_worker_of) {
                round->restart.request(job_, round->checkpoint, restart->why, round->standstill.status(now));
            } else if (*restart->by_worker_of == job_.generation.number()) {
                round->restart.request_at_once(now, restart->why);
            }
            advance();
        }
    } else if (const auto* needs = std::get_if<SnapshotNeeds>(&event)) {
        on_snapshot_needs(*needs);
    } else if (const auto* examined = std::get_if<JobExamined>(&event)) {
        on_examined(*examined);
    } else if (std::holds_alternative<TimePassed>(event)) {
        on_time();
    } else {
        mandate_->on_news(job_, event);
        advance();
    }
    return std::exchange(job_.effects, {});
}

std::optional<Instant> Coordinator::next_deadline() const {
    const std::optional<Instant> tick = leases_.next_deadline();
    if (const auto* round = std::get_if<Running>(&phase_)) {
        return earliest({tick, settlement_.next_deadline(), round->growth.next_deadline(),
                         round->checkpoint.next_deadline(), round->stragglers.next_deadline(),
                         round->standstill.next_deadline(), round->restart.next_deadline()});
    }
    if (const auto* gathering = std::get_if<Gathering>(&phase_)) {
        return earliest({tick, notice_at_, gathering->next_deadline(), absences_.next_deadline()});
    }
    if (const auto* stopping = std::get_if<Stopping>(&phase_)) {
        return earliest({tick, notice_at_, stopping->limit, settlement_.next_deadline()});
    }
    return is<Farewell>() ? earliest({tick, std::get<Farewell>(phase_).next_deadline()}) : std::nullopt;
}

LeadsIn Coordinator::standing() const {
    return {mandate_->is_interim() ? 0 : mandate_->term(), job_.has_opened()};
}

RoundInProgress Coordinator::round_in_progress() const {
    return {is<Gathering>() ? Generation{} : job_.generation};
}

std::optional<Generation> Coordinator::round_without_own_workers() const {
    const bool is_idle =
        is<Running>() && job_.roster.contains(PeerId::kLocal) && !job_.roster.at(PeerId::kLocal).member;
    return is_idle ? std::optional(job_.generation) : std::nullopt;
}

Overview Coordinator::overview(Instant now) const {
    constexpr std::array<wire::JobState, std::variant_size_v<Phase>> kStates = {
        wire::JobState::kGathering, wire::JobState::kRunning, wire::JobState::kStopping, wire::JobState::kOver,
        wire::JobState::kOver};
    Overview view = overview_of(job_, history_.places(), kStates.at(phase_.index()));
    view.status.restart_count = policy_.restart_count();
    view.status.restart_window = job_.settings.terms.restart_window;
    view.status.restarts_in_window = static_cast<int>(policy_.ages(now).size());
    view.status.account = ledger_.account(now);
    if (const auto* round = std::get_if<Running>(&phase_)) {
        view.status.standstill = round->standstill.status(now);
    }
    view.status.waiting = is<Gathering>() || is<Stopping>() ? progress_message().line() : "";
    view.can_hand_over = history_.has_begun() && mandate_->successor(job_);
    view.lacks_quorum = !is<Running>() && !is_over() && !mandate_->is_backed(job_);
    return view;
}

std::optional<PeerId> Coordinator::member_at(const std::string& address) const {
    const auto found = members_by_address_.find(address);
    return found != members_by_address_.end() && job_.roster.contains(found->second) ? std::optional(found->second)
                                                                                     : std::nullopt;
}

// A round that is being agreed on opens as it is, and is then asked to change.
void Coordinator::on_resized(int nodes) {
    job_.resized_to = nodes;
    if (auto* round = in<Running>()) {
        round->growth.reconsider(job_, round->checkpoint);
    }
}

void Coordinator::on_snapshot_needs(const SnapshotNeeds& needs) {
    const SnapshotNeeds before = std::exchange(job_.snapshot_needs, needs);
    const bool is_new_size = needs.world_size != before.world_size || needs.nodes != before.nodes;
    if (needs.world_size != before.world_size) {
        job_.size_waiver.reset();
    }
    auto* const round = in<Running>();
    if (round == nullptr) {
        if (is_new_size && is<Gathering>() && job_.roster.counts().ready > 0) {
            withdraw_proposal();
            advance();
        }
        return;
    }
    const JobSizes sizes = job_.sizes();
    if (is_round_of_wrong_size()) {
        stop_round(StopReason::kMembership, sizes.why_kept);
        return;
    }
    // A program that has finished its training may be writing its results, so spares wait for its next training.
    if (needs.takes_snapshots) {
        round->growth.reconsider(job_, round->checkpoint);
    }
    if (is_new_size && sizes.is_kept() && job_.settings.terms.min_nodes < job_.settings.terms.max_nodes) {
        job_.notify_all(sizes.why_kept);
    }
}

// The last round cannot load the job's snapshot, but one with another number of nodes can.
bool Coordinator::is_round_of_wrong_size() const {
    const JobSizes sizes = job_.sizes();
    return sizes.is_kept() && !sizes.contains(static_cast<int>(history_.places().size()));
}

// Postpones the verdict and returns true if the remaining nodes satisfy the flags, and only the snapshot needs more.
bool Coordinator::try_waive_size(const wire::JobOver& verdict, int nodes_left) {
    const JobSizes allowed = job_.sizes_by_flags();
    const SnapshotNeeds& needs = job_.snapshot_needs;
    if (job_.size_waiver || needs.lacks_parts() || !allowed.contains(needs.nodes) || nodes_left < allowed.min) {
        return false;
    }
    job_.size_waiver = SizeWaiver{verdict};
    return true;
}

void Coordinator::update_size_waiver(const Proposal& opened) {
    if (!job_.size_waiver) {
        return;
    }
    const int world_size = world_size_of(opened);
    if (world_size == job_.snapshot_needs.world_size) {
        job_.size_waiver.reset();
    } else if (!std::exchange(job_.size_waiver->has_opened_round, true)) {
        job_.notify_all("trying world size " + std::to_string(world_size) +
                        ", at which the snapshot does not load: the program needs a checkpoint of its own to go on");
    }
}

// ---- messages ---------------------------------------------------------------------------------------------------

void Coordinator::on_message(PeerId id, const wire::Message& message) {
    if (!job_.roster.contains(id)) {
        on_message_of_leaver(id, message);
        return;
    }
    leases_.on_message(id, job_.now);
    silent_.on_message(id);
    if (const auto* hello = std::get_if<wire::Hello>(&message)) {
        on_hello(id, *hello);
    } else if (const auto* unable = std::get_if<wire::Unable>(&message)) {
        on_unable(id, *unable);
    } else if (!job_.roster.at(id).hello) {
        drop(id, "it has not said hello");  // it speaks to an earlier coordinator, and will greet anew
    } else if (const auto* beat = std::get_if<wire::Beat>(&message)) {
        on_beat(id, *beat);
    } else if (const auto* ready = std::get_if<wire::Ready>(&message)) {
        on_ready(id, *ready);
    } else if (const auto* failed = std::get_if<wire::Failed>(&message)) {
        on_failed(id, *failed);
    } else if (const auto* progress = std::get_if<wire::RoundProgress>(&message)) {
        on_progress(id, *progress);
    } else if (const auto* leaving = std::get_if<wire::Leaving>(&message)) {
        on_leaving(id, *leaving);
    } else if (const auto* verdict = std::get_if<wire::DoNotRetry>(&message)) {
        on_do_not_retry(id, *verdict);
    } else if (const auto* word = std::get_if<wire::Retire>(&message); word != nullptr && word->stays) {
        on_retire(id, *word);
    } else if (Mandate::is_addressed_by(message)) {
        const std::string dissent = mandate_->on_message(job_, id, message);
        dissent.empty() ? advance() : drop(id, dissent);
    } else if (!on_round_report(id, message)) {
        refuse(id, "an agent", {"only a coordinator sends this message"});
    }
}

// What counts only from a member of the round that runs. False: the message is something else.
bool Coordinator::on_round_report(PeerId id, const wire::Message& message) {
    auto* const round = in<Running>();
    bool is_report = false;
    const auto counts = [this, id, round, &is_report](const auto* report) {
        is_report = is_report || report != nullptr;
        return report != nullptr && round != nullptr && report->generation == job_.generation &&
               job_.roster.at(id).member;
    };
    if (const bool all = counts(std::get_if<wire::Finished>(&message));
        all || counts(std::get_if<wire::FirstExit>(&message))) {
        job_.roster.update(id, [all](PeerState& peer) { peer.finished |= all; });
        if (all) {
            round->standstill.on_finished(job_, ledger_, id);
        }
        round->growth.freeze();
        round->stragglers.on_success(job_.now);
        planned_stop_.on_success(job_);
        advance();
    } else if (const auto* signal = std::get_if<wire::AdvanceSignal>(&message); counts(signal)) {
        planned_stop_.on_signal(job_, *signal);
    } else if (const auto* wish = std::get_if<wire::CheckpointWish>(&message); counts(wish)) {
        round->checkpoint.request(job_, job_.now + std::max(wish->left, Duration::zero()));
    } else if (wish != nullptr && id == PeerId::kLocal && wish->generation == round_without_own_workers()) {
        round->checkpoint.request_for_idle_node(job_, job_.now + wish->left);
    } else if (const auto* steps = std::get_if<wire::StepReport>(&message); counts(steps)) {
        round->restart.on_report(job_, round->checkpoint, *steps);
        round->growth.on_checkpoint(job_, round->checkpoint.on_report(job_, id, *steps));
        advance();
    } else if (counts(std::get_if<wire::CheckpointDone>(&message))) {
        policy_.work().wrote_checkpoint = true;
        round->growth.on_checkpoint(job_, round->checkpoint.on_written(job_));
    } else if (const auto* running = std::get_if<wire::StillRunning>(&message); counts(running)) {
        round->stragglers.on_answer(job_, id, *running);
    } else if (const auto* clients = std::get_if<wire::StoreClients>(&message); counts(clients)) {
        name_those_not_at_the_store(job_, id, *clients);
    } else if (const auto* silent = std::get_if<wire::Silent>(&message);
               counts(silent) && !planned_stop_.is_under_way()) {
        if (const std::optional<wire::Death> hang = round->standstill.on_silent(job_, id, silent->lasted)) {
            ledger_.note_stall(job_.settings.terms.hang_timeout, job_.now);
            stop_for_hang(*hang);
        }
    }
    return is_report;
}

void Coordinator::on_hello(PeerId id, const wire::Hello& hello) {
    if (hello.release != wire::own_release()) {
        turn_away_other_release(id, hello);
        return;
    }
    if (hello.has_left && !is_over()) {
        on_hello_of_leaver(id, hello);
        return;
    }
    const wire::JobConfig& terms = job_.settings.terms;
    if ((hello.terms.job_id_typed && hello.terms.job_id != terms.job_id) ||
        hello.terms.has_another_endpoint_than(terms)) {
        refuse(id, hello.node.name, admission_.objection(job_, hello));
        return;
    }
    // The tasks of one machine have the same name, and differ in their order.
    greeted_.insert(hello.node.name + " " + std::to_string(hello.node.scheduler_order.value_or(0)));
    mandate_->succession().note_return(hello);
    // It has left its first connection, and this end has not noticed. That one's hello may be the later to arrive.
    if (const auto other = job_.roster.find(hello.node.incarnation);
        other && other != id && other != PeerId::kLocal && !is_over()) {
        const PeerId first = id == PeerId::kLocal ? *other : std::min(id, *other);
        drop(first, "it has connected again");
        if (first == id) {
            return;
        }
    }
    if (const auto* farewell = in<Farewell>()) {
        job_.roster.greet(id, hello);
        farewell->tell(job_, id);
    }
    if (is_over()) {
        return;
    }
    const UserMessage objection =
        job_.roster.at(id).hello ? UserMessage{"hello was sent twice"} : admission_.objection(job_, hello);
    if (!objection.what.empty()) {
        refuse(id, hello.node.name, objection, is<Gathering>());
    } else if (!mandate_->admits(job_, hello)) {
        drop(id, "it has promised to follow a later coordinator");
    } else {
        welcome(id, hello);
    }
}

// Refuses a node that runs another release. Of the two sides, the one that has not run a round yet gives way.
void Coordinator::turn_away_other_release(PeerId id, const wire::Hello& hello) {
    const UserMessage reason = wire::release_mismatch(hello.node.name, hello.release, job_.settings.local_name);
    const bool is_of_this_job = job_.settings.terms.names_the_job_of(hello.terms);
    if (!hello.knows_a_round()) {
        refuse(id, hello.node.name, reason, is_of_this_job && is<Gathering>() && !history_.has_begun());
        return;
    }
    // The node looks for the lost coordinator of its running job, and goes on looking after this refusal.
    job_.send(id, wire::Refused{reason.line()});
    drop(id, reason.what);
    // If this node has been restarted in that coordinator's place, it ends. Otherwise it might begin a second job, or
    // keep the others from electing a coordinator.
    const bool is_greeted = job_.roster.contains(PeerId::kLocal) && job_.roster.at(PeerId::kLocal).hello;
    if (is_of_this_job && is<Gathering>() && is_greeted && ledger_.account(job_.now).rounds == 0) {
        wire::JobOver over = launcher_verdict(kExitUsage, "");
        set_reason(over, {.what = "this job is already running", .why = reason.what, .remedy = reason.remedy});
        end_job(std::move(over));
    } else if (!is_over()) {
        admission_.report_unable(job_, hello.node.name, reason.line());
    }
}

void Coordinator::welcome(PeerId id, const wire::Hello& hello) {
    Succession& succession = mandate_->succession();
    job_.roster.greet(id, hello);
    history_.adopt(job_, id, succession.trusts(job_, hello));
    if (!job_.has_opened() && hello.record && ledger_.adopt_if_later(*hello.record, job_.now)) {
        policy_.adopt(hello.record->streak);
        policy_.adopt(hello.terms);
        admission_.adopt_settings(job_, id, hello.terms);
    }
    if (!job_.has_opened() || hello.restart_count > policy_.restart_count()) {
        policy_.adopt(hello.restart_count, hello.restart_ages, job_.now);
    }
    count_loss(succession.on_welcome(job_, id));
    if (is_over()) {
        return;
    }
    succession.repeat_loss(job_, id);
    if (absences_.knows_a_reason() && !has_several_tasks(job_, hello.node.name)) {
        absences_.note_present(hello.node.name);
    }
    const bool taken_over = !job_.has_opened() && hello.knows_a_round();
    if (job_.settings.terms.max_nodes > 1 && !taken_over) {
        job_.note(wire::EventKind::kNodeJoined, job_.roster.at(id), "joined");
    }
    admission_.remark_on_newcomer(job_, id, !history_.has_begun());
    send_welcome(id);
    admission_.correct_settings(job_, id, hello.terms);
    constexpr int kFewNodes = 16;  // with more the count that is said again and again is enough
    if (id != PeerId::kLocal && is<Gathering>() && job_.settings.terms.max_nodes <= kFewNodes) {
        job_.say(Severity::kInfo, agent_text(job_, hello.node.name) + " (" + job_.address_of(job_.roster.at(id)) +
                                      ") joined: " + count_text(job_));
    }
    end_if_too_few_can_come();
}

void Coordinator::send_welcome(PeerId id) {
    job_.send(id, wire::Welcome{job_.settings.terms.job_id, mandate_->term(), job_.settings.self, job_.has_opened(),
                                mandate_->is_interim()});
}

void Coordinator::on_ready(PeerId id, const wire::Ready& ready) {
    const Peer& peer = job_.roster.at(id);
    const bool of_this_round = ready.ended == job_.generation;
    if (is_over() || peer.leaving || (peer.member && !of_this_round)) {
        return;
    }
    if (peer.member && is<Running>()) {
        stop_round(StopReason::kFailure,
                   "node " + job_.name_of(peer) + " stopped its workers after losing contact with the job");
    }
    if (of_this_round && is<Stopping>()) {
        settlement_.note(job_, id, ready);
    }
    if (auto* gathering = in<Gathering>(); gathering != nullptr && !peer.ready) {
        gathering->note_ready(job_.now);
        withdraw_proposal();  // to be made again with this node in it
    }
    job_.roster.update(id, [&ready, workers = peer.node().workers](PeerState& state) {
        state.ready = true;
        state.store_port = ready.store_port;
        state.kept = ready.kept.empty() ? std::nullopt : std::optional(std::clamp(ready.kept.front(), 0, workers - 1));
        state.kept_rounds = ready.kept_rounds;
        state.hardware = ready.hardware;
    });
    if (is<Running>() || !job_.has_opened()) {
        mark_excluded(job_, ledger_.record(job_.now).account);
    }
    if (auto* gathering = in<Gathering>(); gathering != nullptr && peer.excluded && !job_.has_opened()) {
        // After a takeover a healthy spare may still be on its way.
        const int excluded = job_.roster.counts().ready - job_.roster.counts().ready_and_healthy;
        gathering->hold(job_.now + job_.settings.terms.lease, job_.sizes().min + excluded);
    }
    if (auto* round = in<Running>()) {
        round->growth.reconsider(job_, round->checkpoint);
        tell_spare(id);
    }
    advance();
}

void Coordinator::on_beat(PeerId id, const wire::Beat& beat) {
    if (const std::optional<Instant> sent_at = leases_.on_beat(id, beat.number, job_.now)) {
        mandate_->on_lease_confirmed(job_.roster.at(id), *sent_at);
    }
    const bool leaves = is_own_node_leaving(job_);
    note_saving(id, beat.saving);
    if (beat.tearing_down) {
        wait_for_teardown(id);
    }
    const bool others_save = saving_.size() > saving_.count(id);
    job_.send(id, wire::Lease{beat.number, leases_.grant(id, mandate_->until(), job_.now), leaves, others_save});
    if (is<Running>() && beat.number == 2) {  // a new spare has made its first promise
        mandate_->revise_voters(job_);
    }
}

// Each node keeps its own grace, which may be longer than the one that this node's flags give.
void Coordinator::note_saving(PeerId id, bool saving) {
    if (!saving) {
        saving_.erase(id);
        return;
    }
    saving_.insert(id);
    if (auto* stopping = in<Stopping>()) {
        stopping->limit = job_.now + job_.settings.farewell_timeout;
    } else if (auto* farewell = in<Farewell>()) {
        farewell->extend(job_);
    }
}

// The node limits this wait itself. After a failure, a job that has enough other nodes goes on at the usual limit, and
// the node can join it later.
void Coordinator::wait_for_teardown(PeerId id) {
    const wire::JobConfig& terms = job_.settings.terms;
    teardown_heard_until_ = job_.now + job_.settings.farewell_timeout;
    if (auto* stopping = in<Stopping>()) {
        const int needed =
            terms.scale_up == ScaleUp::kNever ? static_cast<int>(history_.places().size()) : job_.sizes().min;
        if (id == PeerId::kLocal || !settlement_.is_failure() || settlement_.ends_the_job() ||
            job_.roster.counts().ready_and_healthy < needed) {
            stopping->limit = teardown_heard_until_;
        }
    } else if (auto* farewell = in<Farewell>()) {
        farewell->extend(job_);
    }
}

void Coordinator::on_failed(PeerId id, const wire::Failed& failed) {
    if (!job_.roster.at(id).member || failed.generation != job_.generation || is_over()) {
        return;
    }
    wire::Death death = failed.death;
    death.node = job_.name_of(job_.roster.at(id));
    settlement_.note(death, job_.now);
    if (auto* round = in<Running>()) {
        if (planned_stop_.on_death(job_, death) || round->scripts.on_death(job_, death)) {
            round->growth.freeze();
            return;
        }
        ledger_.note_stall(death.age + time_spent_waiting(death), job_.now);
    }
    if (is<Running>() && !settlement_.awaits_cause(death, history_.places(), job_.now)) {
        // A rank that was waited for in vain still runs, and is found by what it does.
        stop_for_failure(death.kind == wire::DeathKind::kHung || last_words(death).kind == Words::kTimedOut);
    }
}

// Whoever takes over has to know how this round began.
void Coordinator::on_progress(PeerId id, const wire::RoundProgress& progress) {
    const std::optional<int> place = job_.roster.at(id).member;
    if (!place || progress.generation != job_.generation || is_over()) {
        return;
    }
    if (progress.forked || progress.fork_differs) {
        policy_.work().forked_at = job_.now;
        policy_.work().fork_differs |= progress.fork_differs;
        return;
    }
    if (progress.rank_in_shutdown) {
        if (auto* round = in<Running>()) {
            round->scripts.on_report(id, *progress.rank_in_shutdown);
        }
        return;
    }
    if (progress.pace) {
        if (auto* round = in<Running>(); round != nullptr && !job_.roster.at(id).finished) {
            round->standstill.on_pace(job_, ledger_, id, *progress.pace);
        }
        return;
    }
    ledger_.note_progress(progress, job_.now);
    policy_.work().last_step = ledger_.last_step();
    if (place == 0 && is<Running>() && !progress.last_step && !progress.overdue) {
        job_.send_to_all(progress);
    }
}

// The verdict is ignored if the round has the wrong size for the snapshot, because the next round will have the right
// one. Under a SizeWaiver, it means that the program cannot go on with the remaining nodes.
void Coordinator::on_do_not_retry(PeerId id, const wire::DoNotRetry& verdict) {
    if (is_over() || verdict.generation != job_.generation || is_round_of_wrong_size()) {
        return;
    }
    const std::string& node = job_.roster.at(id).node().name;
    const std::string what = verdict.rank < 0 ? "a worker on " + node + " was refused: "
                                              : "rank " + std::to_string(verdict.rank) + " on " + node +
                                                    " reported an error that a restart cannot fix: ";
    wire::JobOver over = launcher_verdict(kExitDontRetry, what + verdict.why);
    if (job_.size_waiver && job_.size_waiver->has_opened_round) {
        wire::JobOver postponed = std::move(job_.size_waiver->verdict_if_refused);
        job_.size_waiver.reset();
        const auto missing = job_.snapshot_needs.nodes - std::ssize(history_.places());
        if (missing > 0 && job_.roster.counts().ready_and_healthy >= missing) {  // replacements have come after all
            stop_round(StopReason::kMembership, job_.sizes().why_kept);
            return;
        }
        postponed.why += "; then " + over.why;
        over = std::move(postponed);
    }
    over.deaths = settlement_.deaths(job_.now);
    end_job(std::move(over));
}

// ---- nodes that go ----------------------------------------------------------------------------------------------

void Coordinator::on_leaving(PeerId id, const wire::Leaving& leaving) {
    is_stop_requested_ = is_stop_requested_ || leaving.job_stops;
    if (is_over()) {
        return;
    }
    const Peer& peer = job_.roster.at(id);
    job_.roster.update(id, [](PeerState& state) {
        state.leaving = true;
        state.ready = false;
    });
    if (!leaving.unfit.empty()) {
        on_unfit(id, leaving);
        return;
    }
    if (is<Stopping>() && settlement_.ends_the_job()) {  // the failure stays the reason
        if (auto decision = settlement_.judge(job_, policy_, history_.places()); decision && decision->over) {
            ledger_.note_failure(policy_.streak());
            end_job(std::move(*decision->over));
            return;
        }
    }
    // A finished node has done its part, and a spare must not cut short the workers' last checkpoint.
    const bool is_idle = peer.finished || (!peer.member && is_stop_requested_);
    if (leaving.awaits_verdict || (is_idle && is<Running>() && id != PeerId::kLocal)) {
        return;
    }
    const bool is_requested = !leaving.request.empty();
    const std::string how = is_requested ? "left on request" : "was stopped by " + signal_name(leaving.signal);
    const std::string why = is_requested ? leaving.request : "node " + job_.name_of(peer) + " " + how;
    const bool begun = history_.has_begun();
    const bool enough = !begun || peer.survivor_of < 0 || job_.roster.counts().present >= job_.sizes().min;
    // An orderly reboot sends SIGTERM, too. A job that would wait long enough for a lost node waits for this one.
    const bool may_reboot = id != PeerId::kLocal && waits_for_new_agents(job_) && !policy_.is_used_up(job_.now);
    const bool may_return = leaving.signal == SIGTERM && (job_.settings.terms.nodes_are_replaced || may_reboot);
    const bool lacks_successor = id == PeerId::kLocal && !(begun && mandate_->successor(job_));
    if (is_stop_requested_ || (!may_return && (!enough || lacks_successor))) {
        wire::JobOver over = launcher_verdict(begun ? kExitStopped : kExitSignalBase + leaving.signal, why);
        over.signal = leaving.signal;
        if (is_stop_requested_ || lacks_successor || !try_waive_size(over, job_.roster.counts().present)) {
            end_job(std::move(over));
            return;
        }
    }
    // This node may tell of it in another line: that of the request, that of the round's end, or its own report.
    const bool stops_own_workers = is<Running>() && peer.member && job_.roster.contains(PeerId::kLocal) &&
                                   job_.roster.at(PeerId::kLocal).is_working();
    job_.say(is_requested || stops_own_workers || is_own_node_leaving(job_) ? Severity::kDebug : Severity::kWarning,
             why);
    absences_.note_left(peer.node().name, how);
    let_go(id, StopReason::kMembership, why, leaving.signal, is_requested);
}

// For the rounds and the votes, a node that stays to serve its parts has gone like one that has exited.
void Coordinator::on_retire(PeerId id, const wire::Retire& word) {
    static_cast<void>(mandate_->on_message(job_, id, word));
    if (!is_over()) {
        mandate_->on_hung_up(job_.roster.at(id), job_.now);
        job_.leavers.insert(id);
        on_gone(id, "it has left");
    }
}

void Coordinator::on_hello_of_leaver(PeerId id, const wire::Hello& hello) {
    if (hello.terms.job_id != job_.settings.terms.job_id && id != PeerId::kLocal) {
        drop(id, "it has left another job");
        return;
    }
    mandate_->succession().note_ended(hello.node.incarnation);
    job_.leavers.insert(id);
    send_welcome(id);
    on_gone(id, "it has left");
}

void Coordinator::on_message_of_leaver(PeerId id, const wire::Message& message) {
    if (const auto* beat = std::get_if<wire::Beat>(&message); beat != nullptr && job_.leavers.contains(id)) {
        const auto* round = in<Running>();
        const bool round_ends = round != nullptr && (round->checkpoint.is_under_way() || planned_stop_.is_under_way());
        job_.send(id, wire::Lease{.number = beat->number, .round_ends = round_ends});
    }
}

// It is lost, though it says goodbye.
void Coordinator::on_unfit(PeerId id, const wire::Leaving& leaving) {
    const std::string& why = leaving.unfit;
    wire::Death loss = loss_of_node(job_.roster.at(id).node().name, why);
    loss.status = kExitTooFewNodes;
    loss.hardware = leaving.by_hardware ? why : "";
    // The pod's replacement has its name, but may have other hardware.
    const bool is_replaced = leaving.by_hardware && job_.settings.terms.nodes_are_replaced;
    if (!is_replaced) {
        admission_.ban(loss.node, why);
        ledger_.set_excluded(loss.node, true);
    }
    job_.note(wire::EventKind::kNodeExcluded, job_.roster.at(id), "is excluded: " + why);
    if (job_.roster.at(id).member) {
        settlement_.note(loss, job_.now);
        if (!is_replaced && !waits_for_new_agents(job_)) {
            absences_.note_unable(job_, loss.node, why, kExitTooFewNodes);
        }
    } else if (id != PeerId::kLocal && !is_replaced) {
        admission_.report_unable(job_, loss.node, why);
        absences_.note_unable(job_, loss.node, why, kExitTooFewNodes);
    }
    // If the coordinator's own node is sick and no spare can replace it, the coordinator ends the job. A successor
    // would not know that, and would wait for a replacement.
    const bool lacks_spare = id == PeerId::kLocal && !settlement_.ends_the_job() &&
                             job_.roster.counts().present < job_.sizes_by_flags().min && absences_.give_up(job_);
    const bool lacks_successor = id == PeerId::kLocal && !(history_.has_begun() && mandate_->successor(job_));
    if (!is_replaced && (lacks_successor || lacks_spare)) {
        const char* const lack =
            lacks_successor ? "; no other node can take over as coordinator" : "; no spare can replace it";
        wire::JobOver over = launcher_verdict(kExitTooFewNodes, describe(loss) + lack);
        over.deaths = settlement_.deaths(job_.now, evidence_of_nodes(job_, history_.places()));
        end_job(std::move(over));
        return;
    }
    let_go(id, StopReason::kFailure, describe(loss));
    end_if_too_few_can_come();
}

void Coordinator::let_go(PeerId id, StopReason reason, const std::string& why, int signal, bool is_requested) {
    retiring_ = retiring_ || id == PeerId::kLocal;
    withdraw_proposal();
    if (is<Running>() && (job_.roster.at(id).member || retiring_)) {
        stop_round(reason, why, false, signal, is_requested);
    }
    advance();
}

void Coordinator::on_unable(PeerId id, const wire::Unable& unable) {
    const std::string how = "it exited with code " + std::to_string(unable.exit_code) + ": " + unable.why;
    if (job_.roster.at(id).hello) {
        job_.roster.update(id, [&how](PeerState& peer) { peer.why_unable = how; });  // its session is about to end
        return;
    }
    drop(id, how);
    const wire::JobConfig& terms = job_.settings.terms;
    const bool other_job = terms.job_id_typed && !unable.job_id.empty() && unable.job_id != terms.job_id;
    if (is<Gathering>() && !other_job &&
        (!job_.roster.is_present(unable.node) || has_several_tasks(job_, unable.node))) {
        admission_.report_unable(job_, unable.node, how);
        absences_.note_unable(job_, unable.node, how, unable.exit_code);
        end_if_too_few_can_come();
    }
}

void Coordinator::refuse(PeerId id, const std::string& name, const UserMessage& reason, bool awaited) {
    admission_.refuse(job_, id, name, reason, awaited);
    drop(id, "refused");
    if (awaited) {
        absences_.note_unable(job_, name, "it was refused: " + reason.what, kExitUsage);
        end_if_too_few_can_come();
    }
}

void Coordinator::drop(PeerId id, const std::string& why) {
    if (job_.roster.contains(id)) {
        job_.emit(DropPeer{id});
    }
    on_gone(id, why);
}

void Coordinator::on_gone(PeerId id, const std::string& how) {
    leases_.forget(id);
    silent_.forget(id);
    saving_.erase(id);
    if (!job_.roster.contains(id)) {
        return;
    }
    const Peer peer = job_.roster.remove(id);
    const std::string& why = peer.why_unable.empty() ? how : peer.why_unable;
    if (id == PeerId::kLocal && !retiring_ && !is_over()) {
        const bool successor = mandate_->successor(job_).has_value();
        // An agent that never said hello was leaving already when this coordinator was elected.
        retiring_ = is<Gathering>() ? history_.has_begun() && (successor || !peer.hello) : successor && !peer.finished;
        if (!retiring_) {
            end_job(launcher_verdict(kExitInternal,
                                     "the coordinator's node " + job_.settings.local_name + " failed: " + why));
        }
    }
    if (peer.hello && !is_over()) {
        note_loss(peer, why);
    }
    if (retiring_ && is<Running>()) {  // the local node was a spare
        stop_round(StopReason::kMembership, "node " + job_.settings.local_name + " leaves");
    }
    advance();
}

void Coordinator::note_loss(const Peer& peer, const std::string& why) {
    const bool in_order = peer.leaving || peer.finished;
    job_.note(in_order ? wire::EventKind::kNodeLeft : wire::EventKind::kNodeLost, peer,
              in_order ? "left" : "was lost: " + why);
    mandate_->on_gone(peer);
    withdraw_proposal();
    if (in_order) {
        return;
    }
    if (is<Gathering>()) {
        absences_.note_left(peer.node().name, why);
        const std::string others = is_large(job_.settings.terms) ? count_text(job_) : roster_text();
        job_.say(Severity::kWarning, agent_text(job_, job_.name_of(peer)) + " left (" + why + "): " + others);
    } else if (peer.member && !final_round_ && (mandate_->is_lapsing(job_) || leases_.are_excused(job_.now))) {
        // It has left because this coordinator granted no lease, and will be back.
        mandate_->succession().expect(static_cast<int>(history_.places().size()));
        stop_without_mandate();
    } else if (peer.member) {
        const wire::Death loss = loss_of_node(job_.name_of(peer), why);
        settlement_.note(loss, job_.now);
        if (!is<Running>() || !planned_stop_.on_death(job_, loss)) {
            stop_round(StopReason::kFailure, describe(loss));
        }
    }
}

// ---- time -------------------------------------------------------------------------------------------------------

void Coordinator::on_time() {
    if (leases_.tick(job_.now)) {
        check_leases();
    }
    if (!is_over() && settlement_.on_time(job_, policy_) && !planned_stop_.is_under_way()) {
        stop_for_failure(false);
    }
    if (auto* stopping = in<Stopping>(); stopping != nullptr && take_if_due(stopping->limit, job_.now)) {
        std::vector<PeerId> slow = job_.roster.remote();
        std::erase_if(slow, [this](PeerId id) { return !job_.roster.at(id).is_ending_workers(); });
        for (const PeerId id : slow) {
            drop_unanswering(id, "did not end its workers within " + whole_seconds(job_.settings.farewell_timeout));
        }
    }
    if (auto* round = in<Running>()) {
        round->stragglers.on_time(job_);
        round->standstill.on_time(job_);
        if (round->growth.on_time(job_, round->checkpoint)) {
            stop_round(StopReason::kMembership,
                       (round->growth.shrinks(job_) ? "the job shrinks: " : "the job grows: ") + roster_text());
        }
    }
    end_if_too_few_can_come();
    advance();
    if (auto* gathering = in<Gathering>(); gathering != nullptr && gathering->has_expired(job_.now)) {
        give_up_gathering();
    }
    if ((is<Gathering>() || is<Stopping>()) && notice_at_ <= job_.now) {
        notice_at_ = job_.now + kNoticeInterval;
        const UserMessage progress = progress_message();
        job_.news.push_back({wire::EventKind::kWaiting, progress.line()});
        job_.notify_all(as_notice(progress));
    }
}

void Coordinator::check_leases() {
    const wire::JobConfig& terms = job_.settings.terms;
    std::vector<PeerId> lost;
    std::vector<PeerId> awaited;
    for (const PeerId id : leases_.silent(job_.now)) {
        (waits_out_interruption_of(id) ? awaited : lost).push_back(id);
    }
    if (auto* farewell = in<Farewell>(); farewell != nullptr && !awaited.empty()) {
        farewell->extend(job_);
        if (is_stop_requested_) {
            farewell->await_calls(job_);
        }
    }
    const Duration limit = interruption_limit(terms.interruption, final_round_ && !is_stop_requested_);
    for (const PeerId id : silent_.overdue(job_, awaited, limit)) {
        lost.push_back(id);
    }
    for (const PeerId id : lost) {
        const Duration silence = terms.lease + silent_.waited_for(id, job_.now);
        if (job_.roster.contains(id) && job_.roster.at(id).is_working()) {
            ledger_.note_stall(silence, job_.now);
        }
        drop_unanswering(id, "silent for " + decimal(seconds(silence)) + " s");
    }
    // With time for interruptions it is the agents that give up on a lease.
    if (is<Running>() && terms.interruption == Duration::zero() &&
        leases_.grant(PeerId::kLocal, mandate_->until(), job_.now) == Duration::zero()) {
        stop_without_mandate();
    }
}

// Only while nothing has failed: the round runs, or the job has succeeded or is stopped on request, or a final round
// is to make way for another. A spare does not hold up either of these for the ten minutes of a final round.
bool Coordinator::waits_out_interruption_of(PeerId id) const {
    if (job_.settings.terms.interruption == Duration::zero() || !job_.roster.contains(id) ||
        !job_.roster.at(id).hello) {
        return false;
    }
    const bool member = job_.roster.at(id).member.has_value();
    if (const auto* farewell = std::get_if<Farewell>(&phase_)) {
        return is_stop_requested_ || (farewell->is_success() && (member || !final_round_));
    }
    return is<Running>() || (is<Stopping>() && final_round_ && member && !settlement_.is_failure());
}

// No lease stops the workers of a final round, so no round may follow without this node's answer.
void Coordinator::drop_unanswering(PeerId id, const std::string& why) {
    if (final_round_ && is<Stopping>() && job_.roster.contains(id) && job_.roster.at(id).is_ending_workers()) {
        settlement_.turn_into_failure();
    }
    drop(id, why);
}

// ---- from phase to phase ----------------------------------------------------------------------------------------

// Takes every step that the state allows by now.
void Coordinator::advance() {
    const bool have_workers_ended =
        is<Running>() ? job_.roster.counts().working == 0 : is<Stopping>() && job_.roster.counts().ending_workers == 0;
    if (have_workers_ended && planned_stop_.is_under_way()) {
        end_job(planned_stop_.verdict(settlement_.deaths(job_.now)));
    } else if (have_workers_ended && is<Running>()) {
        job_.stall.reset();
        end_job(std::get<Running>(phase_).scripts.has_death()
                    ? verdict_after_scripts(settlement_.deaths(job_.now))
                    : wire::JobOver{0, wire::ExitOrigin::kSuccess, "all workers have finished", {}});
    }
    if (const auto* round = in<Running>()) {
        if (const std::optional<std::string> why = round->restart.due(job_.now, round->checkpoint)) {
            stop_round(StopReason::kMembership, *why, false, 0, round->restart.is_announced(round->checkpoint));
        }
    }
    if (is<Stopping>() && job_.roster.counts().ending_workers == 0) {
        settle();
        end_if_too_few_can_come();
    }
    if (is<Gathering>() && job_.has_opened() && job_.roster.counts().present < job_.sizes().min) {
        for (const PeerId id : job_.leavers) {
            job_.send(id, wire::Notice{.message = {}, .lacks_nodes = true});
        }
    }
    if (is<Gathering>() && retiring_ && !job_.roster.contains(PeerId::kLocal)) {
        hand_over();
    }
    if (auto* gathering = in<Gathering>()) {
        mandate_->on_turnout(job_);
        const bool allowed = !proposal_ && !retiring_ && mandate_->is_backed(job_);
        Turnout turnout = mandate_->turnout(job_, history_);
        if (job_.snapshot_needs.lacks_parts() && !turnout.last_call) {  // late nodes tend to come together
            turnout.more_expected = true;
            turnout.last_call = job_.settings.terms.last_call_timeout;
        }
        if (gathering->is_complete(turnout, allowed, job_.now) && has_enough_ready()) {
            propose_round();
        }
    }
    if (proposal_ && mandate_->has_agreed(job_) && !awaits_beats()) {
        open_round();
    }
    if (!is_over() && !retiring_) {
        mandate_->revise_voters(job_);
    }
    if (is<Farewell>()) {
        say_farewell();
    }
}

void Coordinator::gather(Duration pause) {
    constexpr Duration kAloneNotice = std::chrono::seconds(3);
    const CoordinatorSettings& settings = job_.settings;
    const bool begun = history_.has_begun();
    first_gathering_ = !begun;
    auto& gathering =
        phase_.emplace<Gathering>(job_.now + pause + (begun ? settings.terms.rejoin_timeout : settings.join_timeout));
    if (pause > Duration::zero()) {
        gathering.hold(job_.now + pause);
    }
    teardown_heard_until_ = {};
    settlement_ = Settlement();
    const bool has_hint = !settings.line_for_others.empty() || !settings.inference.empty();
    notice_at_ = job_.now + (!begun && has_hint ? kAloneNotice : kNoticeInterval);
}

Proposal Coordinator::draft(Generation generation) const {
    const auto former_size = static_cast<int>(history_.places().size());
    return draft_round(job_, history_, generation, policy_.restart_count(),
                       nodes_to_leave_out(job_, ledger_.record(job_.now), former_size));
}

// In a job that keeps its size, a node with another number of workers is no replacement.
bool Coordinator::has_enough_ready() const {
    const JobSizes sizes = job_.sizes();
    if (job_.roster.counts().ready < sizes.min) {
        return false;
    }
    const SnapshotNeeds& needs = job_.snapshot_needs;
    return !sizes.is_kept() || needs.lacks_parts() || world_size_of(draft({})) == needs.world_size;
}

void Coordinator::propose_round() {
    count_loss(mandate_->succession().on_complete(job_));
    if (!is_over() && mandate_->win_election(job_)) {
        proposal_ = draft(history_.next_generation(mandate_->term()));
        const wire::JobConfig& terms = job_.settings.terms;
        proposal_->config.is_final = terms.interruption > Duration::zero() && terms.min_nodes == terms.max_nodes &&
                                     policy_.is_used_up_for_good(job_.now);
        mandate_->propose(job_, *proposal_);
    }
}

// A draft takes time for every node. In a large job they come and go by the rack, and one draft is enough for that.
void Coordinator::withdraw_proposal() {
    constexpr auto kOthersFollow = std::chrono::milliseconds(250);
    if (std::exchange(proposal_, std::nullopt) && is_large(job_.settings.terms)) {
        std::get<Gathering>(phase_).hold(job_.now + kOthersFollow);
    }
}

// A round's first leases count from the last beats. In a large job these may have queued behind thousands of reports,
// and the round would end as it begins.
bool Coordinator::awaits_beats() const {
    const wire::JobConfig& terms = job_.settings.terms;
    return is_large(terms) && job_.now < proposal_->made_at + terms.lease && !leases_.are_fresh(job_.now);
}

void Coordinator::open_round() {
    const Proposal round = *std::exchange(proposal_, std::nullopt);
    job_.generation = round.config.generation;
    final_round_ = round.config.is_final;
    mandate_->on_opened(round);
    history_.note_opened(round.config, round.order);
    settlement_ = Settlement(job_.now);
    planned_stop_ = {};
    job_.stall.reset();
    phase_.emplace<Running>(Running{
        round.config, Growth(static_cast<int>(round.order.size()), history_.largest_round()), RoundStandstill(job_)});
    job_.roster.update_all([](PeerState& peer) { peer.survivor_of = -1; });
    members_by_address_ = members_by_address(job_, round);
    policy_.work() = {};
    ledger_.open_round(job_.now);
    update_exclusions(job_, ledger_, round.left_out, round.order);
    update_size_waiver(round);
    const wire::JobRecord record = ledger_.record(job_.now);
    for (wire::Assignment& assignment : assignments_of(job_, round)) {
        const PeerId id = round.order[static_cast<std::size_t>(assignment.group_rank)].peer;
        job_.roster.update(id, [&assignment](PeerState& peer) {
            peer.member = peer.survivor_of = assignment.group_rank;
            peer.ready = false;
        });
        assignment.lease_beat = leases_.last_beat(id);
        assignment.lease_limit = leases_.grant(id, mandate_->until(), job_.now);
        assignment.restart_count = policy_.restart_count();
        assignment.restart_ages = policy_.ages(job_.now);
        assignment.record = record;
        assignment.without_forks = policy_.has_ever_blamed_forks();
        job_.send(id, std::move(assignment));
    }
    for (const auto& [id, peer] : job_.roster) {
        if (peer.ready || (id == PeerId::kLocal && !peer.member)) {  // this node has voted for it, ready or not
            tell_spare(id);
        }
    }
    admission_.compare_programs(job_, round.order);
    if (job_.resized_to) {
        on_resized(*job_.resized_to);
    }
}

// A spare may be all that is left of a job: it must know whom to ask, and how much of the budget is used.
void Coordinator::tell_spare(PeerId id) {
    const Running& round = std::get<Running>(phase_);
    if (!round.config.voters.empty()) {
        job_.send(
            id, wire::Propose{
                    round.config, {}, true, policy_.restart_count(), policy_.ages(job_.now), ledger_.record(job_.now)});
    }
    if (job_.roster.at(id).ready) {
        round.growth.tell_newcomer(job_, id);
    }
}

void Coordinator::stop_round(StopReason reason, const std::string& why, bool trace, int signal, bool is_requested) {
    if (auto* round = in<Running>()) {
        round->checkpoint.release_idle_node(job_);
        job_.extend_stall();
        const bool ends_processes = round->restart.is_requested();
        phase_.emplace<Stopping>(Stopping{job_.now + job_.settings.farewell_timeout});
        notice_at_ = job_.now + kNoticeInterval;
        policy_.set_node_replaceable(can_do_without_a_node(job_, static_cast<int>(history_.places().size())));
        settlement_.stop(job_, policy_, reason, why, trace, signal, ends_processes, is_requested);
        ledger_.stop_round(job_.now);
        if (!settlement_.ends_the_job()) {
            repeat_checks_of_spares(job_);
        }
    }
}

void Coordinator::stop_for_failure(bool trace) {
    stop_round(StopReason::kFailure, describe(settlement_.deaths(job_.now).front()), trace);
}

void Coordinator::on_examined(const JobExamined& examined) {
    auto* const round = in<Running>();
    if (round == nullptr || examined.generation != job_.generation.number()) {
        return;
    }
    const bool have_scripts_ended = round->scripts.have_all_ended(job_);
    if (const auto hang = round->standstill.on_examined(job_, ledger_, examined, have_scripts_ended)) {
        stop_for_hang(*hang);
        advance();
    } else if (round->scripts.is_dead_rank_awaited(examined)) {
        have_scripts_ended ? end_job(verdict_after_scripts(settlement_.deaths(job_.now))) : stop_for_failure(true);
        advance();
    }
}

void Coordinator::stop_for_hang(const wire::Death& hang) {
    if (const auto* round = in<Running>(); round != nullptr && round->scripts.have_all_ended(job_)) {
        settlement_.note(round->scripts.hang_in_shutdown(job_, hang), job_.now);
        end_job(verdict_after_scripts(settlement_.deaths(job_.now)));
        return;
    }
    settlement_.note(hang, job_.now);
    stop_round(StopReason::kFailure, describe(hang), true);
}

void Coordinator::stop_without_mandate() {
    const std::string lack = mandate_->lack_text(job_.now + lease_margin(job_.settings.terms.lease));
    stop_round(StopReason::kFailure, "this coordinator may have been cut off" + (lack.empty() ? "" : ": " + lack));
}

void Coordinator::settle() {
    const wire::FailureStreak before = policy_.streak();
    ledger_.end_round(job_.now);
    std::optional<RestartPolicy::Decision> decision = settlement_.judge(job_, policy_, history_.places());
    job_.roster.update_all([](PeerState& peer) {
        peer.member.reset();
        peer.finished = false;
    });
    gather(decision ? decision->delay : Duration::zero());
    if (!decision) {
        return;
    }
    ledger_.note_failure(policy_.streak(), !policy_.has_blamed_forks());
    if (decision->over) {
        end_job(std::move(*decision->over));
    } else {
        job_.notify_all(notice_of(*decision));
        announce_pattern(job_, before, policy_.streak());
    }
}

wire::Notice Coordinator::notice_of(const RestartPolicy::Decision& restart) const {
    wire::Notice notice = as_notice(restart.message, true);
    notice.cause = restart.cause;
    notice.record = ledger_.record(job_.now);
    return notice;
}

// Of the node that had the coordinator before.
void Coordinator::count_loss(const std::optional<wire::Death>& loss) {
    if (loss) {
        RestartPolicy::Decision decision = judge_deaths(policy_, {*loss}, Duration::zero(), job_.now);
        ledger_.note_failure(policy_.streak());
        decision.over ? end_job(std::move(*decision.over))
                      : mandate_->succession().announce_loss(job_, notice_of(decision), history_.last_run());
    }
}

void Coordinator::end_if_too_few_can_come() {
    if (auto verdict = is<Gathering>() ? absences_.give_up(job_) : std::nullopt) {
        if (try_waive_size(*verdict, job_.roster.counts().present)) {
            advance();
        } else {
            end_job(std::move(*verdict));
        }
    }
}

void Coordinator::give_up_gathering() {
    const CoordinatorSettings& settings = job_.settings;
    const bool backed = mandate_->is_backed(job_);
    if (has_enough_ready() && backed) {
        // Enough are here. What is left takes a lease at most: the wait for survivors, or the agreement.
        std::get<Gathering>(phase_).extend(job_.now + settings.terms.lease);
        if (const Turnout turnout = mandate_->turnout(job_, history_);
            !proposal_ && (!turnout.survivors_missing || turnout.ready < turnout.min)) {
            propose_round();
            advance();
        }
        return;
    }
    if (job_.now < teardown_heard_until_) {
        std::get<Gathering>(phase_).extend(teardown_heard_until_);
        return;
    }
    const std::string lack = mandate_->lack_text(job_.now);
    const std::string where =
        " at " + settings.endpoint_text + ": " + roster_text() + (lack.empty() ? "" : "; " + lack);
    const std::string limit = first_gathering_ ? "join_timeout " + whole_seconds(settings.join_timeout)
                                               : "rejoin_timeout " + whole_seconds(settings.terms.rejoin_timeout);
    wire::JobOver verdict =
        history_.has_begun()
            ? launcher_verdict(kExitTooFewNodes, "lost nodes were not replaced within " + limit + where)
            : launcher_verdict(kExitJoinTimeout, "too few nodes joined within " + limit + where);
    if (backed && try_waive_size(verdict, job_.roster.counts().ready)) {
        std::get<Gathering>(phase_).extend(job_.now + settings.terms.lease);
        advance();
        return;
    }
    if (job_.snapshot_needs.lacks_parts()) {
        set_reason(verdict, {.what = "no further node came within " + limit + where,
                             .remedy = "launch again with the nodes that have them, go back with --resume=STEP, or "
                                       "start anew with --resume=never"});
    } else if (job_.sizes().is_kept() && settings.terms.min_nodes < settings.terms.max_nodes) {
        set_reason(verdict,
                   {.what = verdict.why, .remedy = "launch again at that size, or start anew with --resume=never"});
    }
    verdict.without_quorum = !backed;
    end_job(std::move(verdict));
}

// Nothing runs anywhere: the successor opens the next round.
void Coordinator::hand_over() {
    const std::string node = "node " + job_.settings.local_name;
    const std::optional<Handover> handover = mandate_->successor(job_);
    if (!handover && !job_.settings.terms.nodes_are_replaced) {
        end_job(
            launcher_verdict(kExitStopped, node + " was told to stop, and no other node can become the coordinator"));
        return;
    }
    wire::Retire word = handover ? handover->word : wire::Retire{};
    word.why = node + (handover ? " leaves; another node will coordinate" : " leaves; its replacement will coordinate");
    word.agents = job_.roster.counts().present;
    if (handover) {
        job_.say(Severity::kInfo, "handing the coordinator role to node " + job_.roster.at(handover->to).node().name);
    }
    job_.leavers.erase(PeerId::kLocal);
    for (const PeerId id : job_.roster.remote()) {
        job_.leavers.insert(id);
        job_.roster.remove(id);
    }
    for (const PeerId id : std::exchange(job_.leavers, {})) {
        job_.send(id, word);
        job_.emit(DropPeer{id});
    }
    proposal_.reset();
    job_.emit(phase_.emplace<HandedOver>());
}

void Coordinator::end_job(wire::JobOver verdict) {
    if (is<Running>()) {
        job_.extend_stall();
    }
    verdict.restart_count = policy_.restart_count();
    verdict.account = ledger_.account(job_.now, verdict.exit_code == 0 || !verdict.deaths.empty());
    proposal_.reset();
    // The survivors of an earlier coordinator's round end their workers before they come.
    const Duration grace =
        job_.has_opened() ? Duration::zero() : std::min(job_.settings.restart_grace, job_.settings.terms.lease);
    phase_.emplace<Farewell>(job_, std::move(verdict), std::chrono::seconds(2) + grace);
    say_farewell();
}

void Coordinator::say_farewell() {
    const Succession& succession = mandate_->succession();
    const bool began_here = job_.has_opened() && succession.rounds().empty();
    const bool latecomers = began_here && static_cast<int>(greeted_.size()) < job_.settings.announced_nodes;
    std::get<Farewell>(phase_).proceed(job_, latecomers || succession.survivors_on_their_way(job_, history_));
}

// ---- what is waited for -----------------------------------------------------------------------------------------

std::string Coordinator::roster_text() const {
    const auto* gathering = std::get_if<Gathering>(&phase_);
    // A job of fixed size, such as one with an agent in each Slurm task, needs no reason for keeping its size.
    const bool is_elastic = job_.settings.terms.min_nodes < job_.settings.terms.max_nodes;
    const std::string why_kept = is_elastic || job_.snapshot_needs.lacks_parts() ? job_.sizes().why_kept : "";
    return absences_.roster_text(job_, history_.places(), gathering != nullptr && history_.has_begun()) +
           (gathering != nullptr ? gathering->time_text(job_.now) + as_hint(why_kept) : "");
}

UserMessage Coordinator::progress_message() const {
    if (const auto* stopping = std::get_if<Stopping>(&phase_)) {
        const auto left = std::chrono::ceil<std::chrono::seconds>(stopping->limit.value_or(job_.now) - job_.now);
        return {"waiting for the workers to end on " + peers_text(job_, &Peer::is_ending_workers) +
                (saving_.empty() && stopping->limit != teardown_heard_until_ ? "; giving up in " + whole_seconds(left)
                                                                             : "")};
    }
    const CoordinatorSettings& settings = job_.settings;
    const int present = job_.roster.counts().present;
    const auto* gathering = std::get_if<Gathering>(&phase_);
    const Instant pause_end = (gathering != nullptr ? gathering->pause_end() : std::nullopt).value_or(job_.now);
    if (history_.has_begun() && present >= job_.sizes().min && pause_end > job_.now) {
        return {"the next round begins in " +
                whole_seconds(std::chrono::ceil<std::chrono::seconds>(pause_end - job_.now))};
    }
    const std::string lack =
        present >= job_.sizes().min && !mandate_->is_backed(job_) ? mandate_->lack_text(job_.now) : "";
    const bool alone = !history_.has_begun() && present < 2;
    // A node that has been refused or has left did find the endpoint, so advice on the endpoint would mislead.
    const UserMessage advice{.what = absences_.knows_a_reason() ? "" : settings.line_for_others,
                             .remedy = settings.inference};
    return {.what = "waiting for nodes at " + settings.endpoint_text + ": " + roster_text(),
            .outcome = lack,
            .remedy = alone ? advice.line() : ""};
}

}  // namespace ddl::core
