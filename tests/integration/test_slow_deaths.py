"""Workers that take long to die or to dump core are waited for, however their round ends."""
import signal
import struct
import time
from pathlib import Path

import pytest
from harness import messages
from harness.frozen import Frozen, why_not
from harness.fuse import SlowDevice
from harness.launching import agent
from harness.waiting import TIME_SCALE, wait_until

FLAG = "--teardown-timeout"
NO_GRACE = ("--restart-grace=0", "--shutdown-timeout=0")
# Beyond the coordinator's patience with a node that has no grace.
LONG = 18


@pytest.fixture
def slow(tmp_path):
    with SlowDevice(tmp_path / "devices") as made:
        yield made


def holding(slow, condition="true", then="exec sleep 600"):
    """In the first round, workers for which the condition holds have the device open, and close it only by dying."""
    return ["--no-python", "/bin/sh", "-c",
            f"if [ ! -e up.$RANK ] && {condition}; then exec 9<{slow.device}; fi; : >up.$RANK; {then}"]


def test_a_restart_waits(run, ddlaunch, slow):
    program = holding(slow, "[ $RANK = 1 ]", "[ $TORCHELASTIC_RESTART_COUNT = 1 ] && exit; [ $RANK = 1 ] && "
                      "exec sleep 600; until [ -e up.1 ]; do sleep 0.02; done; exit 3")
    launcher = run(agent(ddlaunch, program, "--max-restarts=1"))
    launcher.wait_for_text(FLAG, 20)
    slow.release()
    launcher.expect(0)
    assert "rank 1 (pid " in launcher.err and "SIGKILL" not in launcher.err, launcher.describe()


def test_a_slow_exit_is_no_hang(run, ddlaunch, slow):
    launcher = run(agent(ddlaunch, holding(slow, then="exit"), f"--hang-timeout={TIME_SCALE:g}", workers_here=1))
    wait_until(lambda: slow.closing, "the worker exits")
    time.sleep(2 * TIME_SCALE)
    slow.release()
    launcher.expect(0)


@pytest.mark.parametrize("is_impatient", [False, True])
def test_a_signal_waits_until_the_next_one(run, ddlaunch, slow, tmp_path, is_impatient):
    launcher = run(agent(ddlaunch, holding(slow), *NO_GRACE, workers_here=1))
    wait_until((tmp_path / "up.0").exists, "the worker runs")
    launcher.signal(signal.SIGTERM)
    launcher.wait_for_text(FLAG, 20)
    launcher.signal(signal.SIGTERM) if is_impatient else slow.release()
    launcher.expect(68 if is_impatient else 66)
    assert (messages.UNKILLABLE in launcher.err) == is_impatient


def is_whole_core(path):
    core = path.read_bytes() if path.exists() else b""
    if len(core) < 64:
        return False
    table, count = struct.unpack_from("32xQ16xH", core)
    return len(core) >= table + 56 * count and all(
        sum(struct.unpack_from("8xQ16xQ", core, table + 56 * index)) <= len(core) for index in range(count))


@pytest.mark.parametrize("wrapped, limit", [(False, 600), (True, 600), (False, 3)])
def test_a_core_dump_is_spared_until_the_limit(run, ddlaunch, tmp_path, wrapped, limit):
    if reason := why_not() or (Path("/proc/sys/kernel/core_pattern").read_text() != "core\n" and "cores go elsewhere"):
        pytest.skip(reason)
    frozen = Frozen(tmp_path)
    (tmp_path / "crash").write_text(f"cd {frozen.path}; ulimit -c unlimited; kill -SEGV $$")
    script = (f"[ $TORCHELASTIC_RESTART_COUNT = 1 ] && {{ cp {frozen.path}/core* core; exit 0; }}; "
              f"[ $RANK = 1 ] && {{ {'' if wrapped else 'exec'} sh crash; exit; }}; "
              "until grep -qs '^CoreDumping:.1' $(grep -ls DDLAUNCH_SPAWN_ID=${DDLAUNCH_SPAWN_ID%.*} /proc/*/environ | "
              "sed s/environ/status/); do sleep 0.05; done; exit 3")
    try:
        launcher = run(frozen.inside(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", f"cd {tmp_path}; {script}"],
                                           "--max-restarts=1", f"{FLAG}={limit}", *NO_GRACE)))
        launcher.wait_for_text("to dump core" if limit == 600 else "cutting short", 20)
    finally:
        frozen.thaw()
    launcher.expect(0)
    assert is_whole_core(tmp_path / "core") == (limit == 600), launcher.describe()


