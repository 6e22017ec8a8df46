#include "core/agent/agent.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

constexpr auto kFirstSeekNotice = std::chrono::seconds(2);
constexpr auto kSeekNotice = std::chrono::seconds(10);
constexpr auto kElectionAway = std::chrono::seconds(5);

}  // namespace

Agent::Agent(AgentSettings settings, Instant now) : settings_(std::move(settings)), now_(now) {
    if (!settings_.hosts) {
        seek_until_ = now + settings_.join_timeout;
        seek_notice_at_ = now + kFirstSeekNotice;
    }
    if (settings_.ends_at && now < *settings_.ends_at - settings_.end_notice) {
        announce_end_at_ = *settings_.ends_at - settings_.end_notice;
    }
}

std::vector<AgentEffect> Agent::step(const AgentEvent& event, Instant now) {
    now_ = now;
    if (state_ != State::kOver) {
        std::visit([this](const auto& e) { on(e); }, event);
    }
    return std::exchange(effects_, {});
}

std::optional<Instant> Agent::next_deadline() const {
    std::optional<Instant> next;
    for (const auto& deadline : {kill_at_, give_up_at_, sweep_at_, seek_until_, seek_notice_at_, waiting_notice_at_,
                                 look_at_store_, beat_at_, silent_at_, fence_at_, notice_until_, announce_end_at_}) {
        if (deadline && (!next || *deadline < *next)) {
            next = deadline;
        }
    }
    return next;
}

bool Agent::idle() const {
    return state_ != State::kRunning && state_ != State::kFinished && state_ != State::kEnding;
}

// ---- the session with the coordinator ---------------------------------------------------------------------------

void Agent::on(const SessionUp& event) {
    session_ = true;
    greeted_ = false;
    local_ = event.local;
    settings_.node.connection_address = event.own_address;
    if (state_ == State::kSeeking) {
        greet();
    }
}

void Agent::greet() {
    state_ = State::kJoining;
    greeted_ = true;
    if (leased() && !local_) {
        silent_at_ = now_ + settings_.terms.lease;
    }
    wire::Hello hello;
    hello.terms = settings_.terms;
    hello.node = settings_.node;
    hello.last = generation_;
    hello.last_group_rank = group_rank_;
    hello.restart_count = restart_count_;
    for (const Instant at : restarts_at_) {
        hello.restart_ages.push_back(now_ - at);
    }
    send(std::move(hello));
}

void Agent::seek() {
    state_ = State::kSeeking;
    next_ = Next::kReadyAgain;
    last_retry_.clear();
    if (!seek_until_) {  // else nobody has welcomed this agent since the limit was set
        seek_until_ = now_ + seek_limit();
        seek_notice_at_ = now_ + kFirstSeekNotice;
    }
    if (session_) {
        greet();
    }
}

void Agent::on(const SessionDown& event) {
    if (!std::exchange(session_, false)) {
        return;
    }
    end_notice();
    if (over_) {  // on the way out nobody is needed any more
        // But nobody waits for a leaving node's workers any more; nor for those of a coordinator that was replaced.
        if (leased() && (leaving_ || local_)) {
            kill_workers();
        }
        return;
    }
    stop_beats();
    if (state_ == State::kJoining) {  // whoever it was has not welcomed this agent: nothing is lost
        seek();
        last_retry_ = event.why;
        return;
    }
    if (!event.replaced && speaks_for_others()) {
        say(Severity::kWarning, "lost the coordinator at " + settings_.endpoint_text + ": " + event.why);
    }
    switch (state_) {
        case State::kPreparing:
        case State::kWaiting:
            effects_.emplace_back(CloseStore{});
            seek();
            break;
        case State::kRunning:
        case State::kFinished:
            // The coordinator may live and go on without this node: its workers get no time beside the next ones.
            end_workers(Next::kSeek, leased() ? Duration::zero() : settings_.restart_grace, SIGTERM, event.why);
            break;
        case State::kEnding:
            if (breaking_ && ending_ == Ending::kWorkers && kill_at_) {
                kill_at_ = std::min<Instant>(*kill_at_, now_ + kOrphanReleaseLimit);
            } else if (leased() && next_ != Next::kFinish) {
                kill_workers();
            }
            next_ = Next::kSeek;
            break;
        case State::kSeeking:
        case State::kJoining:
        case State::kOver:
            break;
    }
}

