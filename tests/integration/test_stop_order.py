"""A stop is a stop, in whatever order its signals reach the workers and their agent."""
import json
import os
import signal
import socket
import time

import pytest
from harness import procfs
from harness.fixtures import PYTHON, python_package
from harness.snapshots import parts_on_disk
from harness.waiting import wait_until

SLURM = {"SLURM_JOB_ID": "7", "SLURM_STEP_ID": "0", "SLURM_STEP_NUM_NODES": "1", "SLURM_JOB_NUM_NODES": "1",
         "SLURM_STEP_NUM_TASKS": "1", "SLURM_NODEID": "0", "SLURM_PROCID": "0", "SLURM_LOCALID": "0",
         "SLURM_STEP_NODELIST": socket.gethostname()}
# Its snapshots are so rare that after the first only a signal asks for one.
TRAINING = """
import ddlaunch, os, signal, time
from pathlib import Path
{before}
snapshots = ddlaunch.Snapshots("snapshots", identity="one", stall_budget=1e-6)
snapshots.resume()
{after}
Path("pid").write_text(str(os.getpid()))
with open("steps", "w") as steps:
    for step in range(10**6):
        if snapshots.due(step):
            snapshots.take(step, b"state")
        time.sleep(0.02)
        print(step, file=steps, flush=True)
"""
OWN_HANDLER = "signal.signal(signal.SIGUSR1, lambda *_: Path('handled').touch())"


def steps_made(folder):
    return procfs.read(folder / "steps").count(b"\n")


def await_more_steps(folder, count=10):
    target = steps_made(folder) + count
    wait_until(lambda: steps_made(folder) >= target, "the training goes on")


@pytest.fixture
def train(run, ddlaunch, tmp_path):
    """Returns the agent, and the pid of the program."""

    def start(before="", after="", wrapper=(), platform=SLURM):
        agent = run([ddlaunch, "--nproc-per-node=1", "--no-python", *wrapper, PYTHON, "-B", "-c",
                     TRAINING.format(before=before, after=after)], env={**platform, "PYTHONPATH": python_package()})
        await_more_steps(tmp_path)
        return agent, int((tmp_path / "pid").read_text())

    return start


@pytest.mark.alone  # The agent waits only a moment for its own signal.
@pytest.mark.parametrize(("handler", "code"), [("-", 66), ("exit 0", 66), ("exit 1", 1)])
def test_workers_that_are_signalled_first_count_as_stopped(run, ddlaunch, mark, tmp_path, handler, code):
    # The shell's child prints "up" only after its exec. Until then it has the shell's trap, and would lose the SIGTERM.
    agent = run([ddlaunch, "--nproc-per-node=2", "--result-file=result", "--no-python", "sh", "-c",
                 f"trap '{handler}' TERM; sh -c 'echo up; exec sleep 600' & wait"], env=SLURM)
    wait_until(lambda: agent.out.count("up") == 2, agent.describe)
    workers, at_start = procfs.workers(mark).values(), agent.err
    for pid in workers:
        os.killpg(pid, signal.SIGTERM)
    wait_until(lambda: not any(map(procfs.stat_fields, workers)), "the agent has reaped them", every=0)
    agent.signal(signal.SIGTERM)
    agent.expect(code)
    result = json.loads((tmp_path / "result").read_text())
    assert (result["stopped_by"], result["deaths"]) == ("signal", [])
    assert agent.err.removeprefix(at_start).count("\n") == 1, agent.err


@pytest.mark.parametrize("number", [signal.SIGUSR1, signal.SIGURG, signal.SIGTERM])
def test_an_exit_after_slurms_signal_lets_the_other_rank_save(run, ddlaunch, tmp_path, number):
    (tmp_path / "train.sh").write_text(f"""
answer() {{ [ $RANK = 0 ] && sleep 0.3 && touch saved; exit 99; }}
trap answer {int(number)}; sh -c 'echo up; exec sleep 600' & wait""")
    agent = run([ddlaunch, "--nproc-per-node=2", "--max-restarts=1", "--no-python", "sh", "train.sh"], env=SLURM)
    wait_until(lambda: agent.out.count("up") == 2, agent.describe)
    agent.signal(number)
    agent.expect(99)
    assert (tmp_path / "saved").exists() and agent.out.count("up") == 2, agent.describe()


