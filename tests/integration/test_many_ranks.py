"""A healthy job whose store has much to do. Nothing is timed here: tests/bench/many_ranks.py does that."""
import sys

import pytest
from harness.many_ranks import PORT, TLS_VARIABLES, ManyRanks, WatchedJob, traffic
from harness.procfs import status_value
from harness.waiting import TIME_SCALE

pytestmark = pytest.mark.release_only  # only that build has tests/bench

LEASE = f"--rdzv-conf=lease_timeout={5 * TIME_SCALE}"
CLIENT = """
import os, socket, struct, sys, time
def blob(text): return struct.pack("<Q", len(text)) + text
def connect(first=b""):
    client = socket.create_connection(("h0", int(sys.argv[1])))
    client.sendall(b"\\0\\xce\\xf7\\x85\\x3c" + first)
    return client
"""
# Each holds its connection until it has had an answer, and the file `go` exists. One that is refused connects again.
CROWD = CLIENT + """
ADD = b"\\4" + blob(b"/n") + struct.pack("<q", 1)
clients = [connect(ADD) for _ in range(400)]
print("connected", flush=True)
while not os.path.exists("go"): time.sleep(0.05)
refused = 0
for client in clients:
    try: answer = client.recv(8)
    except ConnectionError: answer = b""
    refused += not answer
    client.close()
print("refused", refused, "then served", len(connect(ADD).recv(8)))
"""
# Each request reads 56 MB of blanks to find that they are no number, and costs its client the connection.
SLOW_REQUESTS = CLIENT + """
owner = connect()
owner.sendall((b"\\x09" + blob(b"/blanks") + blob(b" " * 8_000_000)) * 7 + b"\\7")
owner.recv(8)
clients = [connect(b"\\7") for _ in range(48)]
for client in clients: client.recv(8)
for client in clients: client.sendall(b"\\4" + blob(b"/blanks") + struct.pack("<q", 1))
for client in clients: assert client.recv(8) == b""
"""


def test_what_a_rank_costs_the_store_does_not_grow_with_the_job(cluster, ddlaunch):
    cost = {}
    for size in (256, 2048):
        hosts = cluster(2)
        job = WatchedJob(ddlaunch, hosts, LEASE)
        with ManyRanks(ddlaunch, hosts[1], PORT, size) as ranks:
            for command in ("start", "split", "barrier", "reduce", "leave", "load"):
                before = traffic(job.pid)
                keys = job.asking_for_status(lambda c=command, r=ranks: r.do(c))["keys"]
                received, sent = ((now - then) / size for now, then in zip(traffic(job.pid), before, strict=True))
                cost[command, size] = received + sent - (size if command == "start" else 0)  # an id for each 128 ranks
                assert keys < 20, f"after {command}"
        assert not job.disturbances()
        job.end()
    assert not [command for (command, size), value in cost.items() if value > 1.3 * cost[command, 256] + 200], cost


def test_with_tls_a_value_is_not_copied_for_each_reader(cluster, ddlaunch):
    hosts = cluster(2)
    job = WatchedJob(ddlaunch, hosts, LEASE, "--store-tls", env={"DDLAUNCH_TOKEN": "0" * 32})
    with ManyRanks(ddlaunch, hosts[1], PORT, 64, job.variables(TLS_VARIABLES)) as ranks:
        ranks.do("start")
        before = status_value(job.pid, "VmHWM")
        ranks.do("large")
    assert status_value(job.pid, "VmHWM") - before < 32 * 1024, "the value has 4 MB"


@pytest.mark.parametrize("has_own_port", [True, False])
def test_clients_leave_descriptors_for_the_agent(cluster, ddlaunch, tmp_path, has_own_port):
    hosts = cluster(2)
    job = WatchedJob(ddlaunch, hosts, LEASE, *["--rdzv-backend=c10d", "--store-port=29600"] * has_own_port,
                     prefix=["prlimit", "--nofile=256"])
    crowd = hosts[1].run([sys.executable, "-c", CROWD, job.variables("MASTER_PORT")["MASTER_PORT"]])
    crowd.wait_for_text("connected", stream="out")
    job.agents[0].wait_for_text("raise the limit of open files")
    assert job.status()
    (tmp_path / "go").touch()
    refused, served = map(int, crowd.expect(0).out.split()[2::3])
    assert (refused == 0, served) == (has_own_port, 8), "only a port that agents share cannot make clients wait"
    assert not job.disturbances()


@pytest.mark.tier("release")
def test_slow_requests_cost_no_lease_and_no_status(cluster, ddlaunch):
    hosts = cluster(2)
    job = WatchedJob(ddlaunch, hosts, LEASE)
    job.asking_for_status(lambda: hosts[1].run([sys.executable, "-c", SLOW_REQUESTS, PORT]).expect(0, 200))
    assert not job.disturbances()