void Agent::on(const SessionRetry& event) {
    last_retry_ = event.why;
    if (event.nobody_knows) {
        election_failed_at_ = now_;
    }
}

// Whoever has been in a round is not sent away by a password that was changed meanwhile.
void Agent::on(const JoinForbidden& event) {
    if (state_ == State::kSeeking && !has_job_) {
        launcher_over(kExitUsage, event.why);
    } else {
        last_retry_ = event.why;
    }
}

void Agent::on(const FromCoordinator& event) {
    std::visit([this](const auto& message) { heard(message); }, event.message);
}

void Agent::heard(const wire::Welcome& welcome) {
    if (state_ == State::kJoining) {
        state_ = State::kPreparing;
        seek_until_.reset();
        seek_notice_at_.reset();
        job_id_ = welcome.job_id;
        start_beats();
        effects_.emplace_back(PrepareStore{});
    }
}

void Agent::on(const StorePrepared& event) {
    if (state_ != State::kPreparing) {
        return;
    }
    store_port_ = event.port;
    say_ready();
}

void Agent::say_ready() {
    state_ = State::kWaiting;
    wire::Ready ready;
    ready.ended = generation_;
    ready.store_port = store_port_;
    ready.kept = group_.released();
    ready.traces = traces_;
    kept_ = ready.kept;
    std::vector<DatedDeath> deaths;
    for (const auto& [death, at] : deaths_) {
        deaths.push_back({death, at});
        deaths.back().death.age = now_ - at;
    }
    ready.deaths = in_causal_order(std::move(deaths));  // a message has room for the first ones
    send(std::move(ready));
}

void Agent::heard(const wire::Refused& refused) {
    launcher_over(kExitUsage, "refused by the coordinator at " + settings_.endpoint_text + ": " + refused.reason);
}

void Agent::heard(const wire::Notice& notice) {
    if (!notice.common || !is_said_elsewhere()) {
        say(notice.warning ? Severity::kWarning : Severity::kInfo, notice.text);
    }
}

// By the coordinator's own node, on the same console.
bool Agent::is_said_elsewhere() const {
    return settings_.one_console && session_ && greeted_ && !local_;
}

// Without a coordinator all nodes of a console would say the same: a few are enough.
bool Agent::speaks_for_others() const {
    constexpr int kSpeakers = 3;
    return !settings_.one_console || settings_.node.scheduler_order.value_or(0) < kSpeakers;
}

// So that the others need not wait for a node that is not coming.
void Agent::say_unable(const std::string& why, int exit_code) {
    if (session_ && greeted_ && !over_) {
        send(wire::Unable{settings_.terms.job_id, settings_.node.name, exit_code, why});
    }
}

void Agent::heard(const wire::JobOver& over) {
    finish_with(over);
}

template <class Other>
void Agent::heard(const Other& /*message*/) {
    launcher_over(kExitInternal, "the coordinator sent a message that only agents send");
}

// ---- signals and time -------------------------------------------------------------------------------------------

void Agent::on(const SignalCame& event) {
    const std::vector<int>& forwarded = settings_.forward_signals;
    if (std::find(forwarded.begin(), forwarded.end(), event.signal) != forwarded.end()) {
        pass_on(event.signal);
        return;
    }
    const StopSignals::Meaning meaning = stop_signals_.next(event.signal, now_);
    if (meaning == StopSignals::Meaning::kKill) {
        end_notice();
        if (state_ == State::kEnding) {
            kill_workers();
        } else {
            leave_by_signal(event.signal, Duration::zero());
        }
    } else if (meaning == StopSignals::Meaning::kStop && awaits_verdict()) {
        send(wire::Leaving{event.signal, ""});  // answered by the end of the job
        say(Severity::kWarning,
            signal_name(event.signal) + ": the job is ending already; a second signal kills at once");
    } else if (meaning == StopSignals::Meaning::kStop && !ask_for_checkpoint(event)) {
        leave_by_signal(event.signal, settings_.shutdown_timeout);
    } else if (meaning == StopSignals::Meaning::kRequest) {
        say(Severity::kWarning, signal_name(event.signal) + ": leaving already; the next signal kills at once");
    }
}

