// Who coordinates, decided through etcd v3: one agent's part of the election.
//
// Owned and driven by run::Rendezvous of a job with --rdzv-backend=etcd, beside net::HttpClient, which performs the
// calls. Pure: step(event, now) -> effects; the driver arms a timer for next_deadline(). It never ends a job: an etcd
// that does not answer is tried again and again.
//
// Keys, below /ddlaunch/<job id>/: `leader` exists while somebody leads, bound to that agent's lease; its
// create_revision is the term. `round`, the last round agreed on, is only ever written together with a comparison of
// that revision, so a leader that was replaced cannot open another round. `ended/<term>/<incarnation>` says that an
// agent has seen the leader's connection end; whoever sees more than half of the last round's members there ends the
// leader's lease.
//
//                  | seeking        | following               | leading                     | left
//  ----------------+----------------+-------------------------+-----------------------------+------
//  lease granted   | campaign       | -                       | -                           | -
//  lease ended     | grant anew     | grant anew              | lost; seek with a new lease | -
//  key was created | lead           | lead                    | -                           | -
//  key was there   | follow         | follow, if another      | lost, if not its own        | -
//  key deleted     | campaign       | campaign                | lost; seek with a new lease | -
//  leader gone     | -              | vote; end lease at >1/2 | -                           | -
//  leader reached  | -              | take the vote back      | -                           | -
//  commit round    | refuse         | refuse                  | write it                    | refuse
//  stand down      | leave or wait  | leave or go on          | end the lease; leave or wait| -
//  not signed in   | sign in        | sign in                 | sign in                     | -
//  token refused   | sign in        | sign in                 | sign in                     | sign in
//  call failed     | pause; look    | pause; look again       | pause; look again           | -
//  time            | try again      | keep the lease          | keep the leases; lost when the lease is over | -
//
// "over": the lease's seconds, as etcd granted them, counted from the sending of the last keepalive that was answered.
// Whoever has led and lost never uses that lease again, and asks etcd to end it.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "core/election/http_calls.hpp"
#include "core/election/office_events.hpp"
#include "core/say.hpp"
#include "wire/agent_message.hpp"
#include "wire/etcd.hpp"

namespace ddl::core {

struct EtcdSettings {
    std::string job_id;
    std::string node;
    std::string incarnation;
    Duration lease_timeout{};  // at least 2 s; etcd may grant more
    std::string user;          // empty: no signing in
    std::string password;
    std::string etcd_text;  // "e1:2379,e2:2379", for messages
};

// ---- events: HttpEvent's, and these -----------------------------------------------------------------------------

struct EtcdStart {
    std::string address;           // of this agent's port for others; empty: its end of the connection to etcd
    std::string fallback_address;  // when that end is a loopback address
    std::uint16_t port = 0;
};
struct LeaderReached {};  // the session with the leader that is followed is up
struct EtcdTime {};
using EtcdEvent = std::variant<EtcdStart, HttpReply, HttpFailed, StreamLine, LeaderReached, LeaderGone, CommitRound,
                               StandDown, EtcdTime>;

// ---- effects ----------------------------------------------------------------------------------------------------

struct EtcdTrouble {
    std::string why;
    bool hopeless = false;  // it does not accept the user's name and password

    friend bool operator==(const EtcdTrouble&, const EtcdTrouble&) = default;
};
using EtcdEffect = std::variant<HttpCall, CancelCall, WonElection, MayLeadUntil, FollowLeader, LeadLost, RoundWritten,
                                EtcdTrouble, Say>;

class EtcdElection {
public:
    explicit EtcdElection(EtcdSettings settings);

