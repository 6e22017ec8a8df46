"""The restart of a model with torch.compile: with a warm cache, with a spare's cold one, and with an unpacked one.

TORCH_PYTHON: a Python with PyTorch.
"""
import contextlib
import json
import os
import signal
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import node_usage
from measuring import ROOT, cpu_seconds, finish, hosts, launcher, median, namespaces, procfs, sandbox

# isort: split
from harness.waiting import wait_until

TORCH_PYTHON = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
NODES, LIMIT_SECONDS = 2, 300
IDLE_SECONDS = 1.5  # longer than the pause after which the agent extends its preloader
IDLE_SHARE = 0.05  # of a core
METHOD = """Two nodes and a spare train a model of three layers with DDP and `torch.compile`, which compiles for the
CPU. Each time was measured once, from a `kill -9` until both workers have made a step."""
NOTES = ["""Each host has a cache of its own. In the second job, each first unpacks an archive of the first job's cache,
as the manual advises. The preloaders are ready before each fault."""]

SCRIPT = """
import os, socket, time
import torch
import torch.distributed as dist
from torch import nn
dist.init_process_group("gloo")
layers = nn.Sequential(nn.Linear(64, 256), nn.GELU(), nn.Linear(256, 256), nn.GELU(), nn.Linear(256, 64))
class Model(nn.Module):  # torch.compile leaves a model alone if all of its code is PyTorch's own.
    def __init__(self):
        super().__init__()
        self.layers = layers
    def forward(self, inputs):
        return self.layers(inputs).tanh()
model = torch.compile(nn.parallel.DistributedDataParallel(Model()))
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
model(torch.ones(8, 64)).sum().backward()
optimizer.step()
with open("ready", "a") as file:
    file.write("%f %s %d\\n" % (time.monotonic(), socket.gethostname(), os.getpid()))
time.sleep(3600)
"""


@dataclass
class Worker:
    ready_at: float
    host: str
    pid: int


class Job:
    """Its constructor and each fault return when the workers of the next round have made their step."""

    def __init__(self, cluster, folder, flags):
        self.hosts, self.folder, self.agents = {host.name: host for host in cluster}, folder, {}
        (folder / "train.py").write_text(SCRIPT, encoding="ascii")
        command = [launcher(), f"--nnodes={NODES}", "--nproc-per-node=1", "--max-restarts=3", "--rdzv-id=compiled",
                   f"--rdzv-endpoint={','.join(self.hosts)}", *flags, "train.py"]
        for name, host in self.hosts.items():
            host.mount_own_shm()
            (folder / name).mkdir()
            self.agents[name] = host.run(command, name=name, env={
                "TMPDIR": str(folder / name), "XDG_CACHE_HOME": str(folder / name), "PYTHON_EXEC": TORCH_PYTHON,
                "GLOO_SOCKET_IFNAME": "eth0", "OMP_NUM_THREADS": "1"})
        self.workers = self.next_workers()

    def describe(self):
        return "\n".join(agent.describe() for agent in self.agents.values())

    def next_workers(self):
        ready = self.folder / "ready"
        wait_until(lambda: procfs.read(ready).count(b"\n") == NODES, self.describe, LIMIT_SECONDS)
        lines = ready.read_text(encoding="ascii").splitlines()
        ready.unlink()
        return [Worker(float(at), host, int(pid)) for at, host, pid in map(str.split, lines)]

    def is_idle(self):
        pids = [pid for some in node_usage.processes(self.hosts.values()).values() for pid in some]
        try:
            before = sum(map(cpu_seconds, pids))
            time.sleep(IDLE_SECONDS)
            return abs(sum(map(cpu_seconds, pids)) - before) < IDLE_SHARE * IDLE_SECONDS
        except OSError:  # a thread has just ended
            return False

    def restart_seconds(self, victims):
        began = time.monotonic()
        procfs.kill_all(victims)
        self.workers = self.next_workers()
        return max(worker.ready_at for worker in self.workers) - began

    def wait_for_preloaders(self):
        """They may begin a few seconds after the workers' imports, so the job must be idle twice in a row."""
        wait_until(lambda: self.is_idle() and self.is_idle(), self.describe, LIMIT_SECONDS)

    def kill_worker(self):
        self.wait_for_preloaders()
        return self.restart_seconds([self.workers[0].pid])

    def kill_node(self):
        """The spare replaces a node that has a worker and is not the coordinator."""
        self.wait_for_preloaders()
        status = self.hosts[self.workers[0].host].run([launcher(), "status", "--json", "compiled"]).expect(0)
        coordinator = next(node["name"] for node in json.loads(status.out)["nodes"] if node["coordinator"])
        host = next(self.hosts[worker.host] for worker in self.workers if worker.host != coordinator)
        pids = set(node_usage.processes([host])[host]) - {host.holder.pid}
        self.agents[host.name].signal(signal.SIGSTOP)  # it must not report the death of its worker
        return self.restart_seconds(pids)


def run_on(host, *command):
    namespaces.run_checked(*host.holder.inside(*command, mount=True))


@contextlib.contextmanager
def running_job(cache, archive):
    """Each host gets a file system of its own at `cache`, and unpacks the archive there if it exists."""
    with sandbox() as (folder, environment), hosts(NODES + 1, folder, environment) as cluster:
        for host in cluster:
            run_on(host, "mount", "-t", "tmpfs", "none", cache)
            if archive.exists():
                run_on(host, "tar", "-xf", archive, "-C", cache)
        yield Job(cluster, folder, [f"--env=TORCHINDUCTOR_CACHE_DIR={cache}", f"--env=TRITON_CACHE_DIR={cache}/triton"])


def main():
    with tempfile.TemporaryDirectory(prefix="ddlaunch-bench-") as folder:
        cache, archive = Path(folder, "cache"), Path(folder, "cache.tar")
        cache.mkdir()
        with running_job(cache, archive) as job:
            seconds = {"Killed worker, warm cache": job.kill_worker()}
            run_on(job.hosts[job.workers[0].host], "tar", "-cf", archive, "-C", cache, ".")
            seconds["Killed node, the spare's cold cache"] = job.kill_node()
        with running_job(cache, archive) as job:
            seconds["Killed node, the spare's unpacked cache"] = job.kill_node()
    finish("Compiled models", METHOD, [median(what, [value], "s") for what, value in seconds.items()], notes=NOTES)


if __name__ == "__main__":
    main()