// Workers that have just been started know no signal yet, and those that are being ended have had theirs.
void Agent::pass_on(int signal) {
    const bool runs = state_ == State::kRunning;
    if (runs) {
        effects_.emplace_back(SignalWorkers{group_.running(), signal, true});
    }
    if (said_signals_.insert(runs ? signal : -signal).second) {
        say(Severity::kInfo, signal_name(signal) + (runs ? ": passed on to the workers"
                                                         : ": not passed on, since no workers run at the moment"));
    }
}

void Agent::on(const AgentTime& /*event*/) {
    if (election_away() && seek_until_ && has_job_) {  // a running job waits for it for ever
        seek_until_ = now_ + std::max<Duration>(seek_limit(), kElectionAway);
    }
    if (due(seek_until_, now_)) {
        launcher_over(has_job_ ? kExitTooFewNodes : kExitJoinTimeout,
                      "no coordinator at " + settings_.endpoint_text + " within " +
                          std::to_string(static_cast<long>(seconds(seek_limit()))) + " s" + seek_text());
        return;
    }
    if (due(seek_notice_at_, now_)) {
        seek_notice_at_ = now_ + kSeekNotice;
        const auto left = std::chrono::ceil<std::chrono::seconds>(seek_until_.value_or(now_) - now_);
        const bool for_ever = election_away() && has_job_;
        const bool nobody = !session_ && !has_job_ && !settings_.line_for_seekers.empty();
        if (speaks_for_others()) {
            say(Severity::kInfo,
                "waiting for the coordinator at " + settings_.endpoint_text + seek_text() +
                    (for_ever ? "; the job goes on when it answers" : "; " + std::to_string(left.count()) + " s left") +
                    (nobody ? "; " + settings_.line_for_seekers : ""));
        }
    }
    if (due(announce_end_at_, now_)) {
        announce_end();
    }
    if (due(notice_until_, now_)) {
        end_notice();
    }
    const bool serves = state_ == State::kRunning || state_ == State::kFinished;
    if (due(look_at_store_, now_) && serves) {
        constexpr int kMoreSeldom = 4;
        look_at_store_ = now_ + kMoreSeldom * (now_ - round_began_);
        effects_.emplace_back(LookAtStore{});
    }
    if (state_ == State::kEnding) {
        ending_time();
    }
    if (state_ != State::kOver) {
        lease_time();
    }
}

// The last round has failed, and the coordinator will say how the job ends once all workers have ended.
bool Agent::awaits_verdict() const {
    return next_ == Next::kVerdict && session_ && greeted_ && (state_ == State::kEnding || state_ == State::kWaiting);
}

// Before a job's first round it has yet to form, afterwards it has to come back.
Duration Agent::seek_limit() const {
    return has_job_ ? settings_.rejoin_timeout : settings_.join_timeout;
}

// What fails is tried again within this time.
bool Agent::election_away() const {
    return election_failed_at_ && now_ < *election_failed_at_ + kElectionAway;
}

std::string Agent::seek_text() const {
    if (session_ && !election_away()) {
        return ": connected, but no answer (is it ddlaunch that listens there, and does it run?)";
    }
    return ": " + (last_retry_.empty() ? "no answer" : last_retry_);
}

void Agent::on(const SystemFailed& event) {
    say_unable(event.what, kExitInternal);
    launcher_over(kExitInternal, event.what);
}

bool Agent::leased() const {
    return settings_.terms.lease > Duration::zero();
}

bool Agent::due(std::optional<Instant>& deadline, Instant now) {
    if (!deadline || *deadline > now) {
        return false;
    }
    deadline.reset();
    return true;
}

void Agent::send(wire::Message message) {
    effects_.emplace_back(ToCoordinator{std::move(message)});
}

void Agent::say(Severity severity, std::string text) {
    effects_.emplace_back(Say{severity, std::move(text)});
}

}  // namespace ddl::core
