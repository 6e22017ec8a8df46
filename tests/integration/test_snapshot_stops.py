"""A planned stop takes a snapshot first, so that no step is lost."""
import itertools
import signal
import time

import pytest
from harness.launching import PORT
from harness.repeats import in_release
from harness.snapshots import found, parts_on_disk
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Its budget allows no snapshot but the first.
TRAINING = """
def save(step):
    if ddlaunch.checkpoint_requested(step) is not None:
        time.sleep(0.2)
        probe.note("saved")
probe = Probe(stall_budget=1e-9)
probe.resume()
probe.train({})
"""


def wait_for_training(probes):
    wait_until(lambda: probes.log.lines("resumed"), probes.describe, 60)
    probes.wait_for_steps(20)


def assert_each_step_once(probes, own_call=""):
    """A program that calls checkpoint_requested() is stopped at its next call, so it has made one more step."""
    repeatable = {entry["step"] for entry in probes.log.lines("saved")} if own_call else set()
    assert len(probes.steps()) == 2
    for made in probes.steps().values():
        assert made[0] == 0 and all(later == step + 1 or (later == step and step in repeatable)
                                    for step, later in itertools.pairwise(made)), probes.describe()


def assert_the_disk_has_the_last_step(probes, own_call=""):
    assert_each_step_once(probes)
    count = max(map(len, probes.steps().values()))
    assert probes.load() in [{("disk", count)}, *[{("disk", count - 1)}] * bool(own_call)]


def assert_saved_too(probes, own_call):
    """The program's own checkpoint is complete, and is of the snapshot's step."""
    assert len(probes.log.lines("saved")) == (2 if own_call else 0), probes.describe()
    assert {entry["step"] for entry in probes.log.lines("saved")} <= {probes.log.lines("due")[-1]["step"]}


@pytest.mark.parametrize("own_call", ["", "before=save", "after=save"])
def test_sigterm(probes, own_call):
    launcher = probes.launch(TRAINING.format(own_call))
    wait_for_training(probes)
    launcher.signal(signal.SIGTERM)
    launcher.expect(66, 60)
    assert_saved_too(probes, own_call)
    assert_the_disk_has_the_last_step(probes, own_call)


def test_ctrl_c_keeps_the_newest_snapshot(probes):
    launcher = probes.launch(TRAINING.format(""))
    wait_until(lambda: len(probes.log.lines("taken")) == 2, probes.describe, 60)
    probes.wait_for_steps(20)
    launcher.signal(signal.SIGINT)
    launcher.expect(66, 60)
    taken = probes.log.lines("taken")[-1]["step"]
    assert probes.load() == {("disk", taken)}


def test_a_crash_with_no_restart_left_keeps_the_newest_snapshot(probes):
    probes.launch("probe = Probe()\nprobe.resume()\nprobe.take_all(1, 2)\nddlaunch.barrier()\ndie()").expect(137, 60)
    assert probes.load() == {("disk", 2)}


@pytest.mark.parametrize("how", ["stop", "SIGTERM"])
def test_all_nodes_stop(probes, cluster, ddlaunch, how):
    hosts = cluster(2)
    probes.launch_on(hosts, TRAINING.format(""), workers=[1, 1])
    wait_for_training(probes)
    hosts[0].run([ddlaunch, "stop"]).expect(0) if how == "stop" else probes.stop()
    for process in probes.agents:
        process.expect(66, 60)
    assert_the_disk_has_the_last_step(probes)


@pytest.mark.tier("full")
@pytest.mark.parametrize(("nodes", "stops"), [(1, 3), (2, 2), in_release(1, 50), in_release(3, 10)])
def test_each_stop_leaves_a_directory_that_passes_verify(probes, request, nodes, stops):
    """The replicated part takes long enough to write that the last snapshot often cancels the one before it."""
    script = "probe = Probe(replicated=40 << 20, stall_budget=1e-9)\nprobe.resume()\n"
    script += "probe.take_all(probe.step + 1)\nprobe.note('idle')\nprobe.train()"
    hosts = request.getfixturevalue("cluster")(nodes) if nodes > 1 else None
    for _ in range(stops):
        if hosts:
            probes.launch_on(hosts, script, workers=[1] * nodes)
        else:
            probes.launch(script, ranks=1)
        probes.next_round(nodes)
        probes.wait_for_steps()
        probes.stop()
        probes.verify()
        on_disk = parts_on_disk(probes.directory)
        assert len(on_disk) <= 6 and max(on_disk) == probes.steps()[0][-1] + 1
        assert not probes.lines_with("cannot write")


@pytest.mark.parametrize("own_call", ["", in_release("before=save"), in_release("after=save")])
def test_nodes_leave_and_spares_go_on(probes, cluster, ddlaunch, own_call):
    """One is drained and the other gets SIGTERM, so one of them is the coordinator."""
    hosts = probes.with_own_disks(cluster(4))
    probes.launch_on(hosts, TRAINING.format(own_call), workers=[1, 1])
    wait_for_training(probes)
    probes.next_round(2, "resumed")
    for leaver in (0, 1):
        probes.add_spare(2 + leaver)
        if leaver == 0:
            hosts[1].run([ddlaunch, "drain", "h0", f"h1:{PORT}"]).expect(0)
        else:
            probes.job.agents[1].signal(signal.SIGTERM)
        ((source, step),) = found(probes.next_round(2, "resumed"))
        assert source == "memory"
        assert [entry["step"] for entry in probes.log.lines("saved")].count(step) == (2 if own_call else 0)
        probes.wait_for_steps()
    assert_each_step_once(probes, own_call)


@pytest.mark.tier("full")
@pytest.mark.parametrize(("own_call", "end"), [("", signal.SIGKILL), in_release("after=save", signal.SIGTERM)])
def test_a_time_limit(probes, own_call, end):
    """The job trains on after the notice. If Slurm then kills it, the notice's snapshot is on disk."""
    notice = int(time.time() + 2 + TIME_SCALE)
    launcher = probes.launch(TRAINING.format(own_call), "--end-notice=60", env={"SLURM_JOB_END_TIME": str(notice + 60)})
    wait_until(lambda: {"rank0", "rank1"} in parts_on_disk(probes.directory).values(), probes.describe, 60)
    assert time.time() >= notice - 1
    wait_until(lambda: len(probes.log.lines("taken")) == 4, probes.describe, 60)  # the held one went to disk first
    probes.wait_for_steps()
    assert_saved_too(probes, own_call)
    taken = probes.log.lines("taken")[-1]["step"]
    wait_until(lambda: parts_on_disk(probes.directory).get(taken) == {"rank0", "rank1"}, probes.describe, 60)
    launcher.signal(end)
    launcher.wait(60)
    if end == signal.SIGTERM:
        assert_the_disk_has_the_last_step(probes, own_call)
    else:
        assert probes.load() == {("disk", taken)}
