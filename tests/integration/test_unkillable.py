"""Processes that even SIGKILL does not end are waited for, but not for ever, and named."""
import os
import re
import time

import pytest
from harness import messages
from harness.frozen import Frozen, why_not
from harness.launching import agent
from harness.procfs import assert_nothing_left, command, marked, stat_fields
from harness.waiting import wait_until


@pytest.fixture
def frozen(tmp_path, run):
    """Thawed before `run` clears away what is left of its programs."""
    reason = why_not()
    if reason:
        pytest.skip(reason)
    made = Frozen(tmp_path)
    yield made
    made.thaw()


def stuck(mark):
    """dd is also in state D while it is read from the disk, but it opens its output only after its input."""
    return [pid for pid in marked(mark) if command(pid).startswith("/bin/dd")
            and os.path.realpath(f"/proc/{pid}/fd/0") == "/dev/zero" and stat_fields(pid)[0:1] == ["D"]]


def test_a_stuck_process_is_named_and_the_job_ends(run, ddlaunch, mark, frozen, tmp_path):
    """A worker, and at the same time in another job a child of one: each hangs in a write when its job should restart."""
    fails = f"while [ ! -e {tmp_path}/fail ]; do sleep 0.05; done; exit 3"
    write = f"exec /bin/dd if=/dev/zero of={frozen.path}/file.$$ count=1"
    flags = ["--max-restarts=3", "--shutdown-timeout=1", "--teardown-timeout=3"]
    worker = run(frozen.inside(agent(ddlaunch, [
        "--no-python", "/bin/sh", "-c", f'[ "$RANK" = 1 ] && {write}; {fails}'], *flags)))
    child = run(frozen.inside(agent(ddlaunch, [
        "--no-python", "/bin/sh", "-c", f'[ "$RANK" = 1 ] && sh -c "{write}" & {fails}'], *flags)))
    found = wait_until(lambda: (pids := stuck(mark)) and len(pids) == 2 and pids, "both hang", 20)
    begin = time.monotonic()
    (tmp_path / "fail").touch()
    for process in (worker, child):
        process.expect(68, 30)
        assert "restart 1" not in process.err, process.describe()
    assert time.monotonic() - begin > 3, "they had their time"
    doing = rf"dd, state D in \w+\) [a-z1 ]*{messages.UNKILLABLE}"
    named = re.findall(rf"rank 1 \(pid (\d+), {doing}", worker.err) + re.findall(
        rf"process (\d+) \({doing}", child.err)
    assert set(map(int, named)) == set(found), f"{found}\n{worker.describe()}\n{child.describe()}"
    frozen.thaw()
    assert_nothing_left(mark)
