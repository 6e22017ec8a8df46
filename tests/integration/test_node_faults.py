"""Nodes and coordinators that die, are cut off, paused or told to stop: the others go on, and how soon is printed.

Times run from the fault to the last exec of the next round's workers, by the stamps in --events.
"""
import signal
import time

import pytest

from harness.elastic import now
from harness.waiting import stays_true, wait_until

ENDED = 0.3  # seconds
CUT = 1.5  # the lease, and half a second


@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
@pytest.mark.alone
def test_killed_agent_and_back(job, victim):
    """The connection ends: the others go on within a moment; the node that comes back is let in."""
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    fault = now()
    running.agents[victim].signal(signal.SIGKILL)
    running.recovers(f"killed h{victim}", fault, 2, first, ENDED)
    second, _ = running.wait_for_round(2, first)
    time.sleep(1)
    running.start(victim)
    running.wait_for_round(3, second)


@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
@pytest.mark.alone
def test_cut_host(job, victim):
    """No packet arrives any more: the lease decides, and the workers on the far side are dead before the new ones."""
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    running.outlives_a_cut(victim, 3, first, CUT)


def test_an_agent_that_dies_as_its_first_worker_starts_is_not_taken_for_silent(job):
    """It dies with unread input, so its connections are reset, as in an interruption."""
    script = "[ $RANK.$TORCHELASTIC_RESTART_COUNT != 1.0 ] || kill -9 $PPID; exec sleep 600"
    running = job(2, "1:2", workers=1, lease=None, program=["--no-python", "/bin/sh", "-c", script])
    running.wait_for_round(1, after=1, seconds=60)
    assert not running.events("node_silent"), running.said()


def test_paused_agent_learns_that_it_was_evicted(job):
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    fault = now()
    running.agents[2].signal(signal.SIGSTOP)
    running.recovers("paused h2", fault, 2, first, CUT)
    second, _ = running.wait_for_round(2, first)
    running.agents[2].signal(signal.SIGCONT)
    running.wait_for_round(3, second)
    assert "lease has expired" in running.agents[2].err, running.said()


def test_coordinator_is_paused(job):
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    fault = now()
    running.agents[0].signal(signal.SIGSTOP)
    running.recovers("paused h0", fault, 2, first, CUT)
    second, _ = running.wait_for_round(2, first)
    running.agents[0].signal(signal.SIGCONT)
    running.wait_for_round(3, second)


@pytest.mark.release_only
@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
def test_a_cable_is_out_for_a_moment(job, victim):
    """Nothing happens; with the default of no restarts a loss would end the job. (With a lease of 5 s it may be out for
    2.5 s, but on a busy machine that leaves TCP too little to spare.)"""
    running = job(3, "2:3", "--max-restarts=0", lease=5)
    first, _ = running.wait_for_round(3)
    running.hosts[victim].link("down")
    time.sleep(1.2)
    running.hosts[victim].link("up")
    stays_true(lambda: max(running.rounds()) == first and all(agent.running for agent in running.agents.values()),
               running.said(), 4)
    assert not running.events("worker_reaped"), running.said()


@pytest.mark.parametrize("leaving, nodes", [((1, 2, 3), "1:4"), ((0, 1, 2), "1:4"), ((0, 1, 2, 3), "2:6")])
def test_most_are_told_to_stop(job, tmp_path, leaving, nodes):
    """Spot nodes are reclaimed together, and their workers write a checkpoint first: MIN nodes are left and go on."""
    script = tmp_path / "train.sh"
    script.write_text("trap 'sleep 0.5; exit 0' TERM\ntouch $0.$RANK\nwhile :; do sleep 0.05; done\n")
    count = int(nodes[-1])
    running = job(count, nodes, workers=1, program=["--no-python", "/bin/bash", script])
    first, _ = running.wait_for_round(count)
    wait_until(lambda: len(list(tmp_path.glob("train.sh.*"))) == count, running.said())
    for index in leaving:
        running.agents[index].signal(signal.SIGTERM)
    running.wait_for_round(count - len(leaving), first)
    for index in leaving:
        assert running.agents[index].wait(10) == 66, running.agents[index].describe()


@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
@pytest.mark.alone
def test_told_to_stop(job, victim):
    """Preemption: its workers end in their grace, the others form the next round; nobody is counted as lost."""
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    fault = now()
    running.agents[victim].signal(signal.SIGTERM)
    running.recovers(f"SIGTERM to h{victim}", fault, 2, first, ENDED)
    assert running.agents[victim].wait(10) == 66
    del running.agents[victim]
    assert [entry["restart_count"] for entry in running.events("round") if entry["generation"] != first] == [0, 0]


def test_two_nodes_have_no_majority(job):
    running = job(2, "1:2")
    first, _ = running.wait_for_round(2)
    running.agents[0].signal(signal.SIGKILL)
    wait_until(lambda: "cannot elect a new" in running.agents[1].err, running.said(), 10)
    running.start(0)
    running.wait_for_round(2, first)


@pytest.mark.alone
def test_spare_takes_the_hole(job):
    running = job(4, "3:3")
    first, _ = running.wait_for_round(3)
    places = {entry["node"]: entry["group_rank"] for entry in running.events("round")}
    spare, = {"h0", "h1", "h2", "h3"} - set(places)
    victim, = [node for node, rank in places.items() if rank == 1]
    running.agents[int(spare[1])].wait_for_text("waits as a spare", 20)
    fault = now()
    running.agents[int(victim[1])].signal(signal.SIGKILL)
    running.recovers(f"spare for {victim}", fault, 3, first, ENDED)
    second, _ = running.wait_for_round(3, first)
    after = {entry["node"]: entry["group_rank"] for entry in running.events("round") if entry["generation"] == second}
    assert after == {spare if node == victim else node: rank for node, rank in places.items()}


def test_nodes_that_trickle_in_cost_one_restart(job):
    running = job(4, "1:4", "--scale-up=now")
    number, _ = running.wait_for_round(4)
    assert number <= 2, "all four came in the first round or in one growth"