@pytest.mark.parametrize("wrapper", [(), ("sh", "-c", '"$@"; exit', "sh")], ids=["plain", "behind a script"])
def test_a_program_without_a_handler_takes_its_last_snapshot(train, mark, tmp_path, wrapper):
    agent, _ = train(wrapper=wrapper)
    at_start = agent.err
    os.killpg(procfs.workers(mark)[0], signal.SIGTERM)
    time.sleep(0.05)
    agent.signal(signal.SIGTERM)
    agent.expect(66)
    assert max(parts_on_disk(tmp_path / "snapshots")) == steps_made(tmp_path)
    (line,) = agent.err.removeprefix(at_start).splitlines()
    assert f"stopped by SIGTERM; this node's snapshots up to step {steps_made(tmp_path)} " in line


@pytest.mark.parametrize("by", ["command", "signal"])
def test_a_stop_outside_a_batch_job_prints_two_lines(run, ddlaunch, tmp_path, by):
    job_id = f"two-lines-{os.getpid()}"
    agent = run([ddlaunch, f"--rdzv-id={job_id}", "--no-python", PYTHON, "-B", "-c",
                 TRAINING.format(before="", after="")], env={"PYTHONPATH": python_package()})
    await_more_steps(tmp_path)
    at_start = agent.err
    if by == "command":
        run([ddlaunch, "stop", job_id]).expect(0)
    else:
        agent.signal(signal.SIGTERM)
    first, last = agent.expect(66).err.removeprefix(at_start).splitlines()
    assert ("warning" in first) == (by == "signal")
    assert f"up to step {steps_made(tmp_path)} are in {tmp_path / 'snapshots'};" in last


def test_grid_engines_warning_is_a_stop_with_a_last_snapshot(train, tmp_path):
    agent, program = train(platform={"SGE_JOB_SPOOL_DIR": "/spool"})
    os.kill(program, signal.SIGUSR2)
    agent.signal(signal.SIGUSR2)
    agent.expect(66)
    assert max(parts_on_disk(tmp_path / "snapshots")) == steps_made(tmp_path)


def test_a_sigterm_for_the_worker_alone_still_ends_it(train):
    agent, program = train()
    os.kill(program, signal.SIGTERM)
    agent.expect(128 + signal.SIGTERM)


@pytest.mark.parametrize("wrapper", [(), ("sh", "-c", '"$@"; exit', "sh")], ids=["plain", "behind a script"])
@pytest.mark.parametrize("warning", [signal.SIGUSR1, signal.SIGUSR2])
def test_a_warning_asks_for_a_snapshot_on_disk(train, tmp_path, wrapper, warning):
    agent, program = train(wrapper=wrapper)
    before = steps_made(tmp_path)
    os.kill(program, warning)
    agent.signal(warning)
    wait_until(lambda: max(parts_on_disk(tmp_path / "snapshots"), default=0) >= before, agent.describe)
    await_more_steps(tmp_path)
    assert f"{warning.name}: the workers take a snapshot" in agent.err


@pytest.mark.parametrize("place", ["before", "after"])
def test_a_programs_own_handler_gets_the_signal(train, tmp_path, place):
    agent, _ = train(**{place: OWN_HANDLER})
    agent.signal(signal.SIGUSR1)
    wait_until((tmp_path / "handled").exists, agent.describe)
    await_more_steps(tmp_path)
    assert not parts_on_disk(tmp_path / "snapshots")


def test_a_forked_child_dies_of_sigterm(train, tmp_path):
    train(after="if (child := os.fork()) == 0: time.sleep(600)\n"
                "os.kill(child, signal.SIGTERM)\n"
                "Path('status').write_text(str(os.waitpid(child, 0)[1]))")
    assert int((tmp_path / "status").read_text()) == signal.SIGTERM


def test_the_signals_are_given_back_with_the_last_snapshots_object(train, tmp_path):
    agent, _ = train(before="earlier = ddlaunch.Snapshots('earlier')\nearlier.resume()\nearlier.close()\n"
                            "Path('status').write_text(Path('/proc/self/status').read_text())")
    caught = int((tmp_path / "status").read_text().partition("SigCgt:")[2].split()[0], 16)
    assert caught & (1 << signal.SIGTERM - 1 | 1 << signal.SIGUSR1 - 1) == 0
    assert agent.running
