"""workers/nccl_elastic.cpp on the real NCCL. A rank that waits for a dead peer waits until it is aborted."""
import os
import re
import signal

import pytest

from harness.launching import agent, no_trace, until_killed
from harness.waiting import wait_until

STEPS, STEP_MS, RANKS = 40, 3, 3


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

    return wait_until(there, f"{RANKS} ranks after generation {after}: {process.describe()}", 90)


def done(process):
    """{rank: (pid, loss, steps)} of a job that has succeeded."""
    lines = re.findall(r"rank (\d+) of \d+, pid (\d+): done, loss ([\d.]+) after (\d+) steps",
                       process.expect(0, 90).out)
    return {int(rank): (int(pid), float(loss), int(steps)) for rank, pid, loss, steps in lines}


@pytest.mark.parametrize("victim", [0, pytest.param(2, marks=pytest.mark.tier("release"))])
def test_survivors_keep_their_processes(gpus, cluster, ddlaunch, victim):
    """Rank 0 has made the unique id and has the store's node; its death is like any other's."""
    host, example, env = cluster(1)[0], gpus.program("tests/integration/nccl_elastic"), gpus.environment(exchange=True)
    command = [example, STEPS, STEP_MS]
    undisturbed = done(host.run(command, env=env))[0]
    disturbed = until_killed(victim, [example, STEPS // 2, STEP_MS], command)
    launcher = host.run(agent(ddlaunch, disturbed, "--max-restarts=1", "--restart-grace=30", workers_here=RANKS),
                        env=env)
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
        assert finished[rank][1] == pytest.approx(undisturbed[1], rel=1e-3, abs=1e-6), "as if nothing had been"
    no_trace(launcher)
