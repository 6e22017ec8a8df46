#include "plan/flags/flag_table.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using enum FlagGroup;
using enum FlagClass;
using enum FlagOrigin;

constexpr std::array<FlagInfo, kFlagCount> kTable = {{
    {Flag::kStandalone, "standalone", '\0', "", kRendezvous, kUsed, kTorchrun,
     "one node, nobody else: free port, loopback only"},
    {Flag::kNnodes, "nnodes", '\0', "N|MIN:MAX", kRendezvous, kUsed, kTorchrun,
     "how many nodes take part, or the range that is enough [1]"},
    {Flag::kNprocPerNode, "nproc-per-node", '\0', "N|auto|cpu|gpu", kWorkers, kUsed, kTorchrun,
     "workers on this node; other nodes may have another number [1]"},
    {Flag::kRdzvEndpoint, "rdzv-endpoint", '\0', "HOST[:PORT],...", kRendezvous, kUsed, kTorchrun,
     "where the nodes meet: one or several of them [port 29400]"},
    {Flag::kRdzvBackend, "rdzv-backend", '\0', "c10d|static|etcd", kRendezvous, kUsed, kTorchrun,
     "c10d: the endpoint's owner hosts; static: node rank 0; etcd: an election there"},
    {Flag::kRdzvId, "rdzv-id", '\0', "ID", kRendezvous, kUsed, kTorchrun, "name of the job; the same on all its nodes"},
    {Flag::kRdzvConf, "rdzv-conf", '\0', "K=V,...", kRendezvous, kUsed, kTorchrun,
     "join_timeout, last_call_timeout, rejoin_timeout, lease_timeout, takeover, ..."},
    {Flag::kJoinTimeout, "join-timeout", '\0', "SECONDS", kRendezvous, kUsed, kOurs,
     "short for --rdzv-conf join_timeout=SECONDS [600; static: 900]"},
    {Flag::kNodeRank, "node-rank", '\0', "N", kRendezvous, kUsed, kTorchrun,
     "place of this node; 0 hosts a static rendezvous [0]"},
    {Flag::kMasterAddr, "master-addr", '\0', "HOST", kRendezvous, kUsed, kTorchrun,
     "static: address of node rank 0; one node: MASTER_ADDR"},
    {Flag::kMasterPort, "master-port", '\0', "PORT", kRendezvous, kUsed, kTorchrun,
     "static: port of node rank 0 [29500]; one node: MASTER_PORT"},
    {Flag::kLocalAddr, "local-addr", '\0', "ADDRESS", kRendezvous, kUsed, kTorchrun,
     "address under which the others reach this node"},
    {Flag::kTokenFile, "token-file", '\0', "FILE", kRendezvous, kUsed, kOursTyped,
     "secret to admit nodes and encrypt [DDLAUNCH_TOKEN, or ddlaunch token's file]"},
    {Flag::kAllowUsers, "allow-users", '\0', "NAME|UID,...|any", kRendezvous, kUsed, kOurs,
     "further users who may join or steer the job, and use its stores"},
    {Flag::kScaleUp, "scale-up", '\0', "now|at-checkpoint|never", kRendezvous, kUsed, kOurs,
     "when a running job below MAX takes in nodes that come later [now]"},
    {Flag::kScaleUpDeadline, "scale-up-deadline", '\0', "SPAN", kRendezvous, kUsed, kOurs,
     "longest wait of --scale-up at-checkpoint for a checkpoint [30m]"},
    {Flag::kModule, "module", 'm', "", kWorkers, kUsed, kTorchrun, "run a Python module, like python -m"},
    {Flag::kNoPython, "no-python", '\0', "", kWorkers, kUsed, kTorchrun, "execute the program itself"},
    {Flag::kRunPath, "run-path", '\0', "", kWorkers, kUsed, kTorchrun, "run the script with Python, whatever its name"},
    {Flag::kPython, "python", '\0', "FILE", kWorkers, kUsed, kOursTyped,
     "what runs scripts and modules [the first Python in PATH]"},
    {Flag::kPreload, "preload", '\0', "MODULES", kWorkers, kUsed, kOurs,
     "import once, then fork the workers: auto, off or a list [auto]"},
    {Flag::kMpi, "mpi", '\0', "MODE", kWorkers, kUsed, kOurs, "form one MPI world: auto, on, pmi, pmix or off [auto]"},
    {Flag::kRole, "role", '\0', "NAME", kWorkers, kUsed, kTorchrun, "role of this node's workers [default]"},
    {Flag::kVirtualLocalRank, "virtual-local-rank", '\0', "", kWorkers, kUsed, kTorchrun,
     "LOCAL_RANK=0 and one visible GPU for each worker"},
    {Flag::kDevices, "devices", '\0', "N,...|UUID,...", kWorkers, kUsed, kOurs,
     "these of the visible GPUs, counted from 0; and a worker for each [all]"},
    {Flag::kBind, "bind", '\0', "KIND", kWorkers, kUsed, kOurs,
     "cpus near its GPU: numa|socket|cores|core-complex, or list:CPUS [none]"},
    {Flag::kNumaBinding, "numa-binding", '\0', "KIND", kWorkers, kUsed, kTorchrunTyped,
     "node, socket, exclusive, core-complex: cpus near the worker's GPU"},
    {Flag::kOmp, "omp", '\0', "N|auto", kWorkers, kUsed, kOurs,
     "OMP_NUM_THREADS; auto: the worker's cores [1 with several workers]"},
    {Flag::kStdin, "stdin", '\0', "RANK|none|all", kWorkers, kUsed, kOurs,
     "who reads our input [pipe or file: all; terminal: rank 0 of a job on one node]"},
    {Flag::kWorkerStore, "worker-store", '\0', "agent|worker", kStore, kUsed, kOurs,
     "who listens on MASTER_PORT: ddlaunch or rank 0 itself [agent]"},
    {Flag::kStorePort, "store-port", '\0', "N|A-B", kStore, kUsed, kOurs,
     "MASTER_PORT, or the range to take one from [a free one]"},
    {Flag::kStoreAllow, "store-allow", '\0', "CIDR,...|any", kStore, kUsed, kOurs,
     "further addresses that may use the workers' store"},
    {Flag::kStoreTls, "store-tls", '\0', "", kStore, kUsed, kOurs,
     "encrypt the workers' store; needs PyTorch 2.16, and a token on several nodes"},
    {Flag::kStoreCompat, "store-compat", '\0', "auto|1.13|2.1", kStore, kUsed, kOurs,
     "protocol of PyTorch clients older than 2.2 [auto]"},
    {Flag::kMaxRestarts, "max-restarts", '\0', "N[/SPAN]", kEnd, kUsed, kTorchrun,
     "failures that the job may survive by a restart; 3/1h: that many in an hour [0]"},
    {Flag::kNoRestartExitCodes, "no-restart-exit-codes", '\0', "N,A-B,...", kEnd, kUsed, kOurs,
     "exit codes of workers (128+n for signals) that end the job at once, with 67"},
    {Flag::kFreeNodeLoss, "free-node-loss", '\0', "", kEnd, kUsed, kOurs, "lost nodes use up none of --max-restarts"},
    {Flag::kRestartBackoff, "restart-backoff", '\0', "SECONDS", kEnd, kUsed, kOurs,
     "pause before the second restart in a row, then doubled, up to 60 s [0]"},
    {Flag::kCrashLoopWindow, "crash-loop-window", '\0', "SECONDS", kEnd, kUsed, kOurs,
     "the same failure twice this soon after a start ends the job [5; 0: never]"},
    {Flag::kNodeFailureLimit, "node-failure-limit", '\0', "N", kEnd, kUsed, kOurs,
     "Replace a node with a spare after it causes N failures in a row [3; 0: off]"},
    {Flag::kShrinkOnSickNode, "shrink-on-sick-node", '\0', "", kEnd, kUsed, kOurs,
     "At --node-failure-limit, remove the node even without a spare, if enough remain"},
    {Flag::kSameErrorLimit, "same-error-limit", '\0', "N", kEnd, kUsed, kOurs,
     "End the job after the same error N times in a row without progress [0: off]"},
    {Flag::kNodeCheck, "node-check", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command to check this node before each round; on failure the node leaves"},
    {Flag::kOnNodeExcluded, "on-node-excluded", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command to run on a node when it is excluded from the job as sick"},
    {Flag::kOnJobEnd, "on-job-end", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command to run on each node when the job ends"},
    {Flag::kHookTimeout, "hook-timeout", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Time limit for --node-check, --on-node-excluded and --on-job-end [60]"},
    {Flag::kEndNotice, "end-notice", '\0', "SPAN", kEnd, kUsed, kOurs,
     "before a Slurm job's time ends, ask workers for a checkpoint [2m; 0: don't]"},
    {Flag::kRestartGrace, "restart-grace", '\0', "SECONDS", kEnd, kUsed, kOurs,
     "time between TERM and KILL when a failure ends a round [2]"},
    {Flag::kShutdownTimeout, "shutdown-timeout", '\0', "SECONDS", kEnd, kUsed, kTorchrun,
     "time between TERM and KILL when the job is stopped [30]"},
    {Flag::kSignalsToHandle, "signals-to-handle", '\0', "NAME,...", kEnd, kUsed, kTorchrun,
     "signals that stop the job [SIGTERM,SIGINT,SIGHUP,SIGQUIT]"},
    {Flag::kForwardSignals, "forward-signals", '\0', "NAME,...", kEnd, kUsed, kOurs,
     "signals that the workers get and that stop nothing, beside USR1, USR2, XCPU"},
    {Flag::kSignalRanksOnly, "signal-ranks-only", '\0', "", kEnd, kUsed, kOurs,
     "signal the workers alone, not their process groups"},
    {Flag::kKeepChildren, "keep-children", '\0', "", kEnd, kUsed, kOurs,
     "leave what workers that succeeded started and left behind"},
    {Flag::kHangTimeout, "hang-timeout", '\0', "SECONDS", kEnd, kUsed, kOurs,
     "no worker of the job writes anything for so long: a failure [0: never]"},
    {Flag::kExitCode, "exit-code", '\0', "exact|class|pod", kEnd, kUsed, kOurs,
     "class: only 0, 2, 65 (retry) and 67 (do not) [exact; in Kubernetes: pod]"},
    {Flag::kLogDir, "log-dir", '\0', "DIR", kOutput, kUsed, kTorchrun,
     "where log and error files go [$TMPDIR/ddlaunch-logs-UID if -r or -t needs one]"},
    {Flag::kRedirects, "redirects", 'r', "SPEC", kOutput, kUsed, kTorchrun,
     "to files: 0 none, 1 stdout, 2 stderr, 3 both; or RANK:N,A-B:N [0]"},
    {Flag::kTee, "tee", 't', "SPEC", kOutput, kUsed, kTorchrun, "to files and, with a prefix, to the console [0]"},
    {Flag::kLogLinePrefixTemplate, "log-line-prefix-template", '\0', "TEXT", kOutput, kUsed, kTorchrun,
     "prefix with ${role_name} ${local_rank} ${rank} ${hostname}; $rank does, too"},
    {Flag::kLocalRanksFilter, "local-ranks-filter", '\0', "N,...", kOutput, kUsed, kTorchrun,
     "only these local ranks reach the console [all]"},
    {Flag::kDuplicateStdoutFilters, "duplicate-stdout-filters", '\0', "TEXT,...", kOutput, kUsed, kTorchrun,
     "copy stdout lines with such a text to one file"},
    {Flag::kDuplicateStderrFilters, "duplicate-stderr-filters", '\0', "TEXT,...", kOutput, kUsed, kTorchrun,
     "copy stderr lines with such a text to one file"},
    {Flag::kKeepLogs, "keep-logs", '\0', "N", kOutput, kUsed, kOurs, "keep the logs of the last N rounds only [all]"},
    {Flag::kEvents, "events", '\0', "FILE", kOutput, kUsed, kOurs, "append one JSON line per event"},
    {Flag::kGatherEvents, "gather-events", '\0', "", kOutput, kUsed, kOurs,
     "all nodes' events go into the coordinator's file"},
    {Flag::kResultFile, "result-file", '\0', "FILE", kOutput, kUsed, kOurs, "write how the job ended, as JSON"},
    {Flag::kMetricsPort, "metrics-port", '\0', "[ADDRESS:]PORT", kOutput, kUsed, kOurs,
     "serve metrics for Prometheus [on loopback]"},
    {Flag::kStatusPage, "status-page", '\0', "[ADDRESS:]PORT", kOutput, kUsed, kOurs,
     "serve a live page of the job [on loopback]"},
    {Flag::kNoLiveLine, "no-live-line", '\0', "", kOutput, kUsed, kOurs, "no status line on a quiet terminal"},
    {Flag::kQuiet, "quiet", 'q', "", kOutput, kUsed, kOurs, "of ddlaunch's own lines only warnings and errors"},
    {Flag::kVerbose, "verbose", 'v', "", kOutput, kUsed, kOursTyped,
     "also who joined, chosen addresses and ports, votes, each round's timing"},
    {Flag::kLogLevel, "log-level", '\0', "LEVEL", kOutput, kUsed, kOurs,
     "debug (as -v), info, warning (as -q) or error [info]"},
    {Flag::kDebugLog, "debug-log", '\0', "FILE", kOutput, kUsed, kOurs,
     "write each decision with what led to it, for a bug report"},
    {Flag::kStrict, "strict", '\0', "", kThisCommand, kUsed, kOurs, "flags that have no effect here are errors"},
    {Flag::kTestFirst, "test-first", '\0', "", kThisCommand, kUsed, kOurs,
     "check the nodes as ddlaunch test does before the program starts"},
    {Flag::kTestFailOn, "test-fail-on", '\0', "error|warning|never", kThisCommand, kUsed, kOurs,
     "which findings about the nodes fail that test [error]"},
    {Flag::kDryRun, "dry-run", '\0', "", kThisCommand, kUsed, kOursTyped,
     "print the plan and each worker's environment; start no worker"},
    {Flag::kVersion, "version", '\0', "", kThisCommand, kUsed, kOursTyped, "print the version"},
    {Flag::kHelp, "help", 'h', "", kThisCommand, kUsed, kTorchrunTyped, "print this"},
    {Flag::kPrintCompatibility, "print-compatibility", '\0', "", kHidden, kUsed, kOursTyped,
     "print docs/COMPATIBILITY.md"},
    {Flag::kMonitorInterval, "monitor-interval", '\0', "SECONDS", kAccepted, kHarmless, kTorchrun,
     "nothing is polled: a death is noticed when it happens"},
    {Flag::kStartMethod, "start-method", '\0', "METHOD", kAccepted, kHarmless, kTorchrun,
     "every worker is a fresh process"},
    {Flag::kEventLogHandler, "event-log-handler", '\0', "NAME", kAccepted, kHarmless, kTorchrun,
     "there are no Python handlers; see --events"},
    {Flag::kExitBarrierTimeout, "exit-barrier-timeout", '\0', "SECONDS", kAccepted, kHarmless, kTorchrun,
     "a node whose workers are done waits for the others' without a limit"},
    {Flag::kLogsSpecs, "logs-specs", '\0', "NAME", kHidden, kRefused, kTorchrunTyped,
     "only default: Python log plug-ins cannot be loaded; try --log-dir, --redirects and --tee"},
    {Flag::kPrintCompletion, "print-completion", '\0', "SHELL", kHidden, kRefused, kTorchrunTyped,
     "there is no completion script"},
    {Flag::kUseEnv, "use-env", '\0', "", kHidden, kUsed, kOursTyped,
     "for torch.distributed.launch, which else passes --local-rank=N; otherwise the rule"},
    {Flag::kHostfile, "hostfile", '\0', "FILE", kHosts, kUsed, kOursTyped,
     "start an agent on each host; lines HOST slots=N, or a scheduler's node file"},
    {Flag::kInclude, "include", '\0', "FILTER", kHosts, kUsed, kOursTyped,
     "only these hosts and slots of it: HOST@HOST:0,2"},
    {Flag::kExclude, "exclude", '\0', "FILTER", kHosts, kUsed, kOursTyped, "all of it but these"},
    {Flag::kNumNodes, "num-nodes", '\0', "N", kHosts, kUsed, kOursTyped, "only its first N hosts"},
    {Flag::kNumGpus, "num-gpus", '\0', "N", kHosts, kUsed, kOursTyped, "N workers on every host, whatever its slots"},
    {Flag::kLauncher, "launcher", '\0', "ssh|pdsh|srun|mpirun|qrsh", kHosts, kUsed, kOursTyped,
     "what starts the agents [ssh]; srun and qrsh need no hostfile inside a job"},
    {Flag::kLauncherArgs, "launcher-args", '\0', "TEXT", kHosts, kUsed, kOursTyped,
     "further arguments for it, as in a shell"},
    {Flag::kSshPort, "ssh-port", '\0', "PORT", kHosts, kUsed, kOursTyped, "port of the hosts' sshd"},
    {Flag::kRemotePath, "remote-path", '\0', "PATH", kHosts, kUsed, kOursTyped,
     "ddlaunch on the hosts [the path that it has here]"},
    {Flag::kEnvFile, "env-file", '\0', "FILE", kHosts, kUsed, kOursTyped, "variables for the hosts: lines NAME=VALUE"},
    {Flag::kExport, "export", '\0', "NAME,...", kHosts, kUsed, kOursTyped,
     "variables of here for the hosts, beside NCCL*, PYTHON*, OMP_*, ..."},
    {Flag::kSharedDir, "shared-dir", '\0', "DIR", kHosts, kUsed, kOurs,
     "pdsh: folder that all hosts see, for what the agents are told [the current one]"},
    {Flag::kVenvScript, "venv-script", '\0', "FILE", kHosts, kUsed, kOursTyped,
     "shell script that every host reads first, e.g. venv/bin/activate"},
    {Flag::kWorkerVariables, "worker-variables", '\0', "torchrun|deepspeed", kWorkers, kUsed, kOursTyped,
     "whose variables the workers find [torchrun]"},
    {Flag::kConfig, "config", '\0', "FILE", kThisCommand, kUsed, kOurs,
     "flags from a file, lines NAME: VALUE; typed ones and variables go first"},
    {Flag::kEnv, "env", '\0', "NAME=VALUE", kWorkers, kUsed, kOursTyped, "a variable for the workers; may be repeated"},
}};

// What mpirun, srun, accelerate, deepspeed and habit call them.
struct OtherName {
    std::string_view name;
    Flag flag;
};
constexpr std::array kOtherNames = {
    OtherName{"n", Flag::kNprocPerNode},
    OtherName{"np", Flag::kNprocPerNode},
    OtherName{"ppn", Flag::kNprocPerNode},
    OtherName{"npernode", Flag::kNprocPerNode},
    OtherName{"nprocs", Flag::kNprocPerNode},
    OtherName{"num-procs", Flag::kNprocPerNode},
    OtherName{"num-processes", Flag::kNprocPerNode},
    OtherName{"num-workers", Flag::kNprocPerNode},
    OtherName{"num-accelerators", Flag::kNprocPerNode},
    OtherName{"workers", Flag::kNprocPerNode},
    OtherName{"gpu", Flag::kNprocPerNode},
    OtherName{"gpus", Flag::kNprocPerNode},
    OtherName{"ngpus", Flag::kNprocPerNode},
    OtherName{"num-gpu", Flag::kNprocPerNode},
    OtherName{"gpus-per-node", Flag::kNprocPerNode},
    OtherName{"ngpus-per-node", Flag::kNprocPerNode},
    OtherName{"ntasks", Flag::kNprocPerNode},
    OtherName{"ntasks-per-node", Flag::kNprocPerNode},
    OtherName{"N", Flag::kNnodes},
    OtherName{"nodes", Flag::kNnodes},
    OtherName{"num-machines", Flag::kNnodes},
    OtherName{"num-hosts", Flag::kNnodes},
    OtherName{"rank", Flag::kNodeRank},
    OtherName{"node-id", Flag::kNodeRank},
    OtherName{"machine-rank", Flag::kNodeRank},
    OtherName{"master", Flag::kMasterAddr},
    OtherName{"master-ip", Flag::kMasterAddr},
    OtherName{"main-process-ip", Flag::kMasterAddr},
    OtherName{"port", Flag::kMasterPort},
    OtherName{"main-process-port", Flag::kMasterPort},
    OtherName{"endpoint", Flag::kRdzvEndpoint},
    OtherName{"job-id", Flag::kRdzvId},
    OtherName{"run-id", Flag::kRdzvId},
    OtherName{"H", Flag::kHostfile},
    OtherName{"host", Flag::kHostfile},
    OtherName{"hosts", Flag::kHostfile},
    OtherName{"machinefile", Flag::kHostfile},
    OtherName{"x", Flag::kEnv},
    OtherName{"gpu-ids", Flag::kDevices},
    OtherName{"bind-to", Flag::kBind},
    OtherName{"cpu-bind", Flag::kBind},
    OtherName{"bind-cores-to-rank", Flag::kBind},
    OtherName{"config-file", Flag::kConfig},
};

// A shortened name that means another flag has meant it before these came.
constexpr std::array kInFullOnly = {Flag::kTestFirst,        Flag::kTestFailOn,     Flag::kMetricsPort,
                                    Flag::kStatusPage,       Flag::kNoLiveLine,     Flag::kVerbose,
                                    Flag::kLogLevel,         Flag::kDebugLog,       Flag::kKeepLogs,
                                    Flag::kGatherEvents,     Flag::kPreload,        Flag::kMpi,
                                    Flag::kAllowUsers,       Flag::kStoreTls,       Flag::kNodeFailureLimit,
                                    Flag::kShrinkOnSickNode, Flag::kSameErrorLimit, Flag::kNodeCheck,
                                    Flag::kOnNodeExcluded,   Flag::kOnJobEnd,       Flag::kHookTimeout};

constexpr bool in_order() {
    for (std::size_t i = 0; i < kFlagCount; ++i) {
        if (static_cast<std::size_t>(kTable[i].flag) != i) {
            return false;
        }
    }
    return true;
}
static_assert(in_order());

}  // namespace

std::span<const FlagInfo, kFlagCount> flag_table() {
    return kTable;
}

const FlagInfo& info(Flag flag) {
    return kTable[static_cast<std::size_t>(flag)];
}

std::string spelling(Flag flag) {
    return "--" + std::string(info(flag).name);
}

std::string variable_name(Flag flag) {
    const FlagInfo& entry = info(flag);
    if (entry.origin == FlagOrigin::kTorchrunTyped || entry.origin == FlagOrigin::kOursTyped) {
        return {};
    }
    std::string name = entry.from_torchrun() ? "PET_" : "DDL_";
    for (const char c : entry.name) {
        name += c == '-' ? '_' : static_cast<char>(c - 'a' + 'A');
    }
    return name;
}

std::vector<Flag> flags_for_name(std::string_view name) {
    const std::string wanted = dashed(name);
    std::vector<Flag> all;
    std::vector<Flag> of_torchrun;
    for (const FlagInfo& entry : kTable) {
        if (entry.name == wanted) {
            return {entry.flag};
        }
        if (wanted.empty() || !entry.name.starts_with(wanted) ||
            std::find(kInFullOnly.begin(), kInFullOnly.end(), entry.flag) != kInFullOnly.end()) {
            continue;
        }
        all.push_back(entry.flag);
        if (entry.from_torchrun()) {
            of_torchrun.push_back(entry.flag);
        }
    }
    return of_torchrun.size() == 1 ? of_torchrun : all;
}

std::optional<Flag> flag_for_letter(char letter) {
    for (const FlagInfo& entry : kTable) {
        if (entry.letter == letter && letter != '\0') {
            return entry.flag;
        }
    }
    return std::nullopt;
}

std::optional<std::string> nearest_flag(std::string_view name) {
    const std::string wanted = dashed(name);
    const auto* const other = std::find_if(kOtherNames.begin(), kOtherNames.end(),
                                           [&wanted](const OtherName& one) { return one.name == wanted; });
    if (other != kOtherNames.end()) {
        return spelling(other->flag);
    }
    std::vector<std::string> names;
    for (const FlagInfo& entry : kTable) {
        if (entry.group != FlagGroup::kHidden) {
            names.emplace_back(entry.name);
        }
    }
    const std::optional<std::string> nearest = nearest_name(wanted, names);
    return nearest ? std::optional<std::string>("--" + *nearest) : std::nullopt;
}

bool is_flag_in_full(std::string_view name) {
    const std::vector<Flag> flags = flags_for_name(name);
    return flags.size() == 1 && info(flags.front()).name.size() == name.size();
}

}  // namespace ddl::plan
