"""SIGTERM and SIGINT: once polite, twice at once, in every phase of a job."""
import os
import signal
import time

import pytest

from harness.fixtures import PYTHON, Training
from harness.launching import ONE_REQUEST, PORT, agent, launch_on, no_trace, request_twice, wait_for_workers
from harness.procfs import assert_nothing_left, is_pending, read, stat_fields
from harness.waiting import TIME_SCALE, wait_until

STATUS = {signal.SIGTERM: 143, signal.SIGINT: 130}
POLITE = 'trap "echo polite; exit 0" TERM INT; echo ready; while :; do sleep 0.05; done'
DEAF = 'trap "" TERM INT; echo ready; while :; do sleep 0.05; done'


def shell(script):
    return ["--no-python", "/bin/sh", "-c", script]


def started(process, count=2):
    wait_until(lambda: process.out.count("ready") == count, f"{count} workers are ready\n{process.describe()}", 20)
    return process


def test_while_waiting_for_peers(run, ddlaunch, mark, stop_signal):
    process = run([ddlaunch, "--nnodes=2", "--node_rank=0", "--master_addr=127.0.0.1", f"--master_port={PORT + 177}",
                   *shell("sleep 60")])
    stop_and_expect(process, stop_signal, mark)


def catches(pid, number):
    """Handled, or blocked to be read from a descriptor."""
    masks = [line.split()[1] for line in read(f"/proc/{pid}/status").decode().splitlines()
             if line.startswith(("SigCgt:", "SigBlk:"))]
    return any(int(mask, 16) >> (number - 1) & 1 for mask in masks)


def stop_and_expect(process, number, mark):
    """The launcher's own status once it catches the signal (before that the kernel gives the same number)."""
    wait_until(lambda: catches(process.pid, number), "the launcher listens to signals")
    process.signal(number)
    assert process.wait(5) == STATUS[number], process.describe()
    no_trace(process)
    assert_nothing_left(mark)


def test_while_the_coordinator_is_not_there(cluster, ddlaunch, mark, stop_signal):
    host = cluster(2)[1]
    process = host.run([ddlaunch, "--nnodes=2", "--rdzv_backend=c10d", f"--rdzv_endpoint=h0:{PORT}",
                        *shell("sleep 60")])
    stop_and_expect(process, stop_signal, mark)


def test_while_the_coordinators_name_is_unknown(cluster, ddlaunch, mark, stop_signal):
    host = cluster(1)[0]
    process = host.run([ddlaunch, "--nnodes=2", "--rdzv_backend=c10d", f"--rdzv_endpoint=nowhere:{PORT}",
                        *shell("sleep 60")])
    stop_and_expect(process, stop_signal, mark)


def test_workers_get_the_grace(run, ddlaunch, mark, stop_signal):
    process = started(run(agent(ddlaunch, shell(POLITE))))
    process.signal(stop_signal)
    process.expect(66, 10)
    assert process.out.count("polite") == 2, process.describe()
    assert_nothing_left(mark)


def test_stopped_job_has_a_status_that_is_not_success(run, ddlaunch, stop_signal):
    # exec: dash drops a SIGINT that comes while it starts a child, and waits for that child.
    process = started(run(agent(ddlaunch, shell("echo ready; exec sleep 60"))))
    process.signal(stop_signal)
    process.expect(66, 10)


def test_second_signal_ends_deaf_workers_at_once(run, ddlaunch, mark, stop_signal):
    process = started(run(agent(ddlaunch, shell(DEAF))))
    process.signal(stop_signal)
    process.wait_for_text("another signal")
    time.sleep(ONE_REQUEST)
    assert process.running, "the grace of 30 s is not over"
    before = time.monotonic()
    process.signal(stop_signal)
    process.expect(66, 5)
    assert time.monotonic() - before < 3 * TIME_SCALE
    assert_nothing_left(mark)


@pytest.mark.alone
@pytest.mark.parametrize("again", [signal.SIGTERM, signal.SIGINT])
def test_what_a_wrapper_and_the_group_send_is_one_request(run, ddlaunch, mark, again):
    script = 'trap "sleep 1; echo saved; exit 0" TERM; echo ready; while :; do sleep 0.05; done'
    process = started(run(agent(ddlaunch, shell(script))))
    for number in (signal.SIGTERM, again, again):
        process.signal(number)
        time.sleep(0.1)
    process.expect(66, 10)
    assert process.out.count("saved") == 2, process.describe()
    assert_nothing_left(mark)


