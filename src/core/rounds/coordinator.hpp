// The one writer of membership: rounds, their order, their end, and the end of the job.
//
// Lives in the agent that owns the rendezvous endpoint. Agents are its peers, the agent of its own process included
// (PeerId::kLocal, over no socket). Pure: step(event, now) -> effects; the driver arms one timer for next_deadline().
// It never reads a clock or a socket and knows nothing of processes.
//
//             | gathering            | running                  | stopping                | over
//  -----------+----------------------+--------------------------+-------------------------+-----------------
//  hello      | welcome or refuse    | welcome or refuse        | welcome or refuse       | tell: job over
//  ready      | note; open if enough | plan a growth, or stop   | note; settle if all     | -
//  failed     | -                    | note death; stop round,  | note death              | -
//             |                      |  or await its cause      |                         |
//  first_exit | -                    | freeze membership        | -                       | -
//  finished   | -                    | success if all           | -                       | -
//  silent     | -                    | stop round if all are    | -                       | -
//  unable     | say; end if too few  | its node's loss says why | likewise                | -
//  still runs | -                    | say who is waited for    | -                       | -
//  quiet      | -                    | say once for all         | -                       | -
//  store used | -                    | say who did not          | -                       | -
//  leaving    | forget or end        | stop round or end        | forget or end           | -
//  in vain    | end                  | end                      | end                     | -
//  gone       | forget               | node lost; stop round    | node lost; settle if all| forget; ended if none
//  local gone | end, or hand over    | end, or stop; hand over  | end, or settle; hand over| ended if none
//  accepted   | agree on the round   | -                        | -                       | -
//  checkpoint | -                    | stop round for a growth  | -                       | -
//  wish       | -                    | seek a common step       | -                       | -
//  steps      | -                    | agree on one             | -                       | -
//  beat       | lease                | lease                    | lease                   | lease
//  time       | notice; open; expire | stop round for a growth, | notice; give up         | give up on the rest
//             |  evict the silent    |  a lost quorum, or a     |  evict                  |
//             |                      |  failure; evict          |                         |
//
// A hello of an agent that has a session already (its link broke and this end has not noticed) ends the older session
// first. A hello that knows later rounds than this coordinator comes from before its restart: numbers, places and the
// restart count go on from there.
// A round is proposed to the last round's voters first, and opened when enough of them have agreed
// (core/election/quorum.hpp). A node that its own worker holds for unfit leaves like a lost one, and is refused from
// then on. "ended": a job that was so short that some of the nodes that a scheduler has started were not here yet stays
// over for a moment: they are told its end, instead of waiting for it to begin. Likewise a coordinator that was elected
// only to find that no restart is left waits for the others, who are looking for it: they hear the end from it, or from
// nobody. "hand over": the local node was told to stop, or cannot end its workers, and the job can go on: once the
// others' have ended, the first of the voters that is here is made coordinator, and this one leaves. "settle": every
// member is ready or gone (a leaving one: gone), so no old worker is left and all deaths are known: the first cause
// decides between another round and the end. Only then do agents hear an exit code: all hear the same one.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.hpp"
#include "base/one_of.hpp"
#include "base/time.hpp"
#include "core/election/quorum.hpp"
#include "core/election/round_record.hpp"
#include "core/rounds/placement.hpp"
#include "core/rounds/restart_policy.hpp"
#include "core/rounds/step_agreement.hpp"
#include "core/say.hpp"
#include "plan/launch_plan.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct CoordinatorSettings {
    wire::JobTerms terms;         // job_id is set: typed, or made by the driver
    std::string endpoint_host;    // as typed: MASTER_ADDR while the owner is rank 0
    std::string endpoint_text;    // "h0:29400", for messages
    std::string local_name;       // this node, for messages
    std::string line_for_others;  // what to type there, said while nobody has come
    Term term = 0;
    Duration join_timeout{};
    Duration last_call_timeout{};
    Duration rejoin_timeout{};
    Duration farewell_timeout{};  // how long agents may take to end a round's workers, or to leave at the end
    RestartRules restart_rules;
    Duration restart_grace{};  // part of how long survivors may take to come after a takeover
    plan::ScaleUp scale_up = plan::ScaleUp::kNow;
    Duration scale_up_deadline{};
    int announced_nodes = 0;                // that a scheduler has started; 0: not known
    std::vector<std::string> node_names{};  // of those; empty: not known
    wire::Contact self;                     // this agent, as other agents reach it
    bool authority_outside = false;  // an election elsewhere (etcd) says until when it may act, and agrees on rounds
    std::optional<Instant> authority_until;
    bool former_may_come = false;  // as a node: it has not died, but could not keep its office
    // After each other, where nobody can still run the last round; 0: they are awaited for a lease, as they may.
    Duration survivors_come_within{};
    // Of a coordinator that took over: the last round agreed on, and a later one that may be.
    std::vector<wire::RoundConfig> last;
    bool job_runs_elsewhere = false;            // as far as this node knows: it begins none of its own below MAX
    std::optional<wire::Contact> last_elected;  // likewise, of an owner: who may still coordinate it
    bool gave_way = false;                      // to that job: the rounds that this process has opened were beside it
    std::string handed_over_by;   // the incarnation of the one before: it left in order, with its vote for this one
    std::set<std::string> votes;  // of others that had left in order
    int agents = 0;               // that the one before had when it handed over
    bool former_excused = false;  // the one before was leaving, or was stopped as this process was: no failure
};

