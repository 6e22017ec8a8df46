"""`ddlaunch restart` on jobs that have no restart to use up."""
import json
import re
import uuid

import pytest
from harness.fixtures import PYTHON, program, python_package
from harness.launching import PORT, agent
from harness.waiting import wait_until

DIFFERED = 3


@pytest.fixture
def probe():
    return program("RESTART_PROBE_BIN", "build/tests/integration/restart_probe")


def steps(job, what):
    """{pid: the last step with which it has printed this}"""
    return {pid: int(step) for pid, step in re.findall(rf"(\d+) {what} (\d+)", job.out)}


def wait_for_steps(job):
    wait_until(lambda: job.out.count("made 3\n") == 2, job.describe, 30)


@pytest.fixture
def start(run, ddlaunch):
    """Returns a job that has made some steps, and a function that starts a command for it."""

    def started(words, *flags):
        job_id = f"--rdzv-id={uuid.uuid4()}"
        job = run([ddlaunch, "--nproc-per-node=2", job_id, "--max-restarts=0", *flags, "--no-python", *words],
                  env={"PYTHONPATH": python_package()})
        wait_for_steps(job)
        return job, lambda *command: run([ddlaunch, *command, job_id])

    return started


@pytest.mark.parametrize("mode", ["elastic", "saves"])
def test_new_processes_repeat_two_steps_and_each_resume_gets_its_own_verdict(start, probe, mode):
    job, ask = start([probe, mode])
    for _ in range(2):
        old = list(steps(job, "begins"))[-2:]
        out = ask("restart").expect(0).out
        pid, step = list(steps(job, "begins").items())[-1]
        assert pid not in old and f"step {step} was exact" in out and len(out.splitlines()) == 2
        assert all(steps(job, "made")[pid] >= step + 2 for pid in old)
        assert mode != "saves" or [steps(job, "saves")[pid] for pid in old] == [step, step]
    status = json.loads(ask("status", "--json").expect(0).out)
    assert (status["restart_count"], status["account"]["failures"]) == (0, 0)
    assert [event["event"] for event in status["history"]] == ["steered", "round_stopping", "resume"] * 2


@pytest.mark.parametrize(("flags", "code", "rounds"), [([], 67, 3), (["--strict"], 67, 2), (["--allow-inexact"], 0, 2)])
def test_a_difference_is_reported_although_the_job_ends(start, probe, flags, code, rounds):
    job, ask = start([probe, "forgets", "short"], *flags)
    assert "differs" in ask("restart").expect(DIFFERED).out
    assert len(steps(job.expect(code), "begins")) == 2 * rounds


def test_a_hung_program_without_snapshots_is_freed(start):
    job, ask = start(["sh", "-c", "test -e ran$RANK && exit; touch ran$RANK; echo made 3; exec sleep 600"])
    assert "without a snapshot" in ask("restart").expect(0).out
    job.expect(0)


UNCHECKED = """
import ddlaunch, itertools, os, time
snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
for step in itertools.count(newest.step if newest else 1):
    if snapshots.due(step) or step == 2:
        snapshots.take(step, b"state")
        snapshots.wait()
    os.write(1, b"made %d\\n" % step)
    time.sleep(600 if step == 3 and not newest else 0.05)
"""


def test_a_second_command_ends_the_wait_for_steps_and_neither_waits_for_a_check_that_never_comes(start):
    _, ask = start([PYTHON, "-c", UNCHECKED])
    first = ask("restart")
    first.wait_for_text("\n", stream="out")
    for command in (first, ask("restart")):
        assert "not checked" in command.expect(0).out


@pytest.mark.parametrize("caller", [1, 2], ids=["on a node", "from outside"])
def test_several_nodes(cluster, ddlaunch, probe, caller):
    hosts = cluster(3)
    for host in hosts:
        host.mount_own_shm()
    line = agent(ddlaunch, [probe, "forgets", "short"], "--max-restarts=0", nodes=2, endpoint=f"h0:{PORT}")
    agents = [hosts[index].run(line) for index in (0, 1)]
    for one in agents:
        wait_for_steps(one)
    hosts[caller].run([ddlaunch, "restart", f"h0:{PORT}"]).expect(DIFFERED)
    assert [len(steps(one.expect(67), "begins")) for one in agents] == [6, 6]


def test_a_program_of_that_name_is_launched(run, ddlaunch, tmp_path):
    (tmp_path / "restart").write_text("#!/bin/sh\necho launched\n")
    (tmp_path / "restart").chmod(0o755)
    assert run([ddlaunch, "restart"], cwd=tmp_path).expect(0).out == "launched\n"
