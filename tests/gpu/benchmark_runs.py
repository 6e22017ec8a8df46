"""The runs of tests/gpu/benchmark. Each starts one job, follows its marks, kills its worker, and ends it early."""
import contextlib
import ctypes
import os
import re
import shutil
import signal
import tempfile
import time
import uuid
from pathlib import Path

from harness import procfs
from harness.environment import FOREIGN
from harness.ports import reserved_port
from harness.process import Process
from harness.waiting import wait_until
from installation import run_logged
from jobs import OFFLINE, SCRIPTS, Job, read_marks

NAMES = ("loop", "loop_peer", "cpp", "trainer", "trainer_peer", "steps", "steps_peer", "limits")
PROGRAMS = {"cpp": "training", "limits": "limits"}
WANTED_SNAPSHOTS, WANTED_SAVES = 5, 3
# The kill comes so many steps after the last snapshot has begun, or after the peer's last save was written.
STEPS_AFTER_A_SNAPSHOT, STEPS_AFTER_A_WRITE = 6, 4
# A job whose snapshots are rare is killed after this time, as soon as it has had three.
LONG_TRAINING_SECONDS = 40
# A Python job trains at least so long, because the preloader repeats its imports meanwhile.
PRELOADING_SECONDS = 20
STEPS_WITHOUT_SNAPSHOTS = 28
LONGEST_WAIT_SECONDS = 120
CLONE_NEWNS, MS_REC_SLAVE = 0x20000, 0x84000


def mount_large_shm():
    """With root, gives this process and its jobs a private /dev/shm, since the peer needs four times the state."""
    libc = ctypes.CDLL(None)
    if libc.unshare(CLONE_NEWNS) == 0 and libc.mount(None, b"/", None, ctypes.c_ulong(MS_REC_SLAVE), None) == 0:
        libc.mount(b"tmpfs", b"/dev/shm", b"tmpfs", ctypes.c_ulong(0), b"size=96g")


def shared_bytes():
    return 1024 * int(re.search(r"Shmem: +(\d+)", Path("/proc/meminfo").read_text())[1])


def args_of(name, installed):
    """Returns the launcher's flags and the program."""
    loop = [SCRIPTS / "own_loop.py", "--size=large"]
    trainer = [SCRIPTS / "trainer.py", "--size=large", f"--base={installed.folder}/base"]
    cpp = [installed.programs / "training", "--megabytes=16000", "--steps=100000", "--passes=160", "--overlap",
           "--copy-within-gpu"]
    return ["--max-restarts=1", *{"loop": loop, "loop_peer": [*loop, "--save=async_save"], "cpp": cpp,
                                  "trainer": ["--snapshots", *trainer], "trainer_peer": [*trainer, "--async-save"],
                                  "steps": [*loop, "--save=nothing"], "steps_peer": [*loop, "--save=nothing"]}[name]]


class TorchrunJob(Job):
    def __init__(self, run, python, folder, args, env):
        with reserved_port() as port:
            command = [python, "-m", "torch.distributed.run", "--master-addr=127.0.0.1", f"--master-port={port}"]
        self.folder, self.agents = folder, [run([*command, *args], env={**OFFLINE, **env}, name="torchrun")]


