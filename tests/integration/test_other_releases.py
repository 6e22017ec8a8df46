"""Agents of different releases refuse each other. The other side is played with recorded messages of release 0.6.0."""
import json
import signal
import socket
import struct
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent, no_trace
from harness.waiting import TIME_SCALE, wait_until

MAGIC = b"\xddLA\x01"
# The recorded job has run this program on two nodes.
PROGRAM = ["--no-python", "/bin/sh", "-c", "echo runs; until [ -e go ]; do sleep 0.05; done"]
# An agent of 0.6.0 names no release. The other case is its message as a later release might send it.
OTHER_RELEASES = pytest.mark.parametrize("release, changes", [
    ("0.6.0", {}),
    ("99.0.0", {"release": "99.0.0", "restart_count": "a field of another type", "remedy_bytes": None}),
], ids=["recorded", "changed"])


def recorded(name, changes):
    message = json.loads(Path(ROOT, "tests/data/agents_0.6.0", name + ".json").read_text())
    text = json.dumps(message | changes).encode()
    return struct.pack("<I", len(text)) + text


def read_message(stream):
    """Returns the next message, or None if the other end has closed the connection."""
    length = stream.read(4)
    return json.loads(stream.read(struct.unpack("<I", length)[0])) if length else None


def once_it_works(open_socket, what):
    """Retries open_socket(), because an agent that starts or has been killed takes a moment to change its port."""
    def attempt():
        try:
            return open_socket()
        except OSError:
            return None

    return wait_until(attempt, what)


def answer_to(message, port):
    connection = once_it_works(lambda: socket.create_connection(("127.0.0.1", port), 20 * TIME_SCALE), "it listens")
    with connection, connection.makefile("rb") as stream:
        connection.sendall(MAGIC + message)
        return read_message(stream)


def refuse_until(condition, port, changes):
    """Answers every hello at the port with the recorded refusal, until the condition holds."""
    def serve_one():
        try:
            connection, _ = server.accept()
        except TimeoutError:
            return condition()
        with connection, connection.makefile("rb") as stream:
            if stream.read(4) == MAGIC and (read_message(stream) or {}).get("type") == "hello":
                connection.sendall(recorded("refused", changes))
        return condition()

    with once_it_works(lambda: socket.create_server(("127.0.0.1", port)), "the port is free") as server:
        server.settimeout(0.1)
        wait_until(serve_one, "the agent has understood the refusal", 30)


@pytest.fixture
def node(run, ddlaunch, loopback_port):
    """node(is_host) starts one of the job's two agents."""
    def start(is_host):
        return run(agent(ddlaunch, PROGRAM, "--max-restarts=3", f"--rdzv-conf=is_host={int(is_host)}", nodes=2,
                         workers_here=1, endpoint=f"127.0.0.1:{loopback_port}"))

    return start


@pytest.fixture
def names_both(run, ddlaunch):
    """names_both(text, release) tells whether one line of the text names that release and this one."""
    own = run([ddlaunch, "--version"]).expect(0).out.split()[1]
    return lambda text, release: any(release in line and own in line for line in text.splitlines())


def start_job(node):
    agents = [node(is_host=True), node(is_host=False)]
    wait_until(lambda: all("runs" in one.out for one in agents), agents[0].describe, 30)
    return agents


@OTHER_RELEASES
def test_a_running_job_refuses_a_node_and_goes_on(node, names_both, loopback_port, tmp_path, release, changes):
    agents = start_job(node)
    answer = answer_to(recorded("hello", changes), loopback_port)
    assert answer["type"] == "refused" and names_both(answer["reason"], release), answer
    assert isinstance(answer["job_id"], str), "an agent of 0.6.0 needs this key to read the refusal"
    answer_to(recorded("hello_of_member", changes), loopback_port)
    (tmp_path / "go").touch()
    assert [one.expect(0).out for one in agents] == ["runs\n"] * 2
    assert names_both(agents[0].err, release), agents[0].describe()


@OTHER_RELEASES
def test_a_refused_node_exits_with_both_releases(node, names_both, loopback_port, release, changes):
    newcomer = node(is_host=False)
    refuse_until(lambda: not newcomer.running, loopback_port, changes)
    assert names_both(newcomer.expect(2).err, release), newcomer.describe()
    no_trace(newcomer)


@OTHER_RELEASES
def test_a_job_outlives_a_refusal_at_its_endpoint(node, names_both, loopback_port, tmp_path, release, changes):
    host, member = start_job(node)
    host.signal(signal.SIGKILL)
    host.wait()
    refuse_until(lambda: names_both(member.err, release), loopback_port, changes)
    (tmp_path / "go").touch()
    node(is_host=True).expect(0, 60)
    assert member.expect(0).out == "runs\n" * 2


@OTHER_RELEASES
def test_a_restarted_host_gives_way_to_the_running_job(node, names_both, loopback_port, release, changes):
    host = node(is_host=True)
    answer = answer_to(recorded("hello_of_member", changes), loopback_port)
    if changes:
        assert answer["type"] == "refused"
    else:
        assert answer is None, "an agent of 0.6.0 would exit at a refusal"
    assert names_both(host.expect(2, 30).err, release), host.describe()
