"""The table of test_comparison.py. See harness/comparison.py for what a line can use."""
import shlex
from dataclasses import dataclass

from harness import comparison
from harness.comparison import Job

WORK = "--no-python ./compared_worker.sh"
DDP = "compared_ddp.py"
STATIC = "launch --nnodes 2 --node_rank $NODE --master_addr h0 --master_port 29500"
C10D = "launch --nnodes 2 --rdzv_backend c10d --rdzv_endpoint h0:29400"
FORMS = {"static": STATIC, "static, restarts": f"{STATIC} --max_restarts 3",
         "c10d": C10D, "c10d, restarts": f"{C10D} --max_restarts 3",
         "elastic": C10D.replace("--nnodes 2", "--nnodes 2:3 --rdzv_conf last_call_timeout=1") + " --max_restarts 3"}


@dataclass(frozen=True)
class Row:
    name: str
    job: Job
    quick: bool = False  # runs in --full, too
    torchrun_may_fail: bool = False  # ours must finish all the same
    difference: str = ""  # ours differs on purpose: the situation of its entry in differences.py
    undo: str = ""  # the flags with which ours does not differ


def row(name, line, *, quick=False, torchrun_may_fail=False, difference="", undo="", **job):
    return Row(name, Job(line, **job), quick, torchrun_may_fail, difference, undo)


def one_host(name, line, **more):
    return row(name, line, hosts=1, **more)


def batch(name, line, **more):
    return row(f"slurm: {name}", line, batch=True, **more)


def disturbed(form, disturbance, seconds, program=WORK, **more):
    name = f"{'DDP, ' if program == DDP else ''}{form}: {disturbance.__name__.replace('_', ' ')} for {seconds} s"
    if program == DDP:
        more["start_seconds"] = 180  # torchrun imports PyTorch, and then its workers do
    return row(name, f"{FORMS[form]} {program}", disturbance=disturbance, seconds=seconds, **more)


def shell(text):
    return f"--no-python sh -c {shlex.quote(text)}"


def seeing(words):
    """A worker whose place includes what these shell words expand to."""
    return shell(f"exec ./compared_worker.sh {words}")


def srun(options, line):
    return f"srun {options} sh -c {shlex.quote(line)}"


def together(*lines):
    """Fails if one of the lines does."""
    starts = [f"{line} & pid{index}=$!" for index, line in enumerate(lines)]
    return "\n".join([*starts, " && ".join(f"wait $pid{index}" for index in range(len(lines)))])


DISTURBANCES = [
    disturbed("static", comparison.link_cut, 7),
    disturbed("static", comparison.link_cut, 45),
    disturbed("static, restarts", comparison.link_cut, 25),
    disturbed("c10d", comparison.link_cut, 10),
    disturbed("c10d, restarts", comparison.link_cut, 10),
    disturbed("elastic", comparison.link_cut, 10),
    disturbed("static", comparison.tcp_rejected, 2),
    disturbed("static", comparison.tcp_rejected, 45),
    disturbed("static, restarts", comparison.tcp_rejected, 2),
    disturbed("static, restarts", comparison.tcp_rejected, 20),
    disturbed("c10d", comparison.tcp_rejected, 2, torchrun_may_fail=True),
    disturbed("c10d, restarts", comparison.tcp_rejected, 20, torchrun_may_fail=True),
    disturbed("static", comparison.agent_frozen, 45),
    disturbed("static, restarts", comparison.agent_frozen, 25),
    disturbed("c10d", comparison.agent_frozen, 10),
    disturbed("c10d, restarts", comparison.agent_frozen, 10),
    disturbed("static", comparison.coordinator_frozen, 45),
    disturbed("static, restarts", comparison.coordinator_frozen, 25),
    disturbed("c10d", comparison.coordinator_frozen, 10),
    disturbed("c10d, restarts", comparison.coordinator_frozen, 7, quick=True),
    disturbed("static", comparison.job_suspended, 45),
    disturbed("static, restarts", comparison.job_suspended, 25),
    disturbed("c10d", comparison.job_suspended, 10),
    disturbed("c10d, restarts", comparison.job_suspended, 10),
    disturbed("static, restarts", comparison.worker_frozen, 10),
    row("static: temporary files removed", f"{STATIC} {WORK}", disturbance=comparison.temporary_files_removed),
    row("c10d, restarts: temporary files removed", f"{C10D} --max_restarts 3 --tee 3 {WORK}",
        disturbance=comparison.temporary_files_removed),
    one_host("standalone: job suspended for 45 s", f"launch --standalone --nproc_per_node 2 --max_restarts 3 {WORK}",
             disturbance=comparison.job_suspended, seconds=45),
    row("three nodes, restarts: coordinator frozen for 10 s",
        f"launch --nnodes 3 --rdzv_backend c10d --rdzv_endpoint h0:29400 --max_restarts 3 {WORK}",
        hosts=3, workers=3, disturbance=comparison.coordinator_frozen, seconds=10),
    disturbed("static", comparison.link_cut, 2, DDP),
    disturbed("c10d, restarts", comparison.link_cut, 10, DDP),
    disturbed("static, restarts", comparison.link_cut, 25, DDP),
    disturbed("static", comparison.link_cut, 120, DDP),
]

