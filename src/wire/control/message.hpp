// Control messages: what `ddlaunch status` and its relatives, agents and the coordinator say about a running job.
//
// A struct for each kind. Readers skip the fields that they do not know, and a missing field keeps its default. A
// message travels as text, cut into ControlChunks because a large job's status exceeds one agent message.
// src/wire/README.md has the format. Pure.
#pragma once

#include <variant>

#include "wire/agent_message.hpp"
#include "wire/job_note.hpp"
#include "wire/job_status.hpp"

namespace ddl::wire::control {

struct Unknown {};  // a kind of a later release

// ---- requests, to any agent

struct Identify {};  // answered at once, with what this agent knows by itself
struct GetStatus {
    // For how long stacks are sampled. Zero: the ranks' figures are only measured. Unset: not even that. The reply
    // comes at once, with the samples that earlier requests have started.
    std::optional<Duration> window{};
    bool stacks = false;  // with a window above zero, those that were sampled
};
struct StopJob {};
struct DrainNode {
    std::string node;
};
struct ResizeJob {
    int nodes = 0;
};
struct RestartJob {};
// The agent answers this by itself, with Resumes. If the job ends, it stays a few seconds for the next such request.
struct GetResumes {
    std::uint64_t after = 0;  // only later generations count
    bool is_last = false;     // no further request follows
};
using Command = std::variant<Unknown, Identify, GetStatus, StopJob, DrainNode, ResizeJob, RestartJob, GetResumes>;

struct Request {
    Command command;
    std::string by{};      // "ann on login1", as the caller says
    User user{};           // likewise
    std::string job_id{};  // it is for this job only; empty: for any
    std::string token{};   // at the agent's Unix socket; never passed on

    [[nodiscard]] bool steers() const {
        return !std::holds_alternative<Identify>(command) && !std::holds_alternative<GetStatus>(command);
    }
    [[nodiscard]] bool wants_stacks() const {
        return std::holds_alternative<GetStatus>(command) && std::get<GetStatus>(command).stacks;
    }
};

// ---- replies; that to Identify and GetStatus is a JobStatus

struct Done {
    std::string summary;
    std::uint64_t generation = 0;  // in which the request was accepted
};
struct Resumes {
    std::vector<ResumeNote> notes{};
    std::uint64_t generation = 0;    // the latest that this agent knows
    bool takes_snapshots = false;    // an unfinished training does
    std::optional<int> exit_code{};  // set once the job has ended for this agent
};
struct Refusal {
    std::string reason;
};

// ---- between the coordinator and an agent

struct ReportRanks {
    std::optional<Duration> window{};  // as in GetStatus
    std::uint32_t stack_bytes = 0;     // for each rank
    bool inspects = false;             // the agent first finds out what its workers wait for
};
struct NodeReport {
    std::uint64_t generation = 0;
    std::string store{};
    int pid = 0;
    std::string logs{};
    std::vector<RankStatus> ranks{};
    std::optional<SnapshotStatus> snapshot{};
    std::optional<std::int64_t> written_step{};  // the node has written its share of this round's snapshot of that step
    std::optional<WorkAtRisk> at_risk{};
};
// One node at a time is the witness that the job works: at a round's start that of rank 0. It says nothing until its
// workers have stopped working for a minute. The coordinator then examines all nodes, and may appoint another witness.
struct WitnessWork {
    std::uint64_t generation = 0;
};
struct WorkStopped {
    std::uint64_t generation = 0;
};
struct Leave {
    std::string reason;
    bool job_stops = false;
};
struct SetSize {
    int nodes = 0;
    std::string reason{};  // empty: it is no news
};
struct EventLine {  // for --events; a coordinator that gathers none sends it back
    std::string line;
};
// In these two, `launch` says to which launch the contents belong (core/live/job_memory.hpp). Release 0.5.0 lacks it.
struct Marks {
    std::string encoded;  // all checkpoint marks that the sender has
    std::uint64_t launch = 0;
};
struct Notes {
    std::string encoded;  // a NoteAnswer with the workers' notes that are news (wire/job_note.hpp)
    std::uint64_t launch = 0;
};

struct ImportRecordWanted {  // by a node that has had no round; answered only if there is another one
    std::string known;       // the digest of the one that it has
};
struct ImportRecord {  // what the job's workers have imported, for a preloader
    std::string encoded;
};

// ---- from an agent that serves a store, through the coordinator, to the agent at a client's address, and back

struct CheckClient {
    std::string client_address;
    std::uint16_t client_port = 0;
    std::string store_address;
    std::uint16_t store_port = 0;
    PeerId asker = PeerId::kLocal;  // as the coordinator knows it
};
struct ClientChecked {
    PeerId asker = PeerId::kLocal;
    std::string objection;  // empty: the client is admitted
};

using Body = std::variant<Unknown, Request, JobStatus, Done, Refusal, ReportRanks, NodeReport, Leave, SetSize,
                          EventLine, Marks, CheckClient, ClientChecked, ImportRecordWanted, ImportRecord, Notes,
                          Resumes, WitnessWork, WorkStopped>;

struct Message {
    Body body;
    std::uint64_t id = 0;       // a reply has that of its request
    bool is_version_1 = false;  // from or for a process of 0.2.0 or earlier
};

[[nodiscard]] std::vector<ControlChunk> chunks_of(Message message);

// Puts one connection's messages together again.
class Reader {
public:
    // nullopt: more chunks follow. After an error the next chunk begins a message.
    [[nodiscard]] Result<std::optional<Message>> take(const ControlChunk& chunk);

private:
    std::string text_;
};

}  // namespace ddl::wire::control

namespace ddl {
namespace control = wire::control;
}
