// LaunchPlan: everything this node was asked to do, validated, with nothing optional left open.
//
// Built once by plan::make_plan() from what was typed, PET_*/DDL_* and host facts; immutable afterwards and handed
// by const reference to core, run and net. --dry-run prints it. It holds no decision that can change while the job
// runs (ranks, addresses of other nodes, generations): those arrive in an assignment.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/job_settings.hpp"
#include "base/log_level.hpp"
#include "base/time.hpp"
#include "base/user.hpp"

namespace ddl::plan {

// How agents find each other.
enum class Rendezvous : std::uint8_t {
    kLocal,    // one node, no endpoint given: no listener but the worker store
    kDynamic,  // torchrun's c10d: the owner of the endpoint's address hosts; worker store on a fresh port per round
    kEtcd,     // whoever wins the election in etcd hosts; the endpoints are etcd's
    kStatic,   // node rank 0 hosts at master_addr:master_port, which is also the workers' MASTER_ADDR:MASTER_PORT
};

// Who listens on MASTER_PORT.
enum class WorkerStore : std::uint8_t { kAgent, kWorker };

// Whose launcher's variables the workers find. kUnlessAlone: torchrun's, but none for a worker that is the whole job,
// which to some programs would mean that there are others.
enum class WorkerVariables : std::uint8_t { kTorchrun, kDeepspeed, kUnlessAlone };

enum class StdinMode : std::uint8_t { kNone, kRank, kAll, kTerminalForSingleRank };

struct Endpoint {
    std::string host;  // as typed, without brackets; empty with Rendezvous::kLocal
    std::uint16_t port = 0;
    std::uint16_t second_port = 0;  // its owner's if `port` is taken; 0: none

    friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

// How etcd is spoken to, with Rendezvous::kEtcd.
struct EtcdPlan {
    bool tls = false;
    std::string user;
    std::string password;
    std::string ca_file;
    std::string certificate_file;
    std::string key_file;
};

struct PortRange {
    std::uint16_t first = 0;  // 0: choose from the grid
    std::uint16_t last = 0;   // == first: the port is fixed and one listener address serves every generation

    [[nodiscard]] bool fixed() const {
        return first != 0 && first == last;
    }
};

// Which of a worker's two output streams a setting is about.
struct Streams {
    bool out = false;
    bool err = false;

    friend bool operator==(const Streams&, const Streams&) = default;
};

struct RendezvousPlan {
    Rendezvous kind = Rendezvous::kLocal;
    Endpoint endpoint;                // the first of `endpoints`
    std::vector<Endpoint> endpoints;  // several: the only nodes that take over, in this order; with kEtcd: its members
    std::optional<bool> is_host;      // --rdzv-conf is_host=…; unset: owner of the endpoint's address
    std::optional<int> own_endpoint;  // which of `endpoints` is this node's, -1: none; unset: found out by addresses
    std::optional<int> scheduler_order;     // place of this node in a scheduler's list
    int announced_nodes = 0;                // that the scheduler has started, itself included; 0: not known
    std::vector<std::string> node_names{};  // of those, in its order; empty: not known
    bool one_console = false;               // what started this agent shows the output of all nodes in one place
    std::string switches;                   // above this node, from the top; empty: not known
    std::string job_id;
    bool job_id_typed = false;  // else the coordinator's id wins
    int min_nodes = 1;
    int max_nodes = 1;
    std::optional<int> node_rank;  // asked-for place; always set with kStatic
    std::string local_addr;        // --local-addr; empty: the source address of the connection to the coordinator
    // The user's secret, which is never shown. It is empty until a launch has made the first one.
    std::string token;
    std::string token_file;          // The token's file. It is empty if the token is in a variable, or only in memory.
    bool token_is_standard = false;  // Nobody has named the token.
    bool allows_meetings = false;    // Nodes with other tokens may join, unless the file is on a network file system.
    bool munge = false;              // Such nodes prove their user through MUNGE, if it runs.
    bool is_open_to_all = false;     // --allow-users=any
    std::string command_digest;      // of the program and its arguments; equal on all nodes of a job
    Duration join_timeout{};         // limit for a round to form, from the agent's start or the last round's end
    EtcdPlan etcd;
    bool nodes_are_replaced = false;   // they are pods: a new one comes for each that ends
    std::string endpoint_name;         // of pods: the first label of the endpoint's host, if that is a name
    bool is_told_by_platform = false;  // nobody has typed the endpoint
    std::string inference;             // nobody has typed the nodes: which variables say them, and how to run alone
    std::string shared_node;           // advice for a port error, if the scheduler has several tasks on this node
    std::string first_node;            // of a platform that has started all nodes, if the user has typed the endpoint
};

// The place of a Slurm task whose agent runs only this task's worker. A worker has its task's CPUs and GPUs only if it
// descends from that task. So each task is an agent, and the rest of the launcher counts it as a node with one worker.
struct TaskPlace {
    int rank = 0;         // SLURM_PROCID
    int local_rank = 0;   // SLURM_LOCALID
    int local_tasks = 1;  // The number of tasks on this machine.
    int node = 0;         // The index of this machine among the step's `nodes` machines.
    int nodes = 1;
    // Whether the task sees only the GPUs that are meant for it. Its worker is then told that it is alone on its node,
    // so that LOCAL_RANK is a valid device number.
    bool has_own_gpus = false;
    // The tasks of a machine that have consecutive ranks are a group. The agent of its first rank keeps the snapshots
    // of the whole group. With Slurm's usual block distribution, all tasks of a machine are one group.
    int first_of_group = 0;
    int group_size = 1;

