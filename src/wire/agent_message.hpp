// The messages between agents and the coordinator, and their bytes.
//
// A session opens with a handshake; then each message is a u32 little-endian length and that many bytes of JSON
// {"type": …, …}. Unknown fields are ignored, unknown types are an error. Pure: bytes in, values out. Produced and
// consumed by core; net moves the bytes. Limits below hold for both directions.
//
// A message with a member `release` may come from another release (wire/release.hpp). The reader looks at that member
// first. If it differs, a field that is missing or unreadable keeps its default, so that core can name the sender.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.hpp"
#include "base/job_settings.hpp"
#include "base/message.hpp"
#include "base/one_of.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "wire/death.hpp"
#include "wire/job_record.hpp"
#include "wire/release.hpp"

namespace ddl::wire {

inline constexpr std::array<std::uint8_t, 4> kSessionMagic = {0xDD, 0x4C, 0x41,
                                                              0x01};  // Only for an agent's Unix socket.
inline constexpr std::size_t kMaxMessageBytes = 256 * 1024;
inline constexpr std::size_t kMaxStderrTailLines = 20;
inline constexpr std::size_t kMaxLineBytes = 2048;
inline constexpr std::size_t kMaxAddresses = 64;
inline constexpr std::size_t kMaxVoters = 7;
inline constexpr std::size_t kMaxRestartAges = 100;
inline constexpr std::size_t kMaxComparedWords = 256;
inline constexpr std::size_t kMaxProcessesNamed = 8;

// Which job a node belongs to, and its settings. `*_typed` tells a typed value from a default.
struct JobConfig : JobSettings {
    std::string job_id{};
    bool job_id_typed = false;
    int min_nodes = 1;
    int max_nodes = 1;
    std::string backend{};            // "c10d" | "static" | "etcd"
    std::string command_digest{};     // of program and arguments
    bool nodes_are_replaced = false;  // they are pods: a new one comes for each that ends
    std::string endpoint_name{};      // of pods: the first label of the endpoint's host, if that is a name

    void adopt(const JobSettings& settings) {
        JobSettings::operator=(settings);
    }
    // A stale DNS answer can lead to a pod of another job. Without ids, only the endpoint's name tells the jobs apart.
    [[nodiscard]] bool has_another_endpoint_than(const JobConfig& other) const {
        return job_id != other.job_id && !endpoint_name.empty() && !other.endpoint_name.empty() &&
               endpoint_name != other.endpoint_name;
    }
    // Ids that nobody typed differ from process to process.
    [[nodiscard]] bool names_the_job_of(const JobConfig& other) const {
        return (job_id == other.job_id ||
                (!job_id_typed && !other.job_id_typed && !has_another_endpoint_than(other))) &&
               command_digest == other.command_digest;
    }
    friend bool operator==(const JobConfig&, const JobConfig&) = default;
};

// What a node runs, to be compared: another job's program, other arguments, an old copy.
struct ProgramFacts {
    std::string name;                  // without folders
    std::vector<std::uint32_t> words;  // digests of its arguments: they tell which differs, but not what it says
    std::string digest;                // of the file's contents; empty: it is no file, or a large one
    std::int64_t bytes = 0;            // 0: it is no file
    std::int64_t modified = 0;         // seconds since 1970

    friend bool operator==(const ProgramFacts&, const ProgramFacts&) = default;
};

// One agent as it describes itself.
struct NodeFacts {
    std::string name;
    std::string incarnation;  // fresh for every agent process
    int workers = 1;
    std::string role = "default";
    std::optional<int> requested_rank;
    std::optional<int> scheduler_order;  // e.g. SLURM_NODEID
    std::string switches;                // above the node, from the top, "core.leaf7"; empty: not known
    std::string announced_address;       // --local-addr, or empty
    std::string connection_address;      // own end of the connection to the coordinator, numeric
    std::vector<std::string> addresses;  // all interface addresses, numeric
    std::uint16_t hub_port = 0;          // where other agents reach this one; 0: nowhere
    bool candidate = false;              // it owns one of several endpoints: it takes over before others
    ProgramFacts program;
    bool has_check = false;  // --node-check

    friend bool operator==(const NodeFacts&, const NodeFacts&) = default;
};

// Where to reach an agent.
struct Contact {
    std::string name;
    std::string incarnation;
    std::string address;  // numeric, or a name as typed
    std::uint16_t port = 0;

