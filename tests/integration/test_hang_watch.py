"""Jobs that report no steps and hang or pause, with the product's real limits.

A verdict takes a minute and a half, in which a job hardly uses a core. So each test starts many jobs side by side."""
import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import threading
import time

import pytest
from harness.fixtures import PYTHON, WORKERS, program, python_package
from harness.fuse import Mount
from harness.launching import agent, launch_on
from harness.native import marked_line
from harness.simulated_gpu import on_nccl
from harness.waiting import wait_until

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

SOURCE = "hang_or_pause.py"
AUTO = "--hang-timeout=auto"
HUNG = 128 + signal.SIGABRT
WARNING = r"warning: .* hung for (\d+) s: (.*)"


def warning_of(job):
    """The text of the first warning, which must have come in time by the job's own clock. The test may be late."""
    found = wait_until(lambda: re.search(WARNING, job.err), job.describe, 150, 0.5)
    assert 60 <= int(found[1]) < 85, job.describe()
    return found[2]


def seconds_left(job):
    return int(re.search(r"round in (\d+) s", warning_of(job))[1])


def assert_runs_on(job, warnings):
    assert job.running and "stopping round" not in job.err, job.describe()
    assert len(re.findall(WARNING, job.err)) >= 1 if warnings else "warning" not in job.err, job.describe()


def assert_ended_for_the_lock(job, rank):
    job.expect(HUNG, 150)
    idle_for = int(re.search(r"nothing has worked for (\d+) s", job.err)[1])
    assert 90 <= idle_for < 115, job.describe()
    assert f"first failure: rank {rank} on" in job.err, job.describe()


@pytest.fixture
def slow_server(loopback_port):
    """Sends 100 kB/s to its one client. Its port is below the ephemeral ones, as a real server's is."""
    def serve():
        with contextlib.suppress(OSError), listener.accept()[0] as client:
            while True:
                client.sendall(bytes(10_000))
                time.sleep(0.1)

    with socket.create_server(("127.0.0.1", loopback_port)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield loopback_port


@pytest.fixture
def outsiders(mark):
    """The variables that name a peer and a semaphore outside the job. The peer's port is an ephemeral one."""
    with socket.create_server(("127.0.0.1", 0)) as peer:
        yield {"PEER_PORT": str(peer.getsockname()[1]), "SEMAPHORE": f"/{mark}"}
    pathlib.Path(f"/dev/shm/sem.{mark}").unlink(missing_ok=True)


@pytest.fixture
def start(run, ddlaunch, tmp_path, mark, slow_server, outsiders):
    (tmp_path / "gpus").write_text("GPU-0 0:1:0 A100\n")

    def job(kind, *flags, barriers=1):
        env = {"PYTHONPATH": python_package(), "SERVER_PORT": str(slow_server), "BARRIERS": str(barriers),
               **outsiders}
        if kind.endswith("_gpu"):
            env |= {"LD_LIBRARY_PATH": os.environ["STAND_IN_NVML_DIR"], "STAND_IN_NVML": str(tmp_path / "gpus"),
                    "STAND_IN_PROCESS_FILE": str(tmp_path / kind)}
        return run(agent(ddlaunch, ["--no-python", PYTHON, WORKERS / SOURCE, kind], *flags), env=env)

    return job


def test_hangs_are_named_and_ended_and_pauses_are_spared(start, run, ddlaunch, mark):
    probe = program("STRICT_CALLS_PROBE_BIN", "build/tests/integration/strict_calls_probe")
    strict = {work: run(agent(ddlaunch, [probe, work], AUTO, workers_here=1)) for work in ("sleeps", "computes")}
    working = [start(kind, AUTO) for kind in ("tokenise", "download", "working_gpu", "debug")]
    open_waits = [start(kind, AUTO) for kind in ("await_server", "busy_gpu", "blind_gpu")]
    open_waits.append(start("monitored", AUTO, barriers=10))
    by_default, printing = start("deadlock", f"--rdzv-id={mark}"), start("deadlock", "--hang-timeout=1h")
    ended = [start("deadlock", f"{AUTO},1h"), start("idle_gpu", AUTO), start("many_children", AUTO),
             start("between_processes", AUTO), start("fail", AUTO)]
    reasons = {"named_semaphore": "semaphore", "orphan_at_lock": "semaphore", "orphan_at_pipe": "pipe",
               "signal": "SIGUSR2", "outside_peer": "connected"}
    unproven = {kind: start(kind, AUTO) for kind in reasons}

    place = f"rank 1 is in deadlock ({SOURCE}:{marked_line(SOURCE, 'deadlock')})"
    assert warning_of(by_default).count(f" wait for rank 1; {place}; nothing outside the job") == 1
    status = json.loads(run([ddlaunch, "status", "--json", mark]).expect(0).out)
    assert (status["diagnosis"]["pace"], status["diagnosis"]["ranks"]) == ("hung", [1])
    assert SOURCE not in json.dumps([status["history"], status["nodes"]]), "only a request for stacks gets places"
    assert warning_of(printing).endswith("use --hang-timeout=auto,3600s")
    assert "rank 1 waits for a socket" in warning_of(open_waits[0])
    assert 1700 < seconds_left(open_waits[0]) <= 1800, "One collective is no step."
    assert 200 < seconds_left(open_waits[-1]) <= 240
    assert "await_data" in warning_of(strict["sleeps"])
    for kind, job in unproven.items():
        assert reasons[kind] in warning_of(job).partition("because")[2], job.describe()
    assert "ValueError: shard 17" in warning_of(ended[-1])
    for job in ended:
        assert_ended_for_the_lock(job, 1)
    for job in [by_default, printing, *open_waits, *unproven.values(), strict["sleeps"]]:
        assert_runs_on(job, warnings=True)
    for job in [*working, strict["computes"]]:
        assert_runs_on(job, warnings=False)
    assert "rank 1 is in a debugger" in working[-1].err

    pid = int(strict["computes"].out.split()[1])  # The probe does notice a stop.
    os.kill(pid, signal.SIGSTOP)
    time.sleep(0.5)
    os.kill(pid, signal.SIGCONT)
    strict["computes"].expect(3)


@pytest.mark.parametrize("kind", ["copies", "reads"])
def test_sampling_cuts_no_transfer_short(kind, run, ddlaunch, mark):
    probe = program("STRICT_CALLS_PROBE_BIN", "build/tests/integration/strict_calls_probe")
    job = run(agent(ddlaunch, [probe, kind], f"--rdzv-id={mark}", workers_here=1))
    job.wait_for_text("pid", 30, stream="out")
    for flag in ("--stacks", "--sample=2"):
        run([ddlaunch, "status", flag, mark]).expect(0)
    assert job.running and job.err.count("whole") == 0, job.describe()


@pytest.mark.tier("release")
@pytest.mark.alone  # the verdict must be ready within the sample's three seconds
def test_sampling_does_not_make_a_rank_that_sticks_in_open_seem_to_work(run, ddlaunch, mark, tmp_path):
    os.mkfifo(tmp_path / "fifo")
    (tmp_path / "stuck.py").write_text("print('opening', flush=True)\nopen('fifo')\n")
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "stuck.py"], f"--rdzv-id={mark}", workers_here=1))
    job.wait_for_text("opening", 30, stream="out")
    status = json.loads(run([ddlaunch, "status", "--sample=3", "--json", mark]).expect(0).out)
    assert status["diagnosis"]["pace"] == "hung", status


