"""A launcher that was started by a program which does not leave its children what they may expect."""
import os
import shlex
import signal

import pytest

from harness.fixtures import PYTHON
from harness.launching import UNTIL_GO, agent, no_trace, wait_for_workers
from harness.procfs import assert_nothing_left, children, read
from harness.waiting import wait_until


def started_by(statements, command):
    """`command`, executed by a Python that has run `statements` before."""
    script = f"import os, signal, sys; {statements}; os.execv(sys.argv[1], sys.argv[1:])"
    return [PYTHON, "-c", script, *command]


CLOSED = "[os.close(fd) for fd in (0, 1, 2)]"
A_SECOND_AFTER_GO = [*UNTIL_GO[:-1], f"{UNTIL_GO[-1]}; exec sleep 1"]  # time for what must not happen


def test_ignored_sigchld(run, ddlaunch, mark):
    """The kernel would reap the workers itself and throw their statuses away."""
    command = agent(ddlaunch, ["--no-python", "/bin/sh", "-c", "exit $((40 + RANK))"], workers_here=1)
    process = run(started_by("signal.signal(signal.SIGCHLD, signal.SIG_IGN)", command))
    process.expect(40, 10)
    assert_nothing_left(mark)


@pytest.mark.parametrize("statements", [CLOSED, "os.close(0)", "os.close(1)", "os.close(2)"])
def test_closed_standard_descriptors(run, ddlaunch, mark, tmp_path, statements):
    """Sockets that got their numbers would be written to, or closed under the guard's hands."""
    script = (f"cd {tmp_path}; echo out; echo err >&2; ls -l /proc/$$/fd >fds.$RANK; touch done.$RANK; "
              "until [ -e done.0 ]; do sleep 0.01; done; exit $((RANK * 3))")  # rank 1's failure stops rank 0
    process = run(started_by(statements, agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script])))
    process.expect(3, 10)
    no_trace(process)
    for rank in range(2):
        assert "socket:" not in (tmp_path / f"fds.{rank}").read_text()
    assert_nothing_left(mark)


def test_guard_without_standard_descriptors(run, ddlaunch, mark):
    family = "setsid sleep 60 & exec sleep 60"
    process = run(started_by(CLOSED, agent(ddlaunch, ["--no-python", "/bin/sh", "-c", family])))
    wait_for_workers(mark, 2)
    os.kill(process.pid, signal.SIGKILL)
    process.wait(5)
    assert_nothing_left(mark)


@pytest.mark.parametrize("closing", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_shell_that_closes_descriptors(run, ddlaunch, mark, tmp_path, closing):
    """The guard's own descriptors are put in order, too: it must not take its agent for dead and end the workers."""
    for _ in range(2):
        words = shlex.join(agent(ddlaunch, A_SECOND_AFTER_GO))
        process = run(["/bin/sh", "-c", f"exec {words} {closing}"])
        wait_for_workers(mark, 2)
        wait_until(lambda: sum(read(f"/proc/{pid}/comm").strip() == b"ddl-guard" for pid in children(process.pid)) == 1,
                   f"a guard is there\n{process.describe()}")
        (tmp_path / "go").touch()
        process.expect(0, 10)
        (tmp_path / "go").unlink()
    assert_nothing_left(mark)


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGINT, signal.SIGQUIT])
def test_nohup(run, ddlaunch, mark, tmp_path, number):
    """What was ignored from the start stays ignored (nohup, a script's background job); else it stops the job."""
    command = agent(ddlaunch, A_SECOND_AFTER_GO)
    process = run(started_by(f"signal.signal({int(number)}, signal.SIG_IGN)", command))
    wait_for_workers(mark, 2)
    process.signal(number)
    (tmp_path / "go").touch()
    process.expect(0, 10)
    (tmp_path / "go").unlink()
    process = run(command)
    wait_for_workers(mark, 2)
    process.signal(number)
    process.expect(66, 10)
    assert_nothing_left(mark)