    friend bool operator==(const Contact&, const Contact&) = default;
};

using RoundVersion = std::pair<Generation, int>;  // a round and its revision

// What all must agree on before a round may begin: who may decide about the next one.
struct RoundConfig {
    Generation generation;        // {0,0}: none
    std::vector<Contact> voters;  // the coordinator first, at most kMaxVoters
    int nodes = 0;                // that take part in the round
    int largest_round = 0;        // of the job so far, in nodes: a job that does not grow still fills up to it
    // The incarnation that opened the job's first round. Numbers of rounds with different origins cannot be compared.
    std::string origin{};
    // No round can follow the loss of one of its nodes, so its workers need no lease.
    bool is_final = false;
    int revision = 0;  // rises when the voters change after the round has opened

    [[nodiscard]] RoundVersion version() const {
        return {generation, revision};
    }
    [[nodiscard]] bool was_opened_by(const Contact& agent) const {
        return !voters.empty() && voters.front().incarnation == agent.incarnation;
    }
    friend bool operator==(const RoundConfig&, const RoundConfig&) = default;
};

// ---- agent -> coordinator -------------------------------------------------------------------------------------

struct Hello {
    std::string release = own_release();
    JobConfig terms;
    NodeFacts node;
    Generation last;                     // the last round this agent took part in; {0,0} for a newcomer
    int last_group_rank = -1;            // its place in that round
    int restart_count = 0;               // the job's, as this agent knows it
    std::vector<Duration> restart_ages;  // of the failures that a budget per time window still counts
    RoundConfig config;                  // the last one it knows to be agreed on
    std::vector<RoundConfig> accepted;   // later ones that may be, the oldest first
    Term promised = 0;                   // it follows no coordinator of an earlier term
    Term followed = 0;                   // the latest term of a coordinator that it was told of
    bool handed_over = false;            // the coordinator of that round has left in order
    std::optional<JobRecord> record{};   // unset: it knows of no round
    bool has_left = false;               // it takes part in no more rounds, and only stays as Retire::stays says

    [[nodiscard]] Generation latest() const {
        return accepted.empty() ? config.generation : accepted.back().generation;
    }
    [[nodiscard]] bool knows_a_round() const {  // as a member or as a spare
        return last.counter > 0 || latest().counter > 0;
    }
    friend bool operator==(const Hello&, const Hello&) = default;
};

// No worker of any round runs on this node and it can take part in a new one. Follows Hello's Welcome, and every Stop.
struct Ready {
    Generation ended;              // the round that was stopped; {0,0} the first time
    std::uint16_t store_port = 0;  // where this node would serve the next round's worker store
    std::vector<Death> deaths;     // all own deaths of that round; `age` dates also those that Failed has told
    std::vector<int> kept;         // local ranks whose processes have stayed and wait for their place, oldest first
    std::vector<Trace> traces{};   // of that round, if it hung
    int kept_rounds = 0;           // the rounds in a row that the first of `kept` was in before that one
    HardwareFault hardware{};      // a spare says Ready again when this changes

    friend bool operator==(const Ready&, const Ready&) = default;
};

struct Failed {
    Generation generation;
    Death death;

    friend bool operator==(const Failed&, const Failed&) = default;
};

// The first local worker exited 0: membership is frozen from here on.
struct FirstExit {
    Generation generation;

    friend bool operator==(const FirstExit&, const FirstExit&) = default;
};

// Every local worker exited 0, or this node has done its part of a planned stop (AdvanceSignal).
struct Finished {
    Generation generation;

    friend bool operator==(const Finished&, const Finished&) = default;
};

// Says that this agent lives, and asks for a lease. Numbered from 1 in each session; number n+1 also says that lease n
// has arrived.
struct Beat {
    std::uint64_t number = 0;
    bool saving = false;        // its workers are being ended, have grace left, and may be using it
    bool tearing_down = false;  // it waits for dying workers or their GPU memory, within its own teardown timeout

    friend bool operator==(const Beat&, const Beat&) = default;
};

// Answers Propose. Who accepts votes for nobody else until the lease timeout has passed.
struct Accepted {
    Generation generation;
    bool agreed = false;
    Term promised = 0;  // why not, if larger than the term proposed
    int revision = 0;

