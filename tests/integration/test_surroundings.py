"""A job's surroundings change: temporary files, the working directory, the launcher's own file, its input."""
import os
import shlex
import shutil

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.preloading import preloaded

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

START = """
import glob, os, shutil, signal, socket, subprocess, sys, time
first_round = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
agent_socket, error_file = os.environ["DDLAUNCH_AGENT_SOCKET"], os.environ["TORCHELASTIC_ERROR_FILE"]
def wait_for(path):
    while not os.path.exists(path):
        time.sleep(0.01)
def remove_at_once(folder):  # an agent that made something again halfway would let the removal fail
    os.kill(os.getppid(), signal.SIGSTOP)
    try:
        shutil.rmtree(folder)
    finally:
        os.kill(os.getppid(), signal.SIGCONT)
def fail_in_error_file(text):
    with open(error_file, "w") as file:
        file.write('{"message": "%s"}' % text)
    sys.exit(3)
"""
HANGS = "import ddlaunch; ddlaunch.expect_heartbeats(0.3); ddlaunch.heartbeat(); time.sleep(600)\n"
HUNG = 134
RESTARTS = ("--max-restarts=1", "--restart-backoff=0")


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    """launch(text, flags…): one Python worker, with tmp/ as its TMPDIR unless that is given."""
    (tmp_path / "tmp").mkdir()

    def start(text, *flags, launcher=ddlaunch, **variables):
        command = agent(launcher, ["--no-python", PYTHON, "-c", START + text], *flags, workers_here=1)
        return run(command, env={"PYTHONPATH": python_package(), "TMPDIR": str(tmp_path / "tmp"), **variables})

    return start


def test_a_hang_is_seen_in_the_round_after_the_socket_was_removed(launch):
    process = launch("if first_round: os.unlink(agent_socket); sys.exit(3)\n"
                     "socket.socket(socket.AF_UNIX).connect(agent_socket)  # by its path\n" + HANGS,
                     *RESTARTS).expect(HUNG)
    assert process.err.count(".sock was deleted while the job was running, and has been recreated") == 1


def test_the_socket_comes_back_in_the_running_round_each_time(launch, ddlaunch):
    process = launch(f"""
for _ in range(3):
    os.unlink(agent_socket)
    wait_for(agent_socket)
subprocess.run([{ddlaunch!r}, "status", os.environ["TORCHELASTIC_RUN_ID"]], check=True)
print(agent_socket)
""").expect(0)
    assert not os.path.exists(process.out.splitlines()[-1])


def test_the_library_needs_no_socket_file(launch):
    """A directory takes the socket's place while the agent is stopped."""
    process = launch("""
print(agent_socket, flush=True)
os.kill(os.getppid(), 19); os.unlink(agent_socket); os.mkdir(agent_socket); os.kill(os.getppid(), 18)
""" + HANGS)
    try:
        process.expect(HUNG)
    finally:
        os.rmdir(process.out.strip())


def test_a_worker_that_cannot_reach_its_agent_says_so_once(launch):
    process = launch("""
os.environ["DDLAUNCH_AGENT_SOCKET"] = os.path.abspath("gone")
import ddlaunch
ddlaunch.expect_heartbeats(5); ddlaunch.heartbeat(); ddlaunch.run_elastic(lambda round: None)
""").expect(0)
    assert process.err.count("cannot reach its agent at ") == 1
    assert "gone: No such file or directory; hang detection, in-process" in process.err


@pytest.mark.parametrize("temporary", ["", "tmp"], ids=["shm", "TMPDIR"])
@pytest.mark.parametrize("when", ["running", "next"])
def test_error_files_work_after_their_directory_was_removed(launch, tmp_path, temporary, when):
    process = launch(f"""
if first_round:
    remove_at_once(os.environ["TMPDIR"] or os.path.dirname(error_file))
    if {when == "next"}: sys.exit(4)
    wait_for(os.path.dirname(error_file))
print(os.path.dirname(error_file), flush=True)
fail_in_error_file("the real error")
""", *(RESTARTS if when == "next" else ()), TMPDIR=temporary and str(tmp_path / temporary)).expect(3)
    assert "the real error" in process.err
    assert not os.path.exists(process.out.strip())


