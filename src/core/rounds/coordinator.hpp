// Forms a job's rounds, one after the other, and ends the job. It is the one writer of membership.
//
// It lives in one agent's process, and agents are its peers, the local one included (PeerId::kLocal). It knows nothing
// of how it was chosen: its Mandate (core/election/mandate.hpp) says until when it may act and gets each round agreed
// on. Pure: step(event, now) -> effects; the owner arms one timer for next_deadline().
//
//    gathering --agreed--> running --failure, growth--> stopping --settled--> gathering;     any --> over
//
//             | gathering            | running                  | stopping                | over
//  -----------+----------------------+--------------------------+-------------------------+-----------------
//  hello      | welcome or refuse    | welcome or refuse        | welcome or refuse       | tell: job over
//  ready      | propose if complete  | plan a growth, or stop   | settle if all are       | -
//  failed     | -                    | stop, or await the cause | note the death          | -
//  finished   | -                    | end with 0 if all have   | -                       | -
//  leaving    | forget, or end       | stop, or end             | forget, or end          | -
//  no retry   | end                  | end                      | end                     | -
//  gone       | forget               | node lost; stop          | node lost; settle if all| ended if none is left
//  local gone | hand over, or end    | stop, or end             | settle, or end          | ended if none is left
//  beat       | lease                | lease                    | lease                   | lease
//  time       | last call; give up   | grow; wait for the       | drop the silent and     | give up on the rest
//             |                      |  silent, then drop them  |  the slow               |
//
// "settle": no worker of the round is left anywhere, so its first cause decides between another round and the end.
// "hand over": the local node leaves, and the mandate names a successor once the round is settled.
// During a planned stop (core/rounds/planned_stop.hpp), "failed" and "gone" do not stop the running round.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

#include "core/election/mandate.hpp"
#include "core/hangs/round_standstill.hpp"
#include "core/rounds/absences.hpp"
#include "core/rounds/admission.hpp"
#include "core/rounds/checkpoint.hpp"
#include "core/rounds/ended_scripts.hpp"
#include "core/rounds/farewell.hpp"
#include "core/rounds/gathering.hpp"
#include "core/rounds/growth.hpp"
#include "core/rounds/job.hpp"
#include "core/rounds/leases.hpp"
#include "core/rounds/ledger.hpp"
#include "core/rounds/overview.hpp"
#include "core/rounds/planned_restart.hpp"
#include "core/rounds/planned_stop.hpp"
#include "core/rounds/proposal.hpp"
#include "core/rounds/round_history.hpp"
#include "core/rounds/settlement.hpp"
#include "core/rounds/silent_nodes.hpp"
#include "core/rounds/stragglers.hpp"

namespace ddl::core {

class Coordinator {
public:
    Coordinator(CoordinatorSettings settings, std::unique_ptr<Mandate> mandate, Instant now);

    [[nodiscard]] std::vector<CoordinatorEffect> step(const CoordinatorEvent& event, Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] LeadsIn standing() const;
    [[nodiscard]] RoundInProgress round_in_progress() const;
    [[nodiscard]] std::optional<Generation> round_without_own_workers() const;  // if such a round is running
    [[nodiscard]] Overview overview(Instant now) const;
    [[nodiscard]] std::optional<PeerId> member_at(const std::string& address) const;  // of the last round
    [[nodiscard]] const std::vector<wire::JobEvent>& news() const {                   // of the last step
        return job_.news;
    }
    [[nodiscard]] const std::optional<Stall>& stall() const {
        return job_.stall;
    }

private:
    struct Running {
        wire::RoundConfig config;
        Growth growth;
        RoundStandstill standstill;
        Checkpoint checkpoint{};
        Stragglers stragglers{};
        PlannedRestart restart{};
        EndedScripts scripts{};
    };
    struct Stopping {
        std::optional<Instant> limit;  // a node that has not ended its workers by then is lost
    };
    using Phase = std::variant<Gathering, Running, Stopping, Farewell, HandedOver>;

    template <class One>
    [[nodiscard]] bool is() const {
        return std::holds_alternative<One>(phase_);
    }
    template <class One>
    [[nodiscard]] One* in() {
        return std::get_if<One>(&phase_);
    }
    [[nodiscard]] bool is_over() const {
        return is<Farewell>() || is<HandedOver>();
    }

