"""A second fault while the nodes still deal with the first: real processes, hosts from namespaces."""
import signal
import time

import pytest

from harness.elastic import now
from harness.waiting import stays_true, wait_until

ENDED = 0.3
TURN = 0.15  # that a voter leaves to the one before it

MOMENTS = [0.003, 0.03]  # seconds from the first fault to the second: while the next round forms, and just after

pytestmark = pytest.mark.release_only  # the simulation has the same faults in every build


def kill(running, index):
    running.agents[index].signal(signal.SIGKILL)


def round_of(running, indices):
    """The number of the latest round, once exactly these hosts have begun it."""

    def there():
        rounds = running.events("round")
        latest = max(entry["generation"] for entry in rounds)
        return {int(entry["node"][1]) for entry in rounds if entry["generation"] == latest} == indices and latest

    return wait_until(there, running.said, 30)


@pytest.mark.alone
@pytest.mark.parametrize("moment", MOMENTS)
def test_a_node_and_then_the_coordinator(job, moment):
    """Whoever takes over learns from h4's host that nobody listens there any more."""
    running = job(5, "2:5")
    first, _ = running.wait_for_round(5)
    fault = now()
    kill(running, 4)
    time.sleep(moment)
    kill(running, 0)
    running.recovers(f"h4, after {moment * 1000:.0f} ms its coordinator h0", fault, 3, first, ENDED)


@pytest.mark.alone
@pytest.mark.parametrize("moment", MOMENTS)
def test_a_coordinator_and_its_successor(job, moment):
    """The first of the voters campaigns at once, and dies: the next one waits for nothing but its turn."""
    running = job(5, "2:5")
    first, _ = running.wait_for_round(5)
    successor = next(entry["node"] for entry in running.events("round") if entry["group_rank"] == 1)
    fault = now()
    kill(running, 0)
    time.sleep(moment)
    kill(running, int(successor[1]))
    running.recovers(f"h0, after {moment * 1000:.0f} ms {successor}", fault, 3, first, TURN + ENDED)


@pytest.mark.alone
def test_the_spare_that_takes_the_hole(job):
    """The next spare takes it instead."""
    running = job(5, "3")
    number, _ = running.wait_for_round(3)
    for moment in MOMENTS:
        members = {entry["node"]: entry["group_rank"] for entry in running.events("round")
                   if entry["generation"] == number}
        spares = [index for index in running.agents if f"h{index}" not in members]
        victim = next(index for index in (2, 1, 3, 4) if f"h{index}" in members)
        for index in spares:
            wait_until(lambda: "waits as a spare" in running.agents[index].err, running.said())  # noqa: B023
        fault = now()
        kill(running, victim)
        time.sleep(moment)
        kill(running, spares[0])
        running.recovers(f"h{victim}, after {moment * 1000:.0f} ms the spare h{spares[0]}", fault, 3, number, ENDED)
        number = round_of(running, set(running.agents) - {victim, spares[0]})
        running.start(victim)
        running.start(spares[0])


def test_the_owner_comes_back_at_once(job):
    """Again and again, while the others elect: it joins their job and begins none of its own."""
    running = job(4, "1:4")
    number, _ = running.wait_for_round(4)
    for moment in MOMENTS:
        kill(running, 0)
        running.agents[0].wait()  # as whoever restarts it does: until then it has its port
        time.sleep(moment)
        running.start(0)
        number, _ = running.wait_for_round(4, number)
    numbers = [entry["generation"] for entry in running.events("round") if entry["node"] == "h0"]
    assert numbers == sorted(numbers), "it never began a job of its own"


def test_a_paused_coordinator_does_not_go_on_alone(job):
    """One node would be enough, but it is not the majority."""
    running = job(3, "1:3")
    first, _ = running.wait_for_round(3)
    running.agents[0].signal(signal.SIGSTOP)
    second, _ = running.wait_for_round(2, first)
    running.agents[0].signal(signal.SIGCONT)
    third, _ = running.wait_for_round(3, second)
    stays_true(lambda: max(running.rounds()) == third, running.said(), 1)
    alone = [entry for entry in running.events("round") if entry["world_size"] == running.workers]
    assert not alone, running.said()


def test_nobody_comes_back(job):
    """Of two nodes none is a majority: the one that is left says for whom it waits, then ends with "run it again"."""
    running = job(2, "1:2", rejoin=2)
    running.wait_for_round(2)
    kill(running, 0)
    left = running.agents[1]
    assert left.wait(20) == 65, left.describe()
    for words in ("cannot elect a new", "no coordinator at h0:29400 within 2 s"):
        assert words in left.err, left.describe()


@pytest.mark.alone
def test_workers_that_ignore_term_at_handover(job, tmp_path):
    """They are killed after the grace; until then the others wait, since a checkpoint may be under way."""
    script = tmp_path / "train.sh"
    script.write_text("trap '' TERM\ntouch $0.$RANK\nwhile :; do sleep 0.05; done\n")
    running = job(3, "2:3", "--shutdown-timeout=1", program=["--no-python", "/bin/bash", script])
    first, _ = running.wait_for_round(3)
    wait_until(lambda: len(list(tmp_path.glob("train.sh.*"))) == 6, running.said())
    fault = now()
    running.agents[0].signal(signal.SIGTERM)
    running.recovers("coordinator told to stop, workers ignore it", fault, 2, first, 1 + ENDED)
    assert running.agents[0].wait(10) == 66, running.agents[0].describe()


def test_workers_that_die_slowly_are_not_beside_the_next_round(job):
    """h3's lease ends while its coordinator can be reached again: that one must not hear of it before they are dead."""
    slow = "import os, time\nheld = bytearray(b'1') * (300_000_000 if os.uname()[1] == 'h3' else 1)\ntime.sleep(600)"
    running = job(5, "2:5", "--restart-grace=0.3", program=["--no-python", "/usr/bin/python3", "-c", slow])
    first, _ = running.wait_for_round(5)
    kill(running, 4)
    time.sleep(0.02)
    running.hosts[0].link("down")
    time.sleep(0.1)
    kill(running, 2)
    time.sleep(0.1)
    running.hosts[1].link("down")
    time.sleep(0.1)
    running.hosts[0].link("up")
    running.hosts[1].link("up")
    running.start(2)
    running.start(4)
    running.wait_for_round(5, first)
    started = {number: min(stamps) for number, stamps in running.rounds().items()}
    for entry in running.events("worker_reaped"):
        later = [at for number, at in started.items() if number > entry["generation"]]
        assert not later or entry["t_ns"] < min(later), f"{entry}\n{started}\n{running.said()}"
