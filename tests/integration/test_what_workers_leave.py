"""A worker may be a shell around the program: it is gone at once, and the program is still saving."""
import os
import re
import signal
from pathlib import Path

import pytest

from harness import messages, namespaces
from harness.fixtures import PYTHON
from harness.launching import agent, launch_on, wait_for_workers
from harness.procfs import assert_nothing_left, children, command, marked, stat_fields
from harness.waiting import TIME_SCALE, wait_until

SAVER = Path(__file__).parent / "workers" / "saver.py"
DEAF = ('''sh -c 'trap "" TERM; echo $$ >deaf.$RANK; exec sleep 600' & '''
        "while [ ! -s deaf.$RANK ]; do sleep 0.01; done")

# The command after this holds a file that is named like a GPU's, in a /dev of its own.
WITH_A_GPU = """unshare --map-root-user --mount sh -c 'mount -t tmpfs none /dev && exec "$@" 9>/dev/nvidia0' sh"""
needs_mounts = pytest.mark.skipif(bool(namespaces.why_not()), reason="needs mount namespaces")


def shell(script):
    return ["--no-python", "/bin/sh", "-c", script]


def notes(tmp_path, rank=0):
    file = tmp_path / f"saver.{rank}"
    return file.read_text().split() if file.exists() else []


def is_gone(pid):
    return not os.path.exists(f"/proc/{pid}")


@pytest.mark.parametrize("flags, around", [([], ""), (["--signal-ranks-only"], ""), ([], "setsid -w")],
                         ids=["its group", "ranks only", "another session"])
def test_the_rest_of_the_grace(run, ddlaunch, mark, tmp_path, flags, around):
    """It gets the signal once, whoever it comes from: a second one would interrupt what it saves."""
    script = f"{around} {PYTHON} {SAVER} {tmp_path}; echo end"
    process = run(agent(ddlaunch, shell(script), *flags, workers_here=1))
    wait_until(lambda: notes(tmp_path) == ["ready"], "it is ready", 20)
    process.signal(signal.SIGTERM)
    wait_until(lambda: notes(tmp_path) == ["ready", "signal"], "it saves", 10)
    process.wait_for_text(messages.WAITING_FOR_CHILDREN)
    (tmp_path / "go").touch()
    process.expect(66, 10)
    assert notes(tmp_path) == ["ready", "signal", "saved"], process.describe()
    assert_nothing_left(mark)


def test_a_scheduler_that_signals_everybody(run, ddlaunch, mark, tmp_path):
    """The shell has died before its agent could signal it; that is no failure, and the program has had its signal."""
    process = run(agent(ddlaunch, shell(f"{PYTHON} {SAVER} {tmp_path}; echo end"), workers_here=1))
    wait_until(lambda: notes(tmp_path) == ["ready"], "it is ready", 20)
    worker = wait_for_workers(mark, 1)[0]
    os.kill(process.pid, signal.SIGSTOP)  # so that it hears of all at the same time
    for pid in [process.pid, worker, *children(worker)]:
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: stat_fields(worker)[0] == "Z", "the shell has ended", 10)
    os.kill(process.pid, signal.SIGCONT)
    process.wait_for_text(messages.WAITING_FOR_CHILDREN)
    (tmp_path / "go").touch()
    process.expect(66, 10)
    assert notes(tmp_path) == ["ready", "signal", "saved"], process.describe()
    assert_nothing_left(mark)


@pytest.mark.parametrize("stopped", [0, 1])
def test_on_two_nodes(cluster, ddlaunch, mark, tmp_path, stopped):
    """The coordinator, which may be the one that leaves, waits for what workers left as it does for workers."""
    agents = launch_on(cluster(2), ddlaunch, shell(f"{PYTHON} {SAVER} {tmp_path}; echo end"), workers_per_host=[1, 1])
    wait_until(lambda: notes(tmp_path, 0) == notes(tmp_path, 1) == ["ready"], "both are ready", 20)
    agents[stopped].signal(signal.SIGTERM)
    wait_until(lambda: notes(tmp_path, stopped) == ["ready", "signal"], "it saves", 10)
    agents[stopped].wait_for_text(messages.WAITING_FOR_CHILDREN)
    (tmp_path / "go").touch()
    statuses = [process.wait(20) for process in agents]
    assert statuses == [66, 66], [process.describe() for process in agents]
    assert notes(tmp_path, stopped) == ["ready", "signal", "saved"], agents[stopped].describe()
    assert_nothing_left(mark)