struct PeerArrived {
    PeerId peer{};
    std::string address;       // its end of the connection, numeric; empty for the local agent
    std::string reached_at{};  // how others know this host, if not by the endpoint
};
struct PeerSaid {
    PeerId peer{};
    wire::Message message;
};
struct PeerGone {  // also of PeerId::kLocal, when the local agent finishes: the job cannot outlive its coordinator
    PeerId peer{};
    std::string why;
};
struct AuthorityUntil {  // with authority_outside
    Instant until{};
};
struct RoundAgreed {  // with authority_outside: answers AgreeOnRound
    Generation generation;
    bool agreed = false;
};
struct VoterEnded {  // nobody listens at its port any more: its process has ended, and its workers with it
    std::string incarnation;
};
struct TimePassed {};
struct CoordinatorEvent : OneOf<PeerArrived, PeerSaid, PeerGone, AuthorityUntil, RoundAgreed, VoterEnded, TimePassed> {
    using OneOf::OneOf;
    CoordinatorEvent() = default;
    CoordinatorEvent(const CoordinatorEvent&);
    CoordinatorEvent(CoordinatorEvent&&) noexcept;
    CoordinatorEvent& operator=(const CoordinatorEvent&);
    CoordinatorEvent& operator=(CoordinatorEvent&&) noexcept;
    ~CoordinatorEvent();
};

struct SendTo {
    PeerId peer{};
    wire::Message message;
};
struct DropPeer {
    PeerId peer{};
};
// The job is over and every remote agent has left or was given up: the process may end.
struct CoordinationEnded {};
struct AgreeOnRound {  // with authority_outside
    RoundRecord record;
};
struct TermLost {  // a voter follows a later coordinator: this one must end
    Term promised = 0;
    bool opened = false;  // that one has opened a round
};
struct HandedOver {};  // the coordinator's office has been given away; every remote agent has been dropped
struct CoordinatorEffect : OneOf<SendTo, DropPeer, Say, CoordinationEnded, AgreeOnRound, TermLost, HandedOver> {
    using OneOf::OneOf;
    CoordinatorEffect() = default;
    CoordinatorEffect(const CoordinatorEffect&);
    CoordinatorEffect(CoordinatorEffect&&) noexcept;
    CoordinatorEffect& operator=(const CoordinatorEffect&);
    CoordinatorEffect& operator=(CoordinatorEffect&&) noexcept;
    ~CoordinatorEffect();
};

class Coordinator {
public:
    Coordinator(CoordinatorSettings settings, Instant now);

    [[nodiscard]] std::vector<CoordinatorEffect> step(const CoordinatorEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] Term term() const {
        return generation_.term;
    }
    [[nodiscard]] bool has_opened() const {  // a round
        return generation_.counter > 0;
    }

private:
    enum class Phase : std::uint8_t { kGathering, kRunning, kStopping, kOver };

