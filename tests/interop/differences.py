"""The one list of differences between ddlaunch and the launchers that it replaces.

The comparisons allow these and no others. The manual shows the entries that have `in_manual`, without their reasons:
those that users are likeliest to meet. After a change, run this file, which rewrites the manual's tables.
Something must show each entry: example lines (test_generated_lines.py), a row of comparison_rows.py, or another test.
"""
import re
from dataclasses import dataclass, field
from pathlib import Path

from generated import rules
from generated.lines import ACCELERATE, DEEPSPEED, TOOLS, typed
from generated.rules import blamed, given, value, we_refuse

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/reference/differences.md"
DOORS = "tests/interop/test_doors.py test_same_workers"
STEP = "Slurm, step"
ONE_TASK = "Slurm, step of one task"


@dataclass(frozen=True, eq=False)
class Difference:
    cells: tuple  # the situation, what the other launcher does, what ddlaunch does, the reason, and the remedy
    rules: dict = field(default_factory=dict)  # {aspects, between commas: which of their findings are allowed}
    examples: tuple = ()  # lines that need this entry
    undone: tuple = ()  # the same with the remedy, which do not
    test: str = ""  # "PATH NAME"
    in_manual: bool = False

    @property
    def situation(self):
        return self.cells[0]

    def rules_for(self, aspect):
        return [rule for aspects, rule in self.rules.items()
                if any(re.fullmatch(one.replace("*", ".*"), aspect) for one in aspects.split(", "))]

    def allows(self, finding):
        return any(rule and rule(finding) for rule in self.rules_for(finding.aspect))


def entry(*cells, allows=None, shown=(), undone=(), test="", in_manual=False):
    """A rule of None names an aspect that only `test` compares."""
    def as_lines(texts):
        return tuple(typed(text) if isinstance(text, str) else text
                     for text in (texts if isinstance(texts, list | tuple) else [texts]))

    return Difference(cells, allows or {}, as_lines(shown), as_lines(undone), test, in_manual)