@pytest.fixture
def job(job):  # `drain` and `stop` are to see no job of another test
    def start(hosts, nodes, agents, **options):
        running = job(hosts, nodes, *NO_GRACE, workers=1, agents=0, **options)
        running.hosts[0].mount_own_shm()
        for index in range(agents):
            running.start(index)
        return running

    return start


def end_round(how, job, ddlaunch):
    if how == "failure":
        job.hosts[0].run(["sh", "-c", f"kill -9 {job.events('worker_exec')[0]['pid']}"]).expect(0)
    elif how == "drain":
        job.hosts[0].run([ddlaunch, "drain", "h2"])
    elif how == "growth":
        job.start(3)
    elif how == "lost head":
        job.agents[0].signal(signal.SIGKILL)
    else:
        job.hosts[2].link("down")


@pytest.mark.parametrize("how, nodes, restarts", [
    ("lost head", 2, 1), *(pytest.param(*case, marks=pytest.mark.tier("release")) for case in [
        ("failure", 3, 1), ("drain", 2, 0), ("growth", 4, 0), ("cut", 2, 1)])])
def test_the_other_nodes_wait_too(slow, job, ddlaunch, tmp_path, how, nodes, restarts):
    program = holding(slow, "[ $GROUP_RANK != 0 ]", "echo restarts $TORCHELASTIC_RESTART_COUNT; exec sleep 600")
    running = job(4, "2:4" if how == "growth" else "2:3", 3, program=program, rejoin=5)
    first, _ = running.wait_for_round(3)
    wait_until(lambda: len(list(tmp_path.glob("up.*"))) == 3, "all workers run")
    end_round(how, running, ddlaunch)
    running.agents[1].wait_for_text(FLAG, 30)
    time.sleep(6 if how == "lost head" else LONG)
    slow.release()
    running.wait_for_round(nodes, first)
    wait_until(lambda: running.agents[1].out.count("restarts") >= 2, "the next worker has spoken")
    assert running.agents[1].out.split()[-1] == str(restarts), running.said()


@pytest.mark.tier("release")
def test_the_coordinator_waits_after_a_stop(slow, job, ddlaunch, tmp_path):
    running = job(2, "2", 2, program=holding(slow, "[ $GROUP_RANK = 1 ]"))
    wait_until(lambda: len(list(tmp_path.glob("up.*"))) == 2, "all workers run")
    running.hosts[0].run([ddlaunch, "stop"])
    time.sleep(LONG)
    assert running.agents[0].running, running.said()
    slow.release()
    for process in running.agents.values():
        process.expect(66)


@pytest.mark.tier("release")
def test_a_spare_replaces_a_node_whose_worker_does_not_die(slow, job, ddlaunch, tmp_path):
    running = job(3, "2", 2, program=holding(slow, "[ $GROUP_RANK = 1 ]"))
    first, _ = running.wait_for_round(2)
    wait_until(lambda: len(list(tmp_path.glob("up.*"))) == 2, "all workers run")
    running.start(2).wait_for_text("spare")
    end_round("failure", running, ddlaunch)
    running.wait_for_round(2, first, LONG + 10)
    assert {entry["node"] for entry in running.events("worker_exec") if entry["generation"] > first} == {"h0", "h2"}
    slow.release()
    running.agents[1].wait_for_text("spare")
