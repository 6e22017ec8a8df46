"""The one list of differences between ddlaunch and the launchers that it replaces.

The comparisons allow these and no others, and the manual's tables are made from them: after a change, run this file.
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


@dataclass(frozen=True, eq=False)
class Difference:
    cells: tuple  # its row in the manual
    rules: dict = field(default_factory=dict)  # {aspects, between commas: which of their findings are allowed}
    examples: tuple = ()  # lines that need this entry
    undone: tuple = ()  # the same with the remedy, which do not
    test: str = ""  # "PATH NAME"

    @property
    def situation(self):
        return self.cells[0]

    def rules_for(self, aspect):
        return [rule for aspects, rule in self.rules.items()
                if any(re.fullmatch(one.replace("*", ".*"), aspect) for one in aspects.split(", "))]

    def allows(self, finding):
        return any(rule and rule(finding) for rule in self.rules_for(finding.aspect))


def entry(*cells, allows=None, shown=(), undone=(), test=""):
    """A rule of None names an aspect that only `test` compares."""
    def as_lines(texts):
        return tuple(typed(text) if isinstance(text, str) else text
                     for text in (texts if isinstance(texts, list | tuple) else [texts]))

    return Difference(cells, allows or {}, as_lines(shown), as_lines(undone), test)


RUNNING = [
    entry("A node is silent for over 35 s, and a restart is possible", "The workers wait",
          "Ends the round, and restarts", "A node that has lost power must be replaced",
          "`--rdzv-conf interruption_timeout=600`"),
    entry("The coordinator's agent is silent for over 4 s, and a restart is possible", "The workers go on",
          "Other nodes pause their workers, so a collective with a short timeout can fail",
          "It may be a partition, in which two rounds must not run", "`--rdzv-conf lease_timeout=60`",
          test="tests/integration/test_interruptions.py test_without_a_lease_a_workers_descendants_are_paused_too"),
    entry("A node is lost, and srun, mpirun or `--hostfile` has started all nodes", "Waits for the join timeout",
          "Waits for 60 s", "Nothing starts that node again", "`--rdzv-conf rejoin_timeout=600`",
          test="tests/unit/plan/scheduler_test.cpp WaitsLongOnlyForNodesThatCanComeFromOutsideTheStep"),
    entry("The agent is killed", "Workers keep running", "Workers are killed", "Orphans would hold the GPUs", "None"),
    entry("A worker leaves a process behind", "It keeps running",
          "It is named and stopped when the job ends, or killed at once if the worker has failed",
          "It would hold the GPUs", "`--keep-children`, for workers that succeed"),
    entry("SIGINT is ignored at the start, as for a script's `&`", "SIGINT stops the job", "It stays ignored",
          "Ctrl-C is meant for the command in the foreground", "SIGTERM, or `env --default-signal=INT ddlaunch`",
          test="tests/integration/test_careless_parents.py test_nohup"),
    entry("A job's only worker is on a terminal", "It leads a session, without `/dev/tty`",
          "It keeps the terminal, in a separate process group that it does not lead", "Debuggers and Ctrl-Z need that",
          "`--stdin all`", test="tests/integration/test_terminal.py test_ctrl_z_fg_and_ctrl_c"),
    entry("Before a restart, all remaining ranks wait for a dead peer", "SIGKILL after 30 s",
          "[SIGKILL after 2 to 6 s](failures.md#saving-before-a-restart)", "They cannot save", "`--restart-grace 30`",
          test="tests/unit/core/agent_saves_test.cpp RanksThatOnlyWaitAreKilledAfterTheShortGrace"),
    entry("A node loses its coordinator, and a restart is possible", "Its workers get 30 s", "They are killed at once",
          "Two rounds must not write at once", "None",
          test="tests/unit/core/agent_interruption_test.cpp WorkersOfAFinalRoundMaySaveWhenTheCoordinatorDies"),
    entry("The same error again, without progress", "Restarts at once", "Rounds begin up to 8 s apart",
          "Fast restarts would use up the budget in a short outage", "`--restart-backoff 0`",
          test="tests/integration/test_failure_classes.py test_restarts_outlast_an_outage"),
    entry("Rounds keep failing in the same way within 5 s of their start", "Uses up the restarts",
          "Exit code 67, once that has lasted longer than all restarts would have taken without pauses",
          "A further attempt rarely helps", "`--crash-loop-window 0`",
          test="tests/unit/core/restart_budget_test.cpp ByDefaultACrashLoopEndsOnlyAfterPlainRestartsWouldHave"),
    entry("Failures on several nodes", "Restarts count per node", "Restarts count for the job",
          "All nodes restart together", "`--max-restarts` times the number of nodes"),
    entry("Nodes with different restart limits", "Accepted", "Exit code 2", "The job has one limit",
          "The same `--max-restarts` on all nodes"),
    entry("c10d nodes with different arguments, without `--node-rank` or `--rdzv-id`", "One job", "Exit code 2",
          "Two jobs may have met at one port", "`--rdzv-id NAME`"),
    entry("Order of c10d nodes", "By host name", "The endpoint's host, then the scheduler's order, then by name",
          "Scripts expect rank 0 at the endpoint", "`--node-rank`",
          test="tests/unit/core/placement_test.cpp PutsTheEndpointsOwnerFirst"),
    entry("Another job holds the c10d endpoint", "The jobs share it until the first one ends",
          "An error, unless this job has one node, runs on that host and has another id",
          "A job must not depend on another's agent", "Another port, or `--standalone`",
          test="tests/unit/core/node_test.cpp AJobOfOneNodeDoesWithoutThePortUnlessItRunsThereAlready"),
    entry("A store client on a host outside the job", "Served", "Refused", "TCPStore has no authentication",
          "`--store-allow`; on one node also `--local-addr`",
          test="tests/integration/test_worker_store.py test_strangers_are_refused_by_the_round_store"),
    entry("A late node of another user", "Joins", "Refused", "It is usually a pasted command line", "`--allow-users`",
          test="tests/integration/test_access.py test_the_flag_allows_a_user_everything"),
    entry("A program that links MPI, in which only some ranks call `MPI_Init`", "Each is alone in its MPI world",
          "Those ranks fail", "The ranks form [one MPI world](launchers.md#mpi-programs)", "`--mpi=off`",
          test="tests/interop/test_mpi_programs.py test_rank_that_never_joins_fails_the_others"),
    entry("Rendezvous host", "Found by host name", "Found by interface address", "Host names often resolve to loopback",
          "`--rdzv-conf is_host=1` on the host",
          test="tests/integration/test_two_hosts.py test_own_name_that_means_loopback"),
    entry("Store after a restart", "Can hold keys of the previous attempt", "Empty", "Old keys name dead peers", "None",
          test="tests/interop/test_ddp_script.py test_crash_takes_one_restart_and_finds_no_stale_key"),
    entry("Python workers after a restart", "Fresh processes",
          "[Forks of a preloader](preloading.md). If they fail within two minutes, a fresh round follows "
          "that costs no restart",
          "A restart imports nothing again", "`--preload=off`",
          test="tests/integration/test_preload.py test_a_fork_looks_like_an_ordinary_worker"),
    entry("Input from a terminal", "All workers read it", "Only rank 0 of a one-node job does",
          "Workers would take each other's lines", "`--stdin all`"),
    entry("A worker's stderr, and its stdout after `2>&1` or on a terminal", "The shell's own descriptor",
          "A copy: `fsync` does not reach the disk, or fails with `--tee`; lines of different ranks can change places; "
          "[and more](outputs.md#the-console)", "The report quotes only the failed rank's lines",
          "`--redirects 3`",
          test="tests/integration/test_streams.py test_each_stream_is_of_the_kind_that_the_shell_gave"),
    entry("Exit code after a failure", "1", "The failed worker's, or 128+n after signal n",
          "A scheduler can tell failures apart", "None", allows={"exit": None}, test=DOORS),
]

LINES = [
    entry("Under ddlaunch's own name, no `--nnodes` on a platform with several nodes", "A job on each node",
          "[One job of all nodes](platforms.md#commands-for-one-node)", "The platform supplies the nodes",
          "`--nnodes 1`, or `ddlaunch torchrun`", allows={"nodes": rules.platform_supplies_nodes},
          shown=typed("ddlaunch --nproc_per_node 2 t.py", "SkyPilot"),
          undone=[typed("ddlaunch --nnodes 1 --nproc_per_node 2 t.py", "SkyPilot"),
                  typed("torchrun --nproc_per_node 2 t.py", "SkyPilot")]),
    entry("The same without a worker count, where the platform has not started one launcher on each node", "One worker",
          "Exit code 2", "`srun` or an endpoint is probably missing", "`--standalone`",
          allows={"start": rules.platform_cannot_form_job}, shown=typed("ddlaunch t.py", "Slurm, batch script"),
          undone=typed("ddlaunch --standalone t.py", "Slurm, batch script")),
    entry("No `--nproc-per-node` in a job that a platform completes", "One worker",
          "A worker per GPU; under Slurm without GPUs, per CPU", "The platform supplies the count",
          "`--nproc-per-node 1`", allows={"workers": rules.platform_supplies_workers},
          shown=typed("ddlaunch t.py", STEP, 4), undone=typed("ddlaunch --nproc-per-node 1 t.py", STEP, 4)),
    entry("Several nodes and no address", "They meet on localhost",
          "They meet where the platform says, with its node ranks. Without a platform, a port or a node rank: "
          "exit code 2",
          "Nodes on other machines would wait in vain", "`--master-addr` and `--node-rank`",
          allows={"nodes, endpoint, backend, node rank, MASTER_ADDR, MASTER_PORT": rules.platform_supplies_endpoint,
                  "start": rules.nowhere_to_meet},
          shown=[typed("torchrun --nnodes 2 t.py", "SageMaker"), "torchrun --nnodes 2 t.py"],
          undone=typed("torchrun --nnodes 2 --master-addr 127.0.0.1 --node-rank 0 t.py", "SageMaker")),
    entry("Under ddlaunch's own name, `--master-addr` and a node rank above 0, for one node and without a port",
          "A job on this node", "Exit code 2", "`--nnodes` is probably missing", "`--standalone`",
          allows={"start": rules.forgotten_nodes}, shown="ddlaunch --master-addr h0 --node-rank 1 t.py",
          undone="ddlaunch --standalone --master-addr h0 --node-rank 1 t.py"),
    entry("An address that cannot serve several nodes: `localhost` as the endpoint of a platform's nodes, "
          "`--local-addr 0.0.0.0`, or `store_type=file`", "The nodes wait, or meet in the file", "Exit code 2",
          "Nodes meet over TCP, at one address", "`--rdzv-endpoint HOST:PORT`",
          allows={"start": rules.unusable_address},
          shown=typed("torchrun --nnodes 2 --rdzv-backend c10d --rdzv-endpoint localhost:29400 t.py", STEP),
          undone=typed("torchrun --nnodes 2 --rdzv-backend c10d --rdzv-endpoint h0:29400 t.py", STEP)),
    entry("`--rdzv-endpoint` without a backend", "static",
          "c10d. `MASTER_PORT` is a free port, unless `--node-rank` is given", "Nodes need no numbers",
          "`--rdzv-backend static`",
          allows={"backend, nodes": rules.endpoint_without_backend,
                  "MASTER_ADDR, MASTER_PORT": rules.one_node_at_endpoint},
          shown="torchrun --nnodes 2 --rdzv-endpoint h0:23456 t.py",
          undone="torchrun --nnodes 2 --rdzv-backend static --rdzv-endpoint h0:23456 t.py"),
    entry("`PET_*` variables that contradict a typed `--nnodes`", "Both apply",
          "`--nnodes 1` with an endpoint or in a later pod drops the variables that place the node; more nodes drop "
          "`PET_STANDALONE`", "An operator sets them for every command in a pod", "Type the flags",
          allows={"start, nodes, MASTER_ADDR, MASTER_PORT": rules.typed_beats_variable},
          shown="PET_STANDALONE=1 torchrun --nnodes 1:4 --rdzv-backend c10d --rdzv-endpoint h0 t.py"),
    entry("A flag that the kind of rendezvous does not use, such as `--master-port` beside `--standalone`", "Ignored",
          "Takes effect where it can: `--master-addr`, `--master-port`, `--local-addr`, `--node-rank`, `--rdzv-id` and "
          "`join_timeout`", "Whoever typed it expects that", "Leave it out",
          allows={"MASTER_ADDR, MASTER_PORT, TORCHELASTIC_RUN_ID, node rank, join timeout": rules.ignored_flag_counts},
          shown="torchrun --standalone --master-port 23456 --rdzv-id job t.py", undone="torchrun --standalone t.py"),
    entry("`MASTER_ADDR` of one node, unless a static rendezvous names it; `0.0.0.0` as the master",
          "The host's name, or as typed", "`localhost` or `127.0.0.1`", "It needs no lookup",
          "`--local-addr`",
          allows={"MASTER_ADDR": rules.unnamed_master, "MASTER_ADDR, endpoint": rules.wildcard_address},
          shown="torchrun t.py", undone="torchrun --local-addr h0 t.py"),
    entry("`MASTER_PORT`, unless a flag fixes it",
          "Any free port; for DeepSpeed and Accelerate, 29500; 0 if 0 is typed",
          "A free port outside the ephemeral range", "Jobs do not collide",
          "`--master-port`", allows={"MASTER_PORT": rules.free_port}, shown="torchrun --master-port 0 t.py",
          undone="torchrun --master-port 23456 t.py"),
    entry("`TORCHELASTIC_RUN_ID` without `--rdzv-id`", "`none`, or generated", "Generated, or the platform's job id",
          "Two jobs never share an id by accident", "`--rdzv-id`", allows={"TORCHELASTIC_RUN_ID": rules.generated_id},
          shown="torchrun --master-port 23456 t.py", undone="torchrun --master-port 23456 --rdzv-id none t.py"),
    entry("`TORCHELASTIC_ERROR_FILE`", "In a new directory that stays; empty with `--log-dir /dev/null`",
          "In memory, or below `--log-dir`", "The report quotes it, and nothing is left behind", "None",
          allows={"TORCHELASTIC_ERROR_FILE": rules.error_file}, shown="torchrun --log-dir /dev/null t.py"),
    entry("`DDLAUNCH_*` variables", "None", "Set", "The worker library and the cleanup need them", "None",
          allows={"DDLAUNCH_*": rules.own_variable}, shown="torchrun t.py"),
    entry("`TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1` with a static rendezvous", "Ignored",
          "Rank 0 serves the store, if the job has one node or no backend is named. Beside an endpoint, it takes a "
          "free port",
          "That is what the variable asks for",
          "Unset it", allows={"TORCHELASTIC_USE_AGENT_STORE, MASTER_PORT": rules.rank_0_serves},
          shown="TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1 torchrun --master-port 23456 t.py"),
    entry("The workers' Python", "The launcher's own", "`PYTHON_EXEC`, the one beside ddlaunch, or the first in `PATH`",
          "ddlaunch is no Python program", "Activate the environment, or set `PYTHON_EXEC`",
          allows={"program": rules.other_python}, shown="PATH=/usr/bin:/bin torchrun t.py",
          undone="PATH=/usr/bin:/bin PYTHON_EXEC=/usr/bin/python3 torchrun t.py"),
    entry("Under ddlaunch's own name, an executable Python script without `.py`", "Runs under the environment's Python",
          "Runs as its `#!` line says", "ddlaunch also starts compiled programs and shell scripts",
          "`--run-path`, or `ddlaunch torchrun`", allows={"program, arguments": rules.by_first_line},
          shown="ddlaunch ./tool", undone=["ddlaunch --run-path ./tool", "torchrun ./tool"]),
    entry("Under ddlaunch's own name, `$$` in the arguments of a program other than Python", "Becomes `$`", "Stays",
          "Shells need it", "`ddlaunch torchrun`", allows={"arguments": rules.dollars_stay},
          shown="ddlaunch --no-python ./run.sh '5$$'", undone="torchrun --no-python ./run.sh '5$$'"),
    entry("Time to stop after a signal, on SageMaker and Grid Engine, and after Slurm's early warning", "30 s",
          "[As long as the platform allows](platforms.md)", "A checkpoint may need it", "`--shutdown-timeout 30`",
          allows={"grace": rules.longer_grace}, shown=typed("torchrun t.py", "SageMaker"),
          undone=typed("torchrun --shutdown-timeout 30 t.py", "SageMaker")),
    entry("Over a million restarts, a shutdown timeout of over a week, or an empty `--role`", "As typed",
          "The maximum, or `default`", "They are ddlaunch's limits", "None",
          allows={"TORCHELASTIC_MAX_RESTARTS, grace": rules.reduced_limit,
                  "ROLE_NAME": lambda f: (f.there, f.here) == ("", "default")},
          shown=["torchrun --max-restarts 999999999 t.py", "torchrun --role= t.py"]),
    entry("A value with a carriage return or a typographic quote, or an id of over 200 characters", "Accepted",
          "Exit code 2", "Such a value is usually pasted by mistake", "Retype it",
          allows={"start": rules.pasted_character}, shown="torchrun --role “x” t.py"),
    entry("An address or port that the job cannot use, or an invalid value of a known key in "
          "`--rdzv-conf`",
          "The workers start", "Exit code 2", "The job would fail later, or lack the setting", "Correct it",
          allows={"start": rules.invalid_address},
          shown="torchrun --master-port 23456 --rdzv-conf join_timeout=x t.py"),
    entry("More workers than GPUs or cores, with `--virtual-local-rank`, `--numa-binding` or another flag that gives "
          "each its own", "The workers start", "Exit code 2", "A worker would have none", "Fewer workers",
          allows={"start": rules.too_few_devices},
          shown=typed("torchrun --virtual-local-rank --nproc-per-node 5 t.py", gpus=4),
          undone=typed("torchrun --virtual-local-rank --nproc-per-node 4 t.py", gpus=4)),
    entry("`--nproc-per-node auto` with `CUDA_VISIBLE_DEVICES`, where no driver answers", "A worker per CPU",
          "A worker per entry of the variable", "A container may lack the library that counts GPUs",
          "`cpu`, or a number",
          allows={"workers": rules.gpus_by_variable},
          shown="CUDA_VISIBLE_DEVICES=0,1,2,3,4,5,6 torchrun --nproc-per-node auto t.py"),
    entry("`--nproc-per-node xpu`, or `auto` on accelerators that are not NVIDIA's or AMD's", "PyTorch counts them",
          "Exit code 2", "ddlaunch does not load PyTorch", "A number",
          test="tests/unit/plan/make_plan_test.cpp xpu"),
    entry("`--nproc-per-node auto` or `cpu` under a CPU quota", "A worker per CPU", "Stays within the quota",
          "Further workers would be throttled", "A number",
          test="tests/unit/plan/typed_job_test.cpp StayWithinTheQuota"),
    entry("etcd without `--rdzv-id`", "The id is `none`", "Exit code 2", "Jobs share an etcd", "`--rdzv-id`",
          allows={"start": lambda f: we_refuse(f, "^--rdzv-id: .*etcd") and not value(f, "rdzv_id")},
          shown="torchrun --nnodes 2 --rdzv-backend etcd-v2 --rdzv-endpoint h0 t.py",
          undone="torchrun --nnodes 2 --rdzv-backend etcd-v2 --rdzv-endpoint h0 --rdzv-id job t.py"),
    entry("A plug-in in `--logs-specs`", "Used", "Exit code 2", "Plug-ins are Python code", "`--log-dir` and `--tee`",
          test="tests/unit/plan/typed_job_test.cpp MayNameTheDefaultLogPlugIn"),
    entry("`--monitor-interval`, `--start-method`, `--event-log-handler`, `--exit-barrier-timeout`", "Used",
          "Ignored, with a note", "They configure torchrun's own agent", "None",
          test="tests/unit/plan/make_plan_test.cpp kMonitorInterval"),
]

ONLY_HERE = [
    entry("`--nproc` or `--nproc-per_node`", "Dashes and underscores are the same in every flag",
          allows={"start": rules.loose_spelling},
          shown=["torchrun --nproc 2 t.py", "torchrun --nproc-per_node=2 t.py"]),
    entry("`PET_NNODES=` or another empty variable", "It counts as unset",
          allows={"start, TORCHELASTIC_SIGNALS_TO_HANDLE": rules.empty_variable},
          shown="PET_NNODES= torchrun t.py"),
    entry("`--shutdown-timeout 10m`, `--max-restarts 3/1h`, `--tee 0-1:3`, `PET_STANDALONE=true`, or an endpoint "
          "without a port", "The [flags](cli.md) take more kinds of values",
          allows={"start": rules.wider_value}, shown="torchrun --shutdown-timeout 10m t.py"),
    entry("`--monitor-interval x`", "A value that is ignored, or replaced by a later one, is not checked",
          allows={"start": rules.unused_value}, shown="torchrun --monitor-interval x t.py"),
    entry("`--standalone` in a pod with `PET_NNODES=2`, or another line on which torchrun waits for ever",
          "The job runs on one node, or with the addresses and ranks that are left to choose",
          allows={"start": rules.no_meeting}, shown=typed("torchrun --standalone t.py", "Kubeflow, first pod")),
    entry("A shell script or a compiled program without `--no-python`; an option for Python in front of the script",
          "The workers start",
          allows={"start": rules.not_python}, shown="torchrun ./run.sh"),
    entry("`--numa-binding`, or GPUs named in `CUDA_VISIBLE_DEVICES` or by DeepSpeed's flags, without a GPU",
          "The workers start", allows={"start": rules.without_gpus}, shown="torchrun --numa-binding node t.py"),
]

OF_DEEPSPEED = [
    entry("Slots or `--num_gpus` while `CUDA_VISIBLE_DEVICES` is set", "Slot 0 is the machine's first GPU",
          "Slot 0 is the first GPU in the variable; too few are an error", "The other GPUs may belong to another job",
          "Unset it", allows={"CUDA_VISIBLE_DEVICES, start": rules.slots_within_visible},
          shown=typed("CUDA_VISIBLE_DEVICES=3,1,2 deepspeed --num_gpus 2 t.py", gpus=4),
          undone=typed("deepspeed --num_gpus 2 t.py", gpus=4)),
    entry("No hostfile, slots or `--num_gpus`", "`CUDA_VISIBLE_DEVICES` lists all GPUs",
          "It stays unset. Without GPUs: exit code 2", "The workers see the same GPUs", "`--num_gpus`",
          allows={"CUDA_VISIBLE_DEVICES": rules.all_gpus_unnamed}, shown=typed("deepspeed t.py", gpus=4),
          undone=typed("deepspeed --num_gpus 4 t.py", gpus=4)),
    entry("Hosts with different slot counts", "The local rank is `RANK` modulo the host's workers",
          "It is the index on the host", "Local ranks stay in order", "None",
          allows={"LOCAL_RANK, arguments": rules.local_ranks_in_order},
          shown="deepspeed -H uneven --no_ssh --node_rank 1 t.py"),
    entry("`MASTER_ADDR` with a hostfile", "The first host's address",
          "The first host as written; on one host, loopback",
          "It needs no ssh", "`--master_addr`", test=DOORS),
    entry("A hostfile that does not exist, or `--exclude` without one", "The job runs on this machine", "Exit code 2",
          "A job for many hosts must not train on one", "`--hostfile /dev/null`, or `--include localhost:0,2`",
          allows={"start": lambda f: blamed(f) == "hostfile" and value(f, "hostfile") == "missing"
                  or blamed(f) == "exclude" and value(f, "hostfile") in ("", "/dev/null")},
          shown=typed("deepspeed -H missing t.py", gpus=4), undone=typed("deepspeed -H /dev/null t.py", gpus=4)),
    entry("`--force_multi` without a hostfile", "Reaches localhost by pdsh", "Starts the workers directly",
          "They run on this machine either way", "A hostfile",
          allows={"hosts": lambda f: given(f, "force_multi") and f.here is None and list(f.there) == ["localhost"]},
          shown=typed("deepspeed --force_multi t.py", gpus=4)),
    entry("Arguments with `$`, wildcards or other shell syntax, through pdsh", "The remote shell expands them",
          "They only lose their quotes", "The script gets what was meant", "`--launcher ssh` also keeps the quotes",
          allows={"arguments, start": rules.no_remote_shell}, shown="deepspeed -H hosts t.py '${other}'"),
    entry("`--launcher slurm` or an MPI", "Workers get only that launcher's variables",
          "They also get DeepSpeed's. Outside a Slurm allocation, `slurm` is an error",
          "A script need not know what started it", "`salloc`",
          allows={"RANK, WORLD_SIZE, LOCAL_SIZE, CROSS_RANK, CROSS_SIZE, MASTER_ADDR": None,
                  "start": lambda f: we_refuse(f, "^--launcher srun") and "SLURM_JOB_ID" not in f.line.environment()},
          shown="deepspeed -H hosts --launcher slurm t.py"),
    entry("`.deepspeed_env`", "Not read with `--no_ssh`", "Read whenever there are several hosts",
          "The same job has the same variables", "None", allows={".deepspeed_env": None}, test=DOORS),
    entry("Other shell syntax in `.deepspeed_env`, such as `$(command)`", "The remote shell runs it",
          "Exit code 2; with `--no_ssh`, a note", "ddlaunch runs no shell for the file", "`--venv_script`",
          test="tests/unit/plan/env_file_test.cpp RefusesOtherSyntaxByItsLine"),
    entry("Quotes in `.deepspeed_env`", "Single ones stay, and double ones are removed",
          "A pair around the value is removed; inner double ones only if it has a `$`", "JSON stays whole", "None",
          test="tests/unit/plan/env_file_test.cpp ExpandsAsWithinDoubleQuotes"),
    entry("A worker's `kill 0`", "Reaches the launcher and all its workers", "Reaches that worker and its children",
          "The calling script must go on", "None",
          test="tests/integration/test_process_groups.py test_kill_0_spares_the_caller_of_a_worker_that_leads_nothing"),
    entry("`PYTORCH_NVML_BASED_CUDA_CHECK`", "1", "Left alone", "Importing DeepSpeed sets it in the worker, too",
          "None",
          allows={"PYTORCH_NVML_BASED_CUDA_CHECK": None}, test=DOORS),
    entry("`--autotuning`", "Tunes, then runs", "Exit code 2", "The tuner starts jobs itself",
          "Tune with DeepSpeed first",
          allows={"start": lambda f: we_refuse(f, "autotuning is not") and given(f, "autotuning")},
          test="tests/unit/plan/deepspeed_line_test.cpp autotuning"),
    entry("`--launcher ssh`; `--no_ssh` on one host without a rank; uneven hosts or a module with Slurm or an MPI; a "
          "count of 0 beside a filter", "An error",
          "Accepted",
          "ddlaunch starts one agent on each host", "None", allows={"start": rules.looser_deepspeed},
          shown="deepspeed -H hosts --launcher ssh t.py"),
]

OF_ACCELERATE = [
    entry("Several processes with `--cpu` or `distributed_type: 'NO'`, without MPI", "One process",
          "That many workers, with torchrun's variables", "ddlaunch needs no MPI for them", "`--num_processes 1`",
          allows={", ".join(["workers", "nodes", *sorted(rules.RANK_VARIABLES)]): rules.processes_without_mpi},
          shown="accelerate launch --cpu --num_processes 2 t.py",
          undone="accelerate launch --cpu --num_processes 1 t.py"),
    entry("`--mpirun_hostfile` for one machine", "Starts mpirun", "Starts the workers directly",
          "They need no MPI", "None",
          allows={"hosts": lambda f: given(f, "mpirun_hostfile") and (f.here is None or set(f.here) == {"h0", "h1"})},
          shown="accelerate launch --mpirun_hostfile nodefile t.py"),
    entry("One process", "Python runs without `-u`", "With `-u`", "Output appears at once", "None",
          allows={"arguments": rules.unbuffered}, shown="accelerate launch --cpu t.py"),
    entry("`--gpu_ids` without `--num_processes`", "A worker for each GPU of the machine",
          "One for each listed GPU; a single one may get no rank variables",
          "Further workers would have none", "`--num_processes`",
          allows={", ".join(["workers", *sorted(rules.RANK_VARIABLES)]): rules.one_worker_per_gpu},
          shown=typed("accelerate launch --multi_gpu --gpu_ids 0,1 t.py", gpus=4),
          undone=typed("accelerate launch --multi_gpu --gpu_ids 0,1 --num_processes 2 t.py", gpus=4)),
    entry("Several GPUs, without `--multi_gpu` or a file", "As with `--multi_gpu`",
          "The same workers, but with `ACCELERATE_USE_CPU=False`, without `TORCHELASTIC_SIGNALS_TO_HANDLE`, and "
          "`${local_rank}` in arguments stays", "The line is read before the GPUs are counted", "`--multi_gpu`",
          allows={"ACCELERATE_USE_CPU, TORCHELASTIC_SIGNALS_TO_HANDLE, arguments": rules.multi_gpu_unsaid},
          shown=typed("accelerate launch t.py", gpus=4), undone=typed("accelerate launch --multi_gpu t.py", gpus=4)),
    entry("One machine in a pod with `PET_NNODES`", "Its torchrun joins all pods", "A job on each pod, with a note",
          "The line or its file says one machine", "`--num_machines`, `--machine_rank` and `--main_process_ip`",
          allows={"nodes": lambda f: "PET_NNODES" in f.line.environment() and (f.there, f.here) == ([2, 2], [1, 1])},
          shown=typed("accelerate launch --multi_gpu --num_processes 2 t.py", "Kubeflow, first pod", 4)),
    entry("`TMPDIR`, `HOME`, `SLURM_*` and other variables of this host or login, with pdsh", "Sent to all hosts",
          "Each host keeps its own", "They may be wrong there", "`ddlaunch --env TMPDIR=DIR accelerate launch`",
          test="tests/unit/plan/deepspeed_remote_test.cpp AcceleratesMachinesFindItsVariablesAndThoseOfTheShell"),
    entry("NVMe paths; `--num_cpu_threads_per_process` with DeepSpeed; `--tee` without torchrun; the threads of "
          "`--cpu` beside a file", "Dropped",
          "They take effect", "Whoever typed them expects that", "Leave them out",
          allows={"ACCELERATE_DEEPSPEED_OFFLOAD_*_NVME_PATH, OMP_NUM_THREADS, to files, teed, log directory":
                  rules.dropped_setting_counts},
          shown="accelerate launch --use_deepspeed --num_processes 1 --offload_param_nvme_path x t.py"),
    entry("`false` for a Megatron-LM switch or `sp_seq_length_is_variable`; `1` for a ZeRO-3 switch",
          "The opposite applies", "It means what it says",
          "Whoever typed it expects that", "None",
          allows={"MEGATRON_LM_*, *_ZERO3_*, PARALLELISM_CONFIG_SP_SEQ_LENGTH_IS_VARIABLE": rules.false_is_false},
          shown="accelerate launch --use_megatron_lm --num_processes 1 --megatron_lm_eod_mask_loss false t.py"),
    entry("`ACCELERATE_FP8_BACKEND`", "As typed", "In upper case", "Its workers accept only that", "None",
          allows={"ACCELERATE_FP8_BACKEND": lambda f: f.there is not None and f.here == f.there.upper()},
          shown="accelerate launch --cpu --mixed_precision fp8 --fp8_backend te t.py"),
    entry("An invalid value of a setting that is in use", "The workers get it", "Exit code 2", "They would fail later",
          "Correct it", allows={"start": rules.checked_setting},
          shown="accelerate launch --use_deepspeed --num_processes 1 --offload_param_device x t.py"),
    entry("`--tpu`, and files for TPUs or SageMaker", "Started by torch_xla or the SDK", "Exit code 2",
          "ddlaunch starts only local processes", "None",
          allows={"start": lambda f: we_refuse(f, "TPUs") and given(f, "tpu")},
          test="tests/unit/plan/accelerate_config_test.cpp SageMaker"),
    entry("0 or -1 for a count or a port, a missing or empty count, or an empty first argument", "An error",
          "The default applies, and the script gets the argument", "Scripts compute these values", "None",
          allows={"start": rules.looser_accelerate}, shown="accelerate launch --use_fsdp --num_processes 1 t.py ''"),
]


@dataclass(frozen=True)
class Table:
    heading: str  # the table is the first one behind it
    columns: tuple
    tools: tuple
    entries: list

    def text(self):
        rows = [self.columns, *(one.cells for one in self.entries)]
        head, *body = (f"| {' | '.join(row)} |\n" for row in rows)
        return "".join([head, "|---" * len(self.columns) + "|\n", *body])

    def in_page(self):
        """The page's text before the table, the table, and the text behind it."""
        text = PAGE.read_text()
        return re.fullmatch(rf"(.*?\n{self.heading}\n.*?)((?:^\|[^\n]*\n)+)(.*)", text,
                            re.DOTALL | re.MULTILINE).groups()


def columns(launcher):
    return "Situation", launcher, "ddlaunch", "Reason", "Undo"


TABLES = [
    Table("### While the job runs", columns("torchrun"), TOOLS, RUNNING),
    Table("### Command lines and variables", columns("torchrun"), TOOLS, LINES),
    Table("### Lines that only ddlaunch accepts", ("Line", "ddlaunch"), TOOLS, ONLY_HERE),
    Table("## DeepSpeed", columns("DeepSpeed"), (DEEPSPEED, ACCELERATE), OF_DEEPSPEED),
    Table("## Accelerate", columns("Accelerate"), (ACCELERATE,), OF_ACCELERATE),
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