    friend bool operator==(const TaskPlace&, const TaskPlace&) = default;
};

// What a platform sends before its SIGKILL.
enum class PlatformStop : std::uint8_t { kTerm, kInterruptThenTerm, kUsr2 };

// How the platform that has started this launcher treats it; from plan/schedulers/platform_table.
struct PlatformPlan {
    std::string name;             // empty: none of the table
    bool is_pod = false;          // a controller acts on the exit code, and replaces it
    Duration shutdown_timeout{};  // if it waits longer than the usual default before it kills; else zero
    PlatformStop stop = PlatformStop::kTerm;
    std::string failure_file;    // where it reads why a job has failed; empty: nowhere
    bool is_slurm = false;       // Slurm may signal all processes of the job, in any order
    bool is_array_task = false;  // Slurm runs the same script as several jobs, which may share a machine
};

// How ${local_rank} and $$ in a program's arguments are read.
enum class Macros : std::uint8_t {
    kOwn,       // as by torchrun, but $$ stays for a program other than Python: to a shell it is the process id
    kTorchrun,  // as by torchrun
    kNone,      // not at all, except in kDeepspeedRankArgument
};

constexpr const char* kDeepspeedRankArgument = "--local_rank=${local_rank}";

struct Program {
    std::vector<std::string> argv;  // complete: interpreter, options, script, arguments; ${local_rank} still in it
    std::string python_source;      // where the interpreter came from, for --dry-run; empty when none is used
    std::string target{};           // of argv: what is run, a script, module or program
    Macros macros = Macros::kOwn;
    // Whether ddlaunch has added --local-rank to argv, as torch.distributed.launch does.
    bool has_added_rank_argument = false;
};

struct PreloadPlan {
    bool allowed = true;
    std::string modules;  // between commas; empty: those that the program begins with
};

// What the agent serves to MPI libraries. Off unless --mpi asks for it, or run::with_mpi() finds that the program links
// MPI.
struct MpiPlan {
    bool detect = true;        // --mpi=auto
    bool pmi = false;          // for MPICH and its derivatives
    bool pmix = false;         // for Open MPI
    std::string reason;        // "--mpi=on", "links libmpi.so.40"; for --dry-run and messages
    std::string pmix_library;  // the one that the program loads; empty: unknown