    friend bool operator==(const Accepted&, const Accepted&) = default;
};

// A worker of this node says that a checkpoint has just been written: a good moment for a change of membership.
struct CheckpointDone {
    Generation generation;

    friend bool operator==(const CheckpointDone&, const CheckpointDone&) = default;
};

// No worker of this node has written anything for --hang-timeout. Repeated as long as that is so.
struct Silent {
    Generation generation;
    Duration lasted{};

    friend bool operator==(const Silent&, const Silent&) = default;
};

// This node was told to stop: by a signal, or because a worker or --node-check found it faulty.
struct Leaving {
    int signal = 0;
    std::string unfit;         // why; empty: a signal it was
    bool by_hardware = false;  // `unfit` is a fault that this pod has found after a failure
    std::string request{};     // the `ddlaunch stop` or `drain` that `signal` stands for, with who asked
    bool job_stops = false;    // `request` is a stop, so no other round may follow
    // The node's workers have all finished, and it waits for the job's verdict. If none comes, it says Leaving again.
    bool awaits_verdict = false;

    friend bool operator==(const Leaving&, const Leaving&) = default;
};

// This node will have to end its workers: may they write a checkpoint first? Answered by StepOrder, at last kDone.
struct CheckpointWish {
    Generation generation;
    Duration left{};

    friend bool operator==(const CheckpointWish&, const CheckpointWish&) = default;
};

// Answers StepOrder's kAsk and kPropose, and says when the workers have written their checkpoint
// (core/rounds/step_agreement).
struct StepReport {
    Generation generation;
    std::uint32_t number = 0;  // of the order
    bool able = false;         // every worker of this node asks before its steps
    std::uint64_t last_step = 0;
    bool accepted = false;     // none of them is at the proposed step yet
    bool passed = false;       // all have stopped at the agreed step, and gone on
    Duration longest_pause{};  // between two of their steps so far

    friend bool operator==(const StepReport&, const StepReport&) = default;
};

// A launcher ends without taking part. Said by an agent, or as the only word of one that never became an agent.
struct Unable {
    std::string job_id;  // as typed, or a scheduler's; empty: none was
    std::string node;
    int exit_code = 0;
    std::string why;

    friend bool operator==(const Unable&, const Unable&) = default;
};

struct Process {
    int rank = 0;
    int pid = 0;

    friend bool operator==(const Process&, const Process&) = default;
};

// Answers WhoRuns: workers of this node that have not ended.
struct StillRunning {
    Generation generation;
    int count = 0;
    std::vector<Process> first;  // kMaxProcessesNamed at most
    Duration since_exit{};       // since another one of this node has exited 0; 0: none has

    friend bool operator==(const StillRunning&, const StillRunning&) = default;
};

// Who has used the workers' store of this round, which this node serves.
struct StoreClients {
    Generation generation;
    std::string store;                   // "h0:31368"
    Duration lasted{};                   // since the round began
    std::vector<std::string> addresses;  // numeric

    friend bool operator==(const StoreClients&, const StoreClients&) = default;
};

// How a node's workers get on with the steps that they report. Sent when one of its first two members changes.
struct StepPace {
    bool is_reporting = false;  // a living worker reports steps, or is expected to
    bool is_paused = false;     // for far longer than usual
    Duration since_step{};
    Duration longest_pause{};  // that they have come through
    Duration allowed{};        // for this pause, by a section's own limit

    friend bool operator==(const StepPace&, const StepPace&) = default;
};

// For the job's account. The first two nodes of a round send it; the coordinator passes news of the start on to all.
// Any node sends the news of its forks, or its pace, alone.
struct RoundProgress {
    Generation generation;
    std::optional<Duration> start_time{};  // until all ranks had connected to the store, or the first step began
    std::optional<std::int64_t> first_step{};
    std::optional<std::int64_t> last_step{};  // that was begun
    bool forked = false;                      // the workers begin now, as forks that the user has not asked for
    bool fork_differs = false;                // one of them ends, because a fresh worker would have imported otherwise
    std::optional<Duration> overdue{};        // by which the next step was late when a worker ended
    std::optional<StepPace> pace{};
    // If the scripts of all workers that still run on the node have ended, the first of their ranks. Otherwise it is
    // -1.
    std::optional<int> rank_in_shutdown{};