RUNNING = [
    entry("A node is silent for over 35 s, and a restart is possible", "The workers wait for that node",
          "Ends the round, and restarts the workers", "A node that has lost power must be replaced",
          "`--rdzv-conf interruption_timeout=600`", in_manual=True),
    entry("The coordinator's agent is silent for over 4 s, and a restart is possible", "The workers keep running",
          "The other nodes pause their workers, so a collective with a short timeout can fail",
          "The network may be split, and the two sides must not both run workers", "`--rdzv-conf lease_timeout=60`",
          test="tests/integration/test_interruptions.py test_without_a_lease_a_workers_descendants_are_paused_too",
          in_manual=True),
    entry("A node is lost, and srun, mpirun or `--hostfile` has started all nodes",
          "Waits for the node until the join timeout", "Waits for the node for 60 s",
          "Nothing would start the lost node again", "`--rdzv-conf rejoin_timeout=600`",
          test="tests/unit/plan/scheduler_test.cpp WaitsLongOnlyForNodesThatCanComeFromOutsideTheStep"),
    entry("The agent is killed", "The workers keep running", "The workers are killed too",
          "Workers without an agent would keep the GPUs occupied", "None", in_manual=True),
    entry("A worker leaves a process behind", "The process keeps running",
          "Stops the process if it holds a GPU, or if the worker has not succeeded",
          "The process would keep the GPUs occupied", "`--keep-children`, for workers that succeed",
          test="tests/integration/test_what_workers_leave.py test_only_a_child_that_holds_a_gpu_is_stopped",
          in_manual=True),
    entry("The launcher starts with SIGINT ignored, as when a script runs it with `&`", "SIGINT stops the job",
          "SIGINT stays ignored", "Ctrl-C is meant for the command in the foreground",
          "Send SIGTERM, or run `env --default-signal=INT ddlaunch`",
          test="tests/integration/test_careless_parents.py test_nohup"),
    entry("A job has only one worker, and runs in a terminal",
          "The worker leads a new session, and cannot open `/dev/tty`",
          "The worker keeps the terminal. It runs in a separate process group, but is not that group's leader",
          "Debuggers and Ctrl-Z need the terminal", "`--stdin all`",
          test="tests/integration/test_terminal.py test_ctrl_z_fg_and_ctrl_c"),
    entry("Before a restart, all remaining ranks are waiting for a rank that has died", "Kills them after 30 s",
          "[Kills them after 2 to 6 s](failures.md#saving-before-a-restart)",
          "Ranks that wait for a dead rank cannot save their state", "`--restart-grace 30`",
          test="tests/unit/core/agent_saves_test.cpp RanksThatOnlyWaitAreKilledAfterTheShortGrace", in_manual=True),
    entry("A node loses its coordinator, and a restart is possible", "The node's workers get 30 s to exit",
          "The node's workers are killed at once",
          "The old workers must not write files while a new round runs on other nodes", "None",
          test="tests/unit/core/agent_interruption_test.cpp WorkersOfAFinalRoundMaySaveWhenTheCoordinatorDies",
          in_manual=True),
    entry("The workers fail with the same error again, and have made no progress", "Restarts at once",
          "Waits, so that rounds begin up to 8 s apart",
          "Fast restarts would use up `--max-restarts` during a short outage", "`--restart-backoff 0`",
          test="tests/integration/test_failure_classes.py test_restarts_outlast_an_outage"),
    entry("Rounds keep failing in the same way within 5 s of their start", "Uses up all restarts",
          "Gives up with exit code 67, but only after the failures have gone on for longer than all restarts would "
          "have taken without pauses between them", "A further attempt rarely helps", "`--crash-loop-window 0`",
          test="tests/unit/core/restart_budget_test.cpp ByDefaultACrashLoopEndsOnlyAfterPlainRestartsWouldHave"),
    entry("Failures on several nodes", "Each node counts its own restarts",
          "One count of restarts covers the whole job", "All nodes restart together",
          "Multiply `--max-restarts` by the number of nodes", in_manual=True),
    entry("Nodes with different restart limits", "Accepted", "Exit code 2", "The job has one limit",
          "The same `--max-restarts` on all nodes"),
    entry("c10d nodes with different arguments, without `--node-rank` or `--rdzv-id`", "One job", "Exit code 2",
          "Two jobs may have met at one port", "`--rdzv-id NAME`"),
    entry("The order of the nodes with a c10d rendezvous", "By host name",
          "The endpoint's host comes first. The others follow in the scheduler's order, or else by name",
          "Scripts expect rank 0 on the endpoint's host", "`--node-rank`",
          test="tests/unit/core/placement_test.cpp PutsTheEndpointsOwnerFirst", in_manual=True),
    entry("Another job already listens at the c10d endpoint", "The jobs share the endpoint until the first job ends",
          "An error, unless the new job has only one node, runs on the endpoint's host, and has a different id",
          "A job must not depend on the agent of another job", "Another port, or `--standalone`",
          test="tests/unit/core/node_test.cpp AJobOfOneNodeDoesWithoutThePortUnlessItRunsThereAlready"),
    entry("A client connects to the store from a host outside the job", "Served", "Refused",
          "TCPStore has no authentication", "`--store-allow`; a job of one node needs `--local-addr` as well",
          test="tests/integration/test_worker_store.py test_strangers_are_refused_by_the_round_store", in_manual=True),
    entry("A node without the job's token has another command or account name, or comes after the job has begun",
          "The node joins", "The node is [refused](security.md), unless it replaces a lost one",
          "A job is closed to strangers", "`--allow-users=any`",
          test="tests/integration/test_access.py test_every_cell_of_the_table", in_manual=True),
    entry("A program that links MPI, in which only some ranks call `MPI_Init`",
          "Each rank is alone in its own MPI world", "The ranks that call `MPI_Init` fail",
          "The ranks form one MPI world, which needs all of them", "`--mpi=off`",
          test="tests/interop/test_mpi_programs.py test_rank_that_never_joins_fails_the_others"),
    entry("Which node hosts the rendezvous", "The node whose host name matches the endpoint",
          "The node that has the endpoint's IP address", "Host names often resolve to loopback",
          "`--rdzv-conf is_host=1` on the node that should host",
          test="tests/integration/test_two_hosts.py test_own_name_that_means_loopback"),
    entry("The store after a restart", "Can still hold keys of the previous attempt", "Is empty",
          "Old keys have the addresses of workers that are dead", "None",
          test="tests/interop/test_ddp_script.py test_crash_takes_one_restart_and_finds_no_stale_key"),
    entry("Python workers after a restart", "Are fresh processes",
          "Are [forks of a process](preloading.md) that has already imported their modules",
          "The restart does not have to import the modules again", "`--preload=off`",
          test="tests/integration/test_preload.py test_a_fork_looks_like_an_ordinary_worker", in_manual=True),
    entry("Input from a terminal", "All workers read it", "Only rank 0 reads it, and only in a job of one node",
          "Workers would take each other's lines", "`--stdin all`", in_manual=True),
    entry("A worker's stderr, and its stdout after `2>&1` or on a terminal",
          "The worker writes directly to the shell's file or terminal",
          "ddlaunch copies the worker's output there. So a worker's `fsync` does not reach the disk, and fails with "
          "`--tee`. Lines of different ranks can change places",
          "ddlaunch must know each rank's output, so that the failure report quotes only the failed rank",
          "`--redirects 3`",
          test="tests/integration/test_streams.py test_each_stream_is_of_the_kind_that_the_shell_gave", in_manual=True),
    entry("Exit code after a failure", "1", "The failed worker's exit code, or 128+n if signal n killed the worker",
          "A scheduler can tell failures apart", "None", allows={"exit": None}, test=DOORS, in_manual=True),
]

