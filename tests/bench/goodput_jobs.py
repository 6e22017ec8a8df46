"""The jobs of goodput.py: each launcher's settings, one supervisor for all, and how each fault is caused."""
import json
import os
import shutil
import signal
import time
from pathlib import Path
from typing import NamedTuple

from goodput_faults import NODES, Kind, Step, best_interval, plain_step, save_cost
from goodput_storage import BYTES_PER_SECOND, Storage
from measuring import ROOT, built, launcher, namespaces, procfs

# isort: split
from harness.simulated_gpu import SimulatedGpus
from harness.waiting import TIME_SCALE

STEP_SECONDS, STATE_BYTES = 0.5, 256 * 2**20
OWN_BYTES, GRADIENT_BYTES, LINK_MBIT_S = 16 * 2**20, 4 * 2**20, 2500
TIMEOUT_SECONDS, START_SECONDS, STUCK_SECONDS = (round(seconds * TIME_SCALE) for seconds in (10, 120, 60))
DOWN_SECONDS, CUT_SECONDS = 35, 3
TRIAL_SAVE_STEPS = 10  # until the cost of a save is known
WORKING_HOSTS = [f"h{index}" for index in range(NODES + 1)]  # with a spare
SERVICE_HOST = f"h{NODES + 1}"  # for a launcher that needs one; it never fails
HOST_VARIABLE = "GOODPUT_HOST"
ARGUMENTS = [STEP_SECONDS, TIMEOUT_SECONDS, START_SECONDS, STATE_BYTES, OWN_BYTES, GRADIENT_BYTES]
COMMON = ["--nproc-per-node=1", "--max-restarts=1000", "--rdzv-id=goodput"]


class Line(NamedTuple):
    """Of the file `steps`."""

    at: float
    rank: int
    host: str
    pid: int
    step: int
    has_right_state: int


def read_log(folder):
    lines = map(str.split, (folder / "steps").read_text().split("\n")[:-1])
    return [Line(float(at), int(rank), host, *map(int, rest)) for at, rank, host, *rest in lines]


def steps_of(log, zero=0):
    return [Step(line.at - zero, line.step, line.pid) for line in log if line.rank == 0]


