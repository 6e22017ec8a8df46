"""An interruption is not a death. The lease and the time for interruptions are the defaults, 5 s and 30 s."""
import os
import re
import signal
import time

import pytest
from harness.elastic import now
from harness.fixtures import need
from harness.interruptions import assert_unharmed, cut, frozen, is_paused, reset, suspended, until_exists, worker_pids
from harness.launching import PORT
from harness.namespaces import run_checked
from harness.procfs import children, kill_all, marked, network_of, read, stat_fields
from harness.waiting import stays_true, wait_until

PAST_THE_LEASE = 7  # seconds
ENDED = 0.5
RELEASE = pytest.mark.tier("release")
INTERRUPTIONS = [(cut, 2), (cut, 0), (reset, 2), (reset, 0), (frozen, 2), (frozen, 0), (suspended, 0)]


@pytest.fixture
def started(job, tmp_path):
    def start(nodes, *flags, hosts=3, members=3, program=None):
        running = job(hosts, nodes, *flags, lease=None, workers=1, program=program or until_exists(tmp_path / "go"))
        running.wait_for_round(members)
        return running

    return start


def test_one_interruption_after_the_other_costs_nothing(started, tmp_path):
    running = started("2:3")
    for interruption, index in (cut, 2), (reset, 0), (frozen, 0), (suspended, 0):
        with interruption(running, index):
            time.sleep(PAST_THE_LEASE)
        wait_until(lambda: not any(map(is_paused, worker_pids(running))), "the workers continue", 10)
    assert_unharmed(running, tmp_path / "go")
    assert "h2" in {entry["host"] for entry in running.events("node_silent")}
    assert "h2" in {entry["host"] for entry in running.events("node_back")}


def test_a_cut_before_the_second_connection_costs_nothing(job, tmp_path):
    need("nft")
    running = job(2, "2", lease=None, workers=1, program=until_exists(tmp_path / "go"), agents=1)
    wait_until(lambda: f":{PORT:04X} ".encode() in read(f"/proc/{running.agents[0].pid}/net/tcp6")
               + read(f"/proc/{running.agents[0].pid}/net/tcp"), "the endpoint listens", 30)
    inside = running.hosts[1].holder.inside
    run_checked(*inside("nft", "add table inet t; add chain inet t c { type filter hook output priority 0; }; "
                               f"add rule inet t c tcp dport {PORT} tcp flags syn limit rate over 1/hour "
                               "burst 1 packets drop"))
    running.start(1)
    running.wait_for_round(2)
    with cut(running, 0):
        time.sleep(PAST_THE_LEASE)
    time.sleep(PAST_THE_LEASE)  # the coordinator sends again, and gets the reset
    run_checked(*inside("nft", "delete table inet t"))
    assert_unharmed(running, tmp_path / "go")


@RELEASE
@pytest.mark.parametrize(("interruption", "index"), INTERRUPTIONS)
def test_thirty_seconds_cost_nothing(started, tmp_path, interruption, index):
    running = started("2:3")
    time.sleep(2)  # right after a node has joined, a reset stands for its death
    with interruption(running, index):
        time.sleep(30)
    assert_unharmed(running, tmp_path / "go")


def test_without_a_lease_a_workers_descendants_are_paused_too(started, tmp_path):
    program = until_exists(tmp_path / "go")
    program[3] = "setsid sleep 600 & " + program[3]
    running = started("2:3", program=program)
    (worker,) = worker_pids(running, "h2")
    (daemon,) = wait_until(lambda: [pid for pid in children(worker) if stat_fields(pid)[3:4] == [str(pid)]],
                           "it has a daemon")
    with cut(running, 2):
        wait_until(lambda: is_paused(daemon), "the daemon is paused", 10)
        assert not any(map(is_paused, worker_pids(running, "h1"))), "h1 still has its lease"
    wait_until(lambda: not is_paused(daemon), "the daemon continues", 10)
    assert_unharmed(running, tmp_path / "go")
    daemons = [int(pid) for pid in re.findall(r'keep running: "sleep 600" \(pid (\d+)\)', running.said())]
    assert len(daemons) == 3 and daemon in daemons, running.said()
    kill_all(daemons)  # they outlive a success


@pytest.mark.parametrize("seconds", [PAST_THE_LEASE, pytest.param(120, marks=RELEASE)])
def test_a_final_round_is_not_even_paused(started, tmp_path, seconds):
    running = started("3", "--max-restarts=0")
    pids = worker_pids(running)
    with cut(running, 0):
        stays_true(lambda: not any(map(is_paused, pids)), "the workers run", seconds)
        wait_until(lambda: running.events("node_silent"), "the silence is reported")
    assert_unharmed(running, tmp_path / "go")


@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
def test_a_broken_round_does_not_wait(started, victim):
    running = started("2:3")
    fault = now()
    with cut(running, victim):
        os.kill(*worker_pids(running, "h1"), signal.SIGKILL)
        running.recovers(f"h{victim} cut off, a worker killed", fault, 2, 1, 6.5)
        (far,) = worker_pids(running, f"h{victim}")
        assert is_paused(far), "two rounds never run at once"
    running.wait_for_round(3, 1)
    assert not os.path.exists(f"/proc/{far}")


@RELEASE
def test_a_node_that_stays_silent_is_replaced(started):
    running = started("2:3")
    fault = now()
    with cut(running, 2):
        _, begun = running.wait_for_round(2, 1, seconds=45)
    assert (begun - fault) / 1e9 > 34


@pytest.mark.alone
@pytest.mark.parametrize("victim", [2, 0], ids=["node", "coordinator"])
def test_a_node_that_dies_with_unread_messages_is_known_to_be_dead(started, mark, victim):
    """Its kernel resets the connections, as a firewall would. Its guard dies with it."""
    running = started("2:3")
    agent = running.agents[victim].pid
    doomed = {pid for pid in marked(mark) if network_of(pid) == network_of(agent)} - {running.hosts[victim].holder.pid}
    with frozen(running, 2 - victim):  # its beat or its answer comes when the victim reads no more
        time.sleep(0.5)
        os.kill(agent, signal.SIGSTOP)
    time.sleep(0.3)
    fault = now()
    kill_all(doomed)
    running.recovers(f"h{victim} killed", fault, 2, 1, ENDED)
