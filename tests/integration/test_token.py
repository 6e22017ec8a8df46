"""Tokens that the user gives: how they are read, and that nobody is shown them. test_joining.py has the others."""
import os
import signal

import pytest
from harness import messages
from harness.elastic import now
from harness.launching import agent, no_trace
from harness.procfs import marked
from harness.waiting import stays_true

TOKEN = "5a1e0c3f7b2d4968" * 2
OTHER = "another secret of the same length"
SHOW = ["--no-python", "/bin/sh", "-c", "echo token=$DDLAUNCH_TOKEN.; tr '\\0' '\\n' < /proc/$$/environ | grep -c TOKEN; exit 0"]

# As a store client does; status 0 if it is served, 3 if it is not.
COUNT_KEYS = ["/usr/bin/python3", "-c", """
import socket, sys, time
for _ in range(600):
    try:
        client = socket.create_connection(("h0", 29400), 20)
        break
    except ConnectionRefusedError:
        time.sleep(0.05)
client.sendall(bytes.fromhex("00cef7853c07"))
try:
    sys.exit(0 if client.recv(8) else 3)
except ConnectionResetError:
    sys.exit(3)
"""]


def node(ddlaunch, *flags, program=SHOW):
    return agent(ddlaunch, program, *flags, nodes=2, workers_here=1, endpoint="h0:29400")


@pytest.fixture
def token_file(tmp_path):
    path = tmp_path / "token"
    path.write_text(TOKEN + "\n")
    path.chmod(0o600)
    return path


def test_by_variable_and_by_file(cluster, ddlaunch, token_file, tmp_path):
    hosts = cluster(2)
    events = [tmp_path / f"events{index}" for index in range(2)]
    first = hosts[0].run(node(ddlaunch, f"--events={events[0]}"), env={"DDLAUNCH_TOKEN": TOKEN})
    second = hosts[1].run(node(ddlaunch, f"--token-file={token_file}", f"--events={events[1]}"))
    for process in (first, second):
        process.expect(0, 30)
        assert process.out == "token=.\n0\n", process.describe()
        assert TOKEN not in process.err
    assert all(TOKEN not in path.read_text() for path in events)


@pytest.mark.parametrize("saved, token, has_mark", [
    (f"{TOKEN}\r\n".encode("utf-8-sig"), TOKEN, True),
    (f"{TOKEN}\r\n".encode("utf-16"), TOKEN, True),
    (bytes(range(128, 160)), os.fsdecode(bytes(range(128, 160))), False),
], ids=["UTF-8 with a mark", "UTF-16", "bytes that are not UTF-8"])
def test_a_token_file_is_read_as_other_files_are(cluster, ddlaunch, token_file, saved, token, has_mark):
    token_file.write_bytes(saved)
    hosts = cluster(2)
    by_variable = hosts[0].run(node(ddlaunch), env={"DDLAUNCH_TOKEN": token})
    by_file = hosts[1].run(node(ddlaunch, f"--token-file={token_file}"))
    assert ("byte order mark" in by_file.expect(0, 30).err) == has_mark
    by_variable.expect(0, 30)


@pytest.mark.parametrize("saved, cause", [
    (TOKEN.encode("utf-16-le"), "zero byte"),
    (TOKEN.encode() + b"\0\xff", "zero byte"),
    (TOKEN.encode("utf-16")[:-1], "broken character"),
], ids=["UTF-16 without a mark", "binary", "cut"])
def test_a_token_file_that_is_no_text_is_refused(run, ddlaunch, token_file, saved, cause):
    token_file.write_bytes(saved)
    refused = run(agent(ddlaunch, SHOW, f"--token-file={token_file}")).expect(2)
    assert f"{token_file}:1: " in refused.err and cause in refused.err and TOKEN[:8] not in refused.err


def test_a_missing_converter_is_named(run, ddlaunch, token_file, tmp_path, environment):
    token_file.write_bytes(TOKEN.encode("utf-16"))
    # glibc prefers this list of modules to its own, and the module that the list names does not exist.
    (tmp_path / "gconv-modules").write_text("module UTF-16LE// INTERNAL missing 1\n")
    refused = run(agent(ddlaunch, SHOW, f"--token-file={token_file}"),
                  env={**environment, "GCONV_PATH": str(tmp_path)}).expect(2)
    assert f"{token_file} is in UTF-16LE" in refused.err and "no converter" in refused.err


@pytest.mark.parametrize("ours, theirs", [(TOKEN, OTHER), (TOKEN, None), (None, TOKEN)],
                         ids=["another", "none", "too many"])
def test_wrong_one_is_refused_at_both_ends(cluster, ddlaunch, ours, theirs):
    hosts = cluster(2)
    env = {"DDLAUNCH_TOKEN": ours} if ours else {}
    first = hosts[0].run(node(ddlaunch), env=env)
    stranger = hosts[1].run(node(ddlaunch), env={"DDLAUNCH_TOKEN": theirs} if theirs else {})
    stranger.expect(2, 30)
    assert ("DDLAUNCH_TOKEN of h0" if ours else "ddlaunch/token from h0") in stranger.err, stranger.describe()
    assert stranger.out == ""
    first.wait_for_text(messages.LACKS_TOKEN)
    assert first.err.count(messages.LACKS_TOKEN) == 1, first.describe()
    stays_true(lambda: first.running, "the job is untouched", 0.2)
    friend = hosts[1].run(node(ddlaunch), env=env)
    for process in (first, friend):
        process.expect(0, 30)
    for process in (first, stranger, friend):
        no_trace(process)
        assert TOKEN not in process.err and OTHER not in process.err


@pytest.mark.alone
def test_takeover_and_return(job, token_file):
    """Votes, the new coordinator's sessions and its word to the old endpoint all need the token."""
    running = job(3, "2:3", f"--token-file={token_file}")
    first, _ = running.wait_for_round(3)
    fault = now()
    running.agents[0].signal(signal.SIGKILL)
    running.recovers("killed h0, with a token", fault, 2, first, 1.0)
    second, _ = running.wait_for_round(2, first)
    running.start(0)
    running.wait_for_round(3, second)


def test_store_clients_need_an_address(cluster, ddlaunch):
    """They cannot prove anything, so a bare store at the rendezvous port is no way around the token."""
    hosts = cluster(2)
    first = hosts[0].run(node(ddlaunch), env={"DDLAUNCH_TOKEN": TOKEN})
    hosts[0].run(COUNT_KEYS).expect(0, 30)
    hosts[1].run(COUNT_KEYS).expect(3, 30)
    first.wait_for_text("--store-allow=")


def test_missing_library_is_one_line(cluster, ddlaunch, mark, tmp_path):
    for name in ("libssl.so.3", "libssl.so.1.1"):
        (tmp_path / name).touch()
    done = cluster(1)[0].run(node(ddlaunch), env={"LD_LIBRARY_PATH": str(tmp_path)})
    done.expect(2, 20)
    assert len(done.err.splitlines()) == 1 and "libssl3" in done.err, done.describe()
    assert marked(mark) == []


@pytest.mark.release_only
def test_a_job_of_one_node_loads_no_library_and_makes_no_token(run, ddlaunch, tmp_path):
    worker = ["--no-python", "/bin/sh", "-c", "cat /proc/$PPID/maps"]
    done = run(agent(ddlaunch, worker, workers_here=1), env={"XDG_CONFIG_HOME": str(tmp_path / "config")}).expect(0)
    assert "ddlaunch" in done.out and "libcrypto" not in done.out
    assert not (tmp_path / "config").exists()