class Run:
    """One job. Its large files lie in `folder` and `checkpoints`, and end() removes them."""

    def __init__(self, name, installed, logs, deadline):
        self.name, self.folder, self._logs, self._deadline = name, installed.folder / name, logs, deadline
        self._installed, self._mark, self._processes = installed, uuid.uuid4().hex, []
        self.checkpoints = tempfile.mkdtemp(prefix="checkpoints-", dir="/dev/shm")
        self.own_marks, self.shared_before, self.shared_peak = [], shared_bytes(), 0
        self._snapshot_steps, self._asked_at, self._job = set(), 0, None
        self.folder.mkdir()

    def marks(self, what=None):
        marks = [*read_marks(self.folder), *self.own_marks]
        return sorted((mark for mark in marks if what in (None, mark["what"])), key=lambda mark: mark["t"])

    def perform(self):
        args, installed = args_of(self.name, self._installed), self._installed
        self._note("launch")
        if self.name.endswith("_peer"):
            self._job = TorchrunJob(self._start, installed.python, self.folder, args,
                                    {"CHECKPOINT_FOLDER": self.checkpoints})
        else:
            self._job = Job(self._start, installed.ddlaunch, self.folder, ["--verbose", *args])
        victim = self._until(lambda: self.marks("step"), "a first step")[0]["pid"]
        if self.name.startswith("steps"):
            self._until(lambda: len(self.marks("step")) >= STEPS_WITHOUT_SNAPSHOTS, "enough steps")
            return
        self._until(self._has_saved_enough, "enough snapshots")
        self._note("kill")
        os.kill(victim, signal.SIGKILL)
        self._until(lambda: not os.path.exists(f"/proc/{victim}"), "the worker's end", every=0.002)
        self._note("gone")
        self._until(lambda: any(mark["pid"] != victim for mark in self.marks("step")), "a step after the restart")

    def end(self):
        """Kills the job's processes, and waits until their memory is free for the next run."""
        with contextlib.suppress(AssertionError):
            procfs.kill_marked(self._mark)
        with contextlib.suppress(FileNotFoundError):
            shutil.copy(self.folder / "events.jsonl", self._logs / f"{self.name}-events.jsonl")
        shutil.rmtree(self.checkpoints, ignore_errors=True)
        shutil.rmtree(self.folder, ignore_errors=True)
        with contextlib.suppress(AssertionError):
            wait_until(lambda: not any(process.running for process in self._processes)
                       and shared_bytes() < self.shared_before + (1 << 30), "", 20, 0.05)

    def _start(self, command, env=None, name=None, cwd=None):
        kept = {key: value for key, value in self._installed.environment.items() if not key.startswith(FOREIGN)}
        variables = {**kept, **(env or {}), procfs.MARK_VARIABLE: self._mark, "XDG_STATE_HOME": "/dev/null",
                     "XDG_CONFIG_HOME": os.environ["XDG_CONFIG_HOME"]}
        self._processes.append(Process(command, self._logs, f"{self.name}-{name}", variables, self.folder))
        return self._processes[-1]

    def _note(self, what, **more):
        self.own_marks.append({"t": time.time(), "what": what, "pid": 0, **more})

    def _until(self, condition, what, every=0.02):
        def look():
            self.shared_peak = max(self.shared_peak, shared_bytes() - self.shared_before)
            return condition()

        return self._job.until(look, what, min(LONGEST_WAIT_SECONDS, self._deadline - time.monotonic()), every)

    def _ask_for_snapshots(self):
        """A C++ program does not learn of its snapshots, but the status does. They are at least a second apart."""
        if time.monotonic() > self._asked_at + 0.7:
            self._asked_at = time.monotonic()
            step = (self._job.status().get("snapshot") or {}).get("step")
            if step and step not in self._snapshot_steps:
                self._snapshot_steps.add(step)
                self._note("snapshot", step=step)

    def _has_saved_enough(self):
        if self.name == "cpp":
            self._ask_for_snapshots()
        steps = self.marks("step")
        assert steps[-1]["pid"] == steps[0]["pid"], f"the worker has died by itself\n{self._job.describe()}"
        if self.name.endswith("_peer"):
            writes = self.marks("written")[WANTED_SAVES - 1:]
            return writes and steps[-1]["step"] >= writes[0]["step"] + STEPS_AFTER_A_WRITE
        seconds = steps[-1]["t"] - steps[0]["t"]
        if self.name != "cpp" and seconds < PRELOADING_SECONDS:
            return False
        snapshots = self.marks("snapshot")[(3 if seconds > LONG_TRAINING_SECONDS else WANTED_SNAPSHOTS) - 1:]
        return snapshots and steps[-1]["step"] >= snapshots[0]["step"] + STEPS_AFTER_A_SNAPSHOT


def measure_limits(installed, logs, deadline):
    log, program = logs / "limits.log", installed.programs / "limits"
    log.unlink(missing_ok=True)
    if not program.exists():
        return {"error": "its program was not built", "text": ""}
    code = run_logged([program, 4], log, installed.environment, min(deadline, time.monotonic() + 60))
    return {"error": "" if code == 0 else f"exit code {code}", "text": log.read_text().partition("\n")[2]}


def measure(name, installed, logs, deadline):
    """Returns the run's record for marks.json. After an error, the record has the marks up to then."""
    began = time.monotonic()
    if began > deadline:
        return {"error": "no time was left to start it", "seconds": 0}
    if name == "limits":
        return {**measure_limits(installed, logs, deadline), "seconds": time.monotonic() - began}
    run, error = Run(name, installed, logs, deadline), ""
    try:
        run.perform()
    except Exception as failure:  # The other runs must still take place.
        error = f"{type(failure).__name__}: {failure}"
    finally:
        marks = run.marks()
        run.end()
    return {"error": error, "marks": marks, "shared_peak_bytes": run.shared_peak, "seconds": time.monotonic() - began}