    [[nodiscard]] bool served() const {
        return pmi || pmix;
    }
};

struct LogPlan {
    std::string directory;           // empty: no files
    std::vector<Streams> redirects;  // by local rank: to files (tee included)
    std::vector<Streams> tees;       // by local rank: files and console
    std::vector<bool> on_console;    // by local rank: --local-ranks-filter
    std::string prefix_template;     // of tee'd lines, ${role_name} ${local_rank} ${rank} ${hostname} open
    std::vector<std::string> stdout_filters;
    std::vector<std::string> stderr_filters;
    int kept_rounds = 0;  // --keep-logs; 0: all
};

// How the running job is shown. An endpoint's host is numeric, or empty for loopback; port 0 is any free one.
struct ViewPlan {
    std::optional<Endpoint> metrics;
    std::optional<Endpoint> page;
    bool live_line = false;  // if stderr is a terminal
};

// By a preloaded library where that is harmless, by ptrace, or not at all.
enum class CrashStacks : std::uint8_t { kAuto, kTrace, kOff };

struct Supervision {
    std::vector<int> forward_signals;  // passed on to the workers; they stop nothing
    Duration restart_grace{};          // between TERM and KILL when a broken round is ended
    Duration shutdown_timeout{};       // between TERM and KILL when the job is stopped or its membership changes
    Duration teardown_timeout{};       // for a killed or dying worker to be gone, and for its GPU memory to be free
    bool waits_for_saves = false;      // no restart_grace is typed: ranks that may be saving have shutdown_timeout
    bool uses_early_warning = false;   // no shutdown_timeout is typed: shortly before ends_at it lasts until then
    std::optional<Duration> ends_at;   // since 1970: then the job's time is over
    Duration end_notice{};             // before it workers are asked for a checkpoint; 0: they are not
    std::vector<int> signals;          // --signals-to-handle, as numbers
    bool signal_ranks_only = false;
    bool keep_children = false;
    CrashStacks crash_stacks = CrashStacks::kAuto;
    std::string node_check;  // shell commands; empty: none
    std::string on_node_excluded;
    std::string on_job_end;
    Duration hook_timeout{};
};

enum class MemoryRule : std::uint8_t { kNone, kPrefer, kBind };

// Where one worker runs; by plan/devices/binding.
struct WorkerPlacement {
    std::vector<int> cpus;  // ascending, never empty
    MemoryRule memory = MemoryRule::kNone;
    std::vector<int> memory_nodes;  // that the rule is about
    int threads = 0;                // OMP_NUM_THREADS; 0: nothing is said

    friend bool operator==(const WorkerPlacement&, const WorkerPlacement&) = default;
};

// One variable of a worker's environment and where its value comes from ("--master-addr", "rendezvous", "inherited").
struct Variable {
    std::string name;
    std::string value;
    std::string source;

