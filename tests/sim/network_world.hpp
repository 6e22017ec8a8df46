// N whole nodes (agent, vote, coordinator) in one thread, joined by a network that can be delayed, cut in one or both
// directions, partitioned and reset; processes that are killed, paused and started again; workers that die or ignore
// signals. Virtual time, one random source.
//
// A connection is what TCP makes of it: in order, without loss or duplicates as long as it stands. While a direction is
// blocked nothing arrives; after healing, what was sent arrives, unless the connection was given up meanwhile. A reset
// loses what is under way, and ends the session, as a proxy's close does; a session that is resumed is one that was
// blocked for a while. A process that is paused keeps its connections and its workers, and finds its events later.
//
// After every event the world checks what must hold (violation()); docs/internals/design.md lists it.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/live/stop_wait.hpp"
#include "core/node.hpp"

namespace ddl::sim {

struct WorldSettings {
    int slots = 3;  // hosts; host 0 owns the endpoint
    int min_nodes = 2;
    int max_nodes = 3;
    int max_restarts = 1000;
    int endpoints = 1;  // the first hosts own one each
    Duration lease = std::chrono::seconds(5);
    Duration interruption{};
    bool takeover = true;
    bool stays = false;  // workers can stay when their round is broken; some don't answer
    bool saves = false;  // workers ask before each step whether to save, and do so
    int node_failure_limit = 0;
    // If this is set, the program has a training, which it resumes this long after the start of a round.
    std::optional<Duration> resumes_after{};
};

class World {
public:
    World(WorldSettings settings, std::uint64_t seed);

    // Faults and repairs.
    void start(int slot);
    void kill(int slot);
    void pause(int slot);
    void resume(int slot);
    void terminate(int slot);  // SIGTERM
    void restart(int slot);    // `ddlaunch restart`, if this node coordinates
    void drain(int slot);
    void stop();                   // `ddlaunch stop` on the coordinator's node
    void block(int from, int to);  // this direction only
    void heal_all();
    void reset_connections(int a, int b);   // both ends notice, in their own time
    void interrupt_sessions(int a, int b);  // the link notices; it is resumed by heal_all()
    void end_worker(int slot, int status);
    void ignore_term(int slot, bool ignores);
    void finish_workers();  // from now on workers end with 0 after a moment
    void finish_workers_of(int slot);

    void run(Duration time);

