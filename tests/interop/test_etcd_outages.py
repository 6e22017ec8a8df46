"""All of etcd is away for a while beside a healthy job. By default that costs nothing. Past a typed lease one round is
lost, no restart is used up, and nobody gives up.
"""
import signal
import time

import pytest

from harness.elastic import now
from harness.etcd import TTL
from harness.interruptions import assert_unharmed, frozen, is_paused, stopped, until_exists, worker_pids
from harness.waiting import TIME_SCALE, wait_until
from test_etcd_jobs import job  # noqa: F401  (a fixture)

REJOIN = 3 * TIME_SCALE  # seconds: shorter than the outage


@pytest.mark.release_only
def test_an_outage_costs_one_round(job):  # noqa: F811
    running = job(3, "2:3", "--max-restarts=0", rejoin=REJOIN)
    first, _ = running.wait_for_round(3)
    running.etcd.signal(signal.SIGSTOP)
    time.sleep(TTL + REJOIN + TIME_SCALE)
    assert all(agent.running for agent in running.agents.values()), running.said()
    back = now()
    running.etcd.signal(signal.SIGCONT)
    second, started = running.wait_for_round(3, first)
    print(f"new workers {(started - back) / 1e6:.0f} ms after etcd was back")
    assert list(running.rounds()) == [first, second], running.said()
    counts = {entry["restart_count"] for entry in running.events("round") if entry["generation"] == second}
    assert counts == {0}, running.said()
    for agent in running.agents.values():
        assert "the job resumes when the coordinator answers" in agent.err, agent.describe()
        assert "was lost" not in agent.err, agent.describe()


@pytest.mark.parametrize("seconds", [8, pytest.param(30, marks=pytest.mark.tier("release"))])
def test_by_default_neither_an_outage_nor_a_frozen_coordinator_costs_a_worker(job, tmp_path, seconds):  # noqa: F811
    running = job(3, "2:3", lease=None, workers=1, program=until_exists(tmp_path / "go"))
    running.wait_for_round(3)
    leader = running.leader()
    for interruption in stopped([member.pid for member in running.etcd.members]), frozen(running, leader):
        with interruption:
            time.sleep(seconds)
            assert any(map(is_paused, worker_pids(running))), "the lease is over"
        wait_until(lambda: not any(map(is_paused, worker_pids(running))), "the workers continue", 10)
    assert running.leader() == leader
    assert_unharmed(running, tmp_path / "go")
