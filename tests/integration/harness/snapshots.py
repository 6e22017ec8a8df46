"""Jobs whose workers run a few lines with workers/snapshot_probe.py, and what they hold in memory and on disk."""
import contextlib
import json
import os
import re
import signal

import pytest

from . import procfs
from .elastic import Job, Log
from .fixtures import PYTHON, WORKERS, python_package
from .launching import PORT, agent
from .namespaces import run_checked
from .waiting import TIME_SCALE, wait_until

PRELUDE = """\
import ddlaunch, os, time
from pathlib import Path
from snapshot_probe import Probe, content, die, raises
"""
# A script for where no agent holds snapshots.
JUST_RUNS = """
snapshots = ddlaunch.Snapshots("snapshots")
assert not snapshots.enabled and snapshots.resume() is None and not any(map(snapshots.due, range(1000)))
snapshots.take(1000, b"state")
with snapshots.taking(1001) as writer:
    Path(writer.own.folder(), "state").write_text("state")
assert not snapshots.wait()
snapshots.finish()
"""
# A script whose first round adds step 2 to what it has found on disk.
ONE_MORE = "probe = Probe()\nprobe.resume()\nassert probe.world.restart_count or probe.take_all(2)\nprobe.idle()"
FILE_NAME = re.compile(r"run\d+-gen\d+-step(\d+)-.*\.(rank\d+|replicated)")


def holding(arguments="", steps="1, 2"):
    """A script that resumes, or else takes these snapshots, and then waits."""
    return f"probe = Probe({arguments})\nassert probe.resume() or probe.take_all({steps})\nprobe.idle()"


def mount(host, *words):
    run_checked(*host.holder.inside("mount", *words, mount=True))


def new_job(hosts, ddlaunch, folder, nodes, *flags, **options):
    """Without agents. Any host can coordinate, and each has its own /dev/shm."""
    for host in hosts:
        host.mount_own_shm()
    endpoints = ",".join(f"{host.name}:{PORT}" for host in hosts)
    return Job(hosts, ddlaunch, folder, nodes, *flags, agents=0, lease=5 * TIME_SCALE,
               rendezvous=[f"--rdzv_endpoint={endpoints}", "--rdzv_backend=c10d"], **options)


def memory_files(agent_pid):
    """{inode: (path, bytes)} of the memory files that an agent and its children have open or mapped."""
    found = {}
    for pid in [agent_pid, *children(agent_pid)]:
        for folder in ("fd", "map_files"):
            with contextlib.suppress(OSError):
                for entry in list(os.scandir(f"/proc/{pid}/{folder}")):
                    with contextlib.suppress(OSError):
                        if os.readlink(entry).startswith("/memfd:"):
                            status = os.stat(entry.path)
                            found.setdefault(status.st_ino, (entry.path, status.st_blocks * 512))
    return found


def damage(paths, owner, step):
    """Changes one byte of that part wherever these files contain it, and returns how many do."""
    label, count = f"<{owner} at step {step}>".encode(), 0
    for path in paths:
        if (place := procfs.read(path).find(label)) >= 0:
            with open(path, "r+b") as file:
                file.seek(place + 1)
                file.write(b"?")
            count += 1
    return count


def parts_on_disk(directory):
    """{step: {"rank0", "replicated", ...}}"""
    found = {}
    for name in os.listdir(directory) if directory.exists() else []:
        if match := FILE_NAME.fullmatch(name):
            found.setdefault(int(match[1]), set()).add(match[2])
    return found


def children(pid):
    """Faster than procfs.children, to catch a short-lived one."""
    return [int(child) for child in procfs.read(f"/proc/{pid}/task/{pid}/children").split()]


def file_being_written(pid, directory):
    with contextlib.suppress(OSError):
        for entry in os.scandir(f"/proc/{pid}/fd"):
            if os.readlink(entry).startswith(f"{directory}/") and os.lstat(entry).st_mode & 0o200:
                return os.path.basename(os.readlink(entry))
    return None


def stop_writer(agent_pid, directory):
    """If the agent is writing a file there, suspends it as a disk that hangs would: (pid, file's name)."""
    for pid in children(agent_pid):
        if procfs.read(f"/proc/{pid}/comm") == b"ddl-snapshots\n" and file_being_written(pid, directory):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
                wait_until(lambda: procfs.stat_fields(pid)[:1] in (["T"], ["Z"], []), "it stops", 60)  # noqa: B023
                if name := file_being_written(pid, directory):
                    return pid, name
                os.kill(pid, signal.SIGCONT)
    return None


