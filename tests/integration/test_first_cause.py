"""Who is blamed when a failure spreads, and what a restart is explained by."""
import json
import sys

from harness.launching import agent, launch_on
from harness.waiting import TIME_SCALE

SURVIVE = """
while [ ! -e closed ]; do sleep 0.02; done
echo "RuntimeError: Connection closed by peer [127.0.0.1]:37559" >&2
exit 1
"""


def worker(culprit):
    """Rank 1 fails in its own way; the others lose their connection to it, and are gone first."""
    return ["--no-python", "/bin/sh", "-c", f'if [ "$RANK" = 1 ]; then\n{culprit}\nfi\n{SURVIVE}']


def deaths(result):
    return json.loads(result.read_text())["deaths"]


def test_the_culprit_of_another_node_is_first_though_it_ends_last(cluster, ddlaunch, tmp_path):
    script = worker('echo "KeyError: lr" >&2; : > closed; exec sleep 60')
    result = tmp_path / "result"
    for process in launch_on(cluster(2), ddlaunch, script, f"--result-file={result}", workers_per_host=[1, 1]):
        process.expect(1, 30)
        assert "first failure: rank 1 on" in process.err and "KeyError: lr" in process.err, process.describe()
    assert [(death["rank"], death["told_to_end"]) for death in deaths(result)] == [(1, True), (0, False)]


def test_a_culprit_that_is_told_to_end_keeps_its_exit_code(run, ddlaunch, tmp_path):
    script = worker("trap '' TERM; echo 'ValueError: bad' >&2; : > closed; sleep 0.5; exit 42")
    run(agent(ddlaunch, script)).expect(42, 30)


LOGS_ON = 'printf "Traceback (most recent call last):\\n  f()\\nOSError: no cache\\nINFO: closing files\\n" >&2'


def test_what_a_rank_may_have_caught_counts_against_no_node(run, ddlaunch):
    script = worker(f"{LOGS_ON}; sleep {1 + TIME_SCALE:g}; : > closed; exec sleep 60")
    process = run(agent(ddlaunch, script)).expect(1, 30)
    report = process.err.partition("first failure: ")[2]
    assert "no node is blamed" in report, process.describe()
    assert "exit code 1: rank 0 on " in report


def test_a_culprit_that_is_stopped_in_a_long_and_noisy_clean_up_is_named(run, ddlaunch):
    script = worker(f"{LOGS_ON}; seq -f 'closed file %090g' 12000 >&2; : > closed; exec sleep 60")
    report = run(agent(ddlaunch, script)).expect(1, 30).err.partition("first failure: ")[2]
    assert report.startswith("rank 1") and "OSError: no cache" in report, report


def test_a_restart_is_explained(run, ddlaunch, tmp_path):
    script = ["--no-python", "/bin/sh", "-c",
              '[ "$TORCHELASTIC_RESTART_COUNT" = 0 ] || exit 0; echo "OSError: no shard 17" >&2; exit 3']
    process = run(agent(ddlaunch, script, "--max-restarts=1", workers_here=1)).expect(0, 30)
    assert "exited with code 3: OSError: no shard 17; restart 1 of 1" in process.err, process.describe()


PYTHON = """
import os, select, sys, threading
def load_shard():
    threading.Event().wait()
def all_reduce(timeout):
    select.select([os.pipe()[0]], [], [], timeout)
rank = int(os.environ["RANK"])
os.mkdir(f"started{rank}")
while rank == 0 and not all(os.path.exists(f"started{other}") for other in range(int(os.environ["WORLD_SIZE"]))):
    threading.Event().wait(0.01)
if rank == 2 or "HANGS" in os.environ:
    load_shard()
all_reduce(1 if rank == 0 else 1000)
sys.exit("RuntimeError: Timed out waiting 1000ms for recv operation to complete")
"""


def python(tmp_path, **variables):
    """Writes the program; returns an environment in which no tool is found."""
    (tmp_path / "train.py").write_text(PYTHON)
    return {"PATH": str(tmp_path), "PYTHON_EXEC": sys.executable, **variables}


def test_the_rank_that_never_came_is_blamed_for_a_timeout(run, ddlaunch, tmp_path):
    result = tmp_path / "result"
    process = run(agent(ddlaunch, [str(tmp_path / "train.py")], f"--result-file={result}", workers_here=4),
                  env=python(tmp_path)).expect(1, 30)
    assert "first failure: rank 2 on" in process.err and "load_shard (train.py:4)" in process.err, process.describe()
    assert [death["rank"] for death in deaths(result)] == [2, 0]


def test_a_python_stack_needs_no_tool(run, ddlaunch, tmp_path):
    """Python's start counts as silence."""
    process = run(agent(ddlaunch, [str(tmp_path / "train.py")], f"--hang-timeout={2 * TIME_SCALE:g}"),
                  env=python(tmp_path, HANGS="1")).expect(134, 30)
    assert "ranks 0-1 (Python stack):" in process.err, process.describe()
    assert process.err.rindex("line 12, in <module>") < process.err.rindex("line 4, in load_shard"), process.describe()


def test_a_full_disk_under_the_log_files_is_named(run, ddlaunch, tmp_path):
    """With --redirects the worker meets the full disk itself, and cannot write down what it died of."""
    disk = tmp_path / "logs"
    disk.mkdir()
    launch = agent(ddlaunch, ["--no-python", "/bin/cat", "/dev/zero"], "--redirects=3", f"--log-dir={disk}",
                   workers_here=1)
    mount = f'mount -t tmpfs -o size=1m none {disk} && exec "$@"'
    process = run(["unshare", "--map-root-user", "--mount", "/bin/sh", "-c", mount, "sh", *launch]).expect(1, 30)
    assert f"the disk with its log files is full ({disk})" in process.err, process.describe()