    void on_message(PeerId id, const wire::Message& message);
    [[nodiscard]] bool on_round_report(PeerId id, const wire::Message& message);
    void on_hello(PeerId id, const wire::Hello& hello);
    void on_ready(PeerId id, const wire::Ready& ready);
    void note_saving(PeerId id, bool saving);
    void wait_for_teardown(PeerId id);
    void on_beat(PeerId id, const wire::Beat& beat);
    void on_failed(PeerId id, const wire::Failed& failed);
    void on_progress(PeerId id, const wire::RoundProgress& progress);
    void on_leaving(PeerId id, const wire::Leaving& leaving);
    void on_retire(PeerId id, const wire::Retire& word);
    void on_hello_of_leaver(PeerId id, const wire::Hello& hello);
    void on_message_of_leaver(PeerId id, const wire::Message& message);
    void on_unfit(PeerId id, const wire::Leaving& leaving);
    void on_unable(PeerId id, const wire::Unable& unable);
    void on_do_not_retry(PeerId id, const wire::DoNotRetry& verdict);
    void on_gone(PeerId id, const std::string& how);
    void on_resized(int nodes);
    void on_snapshot_needs(const SnapshotNeeds& needs);
    void on_time();

    void turn_away_other_release(PeerId id, const wire::Hello& hello);
    void welcome(PeerId id, const wire::Hello& hello);
    void send_welcome(PeerId id);
    void refuse(PeerId id, const std::string& name, const UserMessage& reason, bool awaited = false);
    void drop(PeerId id, const std::string& why);
    void let_go(PeerId id, wire::StopReason reason, const std::string& why, int signal = 0, bool is_requested = false);
    void note_loss(const Peer& peer, const std::string& why);
    void check_leases();
    [[nodiscard]] bool waits_out_interruption_of(PeerId id) const;
    void drop_unanswering(PeerId id, const std::string& why);

    void advance();
    void gather(Duration pause);
    [[nodiscard]] Proposal draft(Generation generation) const;
    [[nodiscard]] bool has_enough_ready() const;
    [[nodiscard]] bool is_round_of_wrong_size() const;
    [[nodiscard]] bool try_waive_size(const wire::JobOver& verdict, int nodes_left);
    void update_size_waiver(const Proposal& opened);
    void propose_round();
    void withdraw_proposal();
    [[nodiscard]] bool awaits_beats() const;
    void open_round();
    void tell_spare(PeerId id);
    void stop_round(wire::StopReason reason, const std::string& why, bool trace = false, int signal = 0,
                    bool is_requested = false);
    void stop_for_failure(bool trace);
    void on_examined(const JobExamined& examined);
    void stop_for_hang(const wire::Death& hang);
    void stop_without_mandate();
    void settle();
    [[nodiscard]] wire::Notice notice_of(const RestartPolicy::Decision& restart) const;
    void count_loss(const std::optional<wire::Death>& loss);
    void end_if_too_few_can_come();
    void give_up_gathering();
    void hand_over();
    void end_job(wire::JobOver verdict);
    void say_farewell();

    [[nodiscard]] std::string roster_text() const;
    [[nodiscard]] UserMessage progress_message() const;

    Job job_;
    std::unique_ptr<Mandate> mandate_;
    Phase phase_ = Gathering(Instant{});
    std::optional<Proposal> proposal_;  // while gathering: waits for the mandate's agreement
    Settlement settlement_;             // while running or stopping
    PlannedStop planned_stop_;          // likewise
    RoundHistory history_;
    RestartPolicy policy_;
    Ledger ledger_;
    Leases leases_;
    SilentNodes silent_;
    Admission admission_;
    std::unordered_map<std::string, PeerId> members_by_address_;
    Absences absences_;
    std::set<std::string> greeted_;   // names of all nodes that have ever said hello
    std::set<PeerId> saving_;         // by their last beats
    Instant notice_at_{};             // all nodes are told what they wait for
    Instant teardown_heard_until_{};  // the last beat that told of one counts until then
    bool first_gathering_ = false;    // it has join_timeout, even if the hellos tell of earlier rounds
    bool final_round_ = false;        // the last one that was opened
    bool retiring_ = false;           // the local node leaves: hand over instead of opening a round
    bool is_stop_requested_ = false;  // by `ddlaunch stop`
};

}  // namespace ddl::core
