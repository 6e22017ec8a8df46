"""examples/nccl_elastic.cpp on the stand-in for NCCL: run_elastic with NCCL communicators. Its default, like NCCL's, is
that a dead peer is not noticed: whoever waits for it waits until the communicator is aborted."""
import os
import re
import signal

import pytest

from harness.fixtures import need, program
from harness.launching import agent, no_trace, until_killed
from harness.procfs import assert_nothing_left
from harness.waiting import wait_until

STEPS, STEP_MS, RANKS = 300, 3, 4


@pytest.fixture
def example():
    return program("NCCL_ELASTIC_BIN", "build/tests/integration/nccl_elastic_stand_in")


def entered(process):
    """[(rank, pid, step, generation, source)] of all entries so far."""
    lines = re.findall(r"rank (\d+) of \d+, pid (\d+): at step (\d+), generation (\d+), state of rank (-?\d+)",
                       process.out)
    return [tuple(map(int, line)) for line in lines]


def in_round(process, after=0):
    """{rank: (pid, step, generation, source)} once all ranks are in one round later than `after`."""

    def there():
        later = [entry for entry in entered(process) if entry[3] > after]
        full = {entry[0]: entry[1:] for entry in later if entry[3] == max(later, key=lambda other: other[3])[3]}
        return full if len(full) == RANKS else None

    return wait_until(there, f"{RANKS} ranks after generation {after}: {process.describe()}", 20)


def done(process):
    """{rank: (pid, loss, steps)} of a job that has succeeded."""
    lines = re.findall(r"rank (\d+) of \d+, pid (\d+): done, loss ([\d.]+) after (\d+) steps",
                       process.expect(0, 30).out)
    return {int(rank): (int(pid), float(loss), int(steps)) for rank, pid, loss, steps in lines}


@pytest.mark.parametrize("victim", [0, 2])
def test_survivors_keep_their_processes(run, ddlaunch, example, mark, victim):
    """Rank 0 has made the unique id and has the store's node; its death is like any other's."""
    command = [example, STEPS, STEP_MS]
    undisturbed = done(run(agent(ddlaunch, ["--no-python", *command], workers_here=RANKS)))
    disturbed = until_killed(victim, [example, STEPS // 2, STEP_MS], command)
    launcher = run(agent(ddlaunch, disturbed, "--max-restarts=1", workers_here=RANKS))
    before = in_round(launcher)
    os.kill(before[victim][0], signal.SIGKILL)
    after = in_round(launcher, before[0][2])
    survivors = [rank for rank in range(RANKS) if rank != victim]
    assert {entry[3] for entry in after.values()} == {survivors[0]}, "the state of the first that stayed"
    assert len({entry[1] for entry in after.values()}) == 1, "all at its step"
    finished = done(launcher)
    assert [finished[rank][0] == before[rank][0] for rank in range(RANKS)] == [rank != victim for rank in range(RANKS)]
    for rank in range(RANKS):
        assert finished[rank][2] == STEPS
        assert finished[rank][1] == pytest.approx(undisturbed[rank][1], rel=1e-3, abs=1e-6), "as if nothing had been"
    no_trace(launcher)
    assert_nothing_left(mark)


def test_without_an_agent(run, example):
    """The function is called once; rank 0 serves the store."""
    need("mpirun")
    ranks = done(run(["mpirun", "--allow-run-as-root", "--oversubscribe", "-np", "2", example, 5, 0]))
    assert [ranks[rank][2] for rank in range(2)] == [5, 5]