def test_the_others_may_save_after_the_last_failure(run, ddlaunch, mark, tmp_path):
    """No restart waits for them; the culprit's exit code stays, whoever stops the job meanwhile."""
    script = (f'cd {tmp_path}; [ "$RANK" = 1 ] && {{ until [ -e up ]; do sleep 0.05; done; exit 7; }}; '
              'trap "sleep 4; until [ -e go ]; do sleep 0.05; done; echo saved; exit 0" TERM; '
              'touch up; while :; do sleep 0.05; done')
    process = run(agent(ddlaunch, shell(script)))
    process.wait_for_text("rank 0 has been asked to stop")
    assert "--shutdown-timeout" in process.err, process.describe()
    process.signal(signal.SIGTERM)
    wait_until(lambda: not is_pending(process.pid, signal.SIGTERM), "the launcher has read the signal")
    (tmp_path / "go").touch()
    process.expect(7, 10)
    assert "saved" in process.out, process.describe()
    assert_nothing_left(mark)


def test_grace_ends_deaf_workers(run, ddlaunch, mark, stop_signal):
    process = started(run(agent(ddlaunch, shell(DEAF), "--shutdown-timeout=1")))
    process.signal(stop_signal)
    process.expect(66, 10)
    assert_nothing_left(mark)


def test_one_node_of_two_is_stopped(cluster, ddlaunch, mark, stop_signal):
    agents = launch_on(cluster(2), ddlaunch, shell(POLITE))
    for process in agents:
        started(process)
    agents[1].signal(stop_signal)
    statuses = [process.wait(20) for process in agents]
    assert statuses == [66, 66], [process.describe() for process in agents]
    assert "h1" in agents[0].err, "the other node is told who left\n" + agents[0].describe()
    assert_nothing_left(mark)


def test_during_a_restart(run, ddlaunch, mark, tmp_path, stop_signal):
    """Rank 0 ignores TERM, so that the restart's grace is a phase to be interrupted."""
    script = f'[ "$RANK" = 1 ] && {{ while [ ! -e {tmp_path}/fail ]; do sleep 0.05; done; exit 3; }}; {DEAF}'
    process = started(run(agent(ddlaunch, shell(script), "--max_restarts=3", "--restart-grace=30")), count=1)
    (tmp_path / "fail").touch()
    process.wait_for_text("rank 1")
    request_twice(process, stop_signal)
    process.expect(66, 10)
    assert_nothing_left(mark)


def test_training_survives_as_a_checkpoint(run, ddlaunch, digits, tmp_path, mark):
    training = Training(tmp_path, digits, epochs=200, step_delay_ms=2)
    process = run(agent(ddlaunch, ["--no-python", *training.command]))
    wait_until(lambda: training.epochs_done() >= 2, "2 epochs are done", 60)
    process.signal(signal.SIGTERM)
    process.expect(66, 10)
    assert_nothing_left(mark)
    done = training.epochs_done()
    again = Training(tmp_path, digits, epochs=done + 1)
    run(agent(ddlaunch, ["--no-python", *again.command])).expect(0, 60)
    assert training.epochs_done() == done + 1


def test_stopped_agent_comes_back(run, ddlaunch, mark, tmp_path):
    """SIGSTOP and SIGCONT of the agent do no harm to a running job."""
    script = "echo ready; until [ -e go ]; do sleep 0.05; done; sleep 1"
    process = started(run(agent(ddlaunch, shell(script))))
    os.kill(process.pid, signal.SIGSTOP)
    wait_until(lambda: stat_fields(process.pid)[0] == "T", "the agent is stopped")
    os.kill(process.pid, signal.SIGCONT)
    (tmp_path / "go").touch()
    process.expect(0, 20)


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGQUIT])
def test_other_stop_signals(run, ddlaunch, mark, number):
    process = started(run(agent(ddlaunch, shell("echo ready; sleep 60"))))
    process.signal(number)
    process.expect(66, 10)
    assert_nothing_left(mark)


def test_a_hangup_is_never_the_second_signal(run, ddlaunch, mark, tmp_path):
    """Nor does what follows it reach the workers, which write their checkpoints by now."""
    script = f'trap "while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; echo saved; exit 0" HUP; ' \
        'trap "echo again" TERM; echo ready; while :; do sleep 0.05; done'
    process = started(run(agent(ddlaunch, shell(script))))
    process.signal(signal.SIGHUP)
    process.wait_for_text("SIGHUP; stopping 2 workers")
    process.signal(signal.SIGHUP)
    process.signal(signal.SIGTERM)
    process.wait_for_text("SIGTERM: this node is")
    process.wait_for_text("already leaving")
    (tmp_path / "go").touch()
    process.expect(66, 10)
    assert process.out.count("saved") == 2 and "again" not in process.out, process.describe()
    assert_nothing_left(mark)