    struct Peer {
        std::string address;
        std::optional<wire::Hello> hello;  // empty until welcomed
        bool ready = false;                // could take part in a round
        std::uint16_t store_port = 0;
        std::optional<int> kept;    // the lowest local rank whose worker has stayed
        std::optional<int> member;  // group rank in the current round, while it takes part
        int survivor_of = -1;       // group rank in the last round it took part in as this process
        bool finished = false;      // all its ranks of the current round exited 0
        bool leaving = false;
        bool has_left = false;                        // nothing runs there any more, and its vote is this coordinator's
        std::optional<Instant> silent_since;          // no worker of it has written anything from then on ...
        Instant silent_until{};                       // ... until then, at the least
        Instant heard_at{};                           // its last word; it is silent from then on
        std::string why_unable{};                     // why its launcher is about to end
        std::optional<wire::StillRunning> running{};  // its answer to the last WhoRuns
        std::uint64_t beat = 0;                       // number of its last beat
        Instant lease_sent_at{};                      // when that was answered
    };

    // A round that waits for its voters' agreement.
    struct Proposal {
        wire::RoundConfig config;
        std::vector<Candidate> order;
        std::set<std::string> agreeing;  // incarnations
        bool agreed = false;             // with authority_outside
        Instant sent_at{};
    };

    void on(const PeerArrived& event);
    void on(const PeerSaid& event);
    void on(const PeerGone& event);
    void on(const AuthorityUntil& event);
    void on(const RoundAgreed& event);
    void on(const VoterEnded& event);
    void on(const TimePassed& event);

    void heard(PeerId id, Peer& peer, const wire::Hello& hello);
    void heard(PeerId id, Peer& peer, const wire::Ready& ready);
    void heard(PeerId id, Peer& peer, const wire::Failed& failed);
    void heard(PeerId id, Peer& peer, const wire::FirstExit& exit);
    void heard(PeerId id, Peer& peer, const wire::Finished& finished);
    void heard(PeerId id, Peer& peer, const wire::Leaving& leaving);
    void heard(PeerId id, Peer& peer, const wire::InVain& in_vain);
    void heard(PeerId id, Peer& peer, const wire::Beat& beat);
    void heard(PeerId id, Peer& peer, const wire::Accepted& accepted);
    void heard(PeerId id, Peer& peer, const wire::CheckpointDone& done);
    void heard(PeerId id, Peer& peer, const wire::CheckpointWish& wish);
    void heard(PeerId id, Peer& peer, const wire::StepReport& report);
    void heard(PeerId id, Peer& peer, const wire::Silent& silent);
    void heard(PeerId id, Peer& peer, const wire::Retire& retire);
    void heard(PeerId id, Peer& peer, const wire::Unable& unable);
    void heard(PeerId id, Peer& peer, const wire::StillRunning& running);
    void heard(PeerId id, Peer& peer, const wire::StoreClients& clients);
    void heard(PeerId id, Peer& peer, const wire::Quiet& quiet);
    template <class Other>
    void heard(PeerId id, Peer& peer, const Other& message);  // coordinator's own messages: a confused peer

    [[nodiscard]] std::string objection(const wire::Hello& hello) const;
    [[nodiscard]] std::string of_another_job(const wire::Hello& hello, const wire::ProgramFacts& own) const;
    void refuse(PeerId id, const std::string& name, const std::string& reason, bool awaited = false);
    void note_shared_rank(PeerId id, const wire::Hello& hello);
    void note_other_command(const wire::Hello& hello);
    void replace_older_session(PeerId id, const wire::Hello& hello);
    void adopt(Peer& peer, const wire::Hello& hello);
    void lose(const Peer& peer, const std::string& why);
    void exclude(PeerId id, Peer& peer, const std::string& why);
    [[nodiscard]] bool missed_the_last(const wire::Hello& hello) const;
    void judge_former();
    [[nodiscard]] bool judge_absent_former();
    [[nodiscard]] bool judge(const std::vector<wire::Death>& deaths, Duration round_age, Instant at);
    void tell_newcomer(PeerId id, const Peer& peer);