    [[nodiscard]] bool alive(int slot) const;  // its process exists and has not finished
    [[nodiscard]] bool paused(int slot) const;
    [[nodiscard]] bool works(int slot) const;      // it has running workers
    [[nodiscard]] bool took_part(int slot) const;  // its last workers ended by themselves
    [[nodiscard]] int running_nodes() const;       // of one round
    [[nodiscard]] int running_nodes(const std::vector<int>& among) const;
    // Whether the last round's nodes may go on without the others: enough of its voters are among these.
    [[nodiscard]] bool have_quorum(const std::vector<int>& among) const;
    [[nodiscard]] bool every_rank_runs() const;  // of the round that most nodes run
    [[nodiscard]] int restart_count() const;     // of the round that most nodes run
    [[nodiscard]] int workers_stopped() const {  // told to end, ever
        return workers_stopped_;
    }
    [[nodiscard]] int workers_stopped_unsaved() const {  // told to end before they had saved, ever
        return workers_stopped_unsaved_;
    }
    [[nodiscard]] bool has_paused_workers(int slot) const;
    [[nodiscard]] int coordinators() const;
    [[nodiscard]] std::optional<int> coordinator() const;        // the first of them
    [[nodiscard]] std::optional<int> exit_code(int slot) const;  // of its last process
    // Whether `ddlaunch stop` has reported success. It is unset until the command has its answer.
    [[nodiscard]] std::optional<bool> is_stop_confirmed() const {
        return is_stop_confirmed_;
    }
    // The hosts that held parts of the training, but were out of a round's reach when that round resumed.
    [[nodiscard]] const std::set<int>& missed_holders() const {
        return missed_holders_;
    }
    [[nodiscard]] int holders_that_served() const {  // after they had left
        return holders_that_served_;
    }
    [[nodiscard]] const std::string& violation() const {
        return violation_;
    }
    [[nodiscard]] const std::deque<std::string>& log() const {
        return log_;
    }
    std::mt19937_64& random() {
        return random_;
    }
    int below(int limit) {
        return static_cast<int>(random_() % static_cast<std::uint64_t>(limit));
    }

private:
    struct Worker {
        bool running = false;
        bool stopped = false;
        bool killed = false;
        bool released = false;  // its process lives, but nothing of a round is in it
        bool has_saved = false;
    };
    struct Process {
        std::unique_ptr<core::Node> node;
        std::string incarnation;
        std::uint16_t port = 0;
        bool paused = false;
        bool workers_paused = false;
        bool in_final_round = false;
        bool finished = false;
        bool may_leave = false;
        bool ignores_term = false;
        bool is_signalled = false;
        std::string welcomed_by;                   // the incarnation of its last remote coordinator
        bool retired_before = false;               // the one before it in this slot had left in order
        std::vector<std::function<void()>> inbox;  // what happens when it goes on
        std::vector<Worker> workers;
        Generation generation;
        int life = 0;  // of the job: one that forgot everything begins anew
        Instant resumed_at{};
        Instant leased_at{};  // the coordinator's last word that grants time
        int stores = 0;
        int restarts = 0;                  // that it was told of
        std::map<std::string, int> calls;  // connections by the voter's incarnation; "": the link
        std::map<std::string, std::optional<wire::Contact>> wanted;  // what is to be dialled; none: the endpoints
        std::optional<int> exit_code;
        std::map<std::string, std::uint64_t> dialling;  // key -> token of the latest try
        std::optional<Instant> armed;
        int at_this_instant = 0;
    };
    struct Connection {
        int client = 0;
        int server = 0;
        std::string client_incarnation;
        std::string server_incarnation;
        std::string key;  // of the call; empty: the link
        PeerId peer{};
        bool client_open = true;
        bool server_open = true;
        std::array<Instant, 2> last_arrival{};  // to the server, to the client
    };
    struct Event {
        Instant at;
        std::uint64_t order;
        std::function<void()> happen;
        bool operator<(const Event& other) const {
            return at != other.at ? at > other.at : order > other.order;
        }
    };
    struct Held {
        int from;
        int to;
        std::function<void()> happen;
    };

    void at(Instant when, std::function<void()> happen);
    void deliver(int slot, const std::string& incarnation, const core::NodeEvent& event);
    void when_it_runs(int slot, std::function<void()> happen);
    void step(int slot, const core::NodeEvent& event);
    [[nodiscard]] bool take_control_message(int slot, const core::NodeEvent& event);
    void order_to_leave(int slot, const std::string& request, bool job_stops);
    void take_answer_to_stop();
    void resume_training(int slot, Generation generation);
    void arm(int slot);
    [[nodiscard]] Duration delay();
    void over_network(int from, int to, Instant earliest, std::function<void()> happen);

    void dial(int slot, const std::string& key, std::optional<wire::Contact> contact);
    void hang_up(int slot, const std::string& key);
    void try_to_connect(int slot, const std::string& key, std::uint64_t token, std::size_t target, Duration pause);
    void connect(int slot, const std::string& key, int server);
    [[nodiscard]] std::vector<std::pair<int, std::uint16_t>> targets(int slot, const std::string& key) const;
    void send(int connection, bool to_server, wire::Message message);
    void close(int connection, bool by_client);
    void lose_all_connections(int slot);

