#include "core/election/voter_election.hpp"

#include <algorithm>
#include <utility>

#include "core/deadline.hpp"
#include "core/election/voter_mandate.hpp"

namespace ddl::core {
namespace {

constexpr auto kAnnounceEvery = std::chrono::seconds(1);
constexpr auto kEndIsNoticed = std::chrono::seconds(1);  // the time in which all nodes notice that a leader has ended
constexpr auto kWelcomeLimit = std::chrono::seconds(2);
constexpr auto kHostLeadsAgain = std::chrono::seconds(3);
constexpr const char* kReplaced = "another node is now the coordinator";

bool is_same_place(const wire::Contact& one, const wire::Contact& other) {
    return one.address == other.address && one.port == other.port;
}

}  // namespace

VoterElection::VoterElection(wire::JobConfig terms, wire::Contact self, std::vector<wire::Contact> endpoints)
    : terms_(std::move(terms)), self_(std::move(self)), endpoints_(std::move(endpoints)), campaign_(self_.incarnation) {
}

std::vector<ElectionEffect> VoterElection::step(const ElectionEvent& event, Instant now) {
    now_ = now;
    if (const auto* leader = std::get_if<LeaderSaid>(&event)) {
        on_leader_said(leader->message);
    } else if (const auto* welcome = std::get_if<wire::Welcome>(&event)) {
        on_welcome(*welcome);
    } else if (const auto* lost = std::get_if<LeaderLost>(&event)) {
        on_leader_lost(lost->ended);
    } else if (std::holds_alternative<LeaderUnreachable>(event)) {
        ask_who_leads();
    } else if (const auto* caller = std::get_if<CallerSaid>(&event)) {
        on_caller(caller->caller, caller->message);
    } else if (const auto* gone = std::get_if<CallerGone>(&event)) {
        on_caller_gone(gone->caller);
    } else if (const auto* up = std::get_if<CallUp>(&event)) {
        on_call_up(up->incarnation);
    } else if (const auto* said = std::get_if<CallSaid>(&event)) {
        on_call_said(*said);
    } else if (const auto* down = std::get_if<CallDown>(&event)) {
        on_call_down(*down);
    } else if (const auto* standing = std::get_if<LeadsIn>(&event)) {
        on_standing(*standing);
    } else if (const auto* term = std::get_if<TermLost>(&event)) {
        on_term_lost(*term);
    } else if (std::holds_alternative<BecameHost>(event)) {
        on_host();
    } else if (const auto* other = std::get_if<OtherHosts>(&event)) {
        is_host_ = false;
        step_down({other->why, true});
        search(kHeadStart);
    } else if (std::holds_alternative<LeavingJob>(event)) {
        is_host_ = false;
        campaign_.withdraw();
    } else if (const auto* handover = std::get_if<HandedOver>(&event); handover != nullptr && handover->node_stays) {
        hang_up();
        search(kHeadStart);
    } else if (std::holds_alternative<ElectionTime>(event)) {
        on_time();
    }
    return std::exchange(effects_, {});
}

std::optional<Instant> VoterElection::next_deadline() const {
    if (const auto* state = std::get_if<Searching>(&state_)) {
        return earliest({campaign_.next_deadline(), state->welcome_by, state->host_at,
                         state->requests.empty() ? std::nullopt : std::optional(promise_until_)});
    }
    return is<Leading>() ? std::get<Leading>(state_).announce_at : std::get<Following>(state_).ask_at;
}

void VoterElection::on_time() {
    if (auto* leading = std::get_if<Leading>(&state_); leading != nullptr && take_if_due(leading->announce_at, now_)) {
        leading->announce_at = now_ + kAnnounceEvery;
        say_to_calls(redirect());
    }
    if (auto* following = std::get_if<Following>(&state_);
        following != nullptr && take_if_due(following->ask_at, now_)) {
        ask_who_leads();
    }
    auto* const state = std::get_if<Searching>(&state_);
    if (state == nullptr) {
        return;
    }
    if (promise_until_ <= now_) {
        for (const auto& [caller, request] : std::exchange(state->requests, {})) {
            if (seekers_.contains(caller)) {
                on_vote_request(caller, request);
            }
        }
    }
    if (take_if_due(state->welcome_by, now_)) {  // no Welcome has come, so the redirect may have been wrong
        look_elsewhere();
    }
    if (take_if_due(state->host_at, now_) && is_host_) {
        lead({next_term()}, {self_});
    } else if (campaign_.next_deadline().value_or(Instant::max()) <= now_) {
        promise_until_ <= now_ ? stand() : campaign_.plan(ballot_, promise_until_);
    }
}

std::unique_ptr<Mandate> VoterElection::mandate(const Lead& lead) const {
    if (!terms_.takeover) {
        return std::make_unique<Mandate>(lead.predecessor);
    }
    const bool interim = lead.predecessor.rounds.empty();
    return std::make_unique<VoterMandate>(terms_.lease, self_.incarnation, lead.term, lead.predecessor,
                                          interim ? elsewhere_ : std::nullopt);
}

void VoterElection::describe(wire::Hello& hello) const {
    hello.config = ballot_.rounds().front();
    hello.accepted.assign(ballot_.rounds().begin() + 1, ballot_.rounds().end());
    hello.promised = ballot_.promised();
    hello.followed = elsewhere_ ? elsewhere_->term : 0;
}

void VoterElection::reached_at(const wire::Contact& self) {
    self_ = self;
    if (is<Leading>()) {
        leader_->leader = self;
    }
}

// ---- following --------------------------------------------------------------------------------------------------

void VoterElection::on_welcome(const wire::Welcome& welcome) {
    if (is<Leading>()) {
        return;
    }
    if (welcome.term < ballot_.promised()) {  // this node has voted in a later term since it sent its Hello
        emit(Abandon{"a later coordinator may have been elected"});
        return;
    }
    const Term term = welcome.interim ? 0 : welcome.term;
    const Generation awaits = leader_ && leader_->term == term && !welcome.opened ? leader_->awaits : Generation{};
    leader_ = {welcome.coordinator, term, welcome.opened, awaits};
    note_other(*leader_);
    welcomed_by_ = welcome.coordinator.incarnation;
    terms_.job_id = welcome.job_id;
    state_ = Following{};
    campaign_.stop();
    announce_leader();
    hang_up();
}

void VoterElection::on_leader_said(const wire::Message& message) {
    auto* const following = std::get_if<Following>(&state_);
    if (const auto* lease = std::get_if<wire::Lease>(&message)) {
        promise_until_ = now_ + terms_.lease;
        if (following != nullptr) {
            following->leader_has_quorum = lease->limit > Duration::zero();
            following->ask_at = terms_.interruption > Duration::zero() ? std::optional(promise_until_) : std::nullopt;
            stop_asking();
        }
    } else if (const auto* assignment = std::get_if<wire::Assignment>(&message)) {
        if (following != nullptr && assignment->lease_limit > Duration::zero()) {
            following->leader_has_quorum = true;
        }
        on_round(assignment->config);
    } else if (const auto* proposal = std::get_if<wire::Propose>(&message); proposal != nullptr && proposal->agreed) {
        on_round(proposal->config);
    } else if (proposal != nullptr) {
        const bool accepted = ballot_.accept(*proposal);
        promise_until_ = accepted ? now_ + terms_.lease : promise_until_;
        emit(ToLeader{
            wire::Accepted{proposal->config.generation, accepted, ballot_.promised(), proposal->config.revision}});
    } else if (const auto* request = std::get_if<wire::VoteRequest>(&message)) {
        // Only an interim coordinator, which is not elected yet, asks for votes over the session.
        emit(ToLeader{vote_on(*request)});
    } else if (const auto* retire = std::get_if<wire::Retire>(&message); retire != nullptr && following != nullptr) {
        on_retire(*retire);
    } else if (const auto* notice = std::get_if<wire::Notice>(&message); notice != nullptr && notice->settings) {
        terms_.adopt(*notice->settings);
    }
}

void VoterElection::on_round(const wire::RoundConfig& round) {
    leader_round_voters_ = round.voters;
    if (ballot_.learn(round)) {
        promise_until_ = now_ + terms_.lease;
    }
    if (is<Following>()) {
        leader_ = {leader_->leader, round.generation.term, true};
        note_other(*leader_);
    }
}

// Handles the coordinator's announcement that it leaves. The message carries the coordinator's vote for its successor,
// so that the job can go on even if it has only two voters.
void VoterElection::on_retire(const wire::Retire& retire) {
    const std::string from = leader_->leader.incarnation;
    if (!retire.rounds.empty()) {
        ballot_.learn(retire.rounds.front());  // this node may have missed the opening of that round
    }
    if (!retire.successor.incarnation.empty()) {
        note_other({retire.successor, retire.term});
        leader_round_voters_.push_back(retire.successor);  // a node that has just joined knows no other voter to ask
    }
    promise_until_ = now_;
    ended_ = {*leader_, now_ + kEndIsNoticed};
    search(kHeadStart);
    proceed(campaign_.accept_handover(ballot_, retire, from, now_));
}

void VoterElection::on_leader_lost(bool ended) {
    if (!is<Following>()) {
        return;
    }
    if (ended) {
        promise_until_ = now_;
        ended_ = {*leader_, now_ + kEndIsNoticed};
    }
    search(Duration::zero());
    const wire::RoundConfig& round = ballot_.rounds().front();
    if (round.voters.size() == 2 && campaign_.may_stand(ballot_)) {
        emit(Say{Severity::kWarning,
                 {"cannot elect a new coordinator: that needs the vote of a third node or a spare; waiting for " +
                  round.voters.front().name + " to come back"}});
    }
}

// Asks the voters whether another leader has been elected. The session with the current leader is kept, because that
// leader may come back with its round intact.
void VoterElection::ask_who_leads() {
    if (auto* following = std::get_if<Following>(&state_)) {
        following->asks = true;
        call_voters();
    }
}

void VoterElection::stop_asking() {
    if (auto* following = std::get_if<Following>(&state_);
        following != nullptr && std::exchange(following->asks, false)) {
        hang_up();
    }
}

// ---- searching --------------------------------------------------------------------------------------------------

VoterElection::Searching& VoterElection::searching() {
    if (!is<Searching>()) {
        state_ = Searching{.host_at = is_host_ ? std::optional(now_ + kHostLeadsAgain) : std::nullopt};
    }
    return std::get<Searching>(state_);
}

void VoterElection::search(Duration head_start) {
    stop_asking();  // answers were ignored while this node was following, so the voters must be asked again
    searching().stuck_at = now_ + terms_.lease;
    leader_.reset();
    call_voters();
    campaign_.plan(ballot_, std::max(now_, promise_until_) + head_start);
}

void VoterElection::on_redirect(const wire::Redirect& redirect) {
    const Claim claim{redirect.leader, redirect.term, redirect.opened, redirect.last};
    const bool own = claim.leader.incarnation == self_.incarnation || is_same_place(claim.leader, own_contact());
    const bool ended = ended_ && now_ < ended_->second && claim.term <= ended_->first.term &&
                       is_same_place(claim.leader, ended_->first.leader);
    // A voter belongs to this job even if its arguments differ from this node's.
    const bool is_voter =
        std::any_of(leader_round_voters_.begin(), leader_round_voters_.end(),
                    [&claim](const wire::Contact& voter) { return voter.incarnation == claim.leader.incarnation; });
    const bool same_name =
        terms_.names_the_job_of(redirect.terms) || (is_voter && terms_.job_id == redirect.terms.job_id);
    const bool same_job =
        same_name && redirect.terms.min_nodes == terms_.min_nodes && redirect.terms.max_nodes == terms_.max_nodes;
    if (own || ended || !same_job) {
        return;
    }
    // A newcomer follows a leader of another release, which then refuses it. A node of a running job must not.
    if (redirect.release != wire::own_release() && ballot_.latest().counter > 0) {
        if (std::exchange(ignored_leader_, claim.leader.incarnation) != claim.leader.incarnation) {
            const UserMessage reason = wire::release_mismatch("it", redirect.release, "this node");
            emit(Say{Severity::kWarning,
                     {"node " + claim.leader.name + " cannot coordinate this job", reason.what, "", reason.remedy}});
        }
        return;
    }
    highest_term_seen_ = std::max(highest_term_seen_, claim.term);
    if (leader_ &&
        (!outranks(claim, *leader_) || (is<Following>() && claim.leader.incarnation == leader_->leader.incarnation))) {
        return;
    }
    if (is<Leading>()) {
        step_down({kReplaced, false, redirect});
    }
    follow(claim);
}

void VoterElection::follow(const Claim& claim) {
    leader_ = claim;
    note_other(claim);
    searching().welcome_by = now_ + kWelcomeLimit;
    campaign_.plan(ballot_, now_ + kWelcomeLimit);
    // The job's very first coordinator is not worth a message. A claim for the one that this node has just lost comes
    // from a node that has not noticed the loss yet, or else is no news.
    if ((claim.term > 0 || ballot_.latest().counter > 0) && claim.leader.incarnation != welcomed_by_) {
        emit(Say{Severity::kInfo, {"node " + claim.leader.name + " (" + claim.leader.address + ") coordinates now"}});
    }
    // The new leader does not wait for the node that coordinated the last round, because that node counts as lost.
    const bool awaited = !ballot_.rounds().front().was_opened_by(self_);
    emit(Follow{claim.leader, awaited ? claim.awaits : Generation{}, claim.opened || claim.awaits.counter > 0});
}

void VoterElection::note_other(const Claim& claim) {
    highest_term_seen_ = std::max(highest_term_seen_, claim.term);
    if (claim.term > 0 || claim.opened) {
        const bool opened = claim.opened || (elsewhere_ && elsewhere_->opened);
        elsewhere_ = elsewhere_ && elsewhere_->term > claim.term ? *elsewhere_ : claim;
        elsewhere_->opened = opened;
    }
}

void VoterElection::look_elsewhere() {
    searching().welcome_by.reset();
    leader_.reset();
    emit(LookElsewhere{});
    say_to_calls(wire::Seek{terms_.job_id, self_.incarnation});
}

void VoterElection::stand() {
    const wire::RoundConfig& round = ballot_.rounds().front();
    const std::size_t size = round.voters.size();
    if (campaign_.current() && size > 2 && take_if_due(searching().stuck_at, now_)) {
        emit(Say{Severity::kWarning,
                 {"cannot elect a new coordinator: " + std::to_string(count_votes(round, campaign_.current()->votes)) +
                  " of the " + std::to_string(size) + " voters are left, " + std::to_string(size / 2 + 1) +
                  " are needed; waiting for " + round.voters.front().name + " to come back"}});
    }
    campaign_.begin_trial(ballot_, next_term(), now_);
    for (const auto& [voter, line] : calls_) {
        request_vote(voter);
    }
}

void VoterElection::proceed(Campaign::Progress progress) {
    if (progress == Campaign::Progress::kTrialWon) {
        for (const auto& [voter, line] : calls_) {
            request_vote(voter);
        }
    } else if (progress == Campaign::Progress::kElected) {
        const Campaign::Try won = *campaign_.current();
        emit(Say{Severity::kInfo,
                 {"this node is the new coordinator (election term " + std::to_string(won.term) + ")"}});
        lead({won.term, won.predecessor, own_contact().address}, {own_contact(), won.term, false, ballot_.latest()});
        report_ended_voters();
        announce_leader();
        // Announce this leader at the endpoints, so that a restarted host there does not begin a second job.
        for (const wire::Contact& endpoint : endpoints_) {
            call(endpoint);
        }
    }
}

// ---- voting -----------------------------------------------------------------------------------------------------

void VoterElection::on_caller(PeerId caller, const wire::Message& message) {
    if (const auto* theirs = std::get_if<wire::Redirect>(&message)) {
        on_redirect(*theirs);
        if (is<Leading>() || (is<Following>() && leader_->leader.incarnation != theirs->leader.incarnation)) {
            emit(Reply{caller, redirect()});
        }
        return;
    }
    seekers_.insert(caller);
    const auto* request = std::get_if<wire::VoteRequest>(&message);
    if (request != nullptr && request->release == wire::own_release()) {
        on_vote_request(caller, *request);
    }
    if (!is<Searching>()) {
        emit(Reply{caller, redirect()});
    }
}

// If the candidate that has this node's vote disconnects, this node campaigns without waiting for it any longer.
// on_call_down() alone is not enough: a dead candidate's request may be read after this node's call to it has ended,
// whereas the candidate's own connection always ends after its request.
void VoterElection::on_caller_gone(PeerId caller) {
    seekers_.erase(caller);
    const auto* state = std::get_if<Searching>(&state_);
    if (state != nullptr && state->candidate == caller && !leader_) {
        campaign_.bring_forward(ballot_, std::max(now_, promise_until_));
    }
}

void VoterElection::on_vote_request(PeerId caller, const wire::VoteRequest& request) {
    // Count only the term before the requested one as seen, because a trial (pre-vote) does not use up its term.
    highest_term_seen_ = std::max(highest_term_seen_ + 1, request.term) - 1;
    if (const std::optional<std::string> reason = reason_to_leave_leader(request)) {
        emit(Abandon{*reason + ", and node " + request.candidate.name + " campaigns"});
        search(kHeadStart);
    }
    if (!is<Searching>()) {
        emit(Reply{caller, wire::Vote{request.term, request.trial, false, ballot_.promised()}});
        return;
    }
    if (now_ < promise_until_) {
        searching().requests[caller] = request;
        return;
    }
    const wire::Vote vote = vote_on(request);
    emit(Reply{caller, vote});
    if (vote.granted && !request.trial) {
        searching().candidate = caller;
        campaign_.plan(ballot_, now_ + kHeadStart);
    } else if (ballot_.knows_more_than(request) && campaign_.may_stand(ballot_) && !campaign_.current()) {
        stand();  // this node knows of a later round: it is the better candidate
    }
}

std::optional<std::string> VoterElection::reason_to_leave_leader(const wire::VoteRequest& request) const {
    const auto* following = std::get_if<Following>(&state_);
    // Only a candidate of a later term is a reason to leave. A new leader has no quorum until its first round is agreed
    // on, and a late request from the rival that it has defeated must not unseat it.
    if (following == nullptr || request.term <= std::max(leader_->term, ballot_.promised())) {
        return std::nullopt;
    }
    // A spare has no workers to end, so the round may be intact although the spare campaigns.
    const wire::Contact* spare = voting_spare(ballot_.rounds().front());
    if (spare != nullptr && spare->incarnation == request.candidate.incarnation && request.last <= ballot_.latest()) {
        return std::nullopt;
    }
    if (!following->leader_has_quorum) {
        return "it has no quorum";
    }
    // A candidate that knows the current round has already stopped its workers. The round is then broken anyway, so
    // there is no point in waiting for a silent leader.
    const bool silent = following->asks && promise_until_ <= now_;
    return silent && ballot_.would_vote_for(request) ? std::optional<std::string>("it is silent") : std::nullopt;
}

wire::Vote VoterElection::vote_on(const wire::VoteRequest& request) {
    // Job ids are compared only if the user gave one. A generated id may have changed under a coordinator that not all
    // nodes have heard of.
    const bool same_job = request.job_id == terms_.job_id || !terms_.job_id_typed;
    const bool granted = same_job && request.voter == self_.incarnation && ballot_.would_vote_for(request);
    const wire::Vote vote{request.term, request.trial, granted, ballot_.promised()};
    if (granted && !request.trial) {
        ballot_.vote(request.term, request.candidate.incarnation);
    }
    return vote;
}

// ---- leading ----------------------------------------------------------------------------------------------------

// Starts to lead, as the host of the first endpoint, and announces that at the other endpoints. Nodes that started
// before this one found no host, and are waiting there.
void VoterElection::on_host() {
    is_host_ = true;
    lead({}, {self_});
    for (const wire::Contact& endpoint : endpoints_) {
        if (endpoint.address != endpoints_.front().address) {
            call(endpoint);
        }
    }
}

void VoterElection::lead(Lead office, const Claim& claim) {
    state_ = Leading{claim.term > 0 ? std::optional(now_ + kAnnounceEvery) : std::nullopt};
    leader_ = claim;
    campaign_.stop();
    emit(std::move(office));
}

// Handles a progress report of the coordinator in this process. Once its first round is open, this node keeps only the
// calls to those that may not know of the new leader yet: the previous coordinator and the endpoints.
void VoterElection::on_standing(const LeadsIn& standing) {
    if (!is<Leading>()) {
        return;
    }
    const bool campaigned = leader_->awaits.counter > 0;
    leader_ = {leader_->leader, standing.term, standing.opened};
    if (standing.term > ballot_.promised()) {
        ballot_.vote(standing.term, self_.incarnation);
    }
    say_to_calls(redirect());
    if (!standing.opened) {
        return;
    }
    elsewhere_.reset();
    std::set<std::string> kept;
    if (const auto& voters = ballot_.rounds().front().voters; !voters.empty()) {
        kept.insert(voters.front().incarnation);
    }
    for (const wire::Contact& endpoint : endpoints_) {
        if (campaigned) {
            kept.insert(endpoint.incarnation);
        }
    }
    for (const auto& [name, line] : std::exchange(calls_, {})) {
        if (kept.contains(name)) {
            calls_[name] = line;
        } else {
            emit(HangUp{name});
        }
    }
}

void VoterElection::on_term_lost(const TermLost& lost) {
    if (!is<Leading>()) {
        return;
    }
    highest_term_seen_ = std::max(highest_term_seen_, lost.promised);
    if (lost.round && !lost.round->voters.empty()) {
        note_other({lost.round->voters.front(), lost.round->generation.term, true});
    }
    step_down({kReplaced});
    search(kHeadStart);
}

void VoterElection::step_down(StepDown how) {
    emit(std::move(how));
    hang_up();
}

// Tells the new coordinator which voters refuse connections, so that it need not wait for them. This is done only if no
// other process can be hosting the endpoint. Otherwise the full wait is needed, because during it the coordinator would
// hear of a second job that a restarted host has begun.
void VoterElection::report_ended_voters() {
    const auto endpoint = endpoints_.empty() ? calls_.end() : calls_.find(endpoints_.front().incarnation);
    const bool no_other_host = is_host_ || (endpoint != calls_.end() && endpoint->second == Line::kRefused);
    for (const auto& [voter, line] : calls_) {
        if (is<Leading>() && !leader_->opened && no_other_host && line == Line::kRefused) {
            emit(VoterEnded{voter});
        }
    }
}

// ---- calls ------------------------------------------------------------------------------------------------------

void VoterElection::on_call_up(const std::string& call) {
    calls_[call] = Line::kUp;
    if (auto* leading = std::get_if<Leading>(&state_)) {
        leading->announce_at = now_ + kAnnounceEvery;
        emit(SayTo{call, redirect()});
    } else {
        emit(SayTo{call, wire::Seek{terms_.job_id, self_.incarnation}});
        request_vote(call);
    }
}

void VoterElection::on_call_said(const CallSaid& said) {
    if (const auto* vote = std::get_if<wire::Vote>(&said.message)) {
        highest_term_seen_ = std::max(highest_term_seen_, vote->promised);
        proceed(campaign_.count(ballot_, said.incarnation, *vote));
    } else if (const auto* theirs = std::get_if<wire::Redirect>(&said.message)) {
        on_redirect(*theirs);
    }
}

// Handles the end of a call. If the call went to the node that was elected or that has this node's vote, that node may
// have died before it led anybody. This node then campaigns without waiting for it.
void VoterElection::on_call_down(const CallDown& down) {
    if (const auto known = calls_.find(down.incarnation); known != calls_.end()) {
        known->second = down.refused ? Line::kRefused : Line::kDown;
        report_ended_voters();
    }
    const std::string& chosen = leader_ ? leader_->leader.incarnation : ballot_.voted_for();
    if (!is<Searching>() || campaign_.current() || chosen != down.incarnation) {
        return;
    }
    if (leader_) {
        ended_ = {*leader_, now_ + kEndIsNoticed};
        look_elsewhere();
    }
    campaign_.bring_forward(ballot_, std::max(now_, promise_until_));
}

void VoterElection::call(const wire::Contact& contact) {
    if (contact.incarnation != self_.incarnation && calls_.try_emplace(contact.incarnation, Line::kDown).second) {
        emit(Call{contact});
    }
}

void VoterElection::call_voters() {
    for (const auto& voters : {voters_of(ballot_.rounds()), leader_round_voters_}) {
        for (const wire::Contact& voter : voters) {
            call(voter);
        }
    }
}

void VoterElection::hang_up() {
    calls_.clear();
    emit(HangUp{});
}

void VoterElection::say_to_calls(const wire::Message& message) {
    for (const auto& [name, line] : calls_) {
        if (line == Line::kUp) {
            emit(SayTo{name, message});
        }
    }
}

void VoterElection::request_vote(const std::string& voter) {
    if (const auto& attempt = campaign_.current(); attempt && calls_.at(voter) == Line::kUp) {
        emit(SayTo{voter, wire::VoteRequest{terms_.job_id, attempt->term, attempt->trial, ballot_.latest(),
                                            own_contact(), voter, ballot_.origin(), ballot_.rounds().back().revision}});
    }
}

void VoterElection::announce_leader() {
    say_to_calls(redirect());
    for (const PeerId caller : seekers_) {
        emit(Reply{caller, redirect()});
    }
}

void VoterElection::emit(ElectionEffect effect) {
    effects_.push_back(std::move(effect));
}

wire::Redirect VoterElection::redirect() const {
    return {terms_, leader_->term, leader_->opened, leader_->leader, leader_->awaits};
}

wire::Contact VoterElection::own_contact() const {
    for (const wire::RoundConfig& round : ballot_.rounds()) {
        for (const wire::Contact& voter : round.voters) {
            if (voter.incarnation == self_.incarnation) {
                return voter;
            }
        }
    }
    return self_;
}

Term VoterElection::next_term() const {
    return std::max(ballot_.promised(), highest_term_seen_) + 1;
}

}  // namespace ddl::core