ONLY_PORT_12345 = ("[ $NODE = 1 ] || nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; "
                   "add rule inet t c iifname eth0 tcp flags == syn tcp dport != 12345 drop' || exit")
# No interface has 10.99.0.1, as with a container's published port.
PUBLISHED_ADDRESS = ("ip route add 10.99.0.1 dev eth0 && nft 'add table ip t; "
                     "add chain ip t c { type nat hook output priority 0; }; "
                     "add rule ip t c ip daddr 10.99.0.1 dnat to 10.77.0.1' || exit")
ENDPOINT = "launch --nnodes 2 --node_rank $NODE --rdzv_endpoint h0:12345"
SEES_PORT = seeing("$MASTER_PORT")

ADDRESSES = [
    row("master address, default port", f"launch --nnodes 2 --node_rank $NODE --master_addr h0 {SEES_PORT}"),
    row("node rank 0 on the second host", f"launch --nnodes 2 --node_rank $((1 - NODE)) --master_addr h1 {WORK}"),
    row("master address through one open port",
        f"{ONLY_PORT_12345}\nlaunch --nnodes 2 --node_rank $NODE --master_addr h0 --master_port 12345 {SEES_PORT}"),
    row("endpoint and node rank through one open port", f"{ONLY_PORT_12345}\n{ENDPOINT} {SEES_PORT}"),
    row("endpoint and node rank, published address",
        f"{PUBLISHED_ADDRESS}\n{ENDPOINT.replace('h0', '10.99.0.1')} {SEES_PORT}"),
    row("c10d with a node rank beyond the job", f"{C10D} --node_rank $((NODE * 2)) {WORK}"),
]

ARGUMENTS = [
    row("master address: arguments differ", f"{STATIC} {WORK} --out=run_$NODE"),
    row("endpoint and node rank: arguments differ", f"{ENDPOINT} {WORK} --out=run_$NODE"),
    row("c10d with an id: arguments differ", f"{C10D} --rdzv_id job {WORK} --out=run_$NODE"),
    row("c10d with node ranks: arguments differ", f"{C10D} --node_rank $NODE {WORK} --out=run_$NODE"),
    row("static: worker counts differ", f"{STATIC} --nproc_per_node $((NODE + 1)) {WORK}", workers=3),
]

INPUT = [
    one_host("input piped to one worker", f"echo y | launch --nproc_per_node 1 {seeing('$(cat)')}", workers=1),
    one_host("input from a file", f"echo y > answer; launch {seeing('$(cat)')} < answer", workers=1),
    one_host("yes piped to two workers", f"yes | launch --nproc_per_node 2 {seeing('$(head -n1)')}"),
    row("yes piped to each node", f"yes | {STATIC} {seeing('$(head -n1)')}"),
]

EACH_NODE = "-N2 --ntasks-per-node=1"
ONE_WORKER = "launch --nproc_per_node 1"
NUMBERED = f"{ONE_WORKER} --nnodes 2 --master_addr h0 --master_port 29500 --node_rank"