    [[nodiscard]] std::vector<EtcdEffect> step(const EtcdEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

    // Until when this agent may act as the leader; nullopt when it does not lead.
    [[nodiscard]] std::optional<Instant> lead_until() const;
    // After StandDown{leaving}: nothing is left to be told to etcd.
    [[nodiscard]] bool idle() const;

private:
    enum class Role : std::uint8_t { kOff, kSeeking, kFollowing, kLeading, kLeft };
    // At most one call of each kind is under way.
    enum class Kind : std::uint8_t {
        kSignIn,
        kGrant,
        kKeep,
        kCampaign,
        kRead,
        kWatch,
        kVote,
        kRevoke,
        kGrantRound,
        kKeepRound,
        kCommit,
        kKinds
    };
    struct Pending {
        CallId id{};
        Instant sent_at{};
        std::uint64_t sign_in = 0;  // number of the one whose token it has
        bool vote = false;          // kVote: given, not taken back
        Generation generation;      // kCommit
    };
    struct Lease {
        std::int64_t id = 0;
        Instant until{};
        Instant keep_at{};
    };

    void on(const EtcdStart& event);
    void on(const HttpReply& event);
    void on(const HttpFailed& event);
    void on(const StreamLine& event);
    void on(const LeaderReached& event);
    void on(const LeaderGone& event);
    void on(const CommitRound& event);
    void on(const StandDown& event);
    void on(const EtcdTime& event);

    // Roles.
    Result<void> win(std::int64_t revision, const wire::EtcdFound& round, std::optional<std::int64_t> votes);
    void follow(const wire::EtcdKeyValue& leader);
    void key_changed(const wire::EtcdChange& change);
    void lease_over(const std::string& why);
    void lose(const std::string& why);
    void refuse_commit();
    void check_lease();

    // Calls (etcd_election_calls.cpp): what should be under way is, as soon as it can be.
    void pump();
    void pump_lead();
    void pump_vote();
    void revoke(std::int64_t lease);
    void campaign();
    void commit();
    void send(Kind kind, const char* path, std::string body);
    void cancel(Kind kind);
    [[nodiscard]] std::optional<Pending>& slot(Kind kind) {
        return pending_[static_cast<std::size_t>(kind)];
    }
    [[nodiscard]] const std::optional<Pending>& slot(Kind kind) const {
        return pending_[static_cast<std::size_t>(kind)];
    }
    [[nodiscard]] std::optional<Kind> kind_of(CallId id) const;

    // What their replies say, or why one cannot be understood (etcd_election_replies.cpp).
    Result<void> replied(Kind kind, const Pending& call, const HttpReply& reply);
    Result<void> granted(const Pending& call, const HttpReply& reply);
    Result<void> kept(const Pending& call, const std::string& body);
    Result<void> campaigned(const std::string& body);
    Result<void> read(const std::string& body);
    Result<void> voted(const Pending& call, const std::string& body);
    Result<void> round_granted(const Pending& call, const std::string& body);
    Result<void> round_kept(const Pending& call, const std::string& body);
    Result<void> committed(const Pending& call, const std::string& body);
    void refused(Kind kind, const Pending& call, const HttpReply& reply);
    [[nodiscard]] Result<void> look_at(std::int64_t revision);

    // Trouble: pauses, and what people are told.
    void failed(Kind kind, const std::string& why);
    void succeeded(Kind kind);
    void stop_watching();
    [[nodiscard]] bool signed_in() const;
    void sign_in_again(const Pending& call);
    void say(Severity severity, std::string text);

    [[nodiscard]] std::string key(const std::string& name) const;
    [[nodiscard]] std::string votes_key() const;  // about the leader that this agent knows
    [[nodiscard]] std::int64_t lease_seconds() const;

    EtcdSettings settings_;
    Role role_ = Role::kOff;
    Instant now_{};
    std::uint64_t calls_ = 0;
    std::array<std::optional<Pending>, static_cast<std::size_t>(Kind::kKinds)> pending_;

    EtcdStart start_;
    std::string address_;
    std::string token_;
    std::uint64_t sign_ins_ = 0;
    bool token_good_ = false;     // it was accepted once
    bool no_signing_in_ = false;  // etcd has it turned off
    std::optional<Lease> lease_;
    Duration lease_length_{};
    std::vector<std::int64_t> to_revoke_;

    bool looked_ = false;               // `leader` is known, up to what the watch will say
    std::int64_t revision_ = 0;         // of the store when it was last seen
    std::int64_t leader_revision_ = 0;  // of `leader`: this agent's own while it leads
    std::int64_t leader_lease_ = 0;
    std::optional<Instant> hold_until_;   // no candidacy before
    bool lapsed_ = false;                 // its last lease, for want of answers
    std::optional<Instant> returned_at_;  // the next one was granted

    int members_ = 0;  // of the last round; 0: no vote to give
    bool voted_ = false;

    std::optional<RoundRecord> record_;
    bool record_written_ = false;
    bool answer_due_ = false;
    std::optional<Lease> round_lease_;

    std::optional<Kind> trouble_;
    std::string trouble_text_;
    Instant trouble_at_{};  // last
    int failures_ = 0;
    bool complained_ = false;
    std::optional<Instant> retry_at_;
    std::optional<Instant> complain_at_;
    std::vector<EtcdEffect> effects_;
};

}  // namespace ddl::core