LINES = [
    entry("Under ddlaunch's own name, no `--nnodes` on a platform with several nodes", "A job on each node",
          "[One job of all nodes](platforms.md#commands-for-one-node)", "The platform supplies the nodes",
          "`--nnodes 1`, or `ddlaunch torchrun`", allows={"nodes": rules.platform_supplies_nodes},
          shown=typed("ddlaunch --nproc_per_node 2 t.py", "SkyPilot"),
          undone=[typed("ddlaunch --nnodes 1 --nproc_per_node 2 t.py", "SkyPilot"),
                  typed("torchrun --nproc_per_node 2 t.py", "SkyPilot")], in_manual=True),
    entry("A command under ddlaunch's own name has neither `--nnodes` nor a worker count, in a Slurm allocation of "
          "several nodes", "One worker", "One job on all nodes",
          "ddlaunch stands in place of `srun`", "`--standalone`",
          allows={"start": rules.stands_in_place_of_srun}, shown=typed("ddlaunch t.py", "Slurm, batch script"),
          undone=typed("ddlaunch --standalone t.py", "Slurm, batch script")),
    entry("The same command under a starter such as mpirun, which gives no endpoint or runs it twice on a node",
          "One worker", "Exit code 2", "Its copies cannot form one job", "`--standalone`",
          allows={"start": rules.platform_cannot_form_job}, shown=typed("ddlaunch t.py", "Open MPI"),
          undone=typed("ddlaunch --standalone t.py", "Open MPI")),
    entry("No `--nproc-per-node` in a job that a platform completes", "One worker",
          "A worker for each GPU", "The platform supplies the count",
          "`--nproc-per-node 1`", allows={"workers": rules.platform_supplies_workers},
          shown=typed("ddlaunch t.py", STEP, 4), undone=typed("ddlaunch --nproc-per-node 1 t.py", STEP, 4),
          in_manual=True),
    entry("The command asks for several nodes, but names no address", "The nodes meet on localhost",
          "The nodes take their address and node ranks from the platform. If there is no platform, and the command "
          "has neither a port nor a node rank, the exit code is 2",
          "Nodes on different machines would never meet on localhost", "`--master-addr` and `--node-rank`",
          allows={"nodes, endpoint, backend, node rank, MASTER_ADDR, MASTER_PORT": rules.platform_supplies_endpoint,
                  "start": rules.nowhere_to_meet},
          shown=[typed("torchrun --nnodes 2 t.py", "SageMaker"), "torchrun --nnodes 2 t.py"],
          undone=typed("torchrun --nnodes 2 --master-addr 127.0.0.1 --node-rank 0 t.py", "SageMaker")),
    entry("Under ddlaunch's own name, a command for one node has `--master-addr` and a node rank above 0, but no "
          "port", "A job on this node", "Exit code 2", "`--nnodes` is probably missing", "`--standalone`",
          allows={"start": rules.forgotten_nodes}, shown="ddlaunch --master-addr h0 --node-rank 1 t.py",
          undone="ddlaunch --standalone --master-addr h0 --node-rank 1 t.py"),
    entry("An address that cannot serve several nodes: `localhost` as the endpoint of a platform's nodes, "
          "`--local-addr 0.0.0.0`, or `store_type=file`", "The nodes wait in vain, or meet through the file",
          "Exit code 2", "ddlaunch's nodes meet over TCP, at an address that all of them can reach",
          "`--rdzv-endpoint HOST:PORT`",
          allows={"start": rules.unusable_address},
          shown=typed("torchrun --nnodes 2 --rdzv-backend c10d --rdzv-endpoint localhost:29400 t.py", STEP),
          undone=typed("torchrun --nnodes 2 --rdzv-backend c10d --rdzv-endpoint h0:29400 t.py", STEP)),
    entry("`--rdzv-endpoint` without a backend", "The rendezvous is static",
          "The rendezvous is c10d. `MASTER_PORT` is a free port, unless `--node-rank` is given",
          "You need not number the nodes", "`--rdzv-backend static`",
          allows={"backend, nodes": rules.endpoint_without_backend,
                  "MASTER_ADDR, MASTER_PORT": rules.one_node_at_endpoint},
          shown="torchrun --nnodes 2 --rdzv-endpoint h0:23456 t.py",
          undone="torchrun --nnodes 2 --rdzv-backend static --rdzv-endpoint h0:23456 t.py", in_manual=True),
    entry("`PET_*` variables contradict the `--nnodes` that you typed", "Both the variables and the flag apply",
          "With `--nnodes 1` and an endpoint, or with `--nnodes 1` in a pod other than the first, the variables for "
          "the node's rank and for addresses are ignored. With more nodes, `PET_STANDALONE` is ignored",
          "A Kubernetes operator sets these variables for every command in a pod",
          "Type the variables' values as flags",
          allows={"start, nodes, MASTER_ADDR, MASTER_PORT": rules.typed_beats_variable},
          shown="PET_STANDALONE=1 torchrun --nnodes 1:4 --rdzv-backend c10d --rdzv-endpoint h0 t.py"),
    entry("A flag that the kind of rendezvous does not use, such as `--master-port` beside `--standalone`",
          "The flag is ignored",
          "These settings take effect where they can: `--master-addr`, `--master-port`, `--local-addr`, "
          "`--node-rank`, `--rdzv-id` and `join_timeout`", "Whoever types a flag expects it to take effect",
          "Leave the flag out",
          allows={"MASTER_ADDR, MASTER_PORT, TORCHELASTIC_RUN_ID, node rank, join timeout": rules.ignored_flag_counts},
          shown="torchrun --standalone --master-port 23456 --rdzv-id job t.py", undone="torchrun --standalone t.py"),
    entry("`MASTER_ADDR` in a job of one node, unless a static rendezvous names the address; also `MASTER_ADDR` if "
          "you give `0.0.0.0` as the master's address", "The host's name, or `0.0.0.0` as typed",
          "`localhost` or `127.0.0.1`", "A loopback address needs no DNS lookup", "`--local-addr`",
          allows={"MASTER_ADDR": rules.unnamed_master, "MASTER_ADDR, endpoint": rules.wildcard_address},
          shown="torchrun t.py", undone="torchrun --local-addr h0 t.py"),
    entry("`MASTER_PORT`, unless a flag fixes it",
          "Any free port. DeepSpeed and Accelerate use 29500. If you give port 0, the variable is 0",
          "A free port outside the range from which the kernel picks ports", "Two jobs do not get the same port",
          "`--master-port`", allows={"MASTER_PORT": rules.free_port}, shown="torchrun --master-port 0 t.py",
          undone="torchrun --master-port 23456 t.py"),
    entry("`TORCHELASTIC_RUN_ID` without `--rdzv-id`", "`none`, or a generated id",
          "A generated id, or the platform's job id", "Two jobs never share an id by accident", "`--rdzv-id`",
          allows={"TORCHELASTIC_RUN_ID": rules.generated_id},
          shown="torchrun --master-port 23456 t.py", undone="torchrun --master-port 23456 --rdzv-id none t.py"),
    entry("`SLURM_PROCID`, `SLURM_NTASKS` and Slurm's other task variables, under ddlaunch's own name",
          "Describe the launcher's task", "Describe the worker", "Programs that are written for srun read them",
          "`--worker-variables=torchrun`, or `ddlaunch torchrun`",
          allows={"SLURM_*": rules.task_variable_describes_worker},
          shown=typed("ddlaunch --nnodes 1 --nproc-per-node 2 t.py", ONE_TASK),
          undone=typed("torchrun --nnodes 1 --nproc-per-node 2 t.py", ONE_TASK)),
    entry("The job's id under ddlaunch's own name, where each Slurm task is a worker", "Is in `TORCHELASTIC_RUN_ID`",
          "Is in `DDLAUNCH_RUN_ID`", "Lightning does not requeue if it finds torchrun's name",
          "`--worker-variables=torchrun`, or `ddlaunch torchrun`",
          allows={"TORCHELASTIC_RUN_ID, DDLAUNCH_RUN_ID": rules.id_has_other_name},
          shown=typed("ddlaunch t.py", ONE_TASK), undone=typed("torchrun t.py", ONE_TASK)),
    entry("`TORCHELASTIC_ERROR_FILE`",
          "Names a file in a new directory, which stays after the job. With `--log-dir /dev/null`, the variable is "
          "empty", "Names a file in memory, or below `--log-dir`",
          "The failure report quotes the file, and no directory is left behind", "None",
          allows={"TORCHELASTIC_ERROR_FILE": rules.error_file}, shown="torchrun --log-dir /dev/null t.py"),
    entry("`DDLAUNCH_*` variables", "Not set", "Set",
          "ddlaunch's library needs them, and so does the cleanup after a worker", "None",
          allows={"DDLAUNCH_*": rules.own_variable}, shown="torchrun t.py"),
    entry("`PYTHONHASHSEED` is not set", "Each Python process orders a set of strings differently", "Sets it to 0",
          "Labels or files from a set must keep their order after a restart", "`export PYTHONHASHSEED=random`",
          allows={"PYTHONHASHSEED": rules.fixed_hash_seed}, shown="torchrun t.py"),
    entry("`TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1` with a static rendezvous", "The variable is ignored",
          "Rank 0 serves the store, if the job has one node or the command names no backend. If the command has an "
          "endpoint, that store takes a free port",
          "The variable asks for a store that is separate from the rendezvous", "Unset the variable",
          allows={"TORCHELASTIC_USE_AGENT_STORE, MASTER_PORT": rules.rank_0_serves},
          shown="TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1 torchrun --master-port 23456 t.py"),
    entry("The workers' Python", "The Python that runs torchrun",
          "`PYTHON_EXEC`, the Python in ddlaunch's directory, or the first Python in `PATH`",
          "ddlaunch itself does not run under Python", "Activate the environment, or set `PYTHON_EXEC`",
          allows={"program": rules.other_python}, shown="PATH=/usr/bin:/bin torchrun t.py",
          undone="PATH=/usr/bin:/bin PYTHON_EXEC=/usr/bin/python3 torchrun t.py", in_manual=True),
    entry("Under ddlaunch's own name, an executable Python script without `.py`", "Runs under the environment's Python",
          "Runs as its `#!` line says", "ddlaunch also starts compiled programs and shell scripts",
          "`--run-path`, or `ddlaunch torchrun`", allows={"program, arguments": rules.by_first_line},
          shown="ddlaunch ./tool", undone=["ddlaunch --run-path ./tool", "torchrun ./tool"]),
    entry("Under ddlaunch's own name, `$$` in the arguments of a program other than Python", "Becomes `$`",
          "Stays `$$`", "In a shell command, `$$` is the shell's process id", "`ddlaunch torchrun`",
          allows={"arguments": rules.dollars_stay},
          shown="ddlaunch --no-python ./run.sh '5$$'", undone="torchrun --no-python ./run.sh '5$$'"),
    entry("The time that workers have to exit after a stop signal, on SageMaker, under Grid Engine, and after "
          "Slurm's early signal before the time limit", "30 s", "As long as the platform allows",
          "Saving a checkpoint may take longer than 30 s", "`--shutdown-timeout 30`",
          allows={"grace": rules.longer_grace}, shown=typed("torchrun t.py", "SageMaker"),
          undone=typed("torchrun --shutdown-timeout 30 t.py", "SageMaker")),
    entry("Over a million restarts, a shutdown timeout of over a week, or an empty `--role`",
          "The value is used as typed", "The number is lowered to that maximum, and the empty role becomes `default`",
          "ddlaunch supports no values beyond these limits", "None",
          allows={"TORCHELASTIC_MAX_RESTARTS, grace": rules.reduced_limit,
                  "ROLE_NAME": lambda f: (f.there, f.here) == ("", "default")},
          shown=["torchrun --max-restarts 999999999 t.py", "torchrun --role= t.py"]),
    entry("A value with a carriage return or a typographic quote, or an id of over 200 characters", "Accepted",
          "Exit code 2", "Such a value is usually pasted by mistake", "Retype it",
          allows={"start": rules.pasted_character}, shown="torchrun --role “x” t.py"),
    entry("An address or port that the job cannot use, or an invalid value of a known key in `--rdzv-conf`",
          "The workers start", "Exit code 2", "The job would fail later, or run without the setting",
          "Correct the value",
          allows={"start": rules.invalid_address},
          shown="torchrun --master-port 23456 --rdzv-conf join_timeout=x t.py"),
    entry("More workers than GPUs or cores, with `--virtual-local-rank`, `--numa-binding` or another flag that gives"
          " each worker its own GPU or cores", "The workers start", "Exit code 2",
          "Some worker would get no GPU or core", "Fewer workers",
          allows={"start": rules.too_few_devices},
          shown=typed("torchrun --virtual-local-rank --nproc-per-node 5 t.py", gpus=4),
          undone=typed("torchrun --virtual-local-rank --nproc-per-node 4 t.py", gpus=4)),
    entry("`--nproc-per-node auto` while `CUDA_VISIBLE_DEVICES` is set, but no GPU driver answers", "A worker per CPU",
          "A worker per entry of the variable", "A container may lack the library that counts GPUs",
          "`cpu`, or a number",
          allows={"workers": rules.gpus_by_variable},
          shown="CUDA_VISIBLE_DEVICES=0,1,2,3,4,5,6 torchrun --nproc-per-node auto t.py"),
    entry("`--nproc-per-node xpu`, or `auto` on accelerators that are not NVIDIA's or AMD's",
          "PyTorch counts the devices", "Exit code 2", "ddlaunch does not load PyTorch", "Give the number of workers",
          test="tests/unit/plan/make_plan_test.cpp xpu"),
    entry("`--nproc-per-node auto` or `cpu` under a CPU quota", "A worker per CPU",
          "Only as many workers as the quota has CPUs", "Further workers would be throttled",
          "Give the number of workers",
          test="tests/unit/plan/typed_job_test.cpp StayWithinTheQuota"),
    entry("etcd without `--rdzv-id`", "The job's id is `none`", "Exit code 2",
          "Jobs that share an etcd need different ids", "`--rdzv-id`",
          allows={"start": lambda f: we_refuse(f, "^--rdzv-id: .*etcd") and not value(f, "rdzv_id")},
          shown="torchrun --nnodes 2 --rdzv-backend etcd-v2 --rdzv-endpoint h0 t.py",
          undone="torchrun --nnodes 2 --rdzv-backend etcd-v2 --rdzv-endpoint h0 --rdzv-id job t.py"),
    entry("A plug-in in `--logs-specs`", "Used", "Exit code 2", "Plug-ins are Python code", "`--log-dir` and `--tee`",
          test="tests/unit/plan/typed_job_test.cpp MayNameTheDefaultLogPlugIn"),
    entry("`--monitor-interval`, `--start-method`, `--event-log-handler`, `--exit-barrier-timeout`", "Used",
          "Ignored, with a note", "They configure torchrun's own agent", "None",
          test="tests/unit/plan/make_plan_test.cpp kMonitorInterval"),
]