    void perform(int slot, const core::PrepareStore& effect);
    void perform(int /*slot*/, const core::CheckHardware& /*effect*/) {  // no node has GPUs here
    }
    void perform(int slot, const core::StartWorkers& effect);
    void perform(int slot, const core::BreakRound& effect);
    void perform(int slot, const core::TakeTraces& effect);
    void perform(int slot, const core::OrderSteps& effect);
    void perform(int slot, const core::SignalWorkers& effect);
    void perform(int slot, const core::PauseWorkers& effect);
    void perform(int slot, const core::LookAtWorker& effect);
    void perform(int slot, const core::LookForSaves& effect);
    void perform(int slot, const core::LookAtStore& effect);
    void perform(int slot, const core::WriteSnapshots& effect);
    void perform(int slot, const core::SweepFamilies& effect);
    void perform(int slot, const core::Say& effect);
    void perform(int slot, const core::Report& effect);
    void perform(int slot, const core::Finish& effect);
    void perform(int slot, const core::ToPort& effect);
    void perform(int slot, const core::DropAtPort& effect);
    void perform(int slot, const core::ToLink& effect);
    void perform(int slot, const core::Dial& effect);
    void perform(int slot, const core::StopDialling& effect);
    void perform(int slot, const core::Call& effect);
    void perform(int slot, const core::HangUp& effect);
    void perform(int slot, const core::SayTo& effect);
    static void perform(int /*slot*/, const core::ExamineJob& /*effect*/) {  // no simulated worker reports steps
    }
    void perform(int slot, const core::MayLeave& effect);
    template <class OfEtcd>  // and CloseStore
    void perform(int /*slot*/, const OfEtcd& /*effect*/) {
    }
    [[nodiscard]] const Process* heir_of_the_job(const wire::RoundConfig& round) const;
    [[nodiscard]] bool stands_in_vain(const std::string& opener, bool all_are_here) const;
    void check_round(int slot, const wire::Assignment& round);
    void check_one_world(int slot, Generation generation, Duration again_in);
    [[nodiscard]] bool anybody_at_an_endpoint() const;
    void check_leases();
    [[nodiscard]] bool runs_unharmed(const Process& process) const;
    void worker_ended(int slot, int local, bool signalled, int status);
    void say(int slot, const std::string& text);
    void violate(const std::string& text);
    void leave_if_done(int slot);

    WorldSettings settings_;
    std::mt19937_64 random_;
    Instant now_{};
    std::uint64_t orders_ = 0;
    std::vector<Event> events_;  // a heap: the next one is in front
    std::vector<Process> processes_;
    std::map<int, Connection> connections_;
    int last_connection_ = 0;
    std::uint32_t last_peer_ = 0;
    std::uint64_t last_token_ = 0;
    int incarnations_ = 0;
    std::set<std::pair<int, int>> blocked_;
    std::deque<Held> held_;
    bool logging_;
    bool finishing_ = false;
    int workers_stopped_ = 0;
    int workers_stopped_unsaved_ = 0;
    core::StopWait stop_wait_;
    std::optional<int> stopped_at_;  // the slot on which the command has run
    std::optional<bool> is_stop_confirmed_;
    std::map<int, std::string> holders_;  // the incarnations in the last round that has resumed
    std::set<int> missed_holders_;
    int holders_that_served_ = 0;
    std::string violation_;
    std::deque<std::string> log_;

    [[nodiscard]] static std::string host_name(int slot) {
        return "h" + std::to_string(slot);
    }

    // What is known of the rounds that have begun.
    struct Round {
        std::string opener;  // the coordinator's incarnation, or where the store is
        int life = 0;        // of the job that it belongs to: two may run apart
        int world_size = 0;
        int restart_count = 0;
        Generation generation;
        std::set<int> ranks;
        std::vector<std::string> voters;  // incarnations; the coordinator first
    };
    std::map<Generation, Round> rounds_;
    // The rounds from before the job last began anew. Their workers may still run, so running_round() looks here too.
    std::map<Generation, Round> earlier_rounds_;
    [[nodiscard]] Round& round_of(Generation generation, const std::string& opener);
    [[nodiscard]] const Round& running_round() const;   // by most nodes
    std::map<std::string, wire::RoundConfig> revised_;  // the last revision of each coordinator
    int life_ = 0;
    std::set<int> begun_anew_;  // lives
};

}  // namespace ddl::sim