class Job:
    """Runs on a cluster of its own. `timers` is a sched.scheduler."""

    PROGRAM, SCRIPT = "Trainer", "plain.py"
    HAS_SNAPSHOTS = False
    FIRST_SAVE_STEPS = TRIAL_SAVE_STEPS
    SHORTEST_INTERVAL = 0
    OWN_FOLDERS = ("/dev/shm",)  # each host has its own, and loses them with its power

    def __init__(self, cluster, timers):
        self.hosts = {host.name: host for host in cluster}
        self.folder = Path(cluster.folder)
        self.timers, self.storage = timers, Storage(cluster)
        self.processes, self.down, self.pipes = {}, set(), []
        self.launches, self.launched_at = 1, time.monotonic()
        self.record = {"faults": [], "accounts": []}
        for name in "steps", "phases":
            (self.folder / name).touch()
        (self.folder / "save_steps").write_text(f"0 {self.FIRST_SAVE_STEPS}\n")
        for host in self.hosts:
            self.restore_data(host)
        for host in WORKING_HOSTS:
            self.hosts[host].limit_link(LINK_MBIT_S)
            self.boot(host)
        self.supervise()

    def command(self, host):
        """None if this host is to run nothing now."""
        raise NotImplementedError

    def service(self):
        return None

    def coordinator(self, hosts):
        """`hosts`: by rank. Beside a rendezvous service, the only special node is that with the workers' store."""
        return hosts[0]

    def note_account(self):
        """Of a launcher that keeps one."""

    def program(self):
        return [ROOT / "tests/bench/goodput_scripts" / self.SCRIPT, *ARGUMENTS]

    def environment(self, host):
        return {HOST_VARIABLE: str(self.folder / host), "GLOO_SOCKET_IFNAME": "eth0", "OMP_NUM_THREADS": "1",
                "XDG_CACHE_HOME": str(self.folder / "cache"), "PYTHON_EXEC": os.environ["TRAINER_PYTHON"],
                "TMPDIR": str(self.folder), "PYTHONDONTWRITEBYTECODE": "1", "HF_HUB_OFFLINE": "1"}

    def boot(self, name):
        host = self.hosts[name]
        for folder in self.OWN_FOLDERS:
            script = 'if [ "$1" = True ]; then umount -l "$0"; fi; mkdir -p "$0" && mount -t tmpfs none "$0"'
            namespaces.run_checked(*host.holder.inside("sh", "-c", script, folder, name in self.down, mount=True))
        self.storage.mount(host)

    def choose_interval(self, between_faults):
        """From the saves so far. It holds from a step that no rank has reached yet."""
        steps = steps_of(read_log(self.folder))
        cost = save_cost(steps, TRIAL_SAVE_STEPS)
        every = max(1, round(max(best_interval(cost, between_faults), self.SHORTEST_INTERVAL) / plain_step(steps)))
        (self.folder / "new").write_text(f"0 {TRIAL_SAVE_STEPS}\n{steps[-1].number + 3} {every}\n")
        (self.folder / "new").replace(self.folder / "save_steps")
        self.record |= {"save_cost": cost, "save_steps": every}

    def is_stuck(self):
        """A start-up may take any time, as long as its ranks go from one phase to the next."""
        steps, phases = ((self.folder / name).stat() for name in ("steps", "phases"))
        idle = min(time.time() - max(steps.st_mtime, phases.st_mtime), time.monotonic() - self.launched_at)
        return steps.st_size > 0 and idle > STUCK_SECONDS

    def supervise(self):
        """Starts every launcher that has ended, and the whole job anew if it is stuck."""
        if self.is_stuck():
            self.launches, self.launched_at = self.launches + 1, time.monotonic()
            for host in self.hosts:
                self.kill(host)
        for host in self.hosts:
            if host in self.down or (host in self.processes and self.processes[host].running):
                continue
            if command := self.service() if host == SERVICE_HOST else self.command(host):
                self.kill(host)
                self.processes[host] = self.storage.run(self.hosts[host], command, name=host,
                                                        env=self.environment(host))
        self.timers.enter(1, 0, self.supervise)

    def kill(self, host):
        if process := self.processes.pop(host, None):
            found = procfs.marked(self.folder / host, HOST_VARIABLE)
            process.signal(signal.SIGKILL)
            procfs.kill_all(found)
            procfs.kill_marked(self.folder / host, HOST_VARIABLE)
            process.wait()

    def end(self, logs):
        """Leaves in `logs` all that is needed to compute the figures, and to find the reason for one."""
        shutil.rmtree(logs, ignore_errors=True)
        logs.mkdir()
        for pattern in "*.err", "*.out", "*.events", "steps", "phases":
            for path in self.folder.glob(pattern):
                shutil.copy(path, logs)
        record = {**self.record, "launches": self.launches, "storage_bytes": self.storage.bytes_moved()}
        (logs / "record.json").write_text(json.dumps(record), encoding="ascii")
        for host in self.hosts:
            self.kill(host)
        for pipe in self.pipes:
            os.close(pipe)

    def restore_data(self, host):
        (self.folder / "new").write_bytes(bytes(range(256)) * 8)
        (self.folder / "new").replace(self.folder / f"{host}.data")

    def suffer(self, fault):
        workers = {line.rank: (line.host, line.pid) for line in read_log(self.folder)}
        hosts = [workers[rank][0] for rank in range(NODES)]
        host, pid = workers[fault.rank]
        if fault.kind is Kind.COORDINATOR:
            host = self.coordinator(hosts)
        elif fault.kind in (Kind.NODE, Kind.SILENT) and host == self.coordinator(hosts):
            host = hosts[fault.rank - 1]
        self.record["faults"].append([time.monotonic(), fault.kind.name, host])
        match fault.kind:
            case Kind.WORKER:
                procfs.kill_all({pid} & set(procfs.marked(self.folder / host, HOST_VARIABLE)))
            case Kind.NODE | Kind.COORDINATOR:
                self.take_down(host)
            case Kind.CUT:
                self.hosts[host].link("down")
                self.timers.enter(CUT_SECONDS, 0, self.hosts[host].link, ["up"])
            case Kind.SILENT:
                self.hosts[host].link("down")
                self.down.add(host)
                self.kill(host)
            case Kind.HANG:
                os.mkfifo(self.folder / "new")
                (self.folder / "new").replace(self.folder / f"{host}.data")
                self.hold_reader(host)
            case Kind.SICK:
                (self.folder / f"{host}.data").unlink()

    def hold_reader(self, host):
        """One worker finds a pipe in place of its data, and waits for bytes that never come."""
        try:
            self.pipes.append(os.open(self.folder / f"{host}.data", os.O_WRONLY | os.O_NONBLOCK))
        except OSError:  # it has no reader yet
            self.timers.enter(0.1, 0, self.hold_reader, [host])
        else:
            self.restore_data(host)

    def take_down(self, host):
        self.down.add(host)
        self.kill(host)
        self.boot(host)
        self.timers.enter(DOWN_SECONDS, 0, self.down.discard, [host])


class Ddlaunch(Job):
    FLAGS = ()

    def command(self, host):
        return [launcher(), *self.FLAGS, f"--nnodes={NODES}", f"--events={host}.events",
                f"--rdzv-endpoint={','.join(WORKING_HOSTS)}", *COMMON, *self.program()]

    def status(self):
        host = next(host for host in reversed([line.host for line in read_log(self.folder)]) if host not in self.down)
        return json.loads(self.hosts[host].run([launcher(), "status", "--json", "goodput"]).expect(0).out)

    def coordinator(self, hosts):
        return next(node["name"] for node in self.status()["nodes"] if node["coordinator"])

    def note_account(self):
        self.record["accounts"].append(self.status()["account"])


class WithoutSaves(Ddlaunch):
    FIRST_SAVE_STEPS = 10**9

    def choose_interval(self, between_faults):
        """The program writes no checkpoint of its own."""


