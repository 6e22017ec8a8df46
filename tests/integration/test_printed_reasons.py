"""Every report of a failure quotes the reason, wherever the worker printed it."""
import json
import shlex
import sys

import pytest
from harness.launching import launch_on
from harness.waiting import TIME_SCALE

REASON = "the loss is not finite"
GIVES_UP = f"""
import os, sys, time
if int(os.environ["RANK"]) < int(os.environ["WORLD_SIZE"]) - 1:
    time.sleep(600)
print("FutureWarning: this call is deprecated", file=sys.stderr)
print("{REASON}")
print("\\r 30%|###   | 3/10 [00:01<00:02, 3.0it/s]", file=sys.stderr)
sys.exit(1)
"""
CLEANS_UP = f"""
import sys, traceback
stream = getattr(sys, sys.argv[1])
try:
    raise ValueError("{REASON}")
except ValueError:
    traceback.print_exc(file=stream)
for shard in range(3000):
    print("closing shard", shard, "of the training data", file=stream)
sys.exit(1)
"""
# Like srun, this gives the command a pipe for each stream.
SERVICE = shlex.join([sys.executable, "-c", ("import subprocess, sys; sys.stdout.buffer.write("
                      "subprocess.run(sys.argv[1:], capture_output=True, start_new_session=True).stderr)")])
TERMINAL = shlex.join([sys.executable, "-c", "import pty, sys; pty.spawn(sys.argv[1:])"])


def report_in(text):
    """Returns the lines that the report quotes. On a terminal, they are indented and have no prefix."""
    return "\n".join(line for line in text.splitlines() if line.startswith(("ddlaunch:  ", "    ")))


@pytest.mark.parametrize("line", [
    pytest.param('"$@" train.py 2>&1', id="one file"),
    pytest.param('"$@" train.py 2>&1 | cat', id="one pipe"),
    pytest.param('"$@" --tee=3 --log-dir=logs train.py', id="tee"),
    pytest.param('"$@" --redirects=3 --log-dir=logs train.py', id="redirects"),
    pytest.param(SERVICE + ' "$@" train.py', id="two pipes"),
    pytest.param(TERMINAL + ' "$@" train.py', id="terminal"),
])
def test_a_warning_and_a_progress_bar_hide_nothing(line, run, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(GIVES_UP)
    job = run(["sh", "-c", line, "-", ddlaunch, "--nproc-per-node=2", "--max-restarts=1", "--events=events",
               "--result-file=result"])
    job.wait()
    assert REASON in report_in(job.out + job.err), job.describe()
    death = json.loads((tmp_path / "result").read_text())["deaths"][0]
    assert REASON in "".join(death["stdout_tail"] + death["stderr_tail"])
    events = {event["event"]: event for event in map(json.loads, (tmp_path / "events").read_text().splitlines())}
    assert REASON in events["restart"]["text"]
    assert REASON in events["job_over"]["text"]


@pytest.mark.parametrize(("flags", "expected"), [(["--tee=3", "--log-dir=logs"], REASON), ([], "not captured")])
def test_another_node_quotes_the_reason_or_says_that_it_cannot(flags, expected, cluster, ddlaunch):
    for agent in launch_on(cluster(2), ddlaunch, [sys.executable, "-u", "-c", GIVES_UP], *flags):
        assert expected in report_in(agent.expect(1).err), agent.describe()


@pytest.mark.alone  # the launcher waits half a second for the search of a redirected log
@pytest.mark.parametrize("flag", ["--tee=3", "--redirects=3"])
@pytest.mark.parametrize("stream", ["stderr", "stdout"])
def test_later_lines_do_not_push_an_error_out(stream, flag, run, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(CLEANS_UP)
    job = run([ddlaunch, flag, "--log-dir=logs", "train.py", stream]).expect(1)
    assert f"ValueError: {REASON}" in report_in(job.err), job.describe()


LOGS_ONE_LINE = f"""
import logging, os, sys, time
if os.environ["RANK"] == "1":
    logging.error("training failed: {REASON}")
    logging.warning("cleaning up")
    open("failed", "w").close()
    time.sleep(600)
while not os.path.exists("failed"):
    time.sleep(0.01)
sys.exit(sys.argv[1])
"""


@pytest.mark.parametrize(("error_of_rank_0", "named"),
                         [("RuntimeError: Connection closed by peer [10.0.0.1]:7", 1), ("ValueError: bad shard", 0)])
def test_a_logged_error_outranks_only_a_lost_peer(error_of_rank_0, named, run, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(LOGS_ONE_LINE)
    job = run([ddlaunch, "--nproc-per-node=2", "--result-file=result", "train.py", error_of_rank_0]).expect(1)
    death = json.loads((tmp_path / "result").read_text())["deaths"][0]
    assert (death["rank"], death["undecided"]) == (named, named == 1), job.describe()
    assert (REASON if named == 1 else error_of_rank_0) in report_in(job.err)


CATCHES_AN_ERROR = f"""
import logging, sys, time
try:
    open("cache")
except OSError:
    logging.exception("rebuilding the cache")
time.sleep({2 * TIME_SCALE})
logging.warning("the gradient is large")
print("{REASON}")
sys.exit(1)
"""


@pytest.mark.parametrize(("flags", "expected"), [(["--tee=3", "--log-dir=logs"], REASON), ([], "not captured")])
def test_a_caught_error_is_not_given_as_the_reason(flags, expected, run, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(CATCHES_AN_ERROR)
    job = run([ddlaunch, *flags, "--events=events", "train.py"]).expect(1)
    assert expected in report_in(job.err), job.describe()
    assert "had printed: FileNotFoundError" in (tmp_path / "events").read_text()