# Lines that only ddlaunch accepts. Their cells are the line, and what ddlaunch does with it.
ONLY_HERE = [
    entry("`--nproc` or `--nproc-per_node`",
          "The abbreviation is accepted, and dashes and underscores mean the same in every flag",
          allows={"start": rules.loose_spelling},
          shown=["torchrun --nproc 2 t.py", "torchrun --nproc-per_node=2 t.py"]),
    entry("`PET_NNODES=` or another empty variable", "An empty variable counts as unset",
          allows={"start, TORCHELASTIC_SIGNALS_TO_HANDLE": rules.empty_variable},
          shown="PET_NNODES= torchrun t.py"),
    entry("`--shutdown-timeout 10m`, `--max-restarts 3/1h`, `--tee 0-1:3`, `PET_STANDALONE=true`, or an endpoint "
          "without a port", "The flags take more kinds of values",
          allows={"start": rules.wider_value}, shown="torchrun --shutdown-timeout 10m t.py"),
    entry("`--monitor-interval x`",
          "ddlaunch does not check a value that it ignores, or that a later value of the same flag replaces",
          allows={"start": rules.unused_value}, shown="torchrun --monitor-interval x t.py"),
    entry("`--standalone` in a pod with `PET_NNODES=2`, or another line on which torchrun waits for ever",
          "The job runs, either on one node, or with ddlaunch choosing the addresses and node ranks that the command"
          " leaves open",
          allows={"start": rules.no_meeting}, shown=typed("torchrun --standalone t.py", "Kubeflow, first pod")),
    entry("A shell script or a compiled program without `--no-python`; an option for Python in front of the script",
          "The workers start",
          allows={"start": rules.not_python}, shown="torchrun ./run.sh"),
    entry("On a machine without a GPU, a command has `--numa-binding`, or names GPUs in `CUDA_VISIBLE_DEVICES` or in"
          " DeepSpeed's flags", "The workers start",
          allows={"start": rules.without_gpus}, shown="torchrun --numa-binding node t.py"),
]

