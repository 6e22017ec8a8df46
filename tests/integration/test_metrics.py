"""--metrics-port, read by Prometheus's own parser, and the limits of the server behind it and the status page."""
import contextlib
import http.client
import re
import signal
import socket

import pytest
from harness.fixtures import PYTHON
from harness.launching import agent
from harness.waiting import wait_until
from prometheus_client.parser import text_string_to_metric_families

SLEEP = ["--no-python", "sleep", "600"]
FETCH = """import http.client, sys
client = http.client.HTTPConnection(sys.argv[1], 9400)
client.request("GET", "/metrics")
print(client.getresponse().read().decode())"""


def port_of(job):
    job.wait_for_text("http://")
    return int(re.search(r"http://127.0.0.1:(\d+)/", job.err)[1])


def ask(port, path="/metrics", method="GET", **headers):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as client:
        client.request(method, path, headers=headers)
        answer = client.getresponse()
        return answer.status, answer.read().decode()


def samples(text):
    found = [((sample.name.removeprefix("ddlaunch_"), *sample.labels.values()), sample.value)
             for family in text_string_to_metric_families(text) for sample in family.samples]
    assert len(dict(found)) == len(found)
    return dict(found)


def test_a_restart_is_counted_and_names_stay_text(run, ddlaunch, tmp_path):
    script = "[ $RANK$TORCHELASTIC_RESTART_COUNT != 10 ] && exec sleep 600"
    odd = 'a"} 1\nforged 1\udcff'
    (tmp_path / odd).symlink_to("/bin/sh")
    port = port_of(run(agent(ddlaunch, ["--no-python", f"./{odd}", "-c", script], "--metrics-port=0",
                             "--max-restarts=2")))
    wanted = {("restarts_total",): 1, ("generation",): 2, ("ranks", "running"): 2, ("nodes", "lost"): 0}
    wait_until(lambda: wanted.items() <= samples(ask(port)[1]).items(), lambda: ask(port)[1], 20, 0.2)
    found = samples(ask(port)[1])
    assert ("forged",) not in found
    assert any(key[0] == "job_info" and 'a"} 1' in key[2] and "forged" in key[2] for key in found)


def test_any_node_tells_of_all_but_on_loopback_unless_told(cluster, ddlaunch):
    hosts = cluster(2)
    for host, where in ((hosts[0], "9400"), (hosts[1], "0.0.0.0:9400")):
        host.run(agent(ddlaunch, SLEEP, f"--metrics-port={where}", f"--status-page={where}", nodes=2,
                       endpoint="h0:29400")).wait_for_text("http://")
    wanted = {("rank_up", "h0", "0"): 1, ("rank_up", "h1", "3"): 1}
    wait_until(lambda: wanted.items() <= samples(hosts[0].run([PYTHON, "-c", FETCH, "h1"]).expect(0).out).items(),
               "h1 tells of both nodes", 20, 0.5)
    assert "ConnectionRefusedError" in hosts[1].run([PYTHON, "-c", FETCH, "h0"]).expect(1).err


def test_careless_clients_hold_nothing_up(run, ddlaunch):
    job = run(agent(ddlaunch, SLEEP, "--metrics-port=0"))
    port = port_of(job)
    with contextlib.ExitStack() as stack:
        def connect():
            return stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=20))

        idle = [connect() for _ in range(40)]
        assert idle[0].recv(1) == b""
        idle[-1].sendall(b"GET /metrics HTTP/1.1\r\n\r")
        idle[-2].sendall(b"GET /metrics HTTP/1.1\r\n\r\n")
        idle[-2].close()
        with pytest.raises(ConnectionError):
            connect().sendall(b"x" * 50_000_000)
        assert ask(port)[0] == 200
        idle[-1].sendall(b"\n")
        assert idle[-1].recv(15) == b"HTTP/1.1 200 OK"
        assert ask(port, method="HEAD", Host="LocalHost:1") == (200, "")
        assert ask(port, method="POST")[0] == 400
        assert ask(port, "/status.json")[0] == 404
        assert ask(port, Host="elsewhere.example")[0] == 403
        job.signal(signal.SIGTERM)
        job.expect(66, 15)


def test_a_taken_port_does_not_cost_the_job(run, ddlaunch):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        job = run(agent(ddlaunch, ["--no-python", "true"], f"--status-page={taken.getsockname()[1]}")).expect(0)
    assert "warning: --status-page: cannot listen on 127.0.0.1:" in job.err


@pytest.mark.parametrize("value", ["65536", "127.0.0.1", "h0:9400", "train.py"])
def test_what_is_no_port_is_refused(run, ddlaunch, value):
    assert "try 9400" in run(agent(ddlaunch, SLEEP, f"--metrics-port={value}")).expect(2).err