def test_beside_a_worker_that_failed(run, ddlaunch, mark, tmp_path):
    """What that one left is killed at once."""
    script = (f'[ $RANK = 0 ] || {{ {DEAF}; while [ ! -e fail ]; do sleep 0.05; done; exit 3; }}; '
              f"{PYTHON} {SAVER} {tmp_path}; echo end")
    process = run(agent(ddlaunch, shell(script), "--restart-grace=30"))
    wait_until(lambda: notes(tmp_path) == ["ready"] and (tmp_path / "deaf.1").exists(), "both are ready", 20)
    deaf = int(wait_until((tmp_path / "deaf.1").read_text, "it has told its pid"))
    (tmp_path / "fail").touch()
    wait_until(lambda: notes(tmp_path) == ["ready", "signal"], "the other one saves", 10)
    wait_until(lambda: is_gone(deaf), "what the failed one left is killed", 5)
    assert process.running and notes(tmp_path) == ["ready", "signal"]
    (tmp_path / "go").touch()
    process.expect(3, 10)
    assert notes(tmp_path) == ["ready", "signal", "saved"], process.describe()
    assert_nothing_left(mark)


def test_who_ends_costs_no_grace(run, ddlaunch, mark):
    """A restart waits for no time to pass; the children get their signals with the shells, or after them."""
    script = ('[ "$TORCHELASTIC_RESTART_COUNT" = 0 ] || exit 0; setsid sleep 600 & sleep 600 & '
              'sleep 0.3; [ $RANK = 0 ] || exit 3; sleep 600; echo end')
    process = run(agent(ddlaunch, shell(script), "--restart-grace=60", "--max-restarts=1"))
    process.expect(0, 10)
    assert_nothing_left(mark)


def test_an_interrupt_reaches_background_jobs(run, ddlaunch, mark):
    """Shells start them with SIGINT ignored."""
    process = run(agent(ddlaunch, shell("sleep 600 & wait")))
    wait_until(lambda: [command(pid) for pid in marked(mark)].count("sleep 600") == 2, "both ignore it", 20)
    process.signal(signal.SIGINT)
    process.expect(66, 10)
    assert_nothing_left(mark)


def test_a_second_signal_kills_it(run, ddlaunch, mark):
    process = run(agent(ddlaunch, shell(f"{DEAF}; echo ready; wait")))
    wait_until(lambda: process.out.count("ready") == 2, "both are ready", 20)
    process.signal(signal.SIGTERM)
    process.wait_for_text(messages.WAITING_FOR_CHILDREN)
    process.signal(signal.SIGTERM)
    process.expect(66, 5)
    assert_nothing_left(mark)


@needs_mounts
def test_who_is_waited_for_after_success(run, ddlaunch, mark):
    process = run(agent(ddlaunch, shell(f"{WITH_A_GPU} {DEAF}; exit 0"), workers_here=1))
    process.wait_for_text(messages.WAITING_FOR_CHILDREN)
    line = re.search(rf"{messages.WAITING_FOR_CHILDREN}: process (\d+) \(sleep, state S\) of rank 0; "
                     r"SIGKILL in (\d+) s", process.err)
    assert line and command(int(line[1])) == "sleep 600", process.describe()
    assert 0 <= 28 - int(line[2]) < 2 * TIME_SCALE, "it is said after 2 of 30 s"
    os.kill(int(line[1]), signal.SIGKILL)
    process.expect(0, 5)
    assert process.err.count("waiting for") == 1
    assert not marked(mark)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to start a process of another user")