    friend bool operator==(const RoundProgress&, const RoundProgress&) = default;
};

// A worker says that another try would fail in the same way.
struct DoNotRetry {
    Generation generation;
    int rank = 0;  // It is -1 if the agent itself has refused a worker.
    std::string why;

    friend bool operator==(const DoNotRetry&, const DoNotRetry&) = default;
};

// An agent says that its workers handle a signal that it has passed on under Slurm. The coordinator tells the members
// to pass that signal on too, unless they have (core/rounds/planned_stop.hpp).
struct AdvanceSignal {
    Generation generation;
    int signal = 0;
    // Whether the job is stopping. A node then says Finished when its workers have ended, in whatever way.
    bool is_stop = false;

    friend bool operator==(const AdvanceSignal&, const AdvanceSignal&) = default;
};

// ---- coordinator -> agent -------------------------------------------------------------------------------------

struct Welcome {
    std::string job_id;
    Term term = 0;
    Contact coordinator;
    bool opened = false;   // it has opened a round
    bool interim = false;  // it is not elected yet: the term is the one that it would ask for

    friend bool operator==(const Welcome&, const Welcome&) = default;
};

// The agent does not belong to this job; it ends with exit code 2 and this reason.
struct Refused {
    std::string reason;
    std::string job_id{};         // of the job that refuses it; empty: not said
    std::string endpoint_name{};  // likewise
    int remedy_bytes = 0;         // of the remedy at the end of `reason`
    std::string release = own_release();

    friend bool operator==(const Refused&, const Refused&) = default;
};

// One line for people on every node: who is missing from a forming round (about every 10 s), why a round was restarted.
struct Notice {
    UserMessage message;
    bool warning = false;               // it is about something that is wrong
    bool common = false;                // all nodes are told the same: on a console that they share one line is enough
    std::optional<Death> cause{};       // of the restart that it announces, without its texts
    std::optional<JobRecord> record{};  // with that failure in it
    std::string excluded{};             // the node whose exclusion it announces
    bool is_recipient = false;          // that node
    std::optional<JobSettings> settings{};  // of the job, for a node that has others
    bool wants_snapshots = false;           // to a spare: the round may need the parts that it holds
    bool lacks_nodes = false;               // to a node that has left but stays: no round will need its parts soon

    friend bool operator==(const Notice&, const Notice&) = default;
};

// This entry of Assignment::store_clients is a mark. No client has this address.
inline constexpr std::string_view kSeenTranslated = "0.0.0.0";

struct Assignment {
    Generation generation;
    int restart_count = 0;
    int group_rank = 0;
    int group_world_size = 1;
    int base_rank = 0;  // rank of local rank 0
    int world_size = 1;
    int base_role_rank = 0;
    int role_world_size = 1;
    std::string master_addr;
    std::uint16_t master_port = 0;
    bool serves_store = false;
    // kSeenTranslated among them: some node was seen under another address than its own.
    std::vector<std::string> store_clients;  // numeric addresses that may use the store; only for the server
    RoundConfig config;
    std::uint64_t lease_beat = 0;  // the lease that comes with it, as in Lease; unused when nothing is leased
    Duration lease_limit{};
    std::vector<Duration> restart_ages;  // as in Hello
    int state_source = -1;               // the rank whose process has stayed longest; -1: all are fresh
    std::optional<JobRecord> record{};
    bool without_forks = false;  // they may be why the round before has failed

    // Counted 1, 2, 3. A generation's counter also counts proposals that came to nothing.
    [[nodiscard]] int round() const {
        return record ? record->account.rounds : static_cast<int>(generation.counter);
    }

    friend bool operator==(const Assignment&, const Assignment&) = default;
};

// All others have finished: who has not? Answered by StillRunning.
struct WhoRuns {
    Generation generation;

    friend bool operator==(const WhoRuns&, const WhoRuns&) = default;
};

// Answers Beat: the workers may run until `limit` after the beat was sent. Zero: the coordinator is here, but has no
// quorum.
struct Lease {
    std::uint64_t number = 0;
    Duration limit{};
    bool leaving = false;      // the coordinator's own node is: whatever ends it now is no failure
    bool others_save = false;  // as their last Beat has said
    // Only for a node that has left but stays: the workers have been asked to save, so the job may be about to end.
    bool round_ends = false;

