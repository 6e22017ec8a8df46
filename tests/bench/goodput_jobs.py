"""The jobs of goodput.py: each launcher's settings, one supervisor for all, and how each fault is caused."""
import json
import os
import signal
import time
from pathlib import Path

from goodput_faults import NODES, Kind
from measuring import ROOT, launcher, procfs

STEP_SECONDS, CHECKPOINT_SECONDS, TIMEOUT_SECONDS = 0.25, 3, 10
DOWN_SECONDS, CUT_SECONDS, STUCK_SECONDS = 35, 3, 60
HOSTS = NODES + 2  # with a spare, and a host for the rendezvous service of a launcher that needs one
HOST_VARIABLE = "GOODPUT_HOST"
PROGRAM = [ROOT / "tests/bench/goodput_train.py", STEP_SECONDS, CHECKPOINT_SECONDS / STEP_SECONDS, TIMEOUT_SECONDS]
COMMON = ["--nproc-per-node=1", "--max-restarts=1000", "--rdzv-id=goodput", *PROGRAM]


class Job:
    """Runs on a cluster of its own. `timers` is the sched.scheduler that all jobs share."""

    def __init__(self, cluster, timers):
        self.hosts = {host.name: host for host in cluster}
        self.folder = Path(cluster.folder)
        self.timers = timers
        self.processes, self.down = {}, set()
        self.launches, self.launched_at = 1, time.time()
        (self.folder / "steps").touch()
        for host in self.hosts:
            self.restore_data(host)
        self.supervise()

    def command(self):
        raise NotImplementedError

    def service(self):
        """The command for h4, which never fails."""
        return None

    def coordinator(self, hosts):
        """`hosts`: by rank. Beside a rendezvous service, the only special node is that with the workers' store."""
        return hosts[0]

    def log(self):
        """The lines that goodput_train.py has written."""
        lines = map(str.split, (self.folder / "steps").read_text().split("\n")[:-1])
        return [(float(at), int(step), int(rank), host, int(pid)) for at, step, rank, host, pid in lines]

    def supervise(self):
        """Starts every launcher that has ended, and the whole job anew if it has stopped making steps."""
        log = (self.folder / "steps").stat()
        if log.st_size and time.time() - max(log.st_mtime, self.launched_at) > STUCK_SECONDS:
            self.launches, self.launched_at = self.launches + 1, time.time()
            for host in self.hosts:
                self.kill(host)
        for host in self.hosts:
            command = self.service() if host == "h4" else self.command()
            if command and host not in self.down and not (host in self.processes and self.processes[host].running):
                self.kill(host)
                self.processes[host] = self.hosts[host].run(command, name=host, env={
                    HOST_VARIABLE: str(self.folder / host), "GLOO_SOCKET_IFNAME": "eth0", "OMP_NUM_THREADS": "1",
                    "XDG_CACHE_HOME": str(self.folder / "cache")})
        self.timers.enter(1, 0, self.supervise)

    def kill(self, host):
        if process := self.processes.pop(host, None):
            found = procfs.marked(self.folder / host, HOST_VARIABLE)
            process.signal(signal.SIGKILL)
            procfs.kill_all(found)
            procfs.kill_marked(self.folder / host, HOST_VARIABLE)
            process.wait()

    def restore_data(self, host):
        (self.folder / "new").write_bytes(bytes(range(256)) * 8)
        (self.folder / "new").replace(self.folder / f"{host}.data")

    def suffer(self, fault):
        workers = {rank: (host, pid) for _, _, rank, host, pid in self.log()}
        hosts = [workers[rank][0] for rank in range(NODES)]
        host, pid = workers[fault.rank]
        match fault.kind:
            case Kind.WORKER:
                procfs.kill_all({pid} & set(procfs.marked(self.folder / host, HOST_VARIABLE)))
            case Kind.NODE:
                self.take_down(hosts[fault.rank - 1] if host == self.coordinator(hosts) else host)
            case Kind.COORDINATOR:
                self.take_down(self.coordinator(hosts))
            case Kind.CUT:
                self.hosts[host].link("down")
                self.timers.enter(CUT_SECONDS, 0, self.hosts[host].link, ["up"])
            case Kind.HANG:  # the worker opens a pipe that never gets a writer
                os.mkfifo(self.folder / "new")
                (self.folder / "new").replace(self.folder / f"{host}.data")
                self.timers.enter(2, 0, self.restore_data, [host])
            case Kind.SICK:
                (self.folder / f"{host}.data").unlink()

    def take_down(self, host):
        self.down.add(host)
        self.kill(host)
        self.timers.enter(DOWN_SECONDS, 0, self.down.discard, [host])


class Ddlaunch(Job):
    def __init__(self, cluster, timers):
        for host in cluster:  # or `status` would also find the undisturbed job, and might name its coordinator
            host.mount_own_shm()
        super().__init__(cluster, timers)

    def command(self):
        return [launcher(), f"--nnodes={NODES}", "--rdzv-endpoint=h0,h1,h2,h3",
                f"--python={os.environ['TORCH_PYTHON']}", *COMMON]

    def coordinator(self, hosts):
        status = self.hosts[hosts[0]].run([launcher(), "status", "--json", "goodput"])
        nodes = json.loads(status.expect(0).out)["nodes"]
        return next(node["name"] for node in nodes if node["coordinator"])


class Torchrun(Job):
    """With c10d, the job ends with the store's host. With a shared store, a new node never learns its address."""

    def command(self):
        return ["env", "TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1", os.environ["RESILIENCY_PYTHON"], "-m",
                "torch.distributed.run", f"--nnodes={NODES}", "--rdzv-backend=etcd-v2", "--rdzv-endpoint=h4:2379",
                f"--rdzv-conf=keep_alive_interval=1,keep_alive_max_attempt={CUT_SECONDS + 2}",
                "--monitor-interval=0.1", "--shutdown-timeout=1", *COMMON]

    def service(self):
        return ["etcd", "--enable-v2", f"--data-dir=etcd{self.launches}", "--listen-client-urls=http://0.0.0.0:2379",
                "--advertise-client-urls=http://h4:2379"]


class FtLauncher(Job):
    """Nodes above the minimum are its spares. Its heartbeats and sections need calls in the script."""

    PACKAGE = "nvidia_resiliency_ext.fault_tolerance"
    RENDEZVOUS = (f"--nnodes={NODES}:{NODES + 1}", "--rdzv-backend=c10d", "--rdzv-endpoint=h4:29400")

    def command(self):
        return [os.environ["RESILIENCY_PYTHON"], "-m", f"{self.PACKAGE}.launcher", *self.RENDEZVOUS,
                "--monitor-interval=0.1", "--workers-stop-timeout=1", "--ft-gpu-memory-reclaim-timeout=0",
                "--ft-max-no-progress-cycles=0", *COMMON]

    def service(self):
        return [os.environ["RESILIENCY_PYTHON"], "-m", f"{self.PACKAGE}.control_plane", *self.RENDEZVOUS,
                "--rdzv-id=goodput", "--ft-enable-log-server=false"]
