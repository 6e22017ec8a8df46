"""The coordinator dies, and something else with it: a node, the last restart, or a place that spares wait for."""
import signal
import time

import pytest

from harness.elastic import now
from harness.waiting import TIME_SCALE, wait_until

KILL = signal.SIGKILL
TAKEN_OVER = "is the new coordinator"


def successor_of(running, among):
    successors = wait_until(lambda: [i for i in among if TAKEN_OVER in running.agents[i].err],
                            lambda: f"another node coordinates\n{running.said()}", 15)
    return successors[0]


def test_all_come_back_after_the_successor_was_left_alone(job):
    """The endpoint is a name: the node that owned it is known again all the same."""
    slow_end = ["--no-python", "/usr/bin/python3", "-c",
                "import time; memory = bytearray(b'1') * 300_000_000; print('big', flush=True); time.sleep(600)"]
    running = job(3, "1:3", workers=1, program=slow_end)
    number, _ = running.wait_for_round(3)
    wait_until(lambda: all("big" in agent.out for agent in running.agents.values()), "all have their memory", 30)
    running.agents[0].signal(KILL)
    successor = successor_of(running, (1, 2))
    running.agents[3 - successor].signal(KILL)
    for index in (0, 3 - successor):
        running.start(index)
    running.wait_for_round(3, number, 20)


def test_an_end_is_told_to_all(job):
    """No restart is left, so the first thing that the next coordinator decides is the end."""
    running = job(4, "1:4", "--max-restarts=0", workers=1)
    running.wait_for_round(4)
    running.agents[0].signal(KILL)
    begin = time.monotonic()
    for index in (1, 2, 3):
        running.agents[index].expect(65, 10)
        assert "node h0 was lost: it was the coordinator" in running.agents[index].err, running.agents[index].describe()
    assert time.monotonic() - begin < 2 * TIME_SCALE, running.said()


@pytest.mark.parametrize("how", [KILL, signal.SIGTERM])
def test_a_spare_takes_the_coordinators_place_in_a_job_that_does_not_grow(job, how):
    running = job(4, "2:3", "--scale-up=never", workers=1, agents=3)
    number, _ = running.wait_for_round(3)
    running.start(3)
    wait_until(lambda: "as a spare" in running.agents[3].err, "h3 waits", 15)
    running.agents[0].signal(how)
    running.wait_for_round(3, number, 10)


def test_two_nodes_and_a_spare_outlive_one_coordinator_after_another(job):
    running = job(3, "2", workers=1, agents=2)
    number, _ = running.wait_for_round(2)
    spare, coordinator = 2, 0
    for _ in range(2):
        running.start(spare)
        wait_until(lambda: "as a spare" in running.agents[spare].err, "the spare waits", 15)  # noqa: B023
        time.sleep(0.5 * TIME_SCALE)  # it gets its vote after two heartbeats
        running.agents[coordinator].signal(KILL)
        number, _ = running.wait_for_round(2, number, 15)
        spare, coordinator = coordinator, successor_of(running, {0, 1, 2} - {coordinator})


@pytest.mark.alone
@pytest.mark.parametrize("how", [KILL, signal.SIGTERM])
def test_nobody_waits_for_the_lease_of_a_node_that_died_with_the_coordinator(job, how):
    running = job(5, "2:5", workers=1, lease=5)
    number, _ = running.wait_for_round(5)
    fault = now()
    for index in (0, 3):
        running.agents[index].signal(how)
    running.recovers(f"coordinator and h3, {how.name}", fault, 3, number, 1.0)


@pytest.mark.alone
@pytest.mark.parametrize("endpoints", ["h0,h1", "h0,h1,h3"])
def test_several_endpoints_make_no_host_indispensable(job, endpoints):
    """All nodes vote, not only the two in the round that own an endpoint."""
    running = job(4, "1:3", workers=1, agents=3,
                  rendezvous=[f"--rdzv_endpoint={endpoints}", "--rdzv_backend=c10d"])
    number, _ = running.wait_for_round(3)
    fault = now()
    running.agents[0].signal(KILL)
    running.recovers(f"coordinator of {endpoints}", fault, 2, number, 1.0)


def test_who_is_killed_while_it_leaves_is_no_failure(job):
    """A preempted host whose time is over before its workers have saved their work; no restart is left."""
    deaf = ["--no-python", "/bin/sh", "-c", "trap '' TERM; echo deaf; while :; do sleep 0.1; done"]
    running = job(3, "2:3", "--max-restarts=0", workers=1, program=deaf)
    number, _ = running.wait_for_round(3)
    running.agents[0].wait_for_text("deaf", 20, "out")
    running.agents[0].signal(signal.SIGTERM)
    for index in (1, 2):
        running.agents[index].wait_for_text("node h0 was stopped by SIGTERM")
    time.sleep(0.5)
    running.agents[0].signal(KILL)
    running.wait_for_round(2, number, 20)
    for agent in running.agents.values():
        agent.signal(KILL)


def test_a_suspended_job_whose_coordinator_wakes_last(job):
    """The others elect another one at once: nobody has failed, and no restart is left."""
    running = job(3, "3", "--max-restarts=0", workers=1, lease=2 * TIME_SCALE)
    number, _ = running.wait_for_round(3)
    for agent in running.agents.values():
        agent.signal(signal.SIGSTOP)
    time.sleep(running.lease + 1.5)
    for index in (2, 1, 0):
        running.agents[index].signal(signal.SIGCONT)
        time.sleep(0.05)
    running.wait_for_round(3, number, 20)


def test_a_job_that_does_not_grow_remembers_its_holes(job):
    """Two nodes are lost, the coordinator after the other: there is room for both."""
    running = job(4, "1:4", "--scale-up=never", workers=1)
    number, _ = running.wait_for_round(4)
    running.agents[3].signal(KILL)
    number, _ = running.wait_for_round(3, number)
    running.agents[0].signal(KILL)
    number, _ = running.wait_for_round(2, number)
    for index in (0, 3):
        running.start(index)
    running.wait_for_round(4, number, 20)


def test_nodes_that_come_before_the_first_of_several_endpoints(job):
    """They find each other, and are told where the job is as soon as its owner is there."""
    running = job(3, "3", workers=1, agents=0, lease=5,
                  rendezvous=["--rdzv_endpoint=h0,h1,h2", "--rdzv_backend=c10d"])
    for index in (2, 1):
        running.start(index)
    time.sleep(0.3)
    begin = now()
    running.start(0)
    _, started = running.wait_for_round(3)
    assert (started - begin) / 1e9 < 2 * TIME_SCALE, running.said()