    friend bool operator==(const Lease&, const Lease&) = default;
};

// The next round's configuration: to the voters of the last one, who answer; once agreed on, also to those who take no
// part in it, for their information.
struct Propose {
    RoundConfig config;
    std::vector<RoundConfig> basis;  // the rounds whose voters decide on it; a voter that knows of a later one refuses
    bool agreed = false;
    int restart_count = 0;               // once agreed on: as in Assignment
    std::vector<Duration> restart_ages;  // likewise
    std::optional<JobRecord> record{};   // likewise

    friend bool operator==(const Propose&, const Propose&) = default;
};

enum class StepAction : std::uint8_t { kAsk, kPropose, kAgree, kWithdraw, kDone };

// All workers are to stop after the same step, for a checkpoint. kDone: that is over, whatever came of it.
struct StepOrder {
    Generation generation;
    std::uint32_t number = 0;
    StepAction action = StepAction::kAsk;
    std::uint64_t step = 0;
    Duration left{};            // until the round ends in any case
    bool is_rehearsal = false;  // see StepWords

    friend bool operator==(const StepOrder&, const StepOrder&) = default;
};

// The coordinator leaves in order: its vote in that term is the successor's. An empty successor: an election decides.
// As the last word of a node that was told to stop: its vote is the coordinator's, and nothing runs there any more.
struct Retire {
    Term term = 0;
    Contact successor;  // empty: none, so pods wait for a new host of the endpoint
    std::string why;
    std::vector<std::string> votes = {};   // incarnations of others that have left so: theirs go with it
    int agents = 0;                        // that are still there, spares included: the successor hears from them all
    std::vector<RoundConfig> rounds = {};  // as Propose::basis: the votes are for a successor that knows them
    bool stays = false;                    // the node stays connected for a while (core/agent/departure.hpp)

    friend bool operator==(const Retire&, const Retire&) = default;
};

enum class StopReason : std::uint8_t { kFailure, kMembership };

// End all workers of this round, then say Ready. kFailure uses the restart grace, kMembership the shutdown timeout; so
// does the job's last failure. A spare with a node check is sent one, too: it repeats the check and says Ready again.
struct Stop {
    Generation generation;
    StopReason reason = StopReason::kFailure;
    std::string why;
    bool trace = false;           // the round hangs: first find out what the workers do
    bool last = false;            // no other round follows
    int signal = 0;               // that has stopped a node, if that is the reason
    bool ends_processes = false;  // the workers of run_elastic end too
    bool is_requested = false;    // a user has asked for it, and all nodes have been told so

    friend bool operator==(const Stop&, const Stop&) = default;
};

// Who decided the job's exit code.
enum class ExitOrigin : std::uint8_t { kSuccess, kWorker, kLauncher };

// The job has ended, for this reason, with this exit code on every node. Workers still running are ended first, with
// the shutdown timeout.
struct JobOver {
    int exit_code = 0;
    ExitOrigin origin = ExitOrigin::kSuccess;
    std::string why;            // one line
    std::vector<Death> deaths;  // first cause first; empty on success
    int restart_count = 0;
    std::vector<Trace> traces{};  // if the last round hung
    bool without_quorum = false;  // who says so had lost the others: the job may go on, or have ended in another way
    std::optional<JobAccount> account{};
    int signal = 0;        // as in Stop
    int remedy_bytes = 0;  // of the remedy at the end of `why`
    // The code with which the program has answered Slurm's signal. It stands in for `exit_code` (core::decide_exit).
    std::optional<int> program_code{};

    friend bool operator==(const JobOver&, const JobOver&) = default;
};

// ---- between any two agents, when the coordinator is lost -----------------------------------------------------

// Who coordinates? Answered by Redirect, as soon as that is known.
struct Seek {
    std::string job_id;
    std::string incarnation;
    std::string release = own_release();