class SlowMount(Mount):
    def holds(self, *_):
        time.sleep(0.03)
        return False


def serve_ras(listener, pid):
    """Answers with a count that rises, behind 3 MB of other lines."""
    with contextlib.suppress(OSError):
        for count in itertools.count():
            with listener.accept()[0] as client:
                client.recv(100)
                client.sendall(b"OK\n")
                client.recv(100)
                rank = {"host": "h0", "pid": pid, "collective_counts": {"AllReduce": count}}
                answer = {"other": ["x" * 300] * 10_000, "hash": "1", "rank": rank}
                client.sendall(json.dumps(answer, indent=2).encode())


@pytest.mark.tier("release")
def test_a_slow_scan_and_the_end_of_a_long_answer_of_ras_show_work(run, ddlaunch, tmp_path):
    with SlowMount(tmp_path / "slow") as mount, socket.create_server(("127.0.0.1", 0)) as listener:
        env = {"PYTHONPATH": python_package(), "SLOW_FOLDER": str(mount.path),
               "NCCL_RAS_ADDR": f"127.0.0.1:{listener.getsockname()[1]}"}
        scan, nccl, control = (
            run(agent(ddlaunch, ["--no-python", PYTHON, WORKERS / SOURCE, kind], workers_here=1), env=env)
            for kind in ("scan", "nccl", "deadlock"))
        pid = int(wait_until(lambda: re.search(r"pid (\d+)\n", nccl.out), nccl.describe)[1])
        threading.Thread(target=serve_ras, args=(listener, pid), daemon=True).start()
        wait_until(lambda: len(re.findall(WARNING, control.err)) > 1, control.describe, 200, 0.5)
        assert_runs_on(scan, warnings=False)
        assert_runs_on(nccl, warnings=False)


@pytest.mark.tier("release")
def test_the_node_that_works_becomes_the_witness(cluster, ddlaunch):
    """The coordinator's own ranks are idle throughout, so only h1 can tell when the work has stopped."""
    command = ["--no-python", PYTHON, WORKERS / SOURCE, "tokenise_then_deadlock"]
    agents = launch_on(cluster(2), ddlaunch, command, AUTO, env={"PYTHONPATH": python_package()})
    agents[1].wait_for_text("deadlock", 150, stream="out")
    for job in agents:
        assert_runs_on(job, warnings=False)
    for job in agents:
        assert " wait for rank 3" in warning_of(job)
        assert_ended_for_the_lock(job, 3)


@pytest.mark.tier("release")
@on_nccl("installed", "newest", full=())
def test_nccl_tells_a_silent_training_from_a_hang(cluster, ddlaunch, gpus, tmp_path):
    """Each job has a host of its own, and so its own RAS service."""
    jobs = {}
    for host, fault in zip(cluster(2), ("none", "stuck"), strict=True):
        (tmp_path / f"in_{fault}").mkdir()
        command = ["--no-python", "env", "-C", tmp_path / f"in_{fault}",
                   gpus.program("tests/integration/plain_nccl_probe"), "main"]
        jobs[fault] = host.run(agent(ddlaunch, command, AUTO, workers_here=3), env=gpus.environment(exchange=True))
    jobs["stuck"].wait_for_text("step 1\n", 60, stream="out")
    (tmp_path / "in_stuck/stuck").touch()
    assert " wait for rank 2; rank 2 is in load_batch" in warning_of(jobs["stuck"])
    assert_runs_on(jobs["none"], warnings=False)