SLURM = [
    batch("static form in one step", srun(EACH_NODE, f"{NUMBERED} $SLURM_NODEID {WORK}")),
    batch("c10d in one step", f"srun {EACH_NODE} {C10D} --rdzv_id $SLURM_JOB_ID --nproc_per_node 2 {WORK}", workers=4),
    batch("a shard on each node", srun(EACH_NODE, f"{ONE_WORKER} --nnodes 1 {WORK} --shard=$SLURM_PROCID"),
          quick=True),
    batch("standalone on each node", srun(EACH_NODE, f"{ONE_WORKER} --standalone {WORK} --shard=$SLURM_PROCID")),
    batch("one srun for each node",
          together(*(f"srun -N1 -n1 -w h{node} {NUMBERED} {node} {WORK}" for node in (0, 1)))),
    batch("node 0 in the batch shell", together(f"{NUMBERED} 0 {WORK}", f"srun -N1 -n1 -w h1 {NUMBERED} 1 {WORK}")),
    batch("independent tasks on one node",
          srun("-N1 -n2 -w h0", f"{ONE_WORKER} --nnodes 1 --master_port $((29500 + SLURM_PROCID)) {SEES_PORT}")),
    batch("a job on node 0 of a step",
          srun(EACH_NODE, f"[ $SLURM_NODEID != 0 ] || launch --nproc_per_node 2 --master_port 29600 {SEES_PORT}")),
    batch("suspended for 10 s", srun(EACH_NODE, f"{NUMBERED} $SLURM_NODEID --max_restarts 3 {WORK}"),
          disturbance=comparison.suspended_by_slurm, seconds=10),
]

# The worker on h0 fails, and after its restart the one on h1.
EACH_NODE_FAILS_ONCE = """
awaits() { until [ -e $1 ]; do sleep 0.1; done; }
case $NODE in
0) [ -e failed.0 ] || { touch failed.0; exit 3; }; touch back.0; awaits back.1 ;;
1) [ -e failed.1 ] || { awaits back.0; touch failed.1; exit 4; }; touch back.1 ;;
esac
exec ./compared_worker.sh"""

RESTARTS = [
    one_host("the same failure twice", "launch --standalone --max_restarts 3 "
             + shell("[ $TORCHELASTIC_RESTART_COUNT = 2 ] && exec ./compared_worker.sh"), workers=1, quick=True),
    one_host("a child outlives its worker",
             "launch --standalone " + shell("./compared_worker.sh & until [ -s records ]; do sleep 0.1; done"),
             workers=1, disturbance=comparison.left_alone),
]

DIFFERENCES = [
    row("each node fails once", f"PET_MAX_RESTARTS=1 {STATIC} {shell(EACH_NODE_FAILS_ONCE)}",
        difference="Failures on several nodes", undo="--max-restarts 2"),
    one_host("the agent is killed", f"launch --standalone {WORK}", workers=1, disturbance=comparison.agent_killed,
             difference="The agent is killed"),
    row("static: restart limits differ", f"PET_MAX_RESTARTS=$NODE {STATIC} {WORK}",
        difference="Nodes with different restart limits", undo="--max-restarts 1"),
    row("endpoint, node rank 0 left out",
        f"launch --nnodes 2 $([ $NODE = 0 ] || echo --node_rank 1) --rdzv_endpoint h0:12345 {SEES_PORT}",
        difference="`--rdzv-endpoint` without a backend", undo="--rdzv-backend static"),
    one_host("input from a terminal",
             "printf 'y\\ny\\n' | script -qec " + shlex.quote(f"launch --nproc_per_node 2 {seeing('$(head -n1)')}"),
             difference="Input from a terminal", undo="--stdin all"),
    row("c10d: arguments differ", f"{C10D} {WORK} --out=run_$NODE",
        difference="c10d nodes with different arguments, without `--node-rank` or `--rdzv-id`", undo="--rdzv-id job"),
    batch("no node count in a step", srun(EACH_NODE, f"{ONE_WORKER} {WORK}"),
          difference="Under ddlaunch's own name, no `--nnodes` on a platform with several nodes", undo="--nnodes 1"),
    batch("no counts in the batch shell", f"launch {WORK}", workers=1,
          difference="A command under ddlaunch's own name has neither `--nnodes` nor a worker count, in a Slurm "
                     "allocation of several nodes",
          undo="--standalone"),
    disturbed("static, restarts", comparison.link_cut, 45,
              difference="A node is silent for over 35 s, and a restart is possible",
              undo="--rdzv-conf interruption_timeout=600"),
]

ROWS = DISTURBANCES + ADDRESSES + ARGUMENTS + INPUT + SLURM + RESTARTS + DIFFERENCES
