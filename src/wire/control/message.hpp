// Defines the control messages about a running job. They are exchanged between commands such as `ddlaunch status`, the
// agents and the coordinator.
//
// Each kind of message is a struct. Readers skip the fields that they do not know, and a missing field keeps its
// default. A message travels as text, which is cut into ControlChunks because a large job's status does not fit into
// one agent message. src/wire/README.md describes the format. This code does no I/O.
#pragma once

#include <variant>

#include "wire/agent_message.hpp"
#include "wire/job_note.hpp"
#include "wire/job_status.hpp"

namespace ddl::wire::control {

struct Unknown {};  // Stands for a kind of message that only a later release knows.

// ---- requests, to any agent

struct Identify {};  // The agent answers at once, without asking other nodes.
struct GetStatus {
    // How long the ranks' stacks are sampled. If it is zero, only figures such as CPU use are measured, and if it is
    // unset, nothing is. The reply comes at once, and contains the samples that earlier requests have collected.
    std::optional<Duration> window{};
    // Whether the reply includes the ranks' stacks. If `window` is above zero, these are the sampled stacks.
    bool stacks = false;
};
struct StopJob {};
struct DrainNode {
    std::string node;
};
struct ResizeJob {
    int nodes = 0;
};
struct RestartJob {};
// Asks how the job's trainings have resumed. The agent answers with Resumes, without asking other nodes. If the job
// ends, the agent stays for a few seconds so that it can answer the next such request.
struct GetResumes {
    std::uint64_t after = 0;  // Only resumes in later generations than this one are reported.
    bool is_last = false;     // Whether this is the caller's last request.
    std::uint64_t drain = 0;  // The ticket of the drain whose outcome the caller waits for, if any.
};
using Command = std::variant<Unknown, Identify, GetStatus, StopJob, DrainNode, ResizeJob, RestartJob, GetResumes>;

struct Request {
    Command command;
    std::string by{};      // Who sends the request, such as "ann on login1". It is not verified.
    std::string job_id{};  // If this is not empty, only the job with this id may obey the request.

    [[nodiscard]] bool steers() const {
        return !std::holds_alternative<Identify>(command) && !std::holds_alternative<GetStatus>(command);
    }
    [[nodiscard]] bool wants_stacks() const {
        return std::holds_alternative<GetStatus>(command) && std::get<GetStatus>(command).stacks;
    }
};

// ---- replies (Identify and GetStatus are answered with a JobStatus)

struct Done {
    std::string summary;
    std::uint64_t generation = 0;  // The generation in which the request was accepted.
    std::uint64_t drain = 0;       // The ticket under which the outcome of an accepted drain will be known.
};
struct Resumes {
    std::vector<ResumeNote> notes{};
    std::uint64_t generation = 0;    // The latest generation that this agent knows.
    bool takes_snapshots = false;    // Whether the job has an unfinished training that takes snapshots.
    std::optional<int> exit_code{};  // set once the job has ended for this agent
    // Set once the drained node has gone. It is empty if nothing was lost, and otherwise says what went wrong.
    std::optional<std::string> drain_outcome{};
};
struct Refusal {
    std::string reason;
};

// ---- between the coordinator and an agent

struct ReportRanks {
    // How long the ranks' stacks are sampled. Zero only measures figures such as CPU use, and unset measures nothing.
    std::optional<Duration> window{};
    std::uint32_t stack_bytes = 0;  // The size limit for the stack of each rank.
    bool inspects = false;          // Whether the agent first finds out what its workers are waiting for.
    // Whether the request is the coordinator's own check of the job's pace, which must be cheap and stops no thread.
    bool checks_pace = false;
};
struct NodeReport {
    std::uint64_t generation = 0;
    std::string store{};
    int pid = 0;
    std::string logs{};
    std::vector<RankStatus> ranks{};
    std::optional<SnapshotStatus> snapshot{};
    // The step of a snapshot of this round whose share on this node has been written to disk.
    std::optional<std::int64_t> written_step{};
    std::optional<WorkAtRisk> at_risk{};
    int written_ranks = 0;  // The number of ranks that the share of `written_step` belongs to.
};
// The coordinator appoints one node at a time as the witness, which watches that the job still works. At the start of a
// round this is the node of rank 0. The witness sends WorkStopped once its workers have not worked for a minute. The
// coordinator then examines all nodes, and may appoint another witness.
struct WitnessWork {
    std::uint64_t generation = 0;
};
struct WorkStopped {
    std::uint64_t generation = 0;
};
// Asks the coordinator to check the job's pace, because this node's ranks wait or step differently than before.
struct PaceChanged {
    std::uint64_t generation = 0;
};
struct Leave {
    std::string reason;
    bool job_stops = false;
    std::uint64_t drain = 0;  // as in Done
};
// Answers a Leave with `job_stops`.
struct StopConfirmed {};
// The coordinator waits this long for the confirmations, before it tells `ddlaunch stop` which ones are missing.
inline constexpr std::chrono::seconds kWaitForStopConfirmations(15);
struct SetSize {
    int nodes = 0;
    // The text for the user. It is empty if the message only repeats a size that was set earlier.
    std::string reason{};
};
// A line for the --events file. If the coordinator does not collect events, it sends the line back to the agent.
struct EventLine {
    std::string line;
};
struct Notes {
    std::string encoded;  // An encoded NoteAnswer with the workers' new notes (wire/job_note.hpp).
    // The id of the launch to which the notes belong (core/live/job_memory.hpp).
    std::uint64_t launch = 0;
};

// A node that has not run a round yet sends this to ask for the job's ImportRecord. It gets an answer only if that
// record differs from the one it has.
struct ImportRecordWanted {
    std::string known;  // The digest of the record that the node already has.
};
// Lists the Python modules that the job's workers have imported, so that a node can preload them.
struct ImportRecord {
    std::string encoded;
};

// ---- checking a client of the store. The agent that serves the store sends CheckClient through the coordinator to the
// agent at the client's address, and ClientChecked comes back the same way.

struct CheckClient {
    std::string client_address;
    std::uint16_t client_port = 0;
    std::string store_address;
    std::uint16_t store_port = 0;
    PeerId asker = PeerId::kLocal;  // The coordinator's id for the agent that asks.
};
struct ClientChecked {
    PeerId asker = PeerId::kLocal;
    std::string objection;  // Why the client is refused. It is empty if the client is admitted.
};

using Body = std::variant<Unknown, Request, JobStatus, Done, Refusal, ReportRanks, NodeReport, Leave, SetSize,
                          EventLine, CheckClient, ClientChecked, ImportRecordWanted, ImportRecord, Notes, Resumes,
                          WitnessWork, WorkStopped, StopConfirmed, PaceChanged>;

struct Message {
    Body body;
    std::uint64_t id = 0;  // A reply has the same id as its request.
};

[[nodiscard]] std::vector<ControlChunk> chunks_of(Message message);

// Reassembles the messages of one connection from their chunks.
class Reader {
public:
    // Adds a chunk. Returns the message if it is now complete, or nullopt if more chunks follow. After an error, the
    // next chunk is taken as the start of a new message.
    [[nodiscard]] Result<std::optional<Message>> take(const ControlChunk& chunk);

private:
    std::string text_;
};

}  // namespace ddl::wire::control

namespace ddl {
namespace control = wire::control;
}