OF_DEEPSPEED = [
    entry("Slots or `--num_gpus` while `CUDA_VISIBLE_DEVICES` is set", "Slot 0 is the machine's first GPU",
          "Slot 0 is the first GPU in the variable. If the variable lists too few GPUs, that is an error",
          "GPUs outside the variable may belong to another job", "Unset the variable",
          allows={"CUDA_VISIBLE_DEVICES, start": rules.slots_within_visible},
          shown=typed("CUDA_VISIBLE_DEVICES=3,1,2 deepspeed --num_gpus 2 t.py", gpus=4),
          undone=typed("deepspeed --num_gpus 2 t.py", gpus=4), in_manual=True),
    entry("No hostfile, slots or `--num_gpus`", "`CUDA_VISIBLE_DEVICES` lists all GPUs",
          "`CUDA_VISIBLE_DEVICES` stays unset. On a machine without GPUs, the exit code is 2",
          "The workers see all GPUs either way", "`--num_gpus`",
          allows={"CUDA_VISIBLE_DEVICES": rules.all_gpus_unnamed}, shown=typed("deepspeed t.py", gpus=4),
          undone=typed("deepspeed --num_gpus 4 t.py", gpus=4)),
    entry("Hosts with different slot counts", "The local rank is `RANK` modulo the host's number of workers",
          "The local rank is the worker's index on its host", "Local ranks have the same order as ranks", "None",
          allows={"LOCAL_RANK, arguments": rules.local_ranks_in_order},
          shown="deepspeed -H uneven --no_ssh --node_rank 1 t.py"),
    entry("`MASTER_ADDR` with a hostfile", "The first host's IP address",
          "The first host as the hostfile spells it. In a job of one host, a loopback address",
          "ddlaunch need not ask the host for its address over ssh", "`--master_addr`", test=DOORS),
    entry("A hostfile that does not exist, or `--exclude` without one", "The job runs on this machine", "Exit code 2",
          "A job that is meant for many hosts must not silently train on one host",
          "`--hostfile /dev/null`, or `--include localhost:0,2`",
          allows={"start": lambda f: blamed(f) == "hostfile" and value(f, "hostfile") == "missing"
                  or blamed(f) == "exclude" and value(f, "hostfile") in ("", "/dev/null")},
          shown=typed("deepspeed -H missing t.py", gpus=4), undone=typed("deepspeed -H /dev/null t.py", gpus=4),
          in_manual=True),
    entry("`--force_multi` without a hostfile", "Reaches localhost by pdsh", "Starts the workers directly",
          "They run on this machine either way", "A hostfile",
          allows={"hosts": lambda f: given(f, "force_multi") and f.here is None and list(f.there) == ["localhost"]},
          shown=typed("deepspeed --force_multi t.py", gpus=4)),
    entry("Arguments with `$`, wildcards or other shell syntax, through pdsh", "The remote shell expands them",
          "The quotes are removed, but nothing is expanded", "The script gets the arguments that you typed",
          "`--launcher ssh` also keeps the quotes",
          allows={"arguments, start": rules.no_remote_shell}, shown="deepspeed -H hosts t.py '${other}'",
          in_manual=True),
    entry("`--launcher` names `slurm` or an MPI", "Workers get only the variables that Slurm or the MPI sets",
          "Workers also get DeepSpeed's variables. Outside a Slurm allocation, `--launcher slurm` is an error",
          "A script need not know which launcher started it", "Get an allocation with `salloc` first",
          allows={"RANK, WORLD_SIZE, LOCAL_SIZE, CROSS_RANK, CROSS_SIZE, MASTER_ADDR": None,
                  "start": lambda f: we_refuse(f, "^--launcher srun") and "SLURM_JOB_ID" not in f.line.environment()},
          shown="deepspeed -H hosts --launcher slurm t.py"),
    entry("`.deepspeed_env`", "Not read with `--no_ssh`", "Read whenever there are several hosts",
          "A job has the same variables with and without `--no_ssh`", "None",
          allows={".deepspeed_env": None}, test=DOORS),
    entry("`.deepspeed_env` has shell syntax other than variables, such as `$(command)`", "The remote shell runs it",
          "Exit code 2. With `--no_ssh`, only a note", "ddlaunch reads the file without a shell", "`--venv_script`",
          test="tests/unit/plan/env_file_test.cpp RefusesOtherSyntaxByItsLine"),
    entry("Quotes in `.deepspeed_env`", "Single quotes stay, and double quotes are removed",
          "A pair of quotes around the whole value is removed. Double quotes inside a value are removed only if the "
          "value contains a `$`", "A value in JSON keeps its quotes", "None",
          test="tests/unit/plan/env_file_test.cpp ExpandsAsWithinDoubleQuotes"),
    entry("A worker runs `kill 0`, which signals its process group",
          "The signal reaches the launcher and all its workers",
          "The signal reaches only that worker and its children",
          "The script that started ddlaunch must not be killed", "None",
          test="tests/integration/test_process_groups.py test_kill_0_spares_the_caller_of_a_worker_that_leads_nothing"),
    entry("`PYTORCH_NVML_BASED_CUDA_CHECK`", "Set to 1", "Not changed",
          "Importing DeepSpeed sets it in the worker, too", "None",
          allows={"PYTORCH_NVML_BASED_CUDA_CHECK": None}, test=DOORS),
    entry("`--autotuning`", "Tunes, then runs", "Exit code 2", "DeepSpeed's tuner starts jobs itself",
          "Tune with DeepSpeed first",
          allows={"start": lambda f: we_refuse(f, "autotuning is not") and given(f, "autotuning")},
          test="tests/unit/plan/deepspeed_line_test.cpp autotuning"),
    entry("Any of these: `--launcher ssh`; `--no_ssh` on one host without `--node_rank`; hosts with different slot "
          "counts, or `--module`, with Slurm or an MPI as the launcher; a count of 0 nodes or GPUs together with "
          "`--include` or `--exclude`", "An error", "Accepted", "ddlaunch starts one agent on each host", "None",
          allows={"start": rules.looser_deepspeed},
          shown="deepspeed -H hosts --launcher ssh t.py"),
]