@pytest.mark.alone
def test_default_logs_go_on_after_their_removal(launch, tmp_path):
    """An agent that watches its files leaves a removal a quarter of a second."""
    process = launch("""
print("before", flush=True)
wait_for(os.path.dirname(error_file) + "/stdout.log")
while not os.path.getsize(os.path.dirname(error_file) + "/stdout.log"):
    time.sleep(0.01)
wait_for(os.path.dirname(error_file) + "/../launcher.log")
while subprocess.run(f"grep -qs ^inotify /proc/{os.getppid()}/fdinfo/*", shell=True).returncode != 0:
    time.sleep(0.01)
subprocess.run("rm -r $TMPDIR/*", shell=True, check=True)
wait_for(os.path.dirname(error_file))
print("later", flush=True)
fail_in_error_file("the real error")
""", "--tee=3").expect(3)
    assert "the real error" in process.err
    assert [log.read_text() for log in (tmp_path / "tmp").rglob("stdout.log")] == ["later\n"]


def test_a_named_log_directory_stays_removed(launch, tmp_path):
    launch("""
for log in ("generation_1/*/0/stdout.log", "generation_1/*/0/stderr.log", "generation_1/*/launcher.log"):
    while not glob.glob("logs/*/" + log):
        time.sleep(0.01)
shutil.rmtree("logs"); os.unlink(agent_socket); wait_for(agent_socket); time.sleep(0.5)
""", "--redirects=3", "--log-dir=logs").expect(0)
    assert not (tmp_path / "logs").exists()


def test_state_in_memory_outlives_the_files(launch):
    launch("""
import ddlaunch
snapshots = ddlaunch.Snapshots("saved")
loaded = snapshots.resume()
if first_round:
    os.unlink(agent_socket); remove_at_once(os.environ["TMPDIR"])
    snapshots.take(7, b"state")
    assert snapshots.wait()
    sys.exit(3)
assert (loaded.step, loaded.from_memory) == (7, True)
""", *RESTARTS).expect(0)


def test_the_launcher_may_be_deleted(launch, ddlaunch, tmp_path):
    copy = shutil.copy(ddlaunch, tmp_path / "ddlaunch")
    process = launch("if first_round: os.unlink('ddlaunch'); sys.exit(3)\nprint('second')", *RESTARTS, launcher=copy)
    assert process.expect(0).out == "second\n"


@pytest.fixture
def preloading(run, ddlaunch, tmp_path):
    """preloading(text of torch, text of the script): a preloaded job in work/ that fails once."""
    for folder in ("work", "lib", "tmp"):
        (tmp_path / folder).mkdir()

    def start(torch, text):
        (tmp_path / "lib/torch.py").write_text(torch)
        (tmp_path / "train.py").write_text("import torch\n" + START + text)
        command = agent(ddlaunch, [tmp_path / "train.py"], *RESTARTS, "--preload=torch", f"--events={tmp_path}/events",
                        workers_here=1)
        variables = {"PYTHON_EXEC": PYTHON, "PYTHONPATH": str(tmp_path / "lib"), "TMPDIR": str(tmp_path / "tmp")}
        process = run(command, env=variables, cwd=tmp_path / "work").expect(0)
        assert preloaded(tmp_path / "events") == [1, 0]
        return process

    return start


def test_the_next_round_starts_in_a_replaced_working_directory(preloading):
    process = preloading("", """
if first_round:
    here = os.getcwd()
    os.rmdir(here); os.mkdir(here); open(here + "/new", "w").close()
    sys.exit(3)
print(os.listdir())
""")
    assert process.out == "['new']\n" and "work was replaced; workers start in the new one" in process.err


def test_a_removed_working_directory_is_named(preloading):
    assert "work was removed" in preloading("", "if first_round: os.rmdir(os.getcwd()); sys.exit(3)").err


def test_no_fork_inherits_a_temporary_directory_that_is_gone(preloading):
    preloading("import tempfile\ncache = tempfile.TemporaryDirectory()", """
assert os.path.isdir(torch.cache.name)
if first_round: os.rmdir(torch.cache.name); sys.exit(3)
""")


@pytest.mark.parametrize(("feed", "workers", "flags", "lines"), [
    ("echo y |", 1, (), ["0:y"]),
    ("<answer", 1, (), ["0:y"]),
    ("yes |", 2, (), ["0:y", "1:y"]),
    ("yes |", 2, ("--stdin=1",), ["0:", "1:y"]),
    ("yes |", 1, ("--stdin=none",), ["0:"]),
])
def test_workers_read_redirected_input(run, ddlaunch, tmp_path, feed, workers, flags, lines):
    (tmp_path / "answer").write_text("y\n")
    reads = ["--no-python", "/bin/sh", "-c", "echo $RANK:$(head -c2)"]
    process = run(["/bin/sh", "-c", f"{feed} {shlex.join(agent(ddlaunch, reads, *flags, workers_here=workers))}"])
    assert sorted(process.expect(0).out.split()) == lines