class DdlaunchWithSnapshots(WithoutSaves):
    FLAGS = ("--snapshots",)
    HAS_SNAPSHOTS = True


class AsyncSaveJob(Job):
    SCRIPT = "async_save.py"
    SHORTEST_INTERVAL = 1.25 * STATE_BYTES / BYTES_PER_SECOND  # a save waits until the one before it is written


class Torchrun(AsyncSaveJob):
    """With c10d, the job ends with the store's host. With a shared store, a new node never learns its address."""

    SHORT_WAITS = (f"--rdzv-conf=keep_alive_interval=1,keep_alive_max_attempt={CUT_SECONDS + 2}",
                   "--monitor-interval=0.1", "--shutdown-timeout=1")

    def command(self, host):
        return ["env", "TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1", os.environ["RESILIENCY_PYTHON"], "-m",
                "torch.distributed.run", f"--nnodes={NODES}", "--rdzv-backend=etcd-v2",
                f"--rdzv-endpoint={SERVICE_HOST}:2379", *self.SHORT_WAITS, *COMMON, *self.program()]

    def service(self):
        return ["etcd", "--enable-v2", f"--data-dir=etcd{self.launches}", "--listen-client-urls=http://0.0.0.0:2379",
                f"--advertise-client-urls=http://{SERVICE_HOST}:2379"]


class NcclProgram(Job):
    """Runs goodput_nccl.cpp on simulated GPUs, in place of the script."""

    PROGRAM = "C++"

    def program(self):
        saves = "snapshots" if self.HAS_SNAPSHOTS else "checkpoints"
        return ["--no-python", built("tests/bench/goodput_nccl"), saves, *ARGUMENTS]

    def environment(self, host):
        gpus = SimulatedGpus(self.folder, "installed").environment(count=1, exchange=True)
        return super().environment(host) | (gpus if host in WORKING_HOSTS else {})


class NcclWithoutSaves(NcclProgram, WithoutSaves):
    pass


class NcclWithSnapshots(NcclWithoutSaves):
    HAS_SNAPSHOTS = True


class NcclUnderTorchrun(NcclProgram, Torchrun):
    pass


class FtLauncher(AsyncSaveJob):
    """Nodes above the minimum are its spares. Its heartbeats and sections need calls in the script.

    Its health check looks for the node's data. A node that has failed the check is not started again, because each
    failure counts as one more lost node."""

    PACKAGE = "nvidia_resiliency_ext.fault_tolerance"
    RENDEZVOUS = (f"--nnodes={NODES}:{NODES + 1}", "--rdzv-backend=c10d", f"--rdzv-endpoint={SERVICE_HOST}:29400")
    SHORT_WAITS = ("--monitor-interval=0.1", "--workers-stop-timeout=1")

    def command(self, host):
        data = self.folder / f"{host}.data"
        if not data.exists():
            return None
        return [os.environ["RESILIENCY_PYTHON"], "-m", f"{self.PACKAGE}.launcher", *self.RENDEZVOUS,
                *self.SHORT_WAITS, "--ft-gpu-memory-reclaim-timeout=0", "--ft-max-no-progress-cycles=0",
                f"--ft-storage-health-check-path={data}", *COMMON, *self.program()]

    def service(self):
        return [os.environ["RESILIENCY_PYTHON"], "-m", f"{self.PACKAGE}.control_plane", *self.RENDEZVOUS,
                "--rdzv-id=goodput", "--ft-enable-log-server=false"]


class Dlrover(Job):
    """It leaves a lost node to Kubernetes. Here the supervisor gives that node's rank to the spare at once.

    With --save-at-breakpoint, all nodes write the same file, and that checkpoint is not committed.
    """

    SCRIPT = "flash.py"
    OWN_FOLDERS = ("/dev/shm", "/tmp/ckpt_sock", "/tmp/dlrover")

    def __init__(self, cluster, timers):
        self.by_rank = WORKING_HOSTS[:NODES]
        super().__init__(cluster, timers)

    def take_down(self, host):
        (spare,) = set(WORKING_HOSTS) - set(self.by_rank)
        self.by_rank[self.by_rank.index(host)] = spare
        super().take_down(host)

    def command(self, host):
        if host not in self.by_rank:
            return None
        rank, python = self.by_rank.index(host), os.environ["DLROVER_PYTHON"]
        return ["env", f"DLROVER_MASTER_ADDR={SERVICE_HOST}:29400", "ELASTIC_JOB_NAME=goodput", f"NODE_RANK={rank}",
                f"NODE_ID={rank}", f"NODE_NUM={NODES}", f"POD_IP={self.hosts[host].ipv4}", f"PYTHON_EXEC={python}",
                python, "-m", "dlrover.trainer.torch.elastic_run", f"--nnodes={NODES}", "--monitor-interval=0.1",
                *COMMON, *self.program()]

    def service(self):
        return [os.environ["DLROVER_PYTHON"], "-m", "dlrover.python.master.main", "--platform=local", "--port=29400",
                f"--node_num={NODES}", "--job_name=goodput", "--xpu_type=cpu"]