OF_ACCELERATE = [
    entry("Several processes with `--cpu` or `distributed_type: 'NO'`, without MPI", "Starts only one process",
          "Starts as many workers as you ask for, with torchrun's variables",
          "ddlaunch needs no MPI to start several processes", "`--num_processes 1`",
          allows={", ".join(["workers", "nodes", *sorted(rules.RANK_VARIABLES)]): rules.processes_without_mpi},
          shown="accelerate launch --cpu --num_processes 2 t.py",
          undone="accelerate launch --cpu --num_processes 1 t.py", in_manual=True),
    entry("`--mpirun_hostfile` for one machine", "Starts mpirun", "Starts the workers directly",
          "Workers on one machine can be started without MPI", "None",
          allows={"hosts": lambda f: given(f, "mpirun_hostfile") and (f.here is None or set(f.here) == {"h0", "h1"})},
          shown="accelerate launch --mpirun_hostfile nodefile t.py"),
    entry("A job of one process", "Python runs without `-u`", "Python runs with `-u`", "Output appears at once",
          "None",
          allows={"arguments": rules.unbuffered}, shown="accelerate launch --cpu t.py"),
    entry("`--gpu_ids` without `--num_processes`", "A worker for each GPU of the machine",
          "A worker for each listed GPU. If only one GPU is listed, its worker may get no variables such as `RANK`",
          "Further workers would have no GPU", "`--num_processes`",
          allows={", ".join(["workers", *sorted(rules.RANK_VARIABLES)]): rules.one_worker_per_gpu},
          shown=typed("accelerate launch --multi_gpu --gpu_ids 0,1 t.py", gpus=4),
          undone=typed("accelerate launch --multi_gpu --gpu_ids 0,1 --num_processes 2 t.py", gpus=4)),
    entry("The machine has several GPUs, and there is neither `--multi_gpu` nor a config file",
          "As with `--multi_gpu`",
          "Starts the same workers, but they get `ACCELERATE_USE_CPU=False` and no `TORCHELASTIC_SIGNALS_TO_HANDLE`,"
          " and `${local_rank}` in their arguments is not replaced",
          "ddlaunch reads the command before it counts the GPUs", "`--multi_gpu`",
          allows={"ACCELERATE_USE_CPU, TORCHELASTIC_SIGNALS_TO_HANDLE, arguments": rules.multi_gpu_unsaid},
          shown=typed("accelerate launch t.py", gpus=4), undone=typed("accelerate launch --multi_gpu t.py", gpus=4)),
    entry("A command for one machine runs in a pod that has `PET_NNODES`",
          "The torchrun that Accelerate calls forms one job of all pods", "A job on each pod, with a note",
          "The command or its config file asks for one machine",
          "`--num_machines`, `--machine_rank` and `--main_process_ip`",
          allows={"nodes": lambda f: "PET_NNODES" in f.line.environment() and (f.there, f.here) == ([2, 2], [1, 1])},
          shown=typed("accelerate launch --multi_gpu --num_processes 2 t.py", "Kubeflow, first pod", 4),
          in_manual=True),
    entry("`TMPDIR`, `HOME`, `SLURM_*` and other variables of this host or login, with pdsh", "Sent to all hosts",
          "Each host keeps its own values", "This host's values may be wrong on other hosts",
          "`ddlaunch --env TMPDIR=DIR accelerate launch`",
          test="tests/unit/plan/deepspeed_remote_test.cpp AcceleratesMachinesFindItsVariablesAndThoseOfTheShell"),
    entry("Any of these: the paths for offloading to NVMe; `--num_cpu_threads_per_process` with DeepSpeed; `--tee` "
          "where Accelerate does not use torchrun; the number of threads for `--cpu` when there is a config file",
          "The setting is dropped", "The setting takes effect", "Whoever types a setting expects it to take effect",
          "Leave the setting out",
          allows={"ACCELERATE_DEEPSPEED_OFFLOAD_*_NVME_PATH, OMP_NUM_THREADS, to files, teed, log directory":
                  rules.dropped_setting_counts},
          shown="accelerate launch --use_deepspeed --num_processes 1 --offload_param_nvme_path x t.py"),
    entry("`false` for a Megatron-LM switch or `sp_seq_length_is_variable`; `1` for a ZeRO-3 switch",
          "The opposite of the typed value applies", "The typed value applies",
          "Whoever types a value expects it to apply", "None",
          allows={"MEGATRON_LM_*, *_ZERO3_*, PARALLELISM_CONFIG_SP_SEQ_LENGTH_IS_VARIABLE": rules.false_is_false},
          shown="accelerate launch --use_megatron_lm --num_processes 1 --megatron_lm_eod_mask_loss false t.py"),
    entry("`ACCELERATE_FP8_BACKEND`", "As typed", "In upper case", "Accelerate accepts only upper case in the workers",
          "None",
          allows={"ACCELERATE_FP8_BACKEND": lambda f: f.there is not None and f.here == f.there.upper()},
          shown="accelerate launch --cpu --mixed_precision fp8 --fp8_backend te t.py"),
    entry("An invalid value of a setting that is in use", "The workers get the invalid value", "Exit code 2",
          "The workers would fail later", "Correct the value", allows={"start": rules.checked_setting},
          shown="accelerate launch --use_deepspeed --num_processes 1 --offload_param_device x t.py"),
    entry("`--tpu`, and config files for TPUs or SageMaker", "torch_xla or SageMaker's SDK starts the job",
          "Exit code 2", "ddlaunch starts only local processes", "None",
          allows={"start": lambda f: we_refuse(f, "TPUs") and given(f, "tpu")},
          test="tests/unit/plan/accelerate_config_test.cpp SageMaker", in_manual=True),
    entry("A count or a port is 0 or -1, a count is missing or empty, or the script's first argument is empty",
          "An error", "The default replaces the count or the port, and the script gets the empty argument",
          "Shell scripts often compute these values", "None",
          allows={"start": rules.looser_accelerate}, shown="accelerate launch --use_fsdp --num_processes 1 t.py ''"),
]


