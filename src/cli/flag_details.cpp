#include "cli/flag_details.hpp"

#include <algorithm>
#include <iterator>

namespace ddl::cli {

namespace {

constexpr FlagDetails kFlagDetails[] = {
    {"preload",
     "Imports take most of the time when a Python program restarts. With `auto`, in a job that can restart, a "
     "background process on each node imports the frameworks that the first workers have imported, such as torch and "
     "transformers. After a restart, the workers are forks of that process, and still run your program from its "
     "first line. If the forks fail early, ddlaunch returns to fresh workers without using up a restart. A list such "
     "as `--preload=torch,timm` names all modules to import, and makes the first workers forks too. List a module "
     "only if its import depends neither on the rank nor on earlier lines of your program. All forks on a node share "
     "one hash seed. `off` always starts fresh processes."},
    {"mpi",
     "The workers of an MPI program form one MPI_COMM_WORLD, as under mpirun, and get a new one after each restart. "
     "`auto` looks for MPI among the shared libraries that the program links. Pass `--mpi=on` if the program is "
     "static, loads MPI later as mpi4py does, or runs behind a script. Otherwise the job fails once a worker starts "
     "MPI, or gets a warning with another launcher's command line. `auto` also serves every program if srun offers "
     "MPI. `off` leaves each worker alone in its world. "
     "`pmi` serves only MPICH and its derivatives, and `pmix` only Open MPI. Open MPI needs libpmix.so.2 on every "
     "node, and DDLAUNCH_PMIX_LIBRARY may give its path. Cray's MPICH, MPI_Comm_spawn, MPI sessions and PMI 2 are "
     "not supported. On several nodes, an MPI program cannot use `--worker-store=worker`."},
    {"bind",
     "Each worker is pinned to CPUs near its GPU, and prefers the memory of their NUMA node. Without GPUs, the "
     "workers are spread over the NUMA nodes. `numa` gives a worker its whole NUMA node, and `socket` all NUMA nodes "
     "of its socket. `cores` gives it cores that no other worker gets, and `core-complex` the cores that share one "
     "last-level cache. `--bind=list:0-15,32` divides the listed CPUs equally among the workers, and `list` alone "
     "divides all cores. With a list, a worker may use only its NUMA node's memory. ddlaunch uses only the CPUs on "
     "which it may run itself, and refuses to start if they do not suffice. Add `--omp=auto` to choose the number of "
     "threads, and `--dry-run` to see the result."},
    {"stdin",
     "If ddlaunch's standard input is a pipe or a file, all workers share it, so each line reaches only one of them. "
     "If it is a terminal and the job has one node, only rank 0 reads it, so Python's `breakpoint()` works in that "
     "rank. In a job of several nodes, no worker reads the terminal. `--stdin=2` gives the input to rank 2 alone, "
     "and `none` gives it to no worker. `all` gives it to every worker, which `torch.distributed.breakpoint()` needs "
     "for a rank other than 0. The input is not sent to other nodes. A restart reads a file or a pipe again from "
     "its start, and fails if the workers had read more than 1 MiB of a pipe."},
    {"rdzv-backend",
     "With `c10d`, the nodes meet at the host of `--rdzv-endpoint`, and are numbered automatically. The job can be "
     "elastic and have spares, and three or more nodes elect a new coordinator if theirs is lost. With `static`, you "
     "number the nodes with `--node-rank`, node 0 coordinates, and the job has a fixed size and no election. With "
     "`etcd`, the nodes meet in your etcd cluster, so the job depends on no particular node. That backend needs "
     "`--rdzv-id`, and etcd's addresses as in `--rdzv-endpoint=e1:2379,e2:2379`. Without this flag, a command with "
     "an endpoint uses c10d, and one with only `--master-addr` is static. Give all nodes the same backend."},
    {"scale-up",
     "An elastic job, such as one with `--nnodes=2:8`, restarts its workers in order to add a node that has arrived. "
     "That uses up no restart. With `now`, the job does so within 5 s, and a program with snapshots first takes one, "
     "so that it repeats no step. With `at-checkpoint`, ddlaunch asks the program for a checkpoint through its "
     "library, and waits until that is written, but no longer than `--scale-up-deadline`. `ddlaunch resize` then "
     "waits in the same way. With `never`, a new node waits as a spare until it can replace a lost node. A job does "
     "not grow once a worker has finished."},
    {"worker-store",
     "The workers find each other through a key-value store at MASTER_ADDR:MASTER_PORT, such as PyTorch's TCPStore. "
     "With `agent`, ddlaunch serves that store, and each round begins with an empty one. Pass "
     "`--worker-store=worker` on all nodes if rank 0 listens on MASTER_PORT itself, as it does with JAX, MLX and "
     "XGBoost. ddlaunch then keeps the port free, and cannot control who connects to it. `worker` is the default for "
     "DeepSpeed's command line, with TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1, and if a variable TORCH_TCPSTORE_TLS_* is "
     "set. A static rendezvous occupies MASTER_PORT, so there you must add `--rdzv-endpoint` with another port."},
    {"max-restarts",
     "When a worker fails or a node is lost, ddlaunch stops all workers and starts them again, at most N times in "
     "the whole job. With a duration, only recent restarts count: `--max-restarts=3/1h` allows three in any hour. A "
     "node that joins or is drained uses up no restart, and neither does `ddlaunch restart`. A lost node uses one "
     "up, unless you pass `--free-node-loss`. In Kubernetes, a lost pod uses up no restart as long as you leave out "
     "`--max-restarts`. A job can end with exit code 67 although restarts are left; see `--crash-loop-window`, "
     "`--same-error-limit` and `--no-restart-exit-codes`. Give all nodes the same N."},
    {"restart-backoff",
     "Without this flag, a restart follows a failure at once, unless the same error returns and the program has made "
     "no progress. The rounds then begin 1, 2, 4 and from then on 8 s apart, so that a short outage does not use up "
     "all restarts. If more than ten restarts are allowed, these pauses are shorter in proportion. The flag replaces "
     "them with your own. With `--restart-backoff=10`, the first restart comes at once, the second waits 10 s, and "
     "each further pause doubles, up to 60 s. The doubling begins anew after a round of ten minutes. The value 0 "
     "means no pause. The flag also turns off the detection of crash loops, unless you pass `--crash-loop-window` "
     "too."},
    {"crash-loop-window",
     "In a crash loop, round after round fails with the same error soon after its start. ddlaunch then ends the job "
     "with exit code 67, although restarts are left. Without this flag, the window is 5 s, and ddlaunch first tries "
     "several restarts with growing pauses. With ten restarts allowed, a script that fails at once ends the job after "
     "about 15 s. With `--crash-loop-window=30`, there are no automatic pauses, and the job ends once two rounds in a "
     "row have had the same error in their first 30 s. The value 0 keeps restarting. Hangs, lost nodes, and deaths by "
     "SIGKILL, SIGTERM or SIGINT never count. The job also goes on while the failing node can still be replaced."},
    {"node-failure-limit",
     "A node that causes N failures in a row is excluded, and a spare takes its ranks. The spare must have the same "
     "command and number of workers. Without such a spare, the node stays in the job, unless `--shrink-on-sick-node` "
     "lets an elastic job go on with fewer nodes. By default, a node is replaced after two failures, or dropped "
     "after three. A node with a broken GPU or network port is replaced at its first failure. An excluded node gets "
     "workers again only if the job would otherwise have too few nodes. With the static backend, node rank 0 is "
     "never excluded. `--node-failure-limit=0` keeps every node, even one with broken hardware."},
    {"same-error-limit",
     "With `--same-error-limit=3`, the job ends with exit code 67 when three rounds in a row have failed with the "
     "same error and without progress, even if restarts are left. Two errors are the same if their messages match, "
     "whichever ranks printed them. Words that contain digits are left out of this comparison. A round has made "
     "progress if it has reached a later step than the round before. If the program reports no steps, a round has "
     "made progress if it has written a checkpoint, if the numbers in its error message have changed, or if it has "
     "run for over ten minutes."},
    {"node-check",
     "Each node that has this flag runs the command in /bin/sh before every round, as in `--node-check='test -w "
     "/tmp'`. A spare repeats the check before it is used. If the command fails or outlasts `--hook-timeout`, "
     "ddlaunch on that node exits with 65, and the job does not admit the node again. If that happens on the host of "
     "`--rdzv-endpoint` before the first round, the whole job ends. ddlaunch discards the command's output, but "
     "quotes its last line after a failure. It kills the processes that the command leaves in the background. The "
     "command gets the variables DDLAUNCH_HOOK_NODE and DDLAUNCH_HOOK_JOB_ID."},
    {"end-notice",
     "Shortly before a Slurm job's time limit, ddlaunch asks the workers for a checkpoint. A program with snapshots "
     "then takes one, and another program learns of the request from `checkpoint_requested` in ddlaunch's library. "
     "The flag has no effect on a program that uses neither. Allow enough time for a step and a save, as in "
     "`--end-notice=10m`. ddlaunch reads the limit from SLURM_JOB_END_TIME, which Slurm sets from release 23.02 on, "
     "and asks for nothing without that variable. If someone changes the limit of a running job, ddlaunch still goes "
     "by the original limit."},
    {"requeue",
     "Use it behind srun in a batch script. The program needs snapshots or checkpoints, and one that never saves is "
     "requeued until you cancel it. The job stops `--end-notice` before its limit, or halfway if it is shorter, and is "
     "requeued once all nodes have written their snapshots. A node is excluded from later runs if it has failed "
     "`--node-check`, has broken hardware or has reached `--node-failure-limit`, and the partition has another with "
     "the same GPUs. The job ends after `scancel` or `ddlaunch stop`, if the program has failed with no restart left, "
     "after more than ten faults without a planned stop, or after three runs in a row that could not write a snapshot. "
     "All nodes must share the working directory."},
    {"restart-grace",
     "After a worker has failed, the other workers get SIGTERM, and later SIGKILL. They can save their work in "
     "between. Without this flag, they have the time in `--shutdown-timeout`. ddlaunch cuts that time to between 2 "
     "and 6 s if their Python stacks show that all of them only wait for the dead rank. The flag replaces this "
     "choice with one fixed time: `--restart-grace=60` always allows a minute, and `--restart-grace=0` kills the "
     "workers at once. If the failure ends the job, the workers still get at least `--shutdown-timeout`, except "
     "after a hang or with the value 0."},
    {"shutdown-timeout",
     "When a signal or `ddlaunch stop` ends the job, the workers have this time to save and exit, and then get "
     "SIGKILL. A second stop signal kills them at once. Give all nodes the time that your scheduler allows, as in "
     "`--shutdown-timeout=100`. In Kubernetes, raise the pod's terminationGracePeriodSeconds too. The default is 110 "
     "s on SageMaker, 55 s under Grid Engine, and 30 s elsewhere. Under Slurm, the workers can get more time if you "
     "leave the flag out. After SIGTERM in the last half hour before the time limit, they may save until 10 s before "
     "that limit. Earlier in the job, a program that handles sbatch's advance signal has ten minutes."},
    {"teardown-timeout",
     "A killed worker can take minutes to free its GPU or to dump core. ddlaunch waits for such a worker, and names "
     "the process every 10 s. If the worker is still there after this time, ddlaunch on that node exits with 68. A "
     "further signal ends the wait at once. A worker that is dumping core gets no SIGKILL until this time has "
     "passed, so allow more for large dumps, as in `--teardown-timeout=30m`. The next round also waits until the "
     "driver has freed the GPU memory of dead workers, until its amount has not changed for 60 s, or until this time "
     "has passed. These waits use up no restart."},
    {"snapshots",
     "With this flag on all nodes, an unchanged script for Hugging Face's Trainer or for Lightning takes snapshots "
     "of its model, optimiser, scheduler, random state and position in the data. After a failure, it continues from "
     "a recent snapshot in memory, and not from its last checkpoint. Allow restarts too, as in `--snapshots "
     "--max-restarts=3`. Megatron-LM also needs some arguments of its own, which the manual lists. The workers' "
     "Python need not have the ddlaunch package. A set-up that is not supported ends the job with exit code 67, or "
     "trains without snapshots under `--allow-inexact`. A program that takes snapshots through ddlaunch's library "
     "does not need the flag. `--resume` chooses the snapshot from which a new launch starts."},
    {"resume",
     "With `auto`, a launch continues the unfinished training that has the same directory, and the same `--name` or "
     "else the same arguments. If the program's files, variables or opening state have changed, it ends with exit code "
     "67 and says why. `latest` accepts such changes, but no other arguments apart from the job's id. It does not "
     "repeat a finished training. `never` starts a new training. A step, as in `--resume=200`, loads the snapshot of "
     "that step whatever has changed but the model, and ends with 67 if there is none. Once that launch has taken a "
     "snapshot, the later ones are abandoned. `never` and a step apply only to the job's first start. Pass the same "
     "value on all nodes."},
    {"name",
     "A launch continues the unfinished training of this name in the program's snapshot directory, whatever the "
     "arguments are. Use it if they differ at each launch, as with a timestamp, or to keep two runs of one command "
     "apart. The name may also be one that `ddlaunch snapshots list` shows. Files, variables and the opening state are "
     "still compared. The program's own `--name` goes behind the program."},
    {"crash-stacks",
     "When a C, C++ or Fortran worker crashes, the failure report shows the stack of the thread that failed. Compile "
     "with `-g` to get files and lines. With `auto`, ddlaunch loads a small library into each native worker, which "
     "changes neither the exit status nor the core dump. That library misses Python, statically linked programs, "
     "child processes, and crashes in a library's static constructor. `--crash-stacks=trace` covers these by "
     "following the workers with ptrace. Debuggers, LeakSanitizer and set-user-ID programs then do not work in the "
     "workers, and preloading is off. Looking up the names in a stack can delay a restart by 3 s. `off` records no "
     "stacks."},
    {"hang-timeout",
     "Without this flag, ddlaunch only warns of a hang. With `auto`, a round fails when no rank has worked for five "
     "minutes, or for five times the round's longest earlier pause if that is longer. Computing, reading, writing and "
     "completing collectives count as work, but printing does not. A deadlock fails after 90 s. Before the first "
     "steps, other hangs may last 30 minutes. If reported steps stop for at least 30 minutes, the round can fail "
     "although a rank works. Each limit doubles once it has ended a round. With a duration, as in "
     "`--hang-timeout=10m`, a round fails when no worker has printed anything for that long, even if the job works. "
     "`--hang-timeout=auto,1h` applies both rules. A restart follows if `--max-restarts` allows it. Give all nodes "
     "the same value."},
    {"exit-code",
     "With `exact`, ddlaunch returns the code of the worker that failed first, or one of its own, such as 2 or 64 to "
     "68. A scheduler cannot tell the two kinds apart, so `--exit-code=class` returns only four codes. Of these, 0 "
     "means success, 2 a wrong command, 65 that a retry may help, and 67 that it cannot. Every failure of a worker "
     "gives 67. With `pod`, ddlaunch returns 128 or more only if a new pod can help, as PyTorchJob's `restartPolicy: "
     "ExitCode` expects. A worker's signal or hang then gives 67, `ddlaunch stop` gives 69, and missing nodes or "
     "broken hardware give 193. The file of `--result-file` always has the exact code."},
};

}  // namespace

std::span<const FlagDetails> flag_details() {
    return kFlagDetails;
}

std::string_view paragraph_of(std::string_view flag_name) {
    const auto* const found = std::ranges::find(kFlagDetails, flag_name, &FlagDetails::flag_name);
    return found == std::end(kFlagDetails) ? "" : found->paragraph;
}

}  // namespace ddl::cli
