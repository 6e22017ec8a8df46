"""examples/slurm/requeue.sbatch carries a C++ training on NCCL through stops and a lost node, on a real Slurm.

The program has no signal handler and never flushes. h0 is Slurm's controller, and the job has two of h1 to h3."""
import contextlib
import os
import re
from collections import Counter
from pathlib import Path

import pytest
from harness import procfs
from harness.accounting import AccountedSlurm, why_no_accounting
from harness.simulated_gpu import ROOT, on_nccl
from harness.slurm import Slurm, why_no_freezer, why_no_slurm
from harness.waiting import TIME_SCALE, wait_until

STEPS, MILLISECONDS_PER_STEP, RANKS = 1000, 200, 4
ROUTINE_LINES = " security: | settings from | joined: | round 1 begins: | resuming from | is requeued$"
LAUNCH = ["--nproc-per-node=2", f"--rdzv-conf=lease_timeout={3 * TIME_SCALE:g}"]


class Training:
    def __init__(self, slurm, hosts, start, folder, program):
        self.slurm, self.hosts, self.start, self.folder = slurm, hosts, start, folder
        self.log, self.record = folder / "log", folder / "printed"
        self.restarts = 0
        folder.mkdir()
        (folder / "slow").touch()
        self.job = start(["sbatch", "--parsable", "-N2", "-x", "h0", "-o", self.log, "-D", folder,
                          ROOT / "examples/slurm/requeue.sbatch", *LAUNCH, program, STEPS,
                          MILLISECONDS_PER_STEP]).expect(0).out.strip()

    def describe(self):
        return f"{self.log.read_text()[-4000:] if self.log.exists() else ''}\n{self.slurm.logs()}"

    def runs(self):
        """For each run so far: the step at which it began, and the steps that rank 0 has made in it."""
        text = self.record.read_text() if self.record.exists() else ""
        parts = re.split(r"^rank 0 begins at (\d+)$", text, flags=re.M)
        return [(int(first), [int(step) for step in re.findall(r"^rank 0 step (\d+)", lines, re.M)])
                for first, lines in zip(parts[1::2], parts[2::2], strict=True)]

    def await_steps(self):
        wait_until(lambda: len(runs := self.runs()) > self.restarts and len(runs[-1][1]) >= 3, self.describe, 60)

    def await_requeue(self):
        self.restarts += 1
        wait_until(lambda: self.slurm.job(self.job)["Restarts"] == str(self.restarts), self.describe, 90, every=0.1)
        self.slurm.start_requeued(self.job, self.restarts)

    def finish(self):
        (self.folder / "slow").unlink()
        wait_until(lambda: self.slurm.job(self.job)["JobState"] == "COMPLETED", self.describe, 120, every=0.1)

    def bits(self):
        return set(re.findall(r"^rank \d+ step \d+ bits \d+$", self.record.read_text(), re.M))

    def send_sigterm(self):
        self.slurm.ask("scancel", "--signal=TERM", self.job)

    def requeue_by_hand(self):
        self.slurm.ask("scontrol", "requeue", self.job)

    def preempt(self):
        self.start(["srun", "-p", "urgent", "-w", "h[1-3]", "--exclusive", "true"]).expect(0, 60)

    def come_near_the_limit(self):
        self._shorten_this_run("TimeLimit=2")

    def reach_the_limit(self):
        self._shorten_this_run("EndTime=now+1")

    def _shorten_this_run(self, setting):
        """Slurm looks at time limits every 30 s."""
        self.slurm.ask("scontrol", "update", f"JobId={self.job}", setting)
        wait_until(lambda: self.slurm.job(self.job)["JobState"] == "PENDING", self.describe, 90, every=0.1)
        self.slurm.ask("scontrol", "update", f"JobId={self.job}", "TimeLimit=30")

    def kill_node(self, place):
        """Pulls the cable of the job's first or second node, and kills all its processes. Returns its name."""
        name = self.slurm.ask("scontrol", "show", "hostnames", self.slurm.job(self.job)["NodeList"]).split()[place]
        (host,) = [host for host in self.hosts if host.name == name]
        network = procfs.network_of(host.holder.pid)
        host.link("down")
        procfs.kill_all(pid for pid in procfs.pids() if procfs.network_of(pid) == network and pid != host.holder.pid)
        return name

    def mark_down(self, node):
        """Spares the test Slurm's wait for SlurmdTimeout."""
        self.slurm.ask("scontrol", "update", f"NodeName={node}", "State=DOWN", "Reason=killed")