@dataclass(frozen=True)
class Table:
    heading: str  # the table is the first one behind it
    launcher: str
    tools: tuple
    entries: list

    def text(self):
        shown = [one.cells for one in self.entries if one.in_manual]
        rows = [f"| {situation} | {theirs} | {ours} | {undo} |\n" for situation, theirs, ours, _, undo in shown]
        return "".join([f"| Situation | {self.launcher} | ddlaunch | Undo |\n", "|---|---|---|---|\n", *rows])

    def in_page(self):
        """The page's text before the table, the table, and the text behind it."""
        text = PAGE.read_text()
        return re.fullmatch(rf"(.*?\n{self.heading}\n.*?)((?:^\|[^\n]*\n)+)(.*)", text,
                            re.DOTALL | re.MULTILINE).groups()


TABLES = [
    Table("## torchrun", "torchrun", TOOLS, RUNNING + LINES + ONLY_HERE),
    Table("## DeepSpeed", "DeepSpeed", (DEEPSPEED, ACCELERATE), OF_DEEPSPEED),
    Table("## Accelerate", "Accelerate", (ACCELERATE,), OF_ACCELERATE),
]
ENTRIES = [one for table in TABLES for one in table.entries]


def entries_for(tool):
    return [one for table in TABLES if tool in table.tools for one in table.entries]


def allowing(finding):
    return [one for one in entries_for(finding.line.tool) if one.allows(finding)]


def unlisted(findings):
    return [finding for finding in findings if not allowing(finding)]


if __name__ == "__main__":
    for table in TABLES:
        before, _, behind = table.in_page()
        PAGE.write_text(before + table.text() + behind)
