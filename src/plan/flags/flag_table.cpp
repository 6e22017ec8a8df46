#include "plan/flags/flag_table.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using enum FlagGroup;
using enum FlagClass;
using enum FlagOrigin;

constexpr FlagInfo kRows[] = {
    {Flag::kStandalone, "standalone", '\0', "", kRendezvous, kUsed, kTorchrun,
     "Run on this node only, with a free port that is closed to other hosts"},
    {Flag::kNnodes, "nnodes", '\0', "N|MIN:MAX", kRendezvous, kUsed, kTorchrun,
     "Number of nodes; a range makes the job elastic [from a scheduler, else 1]"},
    {Flag::kNprocPerNode, "nproc-per-node", '\0', "N|auto|cpu|gpu", kWorkers, kUsed, kTorchrun,
     "N workers, or one per GPU or CPU; auto prefers GPUs [from a scheduler, else 1]"},
    {Flag::kRdzvEndpoint, "rdzv-endpoint", '\0', "HOST[:PORT],...", kRendezvous, kUsed, kTorchrun,
     "Host where the nodes meet; further hosts are fallbacks [with c10d, port 29400]"},
    {Flag::kRdzvBackend, "rdzv-backend", '\0', "c10d|static|etcd", kRendezvous, kUsed, kTorchrun,
     "Where nodes meet: at --rdzv-endpoint (c10d), at node 0 (static), or in etcd"},
    {Flag::kRdzvId, "rdzv-id", '\0', "ID", kRendezvous, kUsed, kTorchrun,
     "Name of the job; use the same on all its nodes"},
    {Flag::kRdzvConf, "rdzv-conf", '\0', "K=V,...", kRendezvous, kUsed, kTorchrun,
     "Rendezvous settings, such as join_timeout, last_call_timeout and lease_timeout"},
    {Flag::kJoinTimeout, "join-timeout", '\0', "DURATION", kRendezvous, kUsed, kOurs,
     "How long to wait for enough nodes to join [600, or 900 with the static backend]"},
    {Flag::kNodeRank, "node-rank", '\0', "N", kRendezvous, kUsed, kTorchrun,
     "Rank of this node; with the static backend, node rank 0 coordinates"},
    {Flag::kMasterAddr, "master-addr", '\0', "HOST", kRendezvous, kUsed, kTorchrun,
     "Address of node rank 0 (static backend); on a single node, sets MASTER_ADDR"},
    {Flag::kMasterPort, "master-port", '\0', "PORT", kRendezvous, kUsed, kTorchrun,
     "Port of node rank 0 [29500 on several nodes, a free port on a single node]"},
    {Flag::kLocalAddr, "local-addr", '\0', "ADDRESS", kRendezvous, kUsed, kTorchrun,
     "Address at which the other nodes reach this node"},
    {Flag::kTokenFile, "token-file", '\0', "FILE", kRendezvous, kUsed, kOursTyped,
     "File with the job's secret [DDLAUNCH_TOKEN, else ~/.config/ddlaunch/token]"},
    {Flag::kAllowUsers, "allow-users", '\0', "NAME|UID,...|any", kRendezvous, kUsed, kOurs,
     "Other accounts that may use the store; 'any' opens the job to everyone"},
    {Flag::kScaleUp, "scale-up", '\0', "now|at-checkpoint|never", kRendezvous, kUsed, kOurs,
     "When to add newly arrived nodes to a running elastic job [now]"},
    {Flag::kScaleUpDeadline, "scale-up-deadline", '\0', "DURATION", kRendezvous, kUsed, kOurs,
     "With --scale-up at-checkpoint, add the nodes anyway after this long [30m]"},
    {Flag::kByName, "node-multiple", '\0', "N", kRendezvous, kUsed, kOurs,
     "Use only a multiple of N nodes; the others wait as spares [1]"},
    {Flag::kModule, "module", 'm', "", kWorkers, kUsed, kTorchrun,
     "Run the program as a Python module, like python -m"},
    {Flag::kNoPython, "no-python", '\0', "", kWorkers, kUsed, kTorchrun, "Run the program directly, without Python"},
    {Flag::kRunPath, "run-path", '\0', "", kWorkers, kUsed, kTorchrun,
     "Run the program as a Python script, even without a .py suffix"},
    {Flag::kPython, "python", '\0', "FILE", kWorkers, kUsed, kOursTyped,
     "Python to run [PYTHON_EXEC, else that of ddlaunch's environment, else PATH's]"},
    {Flag::kPreload, "preload", '\0', "auto|off|MODULE,...", kWorkers, kUsed, kOurs,
     "Import modules once and fork the workers; auto does so for restarts [auto]"},
    {Flag::kMpi, "mpi", '\0', "auto|on|pmi|pmix|off", kWorkers, kUsed, kOurs,
     "Run the workers as one MPI job; auto does so if the program links MPI [auto]"},
    {Flag::kRole, "role", '\0', "NAME", kWorkers, kUsed, kTorchrun,
     "Role name of this node's workers, given to them as ROLE_NAME [default]"},
    {Flag::kVirtualLocalRank, "virtual-local-rank", '\0', "", kWorkers, kUsed, kTorchrun,
     "Show each worker only its own GPU, and set LOCAL_RANK=0"},
    {Flag::kDevices, "devices", '\0', "N,...|UUID,...", kWorkers, kUsed, kOurs,
     "Start one worker on each of these GPUs; 0 is the first visible one"},
    {Flag::kGpusPerWorker, "gpus-per-worker", '\0', "N", kWorkers, kUsed, kOurs,
     "Give each worker N GPUs of its own, and show it only those"},
    {Flag::kBind, "bind", '\0', "none|numa|socket|cores|core-complex|list:CPUS", kWorkers, kUsed, kOurs,
     "Bind each worker to CPUs near its GPU [none]"},
    {Flag::kNumaBinding, "numa-binding", '\0', "node|socket|exclusive|core-complex", kWorkers, kUsed, kTorchrunTyped,
     "Like --bind, with torchrun's names for the modes"},
    {Flag::kOmp, "omp", '\0', "N|auto", kWorkers, kUsed, kOurs,
     "Set OMP_NUM_THREADS; auto shares out the cores [1 if there are several workers]"},
    {Flag::kStdin, "stdin", '\0', "RANK|none|all", kWorkers, kUsed, kOurs,
     "Ranks that read stdin [all for a pipe, rank 0 for a single node's terminal]"},
    {Flag::kWorkerStore, "worker-store", '\0', "agent|worker", kStore, kUsed, kOurs,
     "Run the TCPStore in ddlaunch (agent) or in rank 0 (worker) [usually agent]"},
    {Flag::kStorePort, "store-port", '\0', "N|A-B", kStore, kUsed, kOurs,
     "Use this port, or a free one from A to B, as MASTER_PORT [any free port]"},
    {Flag::kStoreAllow, "store-allow", '\0', "CIDR,...|any", kStore, kUsed, kOurs,
     "Addresses that may use the store, in addition to those of the job's nodes"},
    {Flag::kStoreTls, "store-tls", '\0', "", kStore, kUsed, kOurs, "Encrypt TCPStore traffic; needs PyTorch 2.16"},
    {Flag::kStoreCompat, "store-compat", '\0', "auto|1.13|2.1", kStore, kUsed, kOurs,
     "Speak the store protocol of this old PyTorch version; auto detects it [auto]"},
    {Flag::kMaxRestarts, "max-restarts", '\0', "N[/DURATION]", kEnd, kUsed, kTorchrun,
     "Restarts after failures; 3/1h allows 3 per hour [none, unless a pod is lost]"},
    {Flag::kByName, "no-restart-exit-codes", '\0', "N,A-B,...", kEnd, kUsed, kOurs,
     "Do not restart if a worker exits with one of these codes; signal n is 128+n"},
    {Flag::kFreeNodeLoss, "free-node-loss", '\0', "", kEnd, kUsed, kOurs,
     "Do not count lost nodes against --max-restarts"},
    {Flag::kByName, "restart-backoff", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Pause before repeated restarts, which doubles each time [chosen automatically]"},
    {Flag::kByName, "crash-loop-window", '\0', "DURATION", kEnd, kUsed, kOurs,
     "End the job if an error recurs this soon after a start [chosen automatically]"},
    {Flag::kByName, "node-failure-limit", '\0', "N", kEnd, kUsed, kOurs,
     "Replace a node that causes N failures in a row; 0 is off [2 if a spare exists]"},
    {Flag::kByName, "shrink-on-sick-node", '\0', "", kEnd, kUsed, kOurs,
     "Drop a node that hits --node-failure-limit even if no spare can replace it"},
    {Flag::kByName, "same-error-limit", '\0', "N", kEnd, kUsed, kOurs,
     "End the job after N equal errors in a row without progress; 0 is off [0]"},
    {Flag::kNodeCheck, "node-check", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command run before each (re)start; if it fails, this node leaves the job"},
    {Flag::kOnNodeExcluded, "on-node-excluded", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command to run on a node when it is excluded from the job as faulty"},
    {Flag::kOnJobEnd, "on-job-end", '\0', "COMMAND", kEnd, kUsed, kOurs,
     "Shell command to run on each node when the job ends"},
    {Flag::kHookTimeout, "hook-timeout", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Time limit for --node-check, --on-node-excluded and --on-job-end [60]"},
    {Flag::kEndNotice, "end-notice", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Ask workers to checkpoint this long before Slurm's time limit; 0 is off [2m]"},
    {Flag::kRequeue, "requeue", '\0', "", kEnd, kUsed, kOurs,
     "Requeue the Slurm job after a time limit, a preemption or a lost node"},
    {Flag::kRestartGrace, "restart-grace", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Time from SIGTERM to SIGKILL after a failure [30, or 2 if workers only wait]"},
    {Flag::kShutdownTimeout, "shutdown-timeout", '\0', "DURATION", kEnd, kUsed, kTorchrun,
     "Time from SIGTERM to SIGKILL at a stop [30 unless the platform allows more]"},
    {Flag::kTeardownTimeout, "teardown-timeout", '\0', "DURATION", kEnd, kUsed, kOurs,
     "Time for a dying worker to dump core, exit and free its GPU memory [10m]"},
    {Flag::kSignalsToHandle, "signals-to-handle", '\0', "NAME,...", kEnd, kUsed, kTorchrun,
     "Signals that stop the job [SIGTERM,SIGINT,SIGHUP,SIGQUIT]"},
    {Flag::kForwardSignals, "forward-signals", '\0', "NAME,...", kEnd, kUsed, kOurs,
     "Signals to forward to the workers, in addition to SIGUSR1, SIGUSR2 and SIGXCPU"},
    {Flag::kSignalRanksOnly, "signal-ranks-only", '\0', "", kEnd, kUsed, kOurs,
     "Send signals only to the workers, not to their child processes"},
    {Flag::kKeepChildren, "keep-children", '\0', "", kEnd, kUsed, kOurs,
     "Let the child processes of a successful worker run on even if they hold a GPU"},
    {Flag::kByName, "snapshots", '\0', "", kEnd, kUsed, kOurs,
     "Take snapshots of an unchanged Hugging Face Trainer, Lightning or Megatron-LM"},
    {Flag::kResume, "resume", '\0', "auto|never|latest|STEP", kEnd, kUsed, kOurs,
     "Snapshot to start from; auto takes the newest if nothing has changed [auto]"},
    {Flag::kName, "name", '\0', "NAME", kEnd, kUsed, kOurs,
     "Name of the training, in place of the program's arguments"},
    {Flag::kAllowInexact, "allow-inexact", '\0', "", kEnd, kUsed, kOurs,
     "Warn, and do not fail, if a training cannot resume or has resumed wrongly"},
    {Flag::kCrashStacks, "crash-stacks", '\0', "auto|trace|off", kEnd, kUsed, kOurs,
     "Report where native code crashed; trace also covers child processes [auto]"},
    {Flag::kByName, "hang-timeout", '\0', "DURATION|auto", kEnd, kUsed, kOurs,
     "Fail after this long without output; auto detects hangs, and 0 is off [0]"},
    {Flag::kExitCode, "exit-code", '\0', "exact|class|pod", kEnd, kUsed, kOurs,
     "Return exact exit codes, or only whether to retry [exact, or pod on Kubernetes]"},
    {Flag::kLogDir, "log-dir", '\0', "DIR", kOutput, kUsed, kTorchrun,
     "Directory for the files of --redirects and --tee [ddlaunch-logs-UID in $TMPDIR]"},
    {Flag::kRedirects, "redirects", 'r', "SPEC", kOutput, kUsed, kTorchrun,
     "Send output to files: 1=stdout, 2=stderr, 3=both; per local rank: 0:3,1:2"},
    {Flag::kTee, "tee", 't', "SPEC", kOutput, kUsed, kTorchrun,
     "Like --redirects, but also show the output on the console, with a prefix"},
    {Flag::kLogLinePrefixTemplate, "log-line-prefix-template", '\0', "TEXT", kOutput, kUsed, kTorchrun,
     "Prefix of output lines; may use ${role_name} ${local_rank} ${rank} ${hostname}"},
    {Flag::kLocalRanksFilter, "local-ranks-filter", '\0', "N,...", kOutput, kUsed, kTorchrun,
     "Show only the output of these local ranks on the console"},
    {Flag::kDuplicateStdoutFilters, "duplicate-stdout-filters", '\0', "TEXT,...", kOutput, kUsed, kTorchrun,
     "Copy stdout lines that contain any TEXT to filtered_stdout.log"},
    {Flag::kDuplicateStderrFilters, "duplicate-stderr-filters", '\0', "TEXT,...", kOutput, kUsed, kTorchrun,
     "Copy stderr lines that contain any TEXT to filtered_stderr.log"},
    {Flag::kKeepLogs, "keep-logs", '\0', "N", kOutput, kUsed, kOurs, "Keep only the logs of the last N rounds"},
    {Flag::kEvents, "events", '\0', "FILE", kOutput, kUsed, kOurs,
     "Append each event of the job to this file, as a line of JSON"},
    {Flag::kGatherEvents, "gather-events", '\0', "", kOutput, kUsed, kOurs,
     "Collect the events of all nodes in the coordinator's --events file"},
    {Flag::kResultFile, "result-file", '\0', "FILE", kOutput, kUsed, kOurs,
     "Write the job's outcome to this file, as JSON"},
    {Flag::kMetricsPort, "metrics-port", '\0', "[ADDRESS:]PORT", kOutput, kUsed, kOurs,
     "Serve Prometheus metrics on this port; ADDRESS defaults to 127.0.0.1"},
    {Flag::kStatusPage, "status-page", '\0', "[ADDRESS:]PORT", kOutput, kUsed, kOurs,
     "Serve a live web page of the job on this port; ADDRESS defaults to 127.0.0.1"},
    {Flag::kNoLiveLine, "no-live-line", '\0', "", kOutput, kUsed, kOurs,
     "Hide the status line that appears in the terminal when workers are silent"},
    {Flag::kQuiet, "quiet", 'q', "", kOutput, kUsed, kOurs, "Hide ddlaunch's own messages, except warnings and errors"},
    {Flag::kVerbose, "verbose", 'v', "", kOutput, kUsed, kOursTyped,
     "Also print joining nodes, addresses, ports, coordinator elections and timings"},
    {Flag::kLogLevel, "log-level", '\0', "debug|info|warning|error", kOutput, kUsed, kOurs,
     "How much ddlaunch prints; -v means debug, and -q means warning [info]"},
    {Flag::kDebugLog, "debug-log", '\0', "FILE", kOutput, kUsed, kOurs,
     "Record ddlaunch's decisions and their inputs in this file, for a bug report"},
    {Flag::kStrict, "strict", '\0', "", kThisCommand, kUsed, kOurs,
     "Fail on flags without effect, resumes that differ, and non-finite final weights"},
    {Flag::kTestFirst, "test-first", '\0', "", kThisCommand, kUsed, kOurs,
     "Check the nodes and their network first, as 'ddlaunch test' does"},
    {Flag::kTestFailOn, "test-fail-on", '\0', "error|warning|never", kThisCommand, kUsed, kOurs,
     "Lowest severity that makes 'ddlaunch test' or --test-first fail [error]"},
    {Flag::kDryRun, "dry-run", '\0', "", kThisCommand, kUsed, kOursTyped,
     "Print the launch plan and each worker's environment, without starting workers"},
    {Flag::kVersion, "version", '\0', "", kThisCommand, kUsed, kOursTyped, "Print the version"},
    {Flag::kHelp, "help", 'h', "", kThisCommand, kUsed, kTorchrunTyped,
     "Print the help; -h shows only the common flags"},
    {Flag::kPrintCompatibility, "print-compatibility", '\0', "", kThisCommand, kUsed, kOursTyped,
     "Print how each flag and variable of the other launchers is supported"},
    {Flag::kMonitorInterval, "monitor-interval", '\0', "SECONDS", kAccepted, kHarmless, kTorchrun,
     "Ignored: ddlaunch notices a worker's exit at once, without polling"},
    {Flag::kStartMethod, "start-method", '\0', "METHOD", kAccepted, kHarmless, kTorchrun,
     "Ignored: use --preload to choose between forked and freshly started workers"},
    {Flag::kEventLogHandler, "event-log-handler", '\0', "NAME", kAccepted, kHarmless, kTorchrun,
     "Ignored: use --events to record events"},
    {Flag::kExitBarrierTimeout, "exit-barrier-timeout", '\0', "SECONDS", kAccepted, kHarmless, kTorchrun,
     "Ignored: a finished node waits for the other nodes without a time limit"},
    {Flag::kLogsSpecs, "logs-specs", '\0', "NAME", kHidden, kRefused, kTorchrunTyped,
     "Python log plug-ins are not supported; use --log-dir, --redirects and --tee"},
    {Flag::kPrintCompletion, "print-completion", '\0', "bash|zsh|fish|tcsh", kThisCommand, kUsed, kTorchrunTyped,
     "Print a completion script for this shell"},
    {Flag::kUseEnv, "use-env", '\0', "", kHidden, kUsed, kOursTyped,
     "With torch.distributed.launch, do not pass --local-rank=N to the script"},
    {Flag::kHostfile, "hostfile", '\0', "FILE", kHosts, kUsed, kOursTyped,
     "Start the job on these hosts: lines of HOST slots=N, or a scheduler's node file"},
    {Flag::kInclude, "include", '\0', "FILTER", kHosts, kUsed, kOursTyped,
     "Use only these hosts and GPU slots; @ separates hosts, as in node1:0,1@node2"},
    {Flag::kExclude, "exclude", '\0', "FILTER", kHosts, kUsed, kOursTyped,
     "Skip these hosts and slots of the hostfile; same syntax as --include"},
    {Flag::kNumNodes, "num-nodes", '\0', "N", kHosts, kUsed, kOursTyped, "Use only the first N hosts of the hostfile"},
    {Flag::kNumGpus, "num-gpus", '\0', "N", kHosts, kUsed, kOursTyped,
     "Start N workers on each host, ignoring the hostfile's slots"},
    {Flag::kLauncher, "launcher", '\0', "ssh|pdsh|srun|mpirun|qrsh", kHosts, kUsed, kOursTyped,
     "How to reach hosts; srun and qrsh need no hostfile [ssh with --hostfile]"},
    {Flag::kLauncherArgs, "launcher-args", '\0', "TEXT", kHosts, kUsed, kOursTyped,
     "Extra arguments for the --launcher program, quoted as in a shell"},
    {Flag::kSshPort, "ssh-port", '\0', "PORT", kHosts, kUsed, kOursTyped, "SSH port of the hosts"},
    {Flag::kRemotePath, "remote-path", '\0', "PATH", kHosts, kUsed, kOursTyped,
     "Path of ddlaunch on the hosts [the same as on this machine]"},
    {Flag::kEnvFile, "env-file", '\0', "FILE", kHosts, kUsed, kOursTyped,
     "File of NAME=VALUE lines to set as variables on the hosts"},
    {Flag::kExport, "export", '\0', "NAME,...", kHosts, kUsed, kOursTyped,
     "More variables to copy to the hosts, besides NCCL*, PYTHON*, OMP_* and others"},
    {Flag::kSharedDir, "shared-dir", '\0', "DIR", kHosts, kUsed, kOurs,
     "Directory that all hosts share, needed with pdsh [the current directory]"},
    {Flag::kVenvScript, "venv-script", '\0', "FILE", kHosts, kUsed, kOursTyped,
     "Shell script to source on each host first, such as venv/bin/activate"},
    {Flag::kWorkerVariables, "worker-variables", '\0', "torchrun|deepspeed|slurm", kWorkers, kUsed, kOursTyped,
     "Whose variables the workers get [under Slurm, Slurm's too]"},
    {Flag::kConfig, "config", '\0', "FILE", kThisCommand, kUsed, kOurs,
     "Read flags from lines of NAME: VALUE; typed flags and variables override them"},
    {Flag::kEnv, "env", '\0', "NAME=VALUE", kWorkers, kUsed, kOursTyped,
     "Set an environment variable for the workers; may be repeated"},
};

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
    OtherName{"gpus-per-task", Flag::kGpusPerWorker},
    OtherName{"bind-to", Flag::kBind},
    OtherName{"cpu-bind", Flag::kBind},
    OtherName{"bind-cores-to-rank", Flag::kBind},
    OtherName{"config-file", Flag::kConfig},
};

// A shortened name that means another flag has meant it before these came.
constexpr auto kInFullOnly = std::to_array<std::string_view>({
    "test-first",
    "test-fail-on",
    "metrics-port",
    "status-page",
    "no-live-line",
    "verbose",
    "log-level",
    "debug-log",
    "keep-logs",
    "gather-events",
    "preload",
    "mpi",
    "allow-users",
    "store-tls",
    "node-failure-limit",
    "shrink-on-sick-node",
    "same-error-limit",
    "node-check",
    "on-node-excluded",
    "on-job-end",
    "hook-timeout",
    "crash-stacks",
    "teardown-timeout",
    "resume",
    "snapshots",
    "gpus-per-worker",
    "allow-inexact",
    "name",
});

constexpr auto kTable = [] {
    auto table = std::to_array(kRows);
    int next = static_cast<int>(Flag::kByName);
    for (FlagInfo& row : table) {
        row.flag = row.flag == Flag::kByName ? static_cast<Flag>(next++) : row.flag;
    }
    return table;
}();

constexpr auto kRowOfFlag = [] {
    std::array<std::uint8_t, kTable.size()> rows{};
    for (std::size_t i = 0; i < kTable.size(); ++i) {
        rows.at(static_cast<std::size_t>(kTable.at(i).flag)) = static_cast<std::uint8_t>(i);
    }
    return rows;
}();
static_assert(std::ranges::count(kRowOfFlag, 0) == 1, "each Flag has one row");

}  // namespace

std::span<const FlagInfo> flag_table() {
    return kTable;
}

const FlagInfo& info(Flag flag) {
    return kTable.at(kRowOfFlag.at(static_cast<std::size_t>(flag)));
}

Flag flag_named(std::string_view spelling) {
    return flags_for_name(spelling.substr(2)).at(0);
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
            std::ranges::find(kInFullOnly, entry.name) != kInFullOnly.end()) {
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
