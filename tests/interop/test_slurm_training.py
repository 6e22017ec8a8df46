"""examples/slurm/requeue.sbatch carries a C++ training on NCCL through stops and a lost node, on a real Slurm.

The program has no signal handler and never flushes. h0 is Slurm's controller, and the job has two of h1 to h3."""
import contextlib
import os
import re
from collections import Counter
from pathlib import Path

import pytest
from harness.accounting import AccountedSlurm, why_no_accounting
from harness.simulated_gpu import ROOT, on_nccl
from harness.slurm import Slurm, why_no_freezer, why_no_slurm
from harness.slurm_training import MILLISECONDS_PER_STEP, RANKS, STEPS, Training
from harness.waiting import TIME_SCALE, wait_until

ROUTINE_LINES = " security: | settings from | joined: | round 1 begins: | resuming from | is requeued$"
LAUNCH = ["--nproc-per-node=2", f"--rdzv-conf=lease_timeout={3 * TIME_SCALE:g}"]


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

            arguments = [ROOT / "examples/slurm/requeue.sbatch", *LAUNCH, gpus.program("tests/interop/plain_trainer"),
                         STEPS, MILLISECONDS_PER_STEP]
            return lambda name: Training(slurm, hosts, start, tmp_path / name, arguments)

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
