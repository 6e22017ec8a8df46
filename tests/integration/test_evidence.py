"""What the first cause is told by: the beginning of a death, the times of writes, and the stacks of all threads."""
import json
import os
import time

import pytest
from harness.fixtures import need
from harness.fuse import SlowDevice
from harness.launching import agent
from harness.waiting import TIME_SCALE, wait_until

PYTHON = "/usr/bin/python3"
PRELUDE = """
import os, signal, sys, threading, time
rank = int(os.environ["RANK"])
def touch(name): open(name, "w").close()
def until(name):
    while not os.path.exists(name): time.sleep(0.02)
"""
TIMED_OUT = "raise RuntimeError('Timed out waiting 2000ms for recv operation to complete')"


@pytest.fixture
def start(run, ddlaunch, tmp_path):
    def job(code, *flags, prefix=(), workers=2):
        (tmp_path / "train.py").write_text(PRELUDE + code)
        return run([*prefix, *agent(ddlaunch, ["train.py"], f"--python={PYTHON}", "--result-file=result.json", *flags,
                                    workers_here=workers)])

    return job


def first_cause(folder):
    return json.loads((folder / "result.json").read_text())["deaths"][0]


@pytest.mark.parametrize("death, status", [("os.kill(os.getpid(), 9)", 137), ("os._exit(3)", 3)])
def test_a_death_dates_from_its_beginning(start, tmp_path, death, status):
    with SlowDevice(tmp_path / "devices") as slow:
        job = start(f"""
if rank == 1:
    os.open("devices/gpu", os.O_RDONLY); {death}
until("go"); raise RuntimeError("CUDA error: unspecified launch failure")""")
        wait_until(lambda: slow.closing, "rank 1 dies", 30)
        time.sleep(1)
        (tmp_path / "go").touch()
        job.wait_for_text("stopping round", 30)
        slow.release()
        job.expect(status)
    assert first_cause(tmp_path)["rank"] == 1


def test_a_slow_death_behind_a_script_is_the_cause(run, ddlaunch, tmp_path):
    script = """
[ $RANK = 0 ] || { /usr/bin/python3 -c 'import os; os.open("devices/gpu", 0); os.kill(os.getpid(), 9)'; exit; }
until [ -e go ]; do sleep 0.05; done; exit 4"""
    with SlowDevice(tmp_path / "devices") as slow:
        job = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], "--result-file=result.json"))
        wait_until(lambda: slow.closing, "rank 1 dies", 30)
        time.sleep(1)
        (tmp_path / "go").touch()
        job.wait_for_text("stopping round", 30)
        time.sleep(0.2)
        slow.release()
        job.expect(137)
    assert first_cause(tmp_path)["rank"] == 1


@pytest.mark.parametrize("file", ["/proc/self/fd/2", "error_file"])
def test_no_date_comes_from_a_files_time(start, tmp_path, file):
    """The victim's file looks five seconds older than it is."""
    job = start(f"""
import atexit
path = os.environ["TORCHELASTIC_ERROR_FILE"] if {file == "error_file"} else "{file}"
def fail(text):
    if {file == "error_file"}:
        with open(path, "w") as file: file.write('{{"message": "%s"}}' % text)
    raise ValueError(text)
time.sleep(0.3)
if rank == 1:
    atexit.register(lambda: (touch("failed"), time.sleep(60))); fail("the cause")
until("failed"); time.sleep(0.3)
atexit.register(lambda: os.utime(path, (time.time() - 5, time.time() - 5))); fail("its result")""",
                "--redirects=3", "--log-dir=logs")
    job.expect(1)
    assert first_cause(tmp_path)["rank"] == 1


def test_a_refused_connection_of_the_programs_own_is_the_cause(start, tmp_path):
    job = start("""
import socket
if rank == 0:
    time.sleep(0.5); unused = socket.socket(); unused.bind(("127.0.0.1", 0))
    socket.create_connection(unused.getsockname())
""")
    job.expect(1)
    assert first_cause(tmp_path)["rank"] == 0 and "too early" not in job.err


def test_a_rank_that_tidies_up_after_leaving_its_group_is_named_but_not_counted(start, tmp_path):
    job = start("""
def upload_logs(): touch("left"); time.sleep(60)
if rank == 1: upload_logs()
until("left"); raise RuntimeError("Connection closed by peer [127.0.0.1]:7")""")
    job.expect(1)
    first = first_cause(tmp_path)
    assert (first["rank"], first["undecided"]) == (1, True) and "upload_logs" in first["message"]
    assert "no node is blamed" in job.err


def test_the_thread_that_trains_is_shown_and_not_the_one_that_joins_it(start, tmp_path):
    job = start(f"""
def load_batch(): touch("stuck"); time.sleep(60)
if rank == 1:
    trainer = threading.Thread(target=load_batch); trainer.start(); trainer.join()
until("stuck"); time.sleep(0.1); {TIMED_OUT}""")
    job.expect(1)
    first = first_cause(tmp_path)
    assert (first["rank"], first["undecided"]) == (1, False) and first["message"].startswith("load_batch")


def test_a_worker_whose_memory_is_locked_holds_up_nothing(start, run, ddlaunch, tmp_path):
    """A pipe over each file of /proc that takes the lock blocks whoever opens it."""
    need("unshare")
    if os.geteuid() != 0:
        pytest.skip("mounts need root")
    os.mkfifo(tmp_path / "locked")
    job = start("""
import subprocess
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    for name in ["mem", "maps", "environ", "cmdline"] if rank == 1 else []:
        subprocess.run(["mount", "--bind", "locked", f"/proc/{os.getpid()}/{name}"], check=True)
    touch(f"up{rank}")
    while not os.path.exists("silence"): print("step", flush=True); time.sleep(0.1)
    time.sleep(60)""", "--max-restarts=1", f"--hang-timeout={2 * TIME_SCALE:g}", "--rdzv-id=locked-job",
                prefix=["unshare", "-m"])
    wait_until(lambda: len([*tmp_path.glob("up?")]) == 2, "both workers run", 30)
    status = run([ddlaunch, "status", "--stacks", "locked-job"]).expect(0)
    assert "its memory is locked" in status.out and "train.py" in status.out
    (tmp_path / "silence").touch()
    job.expect(0)
