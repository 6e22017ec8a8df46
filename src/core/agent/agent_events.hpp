// What core::Agent hears and does, as values: the driver turns descriptors, processes and signals into events, and
// performs the effects.
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.hpp"
#include "base/one_of.hpp"
#include "base/time.hpp"
#include "core/say.hpp"
#include "wire/agent_message.hpp"
#include "wire/worker_message.hpp"

namespace ddl::core {

// ---- events -----------------------------------------------------------------------------------------------------

struct SessionUp {
    std::string own_address;
    bool local = false;  // the coordinator lives in this process
};
struct SessionDown {
    std::string why;
    bool replaced = false;  // by another coordinator, which has been named: nothing is lost
};
struct RoundAwaited {  // whoever was elected knows of no later round, and waits for its nodes until their leases end
    Generation last;
};
struct SessionRetry {  // dialling failed and goes on
    std::string why;
    bool nobody_knows = false;  // who coordinates: etcd, which decides it, does not answer
};
struct JoinForbidden {  // whatever leads to the coordinator does not accept this node
    std::string why;
    // If this is true, the node keeps trying, because its platform would take an error exit for the job's failure.
    bool may_wait = false;
};
struct FromCoordinator {
    wire::Message message;
};
struct StorePrepared {
    std::uint16_t port = 0;
};
struct WorkerStarted {
    int local_rank = 0;
    int pid = 0;
};
struct StartFailed {
    int local_rank = 0;
    std::string what;  // "exec ./train: No such file or directory"
    int error = 0;
};
struct WorkerEnded {
    int local_rank = 0;
    bool signalled = false;
    int status = 0;
    bool stopped = false;        // the launcher had signalled it before it ended
    bool out_of_memory = false;  // the kernel killed it, or if it exited, some process on this node, for want of memory
    std::string message;         // from its error file
    std::vector<std::string> stderr_tail;
    std::string error_file;
    std::string log_file{};                  // as wire::Death has it
    std::optional<Duration> error_age{};     // since it said its error; of one that was stopped: before that
    bool ran_on = false;                     // see wire::Death
    Duration head_start{};                   // likewise
    std::vector<std::string> stdout_tail{};  // likewise
    wire::Stack stack{};                     // likewise
    Duration dying{};                        // since it began to exit or to dump core, if that was seen
    bool stdout_unseen = false;              // see wire::Death
    bool may_be_old = false;                 // see wire::Death
    bool lingers = false;                    // only its main thread has ended; a second event follows for the process
    std::string core_dump{};                 // see wire::Death
    bool after_script = false;               // see wire::Death
};
struct WorkerRegistered {  // it has linked the library and called its agent; stays: run_elastic
    int local_rank = 0;
    bool stays = false;
};
struct WorkerReleased {  // nothing of that round is left in it
    int local_rank = 0;
    std::uint64_t generation = 0;
    std::string doubt{};  // not empty: why its process is not to be kept
};
struct WorkerWroteCheckpoint {
    std::uint64_t generation = 0;
};
struct WorkerPassedStep {  // it has stopped at the agreed step, and goes on
    int local_rank = 0;
    std::uint64_t generation = 0;
};
struct StepsHeard {
    wire::StepReport report;
};
struct WorkerJudged {  // it holds its node for unfit, or another try for vain
    // It is -1 if the verdict is the agent's own, about a worker whose rank the agent does not know.
    int local_rank = 0;
    wire::Verdict verdict;
};
struct Hung {
    int local_rank = 0;
    std::string what;      // "in section 'step' for 12.0 s, limit 10 s"
    Duration ago{};        // that the limit was missed
    bool stopped = false;  // by a signal or a debugger
    Duration limit{};
};
struct WorkersHung {  // they have missed limits of their own; none has: this answers TakeTraces
    std::vector<Hung> workers;
    std::vector<wire::Trace> traces;  // of all workers of this node
};
struct WorkersSilent {  // all of them, for the hang timeout or longer
    Duration lasted{};
};
struct StoreUsed {  // answers LookAtStore
    std::vector<std::string> addresses;
};
struct WorkerSeen {
    int local_rank = 0;
    std::string doing;  // "python3, state D in nfs_wait"
    bool dumps_core = false;
    bool is_exiting = false;  // in the kernel, where no signal matters any more
};
struct SavesSeen {               // answers LookForSaves
    bool may_save = false;       // any process of any of these workers
    std::vector<int> waiting{};  // local ranks with a process that only waits for a peer
};
struct Swept {
    int remaining = 0;     // members of the families that were found
    bool certain = false;  // no descendant is left at all: no second look is needed
    std::string example;   // one of them, for messages
    // Found for the first time, and not counted: "process 7 (sleep, state S)" that belongs to another user.
    std::string out_of_reach{};
    bool dumps_core = false;  // the example does
};
struct SystemFailed {  // a system resource that the agent cannot do without
    std::string what;
};
// What catches a signal that reaches the workers. The library does so for programs that take snapshots.
enum class SignalCatcher : std::uint8_t { kNone, kProgram, kLibrary };
struct SignalCame {
    int signal = 0;
    bool asks = false;      // every worker asks before each step whether to write a checkpoint
    std::string request{};  // if not empty, nobody has sent a signal: it stands for this `ddlaunch stop` or `drain`
    SignalCatcher catcher = SignalCatcher::kNone;
    // Node sets this to the running round if this node coordinates it without having workers in it.
    std::optional<Generation> coordinated_round{};
    bool job_stops = false;  // `request` is a stop
};
// The result of JobNotes::holding_round() has changed.
struct SnapshotsHeld {
    std::optional<std::uint64_t> generation;
};
struct ProgressSeen {
    wire::RoundProgress progress;
};
struct NodeCheckFailed {  // answers PrepareStore
    std::string why;
};
struct HardwareChecked {  // answers CheckHardware; also comes before StorePrepared, and when a spare's state changes
    wire::HardwareFault fault;
};
struct AgentTime {};
struct AgentEvent
    : OneOf<SessionUp, SessionDown, RoundAwaited, SessionRetry, JoinForbidden, FromCoordinator, StorePrepared,
            WorkerStarted, StartFailed, WorkerEnded, WorkerRegistered, WorkerReleased, WorkerWroteCheckpoint,
            WorkerPassedStep, StepsHeard, WorkerJudged, WorkersHung, WorkersSilent, StoreUsed, WorkerSeen, SavesSeen,
            Swept, SystemFailed, SignalCame, ProgressSeen, NodeCheckFailed, HardwareChecked, SnapshotsHeld, AgentTime> {
    using OneOf::OneOf;
    AgentEvent() = default;
    AgentEvent(const AgentEvent&);
    AgentEvent(AgentEvent&&) noexcept;
    AgentEvent& operator=(const AgentEvent&);
    AgentEvent& operator=(AgentEvent&&) noexcept;
    ~AgentEvent();
};

// ---- effects ----------------------------------------------------------------------------------------------------

struct ToCoordinator {
    wire::Message message;
};
struct PrepareStore {};  // check the node and take the next round's store port; answered by StorePrepared
struct DropSession {     // end the session with the coordinator, and dial again
    std::string why;
};
struct CheckHardware {};  // after the last round, which no PrepareStore follows; answered by HardwareChecked
struct CloseStore {};     // the round is over: nothing of it is served any more
struct StartWorkers {     // open the store if this node serves it, then start; answered by WorkerStarted / StartFailed
    wire::Assignment assignment;
    std::string job_id;
    std::vector<int> kept;  // local ranks that run already: they are told their place
};
struct BreakRound {  // tells workers that can stay to leave the round; answered by WorkerReleased, or by their end
    std::vector<int> local_ranks;
    std::string why;
};
struct OrderSteps {  // for all workers; kAsk and kPropose are answered by StepsHeard
    wire::StepOrder order;
};
struct TakeTraces {};  // find out what the workers do; answered by WorkersHung
struct SignalWorkers {
    std::vector<int> local_ranks;
    int signal = 0;
    bool forwarded = false;   // by --forward-signals: it is not meant to end them
    bool ends_dumps = false;  // else a process that dumps core is spared
};
struct PauseWorkers {    // with all their descendants; the time does not count against their limits
    bool paused = true;  // false: they continue
};
struct LookAtWorker {  // it takes long to end: what holds it? Answered by WorkerSeen
    int local_rank = 0;
};
struct EndingWorker {
    int local_rank = 0;
    int pid = 0;                // it may have ended, and left its process group
    bool was_signalled = true;  // else it was told to leave the round
};
struct LookForSaves {  // answered by SavesSeen
    std::vector<EndingWorker> workers;
};
struct WriteSnapshots {};      // to disk, since the job's round cannot read the memory of a spare
struct LookAtStore {};         // who has used the workers' store of this node? Answered by StoreUsed
struct SweepFamilies {         // look for what the workers left, spare those that have stayed; answered by Swept
    int signal = 0;            // for who has had none with its worker's process group, or KILL; 0: only look
    std::vector<int> at_once;  // local ranks whose families get KILL in any case
    bool ends_dumps = false;   // see SignalWorkers
    // The local ranks whose families may outlive the job. Only their processes that must end get the signal.
    std::vector<int> succeeded{};
};
struct Report {  // how the job ended
    wire::JobOver over;
    bool told_elsewhere = false;  // the coordinator's node says it on the same console
};
struct Finish {
    int exit_code = 0;
};
struct AgentEffect : OneOf<ToCoordinator, DropSession, PrepareStore, CheckHardware, CloseStore, StartWorkers,
                           BreakRound, OrderSteps, TakeTraces, SignalWorkers, PauseWorkers, LookAtWorker, LookForSaves,
                           LookAtStore, WriteSnapshots, SweepFamilies, Say, Report, Finish> {
    using OneOf::OneOf;
    AgentEffect() = default;
    AgentEffect(const AgentEffect&);
    AgentEffect(AgentEffect&&) noexcept;
    AgentEffect& operator=(const AgentEffect&);
    AgentEffect& operator=(AgentEffect&&) noexcept;
    ~AgentEffect();
};

}  // namespace ddl::core