    friend bool operator==(const Seek&, const Seek&) = default;
};

// A trial (nothing is promised by its answer) comes first, so that an agent that lost only its own link disturbs
// nobody.
struct VoteRequest {
    std::string job_id;
    Term term = 0;
    bool trial = true;
    Generation last;  // the candidate's last accepted configuration
    Contact candidate;
    std::string voter;     // the incarnation whose vote is asked for: its address may be another process's by now
    std::string origin{};  // of that configuration
    // An interim coordinator leaves this unset, because it has read the voter's revision in its hello.
    std::optional<int> revision{};
    std::string release = own_release();

    friend bool operator==(const VoteRequest&, const VoteRequest&) = default;
};

struct Vote {
    Term term = 0;
    bool trial = true;
    bool granted = false;
    Term promised = 0;

    friend bool operator==(const Vote&, const Vote&) = default;
};

// Where the coordinator is. Also sent unasked: to voters after an election, and again and again to the endpoint's
// owner.
struct Redirect {
    JobConfig terms;
    Term term = 0;        // 0: it was not elected
    bool opened = false;  // a round in that term, so the voters have agreed to it
    Contact leader;
    Generation last;  // it was elected after that round, and waits for its nodes; {0,0}: for nobody
    std::string release = own_release();

    friend bool operator==(const Redirect&, const Redirect&) = default;
};

// Answers whoever calls an agent that has obeyed `ddlaunch stop`. The caller may have missed the order.
struct JobStopped {
    std::string incarnation;  // of the sender, because its address may be that of an earlier job's voter
    std::string why;

    friend bool operator==(const JobStopped&, const JobStopped&) = default;
};

// ---- beside membership ----------------------------------------------------------------------------------------

// A piece of a question, an order or an answer about the running job (wire/control/message.hpp). core::Node never sees
// one.
struct ControlChunk {
    std::string piece;
    bool more = false;

    friend bool operator==(const ControlChunk&, const ControlChunk&) = default;
};

// Carries a session over to another connection (net/resuming_link.hpp). core::Node never sees one, and it is not
// counted among a session's messages.
struct Resume {
    std::string key;             // of the session; empty: this only acknowledges
    std::uint64_t received = 0;  // messages, since the session began
    bool sentinel = false;       // from the client: this connection is the sentinel; from the server: open one

    friend bool operator==(const Resume&, const Resume&) = default;
};

// Says which nodes may join without the job's token. core/access/join_rules.hpp has the rules.
enum class Joining : std::uint8_t {
    kGathering,  // No round has opened yet.
    kByPlace,    // A node may take a lost member's place, or one that the platform names.
    kByToken,    // No node may.
};

// A coordinator sends the job's key before its welcome, and again when either field changes. A node that has been in a
// round sends it before its hello. The core never sees this message.
struct JobKey {
    std::string key;
    Joining joining = Joining::kGathering;

    friend bool operator==(const JobKey&, const JobKey&) = default;
};

// The session has no right to join without the job's token. The core never sees this message.
struct KeyRefused {
    std::string remedy;
    bool may_retry = false;  // The node's place is still taken by a member that may have been lost.

    friend bool operator==(const KeyRefused&, const KeyRefused&) = default;
};

struct Message
    : OneOf<Hello, Ready, Failed, FirstExit, Finished, Leaving, Beat, Accepted, CheckpointDone, CheckpointWish,
            StepReport, DoNotRetry, Welcome, Refused, Notice, Assignment, Stop, JobOver, Lease, Propose, StepOrder,
            Retire, Seek, VoteRequest, Vote, Redirect, Silent, Unable, StillRunning, StoreClients, WhoRuns,
            ControlChunk, Resume, RoundProgress, JobKey, KeyRefused, AdvanceSignal, JobStopped> {
    using OneOf::OneOf;
    Message() = default;
    Message(const Message&);
    Message(Message&&) noexcept;
    Message& operator=(const Message&);
    Message& operator=(Message&&) noexcept;
    ~Message();
};

// The framed bytes of one message. Over-long texts are cut to the limits above, so this cannot fail.
[[nodiscard]] std::string encode(const Message& message);

// Splits a stream into messages. After an error the session must be closed.
class MessageReader {
public:
    // Appends received bytes. Never blocks, never re-scans.
    void feed(std::string_view bytes);

    // The next whole message; nullopt when more bytes are needed; an error names the bad field.
    [[nodiscard]] Result<std::optional<Message>> next();

private:
    std::string buffer_;
    std::size_t consumed_ = 0;
};

}  // namespace ddl::wire