    friend bool operator==(const Variable&, const Variable&) = default;
};

// Whether the workers check the nodes: as all that they do (`ddlaunch test`), or before they become the program.
enum class NodeTest : std::uint8_t { kNone, kOnly, kFirst };

struct TestPlan {
    NodeTest when = NodeTest::kNone;
    std::string fail_on;  // error | warning | never
    std::string python;   // whose packages are compared; empty: none
};

// The launcher's command, for a line that the user can copy: a value of --resume goes between the two parts.
struct TypedCommand {
    std::string before_resume = "ddlaunch --resume=";
    std::string after_resume;
};

struct LaunchPlan {
    PlatformPlan platform;
    RendezvousPlan rendezvous;
    JobSettings job;
    int workers = 1;  // on this node
    std::string role = "default";
    std::string node_name;  // host name for people; never used to find anybody
    Program program;
    PreloadPlan preload;
    MpiPlan mpi;
    TestPlan test;
    Supervision supervision;
    LogPlan logs;
    ViewPlan views;
    WorkerStore worker_store = WorkerStore::kAgent;
    WorkerVariables worker_variables = WorkerVariables::kTorchrun;
    // Whether each worker also gets its own SLURM_PROCID, and the variables that go with it.
    bool sets_slurm_variables = false;
    // Whether the workers get the job's id under another name than TORCHELASTIC_RUN_ID. That variable makes Lightning
    // ignore Slurm.
    bool hides_run_id = false;
    bool is_own_command_line = true;  // It is false for the command line of torchrun or of another launcher.
    bool requeues = false;            // Whether --requeue is given, and Slurm has started the job.
    std::optional<TaskPlace> task;    // It is set if the job has an agent for each task of a Slurm step.
    // The abstract socket at which the first agent of the task's group keeps snapshots. It is empty for a group of one.
    std::string snapshot_socket;
    // Whether the workers stand for srun's tasks: each task has an agent, or ddlaunch was called in place of srun.
    bool stands_for_srun = false;
    PortRange store_ports;
    bool store_port_is_optional = false;   // if the one port of `store_ports` is taken, a free one will do
    std::uint16_t second_store_port = 0;   // a single node's store answers there too, if it is free; 0: none
    std::string master_addr;               // as typed for a single node with --master-addr; else empty
    bool master_addr_is_optional = false;  // it is dropped unless it is this machine's
    bool loopback_only = false;            // only this machine reaches the store, at any of its addresses
    StdinMode stdin_mode = StdinMode::kNone;
    int stdin_rank = 0;
    bool virtual_local_rank = false;
    int gpus_per_worker = 0;  // Each worker sees this many GPUs and no others. It is 0 without --gpus-per-worker.
    std::vector<Variable> inherited_environment;  // beside the launcher's own, which they replace
    std::vector<std::string> devices;             // entries of CUDA_VISIBLE_DEVICES, where this plan knows them
    std::vector<WorkerPlacement> placements;      // by local rank; empty: workers run wherever the agent may
    std::string binding;                          // "--bind=cores, topology of this machine"; for --dry-run
    std::vector<Variable> fixed_environment;      // what the plan itself adds (OMP_NUM_THREADS, …)
    std::map<std::string, std::string, std::less<>> sources;  // of "nodes", "workers", ...: variables, for --dry-run
    std::vector<Variable> given_flags;                        // the others, for --dry-run; typed ones have no source
    std::vector<std::string> notes;                           // lines to print once
    LogLevel log_level = LogLevel::kInfo;                     // of our lines on the console, the least that is shown
    std::string events_file;                                  // --events FILE: JSON lines; empty: none
    std::string result_file;                                  // --result-file; empty: none
    std::string debug_log;                                    // --debug-log; empty: none
    std::string error_file;  // where whoever started us wants to read why we failed; empty: nowhere
    TypedCommand typed_command;
    bool chooses_snapshot = false;  // --resume is not auto
    bool gather_events = false;
    bool exit_code_class = false;
    bool exit_code_pod = false;
    std::string store_compat = "auto";     // auto | 1.13 | 2.1: opcode table of pre-2.2 clients
    std::vector<std::string> store_allow;  // --store-allow: CIDRs, or "any"
    bool store_tls = false;                // the workers' store serves only TLS
    std::string store_key;                 // of its TLS, set by run::set_worker_keys(); empty: none. Never to be shown
    User user;
    Users allowed_users;  // These further accounts of this node may use the workers' store (--allow-users).

    [[nodiscard]] bool leaves_snapshots_to_neighbour() const {
        return task && task->rank != task->first_of_group;
    }
};

// The place of one worker in a round: all that a worker's environment needs beyond the plan.
struct RankPlace {
    std::uint64_t generation = 0;
    int restart_count = 0;
    int local_rank = 0;
    int rank = 0;
    int world_size = 1;
    int group_rank = 0;
    int group_world_size = 1;
    int role_rank = 0;
    int role_world_size = 1;
    std::string master_addr;
    std::uint16_t master_port = 0;
    std::string error_file;
    std::string job_id;
    std::string agent_socket;  // where the worker library finds its agent; empty: nowhere
    int state_source = -1;     // the lowest rank among the processes that have stayed longest; -1: none
};

}  // namespace ddl::plan
