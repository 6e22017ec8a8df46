#include "core/election/etcd_election.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "wire/etcd_records.hpp"

namespace ddl::core {
namespace {

// Whoever was asked to stand down without leaving lets others come first.
constexpr Duration kHold = std::chrono::milliseconds(500);
// A lease must survive the loss of a few calls, yet etcd may need a moment to choose a new leader of its own.
constexpr Duration kShortestCall = std::chrono::milliseconds(400);
// etcd hashes passwords slowly on purpose: a tenth of a second of a processor, much longer on a busy machine.
constexpr Duration kSignInLimit = std::chrono::seconds(4);
// The last round is forgotten when nobody has led for this long: a job of the same name is a new one then.
constexpr std::int64_t kRoundSeconds = 60;

std::string address_for_others(const EtcdStart& start, const std::string& local) {
    if (!start.address.empty()) {
        return start.address;
    }
    const bool loopback = local.starts_with("127.") || local == "::1";
    return loopback && !start.fallback_address.empty() ? start.fallback_address : local;
}

}  // namespace

EtcdElection::EtcdElection(EtcdSettings settings) : settings_(std::move(settings)), lease_(settings_.lease_timeout) {
}

std::vector<EtcdEffect> EtcdElection::step(const EtcdEvent& event, Instant now) {
    now_ = now;
    check_lease();
    std::visit([this](const auto& e) { on(e); }, event);
    pump();
    return std::exchange(effects_, {});
}

std::optional<Instant> EtcdElection::next_deadline() const {
    std::optional<Instant> first = retries_.pause_until();
    if (role_ == Role::kOff || role_ == Role::kLeft) {
        return first;
    }
    const auto at = [&first](Instant when) {
        first = std::min(first.value_or(when), when);
    };
    if (retries_.trouble()) {
        at(retries_.trouble()->warn_at);
    }
    if (lease_.held()) {
        at(lease_.held()->until);
    }
    if (hold_until_) {
        at(*hold_until_);
    }
    const bool may_call = !retries_.pause_until() && signed_in();
    if (may_call && lease_.held() && !calls_.under_way(EtcdCall::kKeep)) {
        at(lease_.held()->keep_at);
    }
    if (may_call && round_.lease() && !calls_.under_way(EtcdCall::kKeepRound)) {
        at(round_.lease()->keep_at);
    }
    return first;
}

std::optional<Instant> EtcdElection::lead_until() const {
    return role_ == Role::kLeading ? std::optional(lease_.held()->until) : std::nullopt;
}

bool EtcdElection::idle() const {
    return role_ == Role::kOff || (role_ == Role::kLeft && to_revoke_.empty());
}

// ---- events -----------------------------------------------------------------------------------------------------

void EtcdElection::on(const EtcdStart& event) {
    if (role_ == Role::kOff) {
        start_ = event;
        role_ = Role::kSeeking;
    }
}

void EtcdElection::on(const HttpReply& event) {
    const std::optional<EtcdCall> call = calls_.find(event.id);
    if (!call) {
        return;  // cancelled in the meantime
    }
    calls_.end(call->kind);
    if (event.status != 200) {
        refused(*call, event);
    } else if (const Result<void> understood = replied(*call, event); !understood) {
        failed(call->kind, understood.error().message);
    } else {
        succeeded(call->kind);
    }
}

void EtcdElection::on(const HttpFailed& event) {
    if (const std::optional<EtcdCall> call = calls_.find(event.id)) {
        calls_.end(call->kind);
        failed(call->kind, event.why);
    }
}

void EtcdElection::on(const StreamLine& event) {
    const std::optional<EtcdCall> call = calls_.find(event.id);
    if (!call || call->kind != EtcdCall::kWatch) {
        return;
    }
    const Result<wire::EtcdWatchLine> line = wire::decode_etcd_watch(event.line);
    if (!line || line->cancelled) {
        const std::string why = line ? line->why : line.error().message;
        // 3.5 says of every token that it does not like that permission is denied.
        if (wire::etcd_wants_sign_in(0, why) || why.find("permission denied") != std::string::npos) {
            sign_in_.discard(call->sign_in);
        }
        failed(EtcdCall::kWatch, "it ended the watch: " + why);
        return;
    }
    succeeded(EtcdCall::kWatch);
    for (const wire::EtcdChange& change : line->changes) {
        key_changed(change);
    }
}

void EtcdElection::on(const LeaderReached& /*event*/) {
    reporter_.on_leader_reached();
    abstains_ = settings_.tolerates_interruptions;
}

void EtcdElection::on(const LeaderGone& event) {
    if (role_ == Role::kFollowing) {
        reporter_.on_leader_gone(event.members);
    }
    if (std::exchange(abstains_, false) && role_ == Role::kSeeking) {
        cancel({EtcdCall::kRead});
        looked_ = false;
    }
}

void EtcdElection::on(const CommitRound& event) {
    answer(role_ == Role::kLeading ? round_.commit(event.record) : RoundWritten{event.record.generation, false});
}

void EtcdElection::on(const StandDown& event) {
    if (role_ == Role::kLeft || (role_ != Role::kLeading && !event.leaving)) {
        return;
    }
    if (event.job_over && round_.lease()) {
        to_revoke_.push_back(round_.lease()->id);
    }
    if (lease_.held()) {
        to_revoke_.push_back(lease_.give_up());
    }
    answer(round_.give_up());
    using enum EtcdCall::Kind;
    cancel({kSignIn, kGrant, kKeep, kCampaign, kRead, kWatch, kReport, kGrantRound, kKeepRound, kCommit});
    looked_ = false;
    role_ = event.leaving ? Role::kLeft : Role::kSeeking;
    hold_until_ = now_ + kHold;
}

void EtcdElection::on(const EtcdTime& /*event*/) {
    if (role_ != Role::kLeft && retries_.take_warning(now_)) {
        say(Severity::kWarning, "etcd at " + settings_.etcd_text + ": " + retries_.trouble()->why + "; retrying");
    }
}

// ---- roles ------------------------------------------------------------------------------------------------------

// `reports`: of agents that saw the end of the leader before.
void EtcdElection::win(std::int64_t revision, const wire::EtcdFound& round, std::optional<std::int64_t> reports) {
    role_ = Role::kLeading;
    abstains_ = false;
    const std::int64_t former = std::exchange(leader_revision_, revision);
    reporter_.on_new_leader(lease_.held()->id);
    const auto last = round.pairs.empty() ? std::nullopt : round_.take_over(round.pairs.front(), now_);
    if (!round.pairs.empty() && !last) {
        say(Severity::kWarning, "etcd has an unreadable record of this job's last round; going on without it");
    }
    const bool leases_over = last && reports && last->generation.term == static_cast<Term>(former) &&
                             2 * *reports <= static_cast<std::int64_t>(last->places.size());
    effects_.emplace_back(WonElection{static_cast<Term>(revision), address_, last, lease_.held()->until,
                                      lease_.after_outage(now_), leases_over});
}

void EtcdElection::follow(const wire::EtcdKeyValue& leader) {
    const bool another = std::exchange(leader_revision_, leader.create_revision) != leader.create_revision;
    if (std::exchange(role_, Role::kFollowing) == Role::kFollowing && !another) {
        return;
    }
    cancel({EtcdCall::kReport});  // its count would be taken for the new leader's
    reporter_.on_new_leader(leader.lease);
    const Result<wire::LeaderRecord> record = wire::decode_leader(leader.value);
    if (!record) {
        say(Severity::kWarning, "etcd has an unreadable record of this job's coordinator; waiting until it is gone");
    } else if (record->incarnation == settings_.incarnation) {
        revoke(leader.lease);  // of an earlier lease of this agent, which it gave up
    } else {
        if (another) {
            lease_.forget_outage();  // etcd was not away, but this agent
        }
        effects_.emplace_back(FollowLeader{static_cast<Term>(leader.create_revision),
                                           {record->node, record->incarnation, record->address, record->port}});
    }
}

void EtcdElection::key_changed(const wire::EtcdChange& change) {
    if (change.pair.mod_revision <= revision_) {
        return;  // older than what is known
    }
    revision_ = change.pair.mod_revision;
    const bool own = !change.deleted && lease_.held() && change.pair.lease == lease_.held()->id;
    if (role_ == Role::kLeading) {
        if (!own) {
            lease_over(change.deleted ? "its key in etcd was deleted" : "its key in etcd was overwritten");
        }
    } else if (change.deleted) {
        role_ = Role::kSeeking;
        looked_ = false;
    } else if (own) {
        looked_ = false;  // the candidacy's own reply is still to come, or was lost
    } else {
        follow(change.pair);
    }
}

void EtcdElection::check_lease() {
    if (lease_.held() && lease_.held()->until <= now_) {
        lease_.on_lapsed();
        lease_over(retries_.trouble() ? "its lease in etcd could not be renewed in time: " + retries_.trouble()->why
                                      : "its lease in etcd is over: it was not renewed in time",
                   true);
    }
}

// Also of an agent that only follows: it may have been paused.
void EtcdElection::lease_over(const std::string& why, bool lapsed) {
    revoke(lease_.give_up());
    cancel({EtcdCall::kKeep, EtcdCall::kCampaign, EtcdCall::kReport});
    reporter_.on_own_lease_over();
    if (role_ == Role::kLeading) {
        role_ = Role::kSeeking;
        cancel({EtcdCall::kRead, EtcdCall::kGrantRound, EtcdCall::kKeepRound, EtcdCall::kCommit, EtcdCall::kWatch});
        looked_ = false;
        effects_.emplace_back(LeadLost{why, lapsed});  // first: a round that is refused would be another leader's doing
        answer(round_.give_up());
    }
}

// ---- calls ------------------------------------------------------------------------------------------------------

void EtcdElection::pump() {
    if (hold_until_ && *hold_until_ <= now_) {
        hold_until_.reset();
    }
    if (role_ == Role::kOff || retries_.pause_until().value_or(now_) > now_) {
        return;
    }
    retries_.end_pause();
    if (!signed_in()) {
        const wire::EtcdUser user{settings_.user, settings_.password};
        send(EtcdCall::kSignIn, wire::kEtcdAuthenticate, wire::encode(user));
        return;
    }
    if (!to_revoke_.empty()) {
        send(EtcdCall::kRevoke, wire::kEtcdRevoke, wire::encode(wire::EtcdLeaseId{to_revoke_.front()}));
    }
    if (const auto& lease = lease_.held()) {
        if (lease->keep_at <= now_) {
            send(EtcdCall::kKeep, wire::kEtcdKeepAlive, wire::encode(wire::EtcdLeaseId{lease->id}));
        }
        pump_leader_key(lease->id);
        pump_round();
    } else if (role_ != Role::kLeft) {
        send(EtcdCall::kGrant, wire::kEtcdGrant, wire::encode(wire::EtcdGrant{lease_seconds()}));
    }
}

void EtcdElection::pump_leader_key(std::int64_t lease) {
    const wire::EtcdRange leader{key("leader")};
    if (looked_) {
        send(EtcdCall::kWatch, wire::kEtcdWatch, wire::encode(wire::EtcdWatch{leader.key, revision_ + 1}));
    } else if (role_ == Role::kLeading || abstains_) {
        send(EtcdCall::kRead, wire::kEtcdRange, wire::encode(leader));
    } else if (!hold_until_) {
        const wire::LeaderRecord own{settings_.node, settings_.incarnation, address_, start_.port, lease};
        const wire::EtcdPut put{leader.key, wire::encode(own), lease};
        const wire::EtcdRange round{key("round")};
        const wire::EtcdRange reports{reports_key(), true, true};
        send(EtcdCall::kCampaign, wire::kEtcdTxn,
             wire::encode(wire::EtcdTxn{leader.key, 0, {put, round, reports}, {leader, round}}));
    }
    if (role_ == Role::kFollowing && reporter_.due() && !calls_.under_way(EtcdCall::kReport)) {
        send_in_term(EtcdCall::kReport, reporter_.request(reports_key(), settings_.incarnation, lease));
    }
}

void EtcdElection::pump_round() {
    const auto& lease = round_.lease();
    if (round_.due() && !lease) {
        const std::int64_t seconds = std::max(kRoundSeconds, 10 * lease_seconds());
        send(EtcdCall::kGrantRound, wire::kEtcdGrant, wire::encode(wire::EtcdGrant{seconds}));
    } else if (round_.due() && !calls_.under_way(EtcdCall::kCommit)) {
        send_in_term(EtcdCall::kCommit, {round_.request(key("round"))});
    }
    if (lease && lease->keep_at <= now_) {
        send(EtcdCall::kKeepRound, wire::kEtcdKeepAlive, wire::encode(wire::EtcdLeaseId{lease->id}));
    }
}

// Unless one of this kind is under way.
void EtcdElection::send(EtcdCall::Kind kind, const char* path, std::string body) {
    if (const std::optional<CallId> id = calls_.begin(kind, sign_in_.number(), now_)) {
        const Duration limit = std::clamp(lease_.length() / 5, kShortestCall, EtcdRetries::kLongestCall);
        effects_.emplace_back(HttpCall{*id, path, std::move(body), sign_in_.token().value_or(""),
                                       kind == EtcdCall::kWatch, kind == EtcdCall::kSignIn ? kSignInLimit : limit});
    }
}

// etcd performs them only while the leader that this agent knows still leads.
void EtcdElection::send_in_term(EtcdCall::Kind kind, std::vector<wire::EtcdOperation> operations) {
    send(kind, wire::kEtcdTxn, wire::encode(wire::EtcdTxn{key("leader"), leader_revision_, std::move(operations), {}}));
}

void EtcdElection::cancel(std::initializer_list<EtcdCall::Kind> kinds) {
    for (const EtcdCall::Kind kind : kinds) {
        if (const std::optional<CallId> id = calls_.end(kind)) {
            effects_.emplace_back(CancelCall{*id});
        }
    }
}

void EtcdElection::revoke(std::int64_t lease) {
    if (lease != 0 && std::find(to_revoke_.begin(), to_revoke_.end(), lease) == to_revoke_.end()) {
        to_revoke_.push_back(lease);
    }
}

// ---- replies ----------------------------------------------------------------------------------------------------

Result<void> EtcdElection::replied(const EtcdCall& call, const HttpReply& reply) {
    switch (call.kind) {
        case EtcdCall::kSignIn: {
            const Result<std::string> token = wire::decode_etcd_token(reply.body);
            sign_in_.on_reply(token ? std::optional(*token) : std::nullopt);
            return token ? Result<void>() : unexpected(token.error());
        }
        case EtcdCall::kGrant:
        case EtcdCall::kKeep:
        case EtcdCall::kGrantRound:
        case EtcdCall::kKeepRound:
            return lease_replied(call, reply);
        case EtcdCall::kCampaign:
        case EtcdCall::kReport:
        case EtcdCall::kCommit:
            return transacted(call.kind, reply.body);
        case EtcdCall::kRead:
            return read(reply.body);
        case EtcdCall::kRevoke:
            to_revoke_.erase(to_revoke_.begin());
            return {};
        case EtcdCall::kWatch:
            break;
    }
    return fail("the watch ended");
}

Result<void> EtcdElection::lease_replied(const EtcdCall& call, const HttpReply& reply) {
    const Result<wire::EtcdLease> lease = wire::decode_etcd_lease(reply.body);
    if (!lease) {
        return unexpected(lease.error());
    }
    const bool ended = lease->seconds <= 0;
    if (call.kind == EtcdCall::kGrant) {
        if (ended) {
            return fail("it granted a lease of 0 seconds");
        }
        lease_.on_reply(*lease, call.sent_at, now_);
        address_ = address_for_others(start_, reply.local_address);
    } else if (call.kind == EtcdCall::kKeep && ended) {
        lease_over("etcd has ended its lease");
    } else if (call.kind == EtcdCall::kKeep) {
        lease_.on_reply(*lease, call.sent_at, now_);
        if (role_ == Role::kLeading) {
            effects_.emplace_back(MayLeadUntil{lease_.held()->until});
        }
        check_lease();
    } else if (call.kind == EtcdCall::kKeepRound && ended) {
        round_.on_lease_gone();
    } else {
        round_.on_lease({lease->id, call.sent_at + length_of(*lease) / 3});
    }
    return {};
}

Result<void> EtcdElection::transacted(EtcdCall::Kind kind, const std::string& body) {
    const Result<wire::EtcdTxnReply> reply = wire::decode_etcd_txn(body);
    if (!reply) {
        return unexpected(reply.error());
    }
    if (kind == EtcdCall::kCampaign) {
        return campaigned(*reply);
    }
    if (kind == EtcdCall::kReport) {
        const Result<std::int64_t> lease = reporter_.on_reply(*reply);
        revoke(lease.value_or(0));
        return lease ? Result<void>() : unexpected(lease.error());
    }
    if (reply->succeeded) {
        answer(round_.on_written());
    } else {
        lease_over("another node is now the coordinator");
    }
    return {};
}

Result<void> EtcdElection::campaigned(const wire::EtcdTxnReply& reply) {
    if (reply.results.size() != (reply.succeeded ? 3 : 2)) {
        return fail("its reply to a transaction has too few parts");
    }
    if (Result<void> news = look_at(reply.revision); !news) {
        return news;
    }
    const std::vector<wire::EtcdKeyValue>& leader = reply.results[0].pairs;
    if (reply.succeeded) {
        win(reply.revision, reply.results[1], reply.results[2].count);
    } else if (leader.empty()) {
        return fail("its reply to a candidacy names no leader");
    } else if (leader.front().lease == lease_.held()->id) {  // an earlier candidacy whose reply was lost
        win(leader.front().create_revision, reply.results[1], std::nullopt);
    } else {
        follow(leader.front());
    }
    return {};
}

Result<void> EtcdElection::read(const std::string& body) {
    const Result<wire::EtcdRangeReply> reply = wire::decode_etcd_range(body);
    Result<void> news = reply ? look_at(reply->revision) : unexpected(reply.error());
    if (!news) {
        return news;
    }
    const std::vector<wire::EtcdKeyValue>& leader = reply->found.pairs;
    if (role_ == Role::kLeading) {
        if (leader.empty() || leader.front().create_revision != leader_revision_) {
            lease_over("its key in etcd is gone");
        }
    } else if (leader.empty()) {
        role_ = Role::kSeeking;
        looked_ = abstains_;
    } else {
        follow(leader.front());
    }
    return news;
}

// If the watch has been faster, another look is due.
Result<void> EtcdElection::look_at(std::int64_t revision) {
    if (revision < revision_) {
        return fail("its reply has an older revision than an earlier reply");
    }
    looked_ = true;
    revision_ = revision;
    return {};
}

// Without a call's success, what it was for is tried again after a pause; here is what does better than that.
void EtcdElection::refused(const EtcdCall& call, const HttpReply& reply) {
    const std::string why = wire::etcd_error(reply.status, reply.body);
    const bool lease_gone = reply.status == 404 && why.find("lease") != std::string::npos;
    if (call.kind == EtcdCall::kSignIn && why.find("not enabled") != std::string::npos) {
        sign_in_.on_not_enabled();
        say(Severity::kInfo, "etcd has authentication turned off; continuing without logging in");
    } else if (call.kind == EtcdCall::kSignIn) {
        failed(call.kind, "user " + settings_.user + ": " + why);
    } else if (wire::etcd_wants_sign_in(reply.status, why)) {
        const char* hint = ": it asks for a user (--rdzv-conf user=NAME, password in DDL_ETCD_PASSWORD)";
        if (!sign_in_.on_refused(call.sign_in)) {
            failed(call.kind, settings_.user.empty() ? why + hint : why);
        }
    } else if (call.kind == EtcdCall::kRevoke && reply.status < 500) {
        to_revoke_.erase(to_revoke_.begin());  // it has ended already, or cannot be ended by this user
    } else if (lease_gone && (call.kind == EtcdCall::kCampaign || call.kind == EtcdCall::kReport)) {
        lease_over("etcd no longer knows its lease");
    } else if (lease_gone && call.kind == EtcdCall::kCommit) {
        round_.on_lease_gone();
    } else {
        failed(call.kind, why);
    }
}

void EtcdElection::failed(EtcdCall::Kind kind, const std::string& why) {
    const bool hopeless = kind == EtcdCall::kSignIn && why.find("authentication failed") != std::string::npos;
    effects_.emplace_back(EtcdTrouble{"etcd at " + settings_.etcd_text + ": " + why, hopeless});
    retries_.on_failure(kind, why, now_);
    cancel({EtcdCall::kWatch});  // the transport goes on to the next member: the watch must, too, or it may be deaf
    looked_ = false;
    if (role_ == Role::kLeft && kind == EtcdCall::kRevoke && retries_.trouble()->failures > 3) {
        to_revoke_.clear();  // it ends by itself
        retries_.end_pause();
    }
}

void EtcdElection::succeeded(EtcdCall::Kind kind) {
    if (kind != EtcdCall::kSignIn) {
        sign_in_.on_accepted();
    }
    if (retries_.on_success(kind, now_)) {
        say(Severity::kInfo, "etcd at " + settings_.etcd_text + " answers again");
    }
}

void EtcdElection::say(Severity severity, std::string text) {
    effects_.emplace_back(Say{severity, {std::move(text)}});
}

void EtcdElection::answer(const std::optional<RoundWritten>& round) {
    if (round) {
        effects_.emplace_back(*round);
    }
}

bool EtcdElection::signed_in() const {
    return settings_.user.empty() || sign_in_.token();
}

std::string EtcdElection::key(const std::string& name) const {
    return "/ddlaunch/" + settings_.job_id + "/" + name;
}

std::string EtcdElection::reports_key() const {
    return key("ended/" + std::to_string(leader_revision_) + "/");
}

std::int64_t EtcdElection::lease_seconds() const {
    return std::max<std::int64_t>(2, std::chrono::ceil<std::chrono::seconds>(settings_.lease_timeout).count());
}

}  // namespace ddl::core