class Probes:
    """The launches of one test, one after the other. Questions are about the last one."""

    def __init__(self, folder, ddlaunch, run):
        self.folder, self.ddlaunch, self.directory = folder, ddlaunch, folder / "snapshots"
        self._run = run
        self.log = Log(folder / "notes")
        self.job, self.agents, self._generation = None, [], 0

    @staticmethod
    def program(script):
        """The script is no argument of Python, so that all launches have the same command and name one training."""
        return ["--no-python", "/usr/bin/env", f"PYTHONPATH={python_package()}:{WORKERS}", f"PROBE={PRELUDE + script}",
                PYTHON, "-B", "-c", "import os; exec(os.environ['PROBE'])"]

    def _forget(self):
        self.log.path.unlink(missing_ok=True)
        self.agents, self._generation = [], 0

    def launch(self, script, *flags, ranks=2, start=None, **options):
        """On this machine, or by `start`."""
        self._forget()
        command = agent(self.ddlaunch, self.program(script), "--restart-backoff=0", *flags, workers_here=ranks)
        self.agents.append((start or self._run)(command, **options))
        return self.agents[0]

    def with_own_disks(self, hosts):
        """The directory is shared otherwise."""
        self.directory.mkdir()
        for host in hosts:
            (self.folder / f"disk-{host.name}").mkdir()
            mount(host, "--bind", self.folder / f"disk-{host.name}", self.directory)
        return hosts

    def launch_on(self, hosts, script, *flags, nodes=None, workers=None, env=None, indexes=None):
        """`workers` has a count for each of the first hosts, or for those in `indexes`. Others get no agent yet."""
        self._forget()
        workers = workers or [2] * hosts.count
        earlier_files = self.job.files if self.job else []  # their number keeps the agents' names apart
        self.job = new_job(hosts, self.ddlaunch, self.folder, nodes or len(workers), *flags, workers=workers[0],
                           program=self.program(script))
        self.job.files = earlier_files
        for index, count in zip(indexes or range(len(workers)), workers, strict=True):
            self.agents.append(self.job.start(index, f"--nproc-per-node={count}", env=env))

    def add_spare(self, index):
        self.agents.append(self.job.start(index))
        self.agents[-1].wait_for_text("as a spare", 30)

    def lose(self, *indexes):
        """At one moment, as far as the other nodes can tell."""
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for index in indexes:
                self.job.agents[index].signal(number)
        for index in indexes:
            self.job.agents[index].wait()

    def said(self):
        return "".join(process.err for process in self.agents)

    def lines_with(self, *words):
        return [line for line in self.said().splitlines() if all(word in line for word in words)]

    def describe(self):
        return "\n".join([procfs.read(self.log.path).decode()[-2000:], *(one.describe() for one in self.agents)])

    def next_round(self, ranks, event="idle"):
        """Waits for the next round in which all ranks note the event, and returns their "resumed" notes by rank."""

        def complete():
            seen = {}
            for entry in self.log.lines(event):
                seen.setdefault(entry["generation"], set()).add(entry["rank"])
            return [number for number, there in seen.items() if number > self._generation and len(there) == ranks]

        self._generation = min(wait_until(complete, self.describe, 60, 0.02))
        notes = [entry for entry in self.log.lines("resumed") if entry["generation"] == self._generation]
        return sorted(notes, key=lambda entry: entry["rank"])

    def steps(self):
        """{rank: its finished steps in order}, of all launches."""
        found = {}
        for line in procfs.read(self.folder / "steps").decode().split("\n")[:-1]:
            rank, step = map(int, line.split())
            found.setdefault(rank, []).append(step)
        return found

    def wait_for_steps(self, count=5):
        goal = len(self.steps().get(0, [])) + count
        wait_until(lambda: len(self.steps().get(0, [])) >= goal, self.describe, 60, 0.02)

    def kill_worker(self, notes, rank=0):
        """Of the round with these notes. Returns those of the next."""
        os.kill(notes[rank]["pid"], signal.SIGKILL)
        return self.next_round(len(notes))

    def stop(self):
        """Workers that are idle are not waited for."""
        for process in self.agents:
            process.signal(signal.SIGTERM)
        for process in self.agents:
            process.wait(60)

    def verify(self):
        self._run([self.ddlaunch, "snapshots", "verify", self.directory]).expect(0, 60)

    def load(self, arguments="", ranks=2, at_least=0):
        """What a new launch on this machine finds."""
        self.launch(f"probe = Probe({arguments})\nprobe.resume({at_least})\nprobe.snapshots.due(probe.step)",
                    ranks=ranks).expect(0, 60)
        return found(self.log.lines("resumed"))

    def save(self, arguments="", steps="1, 2", ranks=2):
        """A launch on this machine that leaves the last of these snapshots on disk."""
        self.launch(f"probe = Probe({arguments})\nprobe.resume()\nassert probe.take_all({steps})",
                    ranks=ranks).expect(0, 60)


def found(notes):
    return {(entry["source"], entry["step"]) for entry in notes}


def coordinator(job, ddlaunch):
    """The index of its host."""
    asker = next(index for index, process in job.agents.items() if process.running)
    status = json.loads(job.hosts[asker].run([ddlaunch, "status", "--json"]).expect(0).out)
    return next(int(node["name"][1:]) for node in status["nodes"] if node["coordinator"])


@pytest.fixture
def probes(tmp_path, ddlaunch, run):
    return Probes(tmp_path, ddlaunch, run)