    // Rounds (coordinator_rounds.cpp).
    void gather(Duration limit);
    void open_if_possible();
    [[nodiscard]] Duration last_call() const;
    [[nodiscard]] bool waits_for_the_rest() const;
    [[nodiscard]] bool starts_afresh() const;  // it owns the endpoint, and has opened no round yet
    void propose_round();
    void open_round();
    void plan_growth(const Peer& peer);
    [[nodiscard]] bool may_grow(const Peer& peer) const;
    void note_death(wire::Death death);
    void stop_round(wire::StopReason reason, const std::string& why, bool trace = false);
    void stop_for_failure(bool trace);
    [[nodiscard]] bool all_have_died() const;  // of this round's workers
    void send_stop(const wire::Stop& stop);
    void look_for_end();
    void give_up_stragglers();
    void settle_if_all_ready();
    [[nodiscard]] std::string node_of(int rank) const;
    void settle();
    void finish_if_all_done();
    void end_job(wire::JobOver over);
    void end_if_deserted();
    void expire_gathering();
    [[nodiscard]] wire::Assignment complete(wire::Assignment assignment, const std::vector<Candidate>& order) const;
    [[nodiscard]] std::string master_address(const Candidate& first) const;
    [[nodiscard]] std::string seen_by_all(const std::string& address) const;
    [[nodiscard]] std::vector<std::string> store_clients(const std::vector<Candidate>& order) const;
    [[nodiscard]] std::vector<Candidate> candidates() const;

    // A checkpoint of all ranks (coordinator_checkpoint.cpp).
    void seek_checkpoint(Instant until);
    void tell_steps();
    void checkpoint_over(bool written);
    void checkpoint_time();
    void forget_checkpoint();
    void tell_members(const wire::StepOrder& order);

    // Leases, quorum and the office itself (coordinator_leases.cpp).
    void start_leases();
    void notice_own_absence();
    void lease_tick();
    void evict_silent();
    [[nodiscard]] Duration lease_limit(PeerId id) const;
    [[nodiscard]] std::optional<Instant> authority_until() const;
    [[nodiscard]] bool has_authority() const;
    [[nodiscard]] bool out_of_leases() const;
    void stop_for_want_of_authority();
    void open_if_agreed();
    void adopt_authority(const wire::Hello& hello);
    [[nodiscard]] wire::RoundConfig config_of(const std::vector<Candidate>& order) const;
    [[nodiscard]] wire::Contact contact_of(const Candidate& candidate) const;
    [[nodiscard]] wire::Death loss_of_former() const;
    void ask_voters();
    void withdraw_proposal();
    void inherit_if_all_are_back();
    [[nodiscard]] bool is_back(const wire::Contact& voter, const wire::RoundConfig& round) const;
    void local_gone(const Peer& local, const std::string& why);
    [[nodiscard]] std::vector<wire::Contact> successors() const;
    [[nodiscard]] PeerId successor() const;  // kLocal: there is none
    void hand_over();

    // Who is here (coordinator_roster.cpp).
    [[nodiscard]] int count_ready() const;
    [[nodiscard]] int count_present() const;  // welcomed and not leaving
    [[nodiscard]] bool survivors_missing() const;
    [[nodiscard]] bool may_run_elsewhere(const wire::RoundConfig& round, const std::set<std::string>& here,
                                         const std::set<std::string>& survivors) const;
    [[nodiscard]] bool all_survivors_came() const;  // at some time
    [[nodiscard]] int members_running() const;
    [[nodiscard]] std::string missing_text(int here) const;
    [[nodiscard]] std::string why_missing(const std::vector<std::string>& names) const;
    [[nodiscard]] bool is_here(const std::string& name) const;
    [[nodiscard]] std::string name_of(const Peer& peer) const;  // with its address where others have the same name
    [[nodiscard]] std::string names_of(const std::vector<const Peer*>& peers) const;
    [[nodiscard]] std::string count_text() const;
    [[nodiscard]] std::string roster_text() const;
    [[nodiscard]] std::string progress_text() const;  // what is being waited for
    void send_notice(const std::string& text, bool warning = false);

    // What is said of a round that does not get on (coordinator_waiting.cpp).
    void note_unable(const std::string& name, const std::string& how, int exit_code);
    void end_if_too_few_can_come();
    void expect_the_rest();
    void ask_who_runs();
    void name_the_rest();
    void name_the_quiet();
    void compare_programs(const std::vector<Candidate>& order);
    void waiting_time();
    void forget_waiting();