@pytest.mark.tier("full")
def test_what_belongs_to_another_user(run, ddlaunch, mark, tmp_path):
    """As after sudo. It cannot be ended; that is said once, and holds nobody up: neither a restart nor the end."""
    helper = f"setpriv --reuid=65534 --clear-groups sh -c 'echo $$; exec sleep 600' >{tmp_path}/helper"
    script = (f"[ $TORCHELASTIC_RESTART_COUNT = 1 ] && exit 0; {helper} & "
              "until grep -qx sleep /proc/$!/comm; do sleep 0.01; done; exit 4")
    powerless = ["setpriv", "--bounding-set=-kill"]
    process = run([*powerless, *agent(ddlaunch, shell(script), "--max-restarts=1", workers_here=1)]).expect(0, 10)
    pid = int((tmp_path / "helper").read_text())
    assert marked(mark) == [pid], process.describe()
    os.kill(pid, signal.SIGKILL)
    told = [line for line in process.err.splitlines() if "belongs to another user" in line]
    assert len(told) == 1 and f"process {pid} (sleep" in told[0], process.describe()


UPLOAD = "echo $$ >pid; until [ -e over ]; do sleep 0.02; done; echo done >&2 && touch uploaded"
STARTS_UPLOAD = "sh upload --token=hidden & until [ -s pid ]; do sleep 0.01; done"


def assert_the_upload_finishes(tmp_path):
    (tmp_path / "over").touch()
    wait_until((tmp_path / "uploaded").exists, "the upload finishes", 10)


@pytest.mark.parametrize("around, flags", [("", []), ("setsid env -i", []), ("", ["--shutdown-timeout=0"])])
def test_a_child_runs_on_after_a_success_and_is_named(run, ddlaunch, mark, tmp_path, around, flags):
    (tmp_path / "upload").write_text(UPLOAD)
    script = f"{around} {STARTS_UPLOAD}"
    done = run(agent(ddlaunch, shell(script), "--events=events", "--quiet", *flags, workers_here=1)).expect(0)
    for text in done.err, (tmp_path / "events").read_text():
        (line,) = [line for line in text.splitlines() if "sh upload --token=***" in line]
        assert re.findall(r"pid (\d+)", line) == (tmp_path / "pid").read_text().split()
    assert_the_upload_finishes(tmp_path)
    assert_nothing_left(mark)


def test_a_successful_workers_child_outlives_the_failure_of_another(run, ddlaunch, mark, tmp_path):
    (tmp_path / "upload").write_text(UPLOAD)
    script = (f"[ $RANK = 1 ] || {{ {STARTS_UPLOAD}; echo $$ >first; exit; }}; setsid sleep 600 & "
              "until [ -s first ] && [ ! -e /proc/$(cat first) ]; do sleep 0.01; done; exit 3")
    run(agent(ddlaunch, shell(script))).expect(3)
    assert_the_upload_finishes(tmp_path)
    assert_nothing_left(mark)


@needs_mounts
@pytest.mark.parametrize("flags", [[], ["--keep-children"]])
def test_only_a_child_that_holds_a_gpu_is_stopped(run, ddlaunch, mark, tmp_path, flags):
    (tmp_path / "upload").write_text(UPLOAD)
    script = f"{WITH_A_GPU} sh -c 'echo $$ >user; exec sleep 600' & until [ -s user ]; do sleep 0.01; done; "
    done = run(agent(ddlaunch, shell(script + STARTS_UPLOAD), "--shutdown-timeout=2", *flags, workers_here=1)).expect(0)
    user = int((tmp_path / "user").read_text())
    assert f"pid {user}" in done.err and is_gone(user) != bool(flags), done.describe()
    if flags:
        os.kill(user, signal.SIGKILL)
    assert_the_upload_finishes(tmp_path)
    assert_nothing_left(mark)


def test_helpers_of_multiprocessing_are_not_named(run, ddlaunch, mark):
    """Without a grace they have no time to end by themselves."""
    program = ["--no-python", PYTHON, "-c", "from multiprocessing import forkserver; forkserver.ensure_running()"]
    assert "pid" not in run(agent(ddlaunch, program, "--shutdown-timeout=0")).expect(0).err
    assert_nothing_left(mark)