@pytest.fixture
def train(cluster, ddlaunch, gpus, tmp_path, environment, track):
    """train(kind of Slurm, proctrack) gives a function that submits a training in a new folder."""
    with contextlib.ExitStack() as stack:

        def on(kind, proctrack):
            if reason := why_no_slurm() or (proctrack == "cgroup" and why_no_freezer()):
                pytest.skip(reason)
            hosts = cluster(4)
            (tmp_path / "slurm").mkdir()
            path = f"{Path(ddlaunch).resolve().parent}{os.pathsep}{environment['PATH']}"
            slurm = kind(tmp_path / "slurm", {**environment, "PATH": path}, hosts=hosts.hosts, proctrack=proctrack,
                         kill_wait=30)
            stack.callback(slurm.close)
            variables = {**environment, **gpus.environment(exchange=True)}

            def start(command):
                return slurm.run(command, track, variables, tmp_path)

            return lambda name: Training(slurm, hosts, start, tmp_path / name,
                                         gpus.program("tests/interop/plain_trainer"))

        yield on


def disturb(submit, stops):
    """Planned stops, then a killed node."""
    undisturbed = submit("undisturbed")
    undisturbed.finish()
    training = submit("disturbed")
    for stop in stops:
        training.await_steps()
        stop(training)
        training.await_requeue()
    training.await_steps()
    early = Counter(training.record.read_text().splitlines())
    wait_until(lambda: early <= Counter(training.log.read_text().splitlines()), training.describe, 30)
    log = training.log.read_text().splitlines()
    node = training.kill_node(1)
    # What the second node prints as its cable is pulled cannot reach the log.
    cut_off = Counter(re.findall(r"^rank [23] .*", training.record.read_text(), re.M)) - early
    wait_until(lambda: "exit code 65" in training.log.read_text(), training.describe, 30)
    training.mark_down(node)
    training.await_requeue()
    training.finish()

    runs = training.runs()
    print("began at, and last made:", [(first, steps[-1]) for first, steps in runs])
    assert [first for first, _ in runs[1:-1]] == [steps[-1] + 1 for _, steps in runs[:-2]], "a planned stop lost steps"
    assert runs[-1][0] >= runs[-2][0] > 0
    assert len(undisturbed.bits()) == STEPS * RANKS
    assert training.bits() == undisturbed.bits()
    about_stops = [line for line in log if line.startswith("ddlaunch") and not re.search(ROUTINE_LINES, line)]
    assert [line[:22] for line in about_stops] == ["ddlaunch: exit code 66"] * len(stops), about_stops
    printed = Counter(training.record.read_text().splitlines())
    assert printed - cut_off <= Counter(re.findall(r"^rank .*", training.log.read_text(), re.M)) <= printed
    return training


@on_nccl("installed")
def test_a_warning_a_requeue_and_a_killed_node(train):
    disturb(train(Slurm, "linuxproc"), [Training.send_sigterm, Training.requeue_by_hand])


@pytest.mark.tier("release")
@on_nccl("installed", full=())
def test_the_node_of_the_batch_script_is_killed(train):
    submit = train(Slurm, "linuxproc")
    undisturbed = submit("undisturbed")
    undisturbed.finish()
    training = submit("disturbed")
    training.await_steps()
    training.mark_down(training.kill_node(0))
    training.await_requeue()
    training.finish()
    assert training.bits() == undisturbed.bits()


@pytest.mark.tier("release")
@pytest.mark.parametrize("proctrack", ["linuxproc", "pgid", "cgroup"])
@on_nccl("installed", full=())
def test_ten_requeues_and_a_killed_node(train, proctrack):
    if reason := why_no_accounting():
        pytest.skip(reason)
    stops = [Training.come_near_the_limit, Training.reach_the_limit, Training.preempt, Training.requeue_by_hand,
             Training.send_sigterm] * 2
    training = disturb(train(AccountedSlurm, proctrack), stops)

    def states():
        return training.slurm.ask("sacct", "-DXnP", "-S", "now-1hour", "-j", training.job, "-o", "State").split()

    wait_until(lambda: states()[-1:] == ["COMPLETED"], lambda: str(states()), 20, every=0.2)
    print("sacct:", states())