    void send(PeerId peer, wire::Message message);
    void say(Severity severity, std::string text);

    CoordinatorSettings settings_;
    Phase phase_ = Phase::kGathering;
    Instant now_{};
    std::map<PeerId, Peer> peers_;
    Generation generation_;           // of this coordinator's current or last round; counter 0 before its first
    std::uint32_t last_counter_ = 0;  // of the job's last round, an earlier coordinator's included; 0: never started
    Generation last_run_;             // the last round that any agent here has taken part in
    Term latest_elected_ = 0;         // term that the agents here know of
    Quorum quorum_;
    std::optional<Proposal> proposal_;
    wire::RoundConfig quorum_config_;         // of the current or last round of this coordinator
    std::optional<Instant> authority_until_;  // with authority_outside
    Instant excused_until_{};                 // whoever leaves has only found this process silent
    int expected_ = 0;                        // survivors that may come after a takeover
    std::set<std::string> came_;              // incarnations of those that have
    std::set<std::string> ended_voters_;      // incarnations of those that cannot
    int size_ = 0;                            // nodes of the job's largest round: fewer leave a hole
    Instant came_at_{};                       // the last node that got ready
    bool retiring_ = false;
    std::vector<FormerPlace> places_;           // of the current or last round, by group rank
    std::vector<DatedDeath> deaths_;            // of the current round
    std::vector<wire::Trace> traces_;           // likewise, if it hung
    std::map<std::string, std::string> unfit_;  // nodes by name, and why
    wire::StopReason stop_reason_ = wire::StopReason::kFailure;
    RestartPolicy policy_;
    Instant opened_at_{};         // the current or last round
    bool former_judged_ = false;  // the loss of the coordinator before this one has been counted, or is no failure
    bool frozen_ = false;         // a worker of this round has exited 0: no growth
    std::optional<wire::JobOver> over_;
    std::optional<Instant> gathering_until_;
    std::optional<Instant> hold_until_;  // no round before, after failures in a row or a handover
    std::optional<Instant> last_call_since_;
    std::optional<Instant> last_call_until_;
    bool last_call_over_ = false;
    std::optional<Instant> next_notice_;
    bool shared_rank_noted_ = false;
    std::optional<Instant> growth_at_;
    std::optional<Instant> growth_limit_;
    std::optional<StepAgreement> steps_;       // in this round; once agreed until all have passed it
    std::optional<Instant> checkpoint_until_;  // what waits for it happens then
    std::optional<Instant> ask_again_at_;      // workers that did not ask yet may do so later
    std::optional<Instant> farewell_until_;
    std::set<std::string> greeted_;            // nodes that have ever said hello
    std::optional<Instant> latecomers_until_;  // those that have not may still come
    std::optional<Instant> survivors_until_;   // over before its first round: they are on their way, and will be told
    std::optional<Instant> stopping_until_;
    std::optional<Instant> cause_until_;      // ranks have lost a peer, which has not said yet what it ends of
    Instant stopped_at_{};                    // the last round
    bool last_ = false;                       // no other follows, whatever the first cause was
    std::optional<Instant> look_for_end_at_;  // once the first cause is known
    std::optional<Instant> lease_tick_;
    struct Absence {
        std::string how;  // "its launcher ended with 2: no such file"
        int exit_code = 0;
        bool ended = false;  // nobody will come from there, unless somebody starts it again
    };
    std::map<std::string, Absence> absent_;  // nodes that cannot take part, or have left before there was a round
    int refusals_ = 0;                       // that were said
    std::optional<Instant> too_few_at_;
    std::optional<Instant> ask_who_runs_at_;
    std::optional<Instant> name_the_rest_at_;
    Duration next_question_{};
    Instant last_success_{};  // of a node of this round
    std::set<PeerId> quiet_;
    std::optional<Instant> name_the_quiet_at_;
    bool quiet_named_ = false;
    Instant quiet_since_{};
    Duration usual_silence_{};
    std::string compared_;  // what was said of programs that differ
    bool ended_ = false;
    std::vector<CoordinatorEffect> effects_;
};

}  // namespace ddl::core