def test_workers_are_not_reached_by_the_terminals_interrupt(run, ddlaunch, mark):
    """Each worker leads its own session, so that only the launcher decides how it ends."""
    process = started(run(agent(ddlaunch, shell("echo ready; sleep 60"))))
    found = wait_for_workers(mark, 2)
    assert all(int(stat_fields(pid)[3]) == pid != int(stat_fields(process.pid)[3]) for pid in found.values())


def test_forwarded_signals_stop_nothing(run, ddlaunch, mark):
    script = 'trap "echo usr" USR1; trap "echo polite; exit 0" TERM; echo ready; while :; do sleep 0.05; done'
    process = started(run(agent(ddlaunch, shell(script), "--forward-signals=USR1")))
    process.signal(signal.SIGUSR1)
    wait_until(lambda: process.out.count("usr") == 2, f"both workers got it\n{process.describe()}", 20)
    process.signal(signal.SIGTERM)
    assert process.wait(10) == 66, process.describe()
    assert process.out.count("polite") == 2
    assert_nothing_left(mark)


def test_warnings_of_schedulers_are_passed_on(run, ddlaunch, mark):
    # Not bash, which may drop a signal that comes while its trap still runs.
    script = """
import os, signal
awaited = [signal.SIGUSR1, signal.SIGRTMIN + 3]
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
os.write(1, b"ready\\n")
while signal.sigwait(awaited) == signal.SIGUSR1:
    os.write(1, b"usr\\n")
os.write(1, b"real\\n")
"""
    process = started(run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script])))
    for count in (2, 4):  # two that are pending together would be one
        process.signal(signal.SIGUSR1)
        wait_until(lambda count=count: process.out.count("usr") >= count, process.describe, 20)
    process.signal(signal.SIGRTMIN + 3)
    process.expect(0, 10)
    assert process.out.count("usr") == 4 and process.out.count("real") == 2, process.describe()
    assert process.err.count("SIGUSR1: passed on to the workers") == 1, process.describe()
    assert_nothing_left(mark)


HANDLER_WITH_A_READER = """
import os, signal, subprocess, time
reader, heard = subprocess.Popen(["cat"], stdin=subprocess.PIPE), []
signal.signal(signal.SIGUSR1, lambda *_: heard.append(True))
os.write(1, b"ready\\n")
while not heard:
    time.sleep(0.01)
reader.communicate()
raise SystemExit(reader.returncode)
"""
WRAPPERS = {
    "none": 'exec "$@"',
    "nested": """sh -c '"$@"; exit' sh "$@"; exit""",
    "trap on EXIT": 'trap true EXIT; "$@"',
    "trap on the signal": 'trap heard=1 USR1; "$@" && [ "$heard" ]',
    "both traps": 'trap true EXIT; trap heard=1 USR1; "$@" && [ "$heard" ]',
    "another group": 'timeout 60 "$@"; exit',
    "Python": f'exec {PYTHON} -c "import subprocess, sys; sys.exit(subprocess.call(sys.argv[1:]))" "$@"',
}


@pytest.mark.parametrize("wrapper", WRAPPERS)
def test_a_forwarded_signal_reaches_only_handlers(run, ddlaunch, wrapper):
    program = ["--no-python", "/bin/bash", "-c", WRAPPERS[wrapper], "bash", PYTHON, "-c", HANDLER_WITH_A_READER]
    process = started(run(agent(ddlaunch, program)))
    process.signal(signal.SIGUSR1)
    process.expect(0, 10)


def test_an_alarm_ends_the_job_in_order(run, ddlaunch, mark):
    """As set by: perl -e 'alarm 60; exec @ARGV' ddlaunch ..."""
    process = started(run(agent(ddlaunch, shell(POLITE))))
    process.signal(signal.SIGALRM)
    process.expect(66, 10)
    assert process.out.count("polite") == 2, process.describe()
    assert_nothing_left(mark)


def test_who_dies_of_a_forwarded_signal_has_failed(run, ddlaunch, mark):
    script = '[ "$RANK" = 0 ] || trap "" USR2; echo ready; exec sleep 60'
    process = started(run(agent(ddlaunch, shell(script), "--forward-signals=USR1,USR2")))
    process.signal(signal.SIGUSR2)
    process.expect(128 + signal.SIGUSR2, 10)
    assert "rank 0" in process.err and "SIGUSR2" in process.err, process.describe()
    assert_nothing_left(mark)
