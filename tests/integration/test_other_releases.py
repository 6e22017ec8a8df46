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
OTHER_RELEASE = "0.6.0"
# An agent of 0.6.0 that has no token answers every handshake with this byte.
UNKNOWN_HANDSHAKE = b"-"


def recorded(name):
    text = Path(ROOT, "tests/data/agents_0.6.0", name + ".json").read_bytes().strip()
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


def refuse_until(condition, port):
    """Answers every handshake at the port as 0.6.0 does, until the condition holds."""
    def serve_one():
        try:
            connection, _ = server.accept()
        except TimeoutError:
            return condition()
        with connection:
            if connection.recv(65536):
                connection.sendall(UNKNOWN_HANDSHAKE)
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
    """names_both(text) tells whether one line of the text names the other release and this one."""
    own = run([ddlaunch, "--version"]).expect(0).out.split()[1]
    return lambda text: any(OTHER_RELEASE in line and own in line for line in text.splitlines())


def start_job(node):
    agents = [node(is_host=True), node(is_host=False)]
    wait_until(lambda: all("runs" in one.out for one in agents), agents[0].describe, 30)
    return agents


def test_a_running_job_refuses_a_node_and_goes_on(node, names_both, loopback_port, tmp_path):
    agents = start_job(node)
    answer = answer_to(recorded("hello"), loopback_port)
    assert answer["type"] == "refused" and names_both(answer["reason"]), answer
    assert isinstance(answer["job_id"], str), "an agent of 0.6.0 needs this key to read the refusal"
    answer_to(recorded("hello_of_member"), loopback_port)
    (tmp_path / "go").touch()
    assert [one.expect(0).out for one in agents] == ["runs\n"] * 2
    assert "another release" in agents[0].err, agents[0].describe()


def test_a_refused_node_exits_with_both_releases(node, names_both, loopback_port):
    newcomer = node(is_host=False)
    refuse_until(lambda: not newcomer.running, loopback_port)
    assert names_both(newcomer.expect(2).err), newcomer.describe()
    no_trace(newcomer)


def test_a_job_outlives_a_refusal_at_its_endpoint(node, names_both, loopback_port, tmp_path):
    host, member = start_job(node)
    host.signal(signal.SIGKILL)
    host.wait()
    refuse_until(lambda: names_both(member.err), loopback_port)
    (tmp_path / "go").touch()
    node(is_host=True).expect(0, 60)
    assert member.expect(0).out == "runs\n" * 2


def test_a_node_that_proves_no_key_cannot_end_a_waiting_host(node, loopback_port, tmp_path):
    host = node(is_host=True)
    assert answer_to(recorded("hello_of_member"), loopback_port) is None, "an agent of 0.6.0 would exit at a refusal"
    host.wait_for_text("another release")
    (tmp_path / "go").touch()
    node(is_host=False).expect(0)
    host.expect(0)
