"""Stops and departures where a write takes a good part of the notice, as it does on nodes with many gigabytes."""
import json
import signal

import pytest
from harness.builds import checked
from harness.fixtures import WORKERS
from harness.snapshots import coordinator, found, holding, memory_files, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

TRAINING = "probe = Probe({})\nprobe.resume()\nprobe.train()"


@pytest.fixture(scope="module")
def gated_disk(tmp_path_factory):
    """Variables with which no part is written while the file "gate" exists."""
    folder = tmp_path_factory.mktemp("gated_disk")
    checked("cc", "-shared", "-fPIC", WORKERS / "gated_disk.c", "-o", "gated_disk.so", "-ldl", cwd=folder)
    return {"LD_PRELOAD": str(folder / "gated_disk.so")}


@pytest.fixture
def gate(probes):
    (probes.folder / "gate").touch()
    return probes.folder / "gate"


def test_sigterm_during_an_evaluation_writes_what_is_held_at_once(probes):
    launcher = probes.launch(holding(), "--shutdown-timeout=600")
    probes.next_round(2)
    launcher.signal(signal.SIGTERM)
    wait_until(lambda: parts_on_disk(probes.directory) == {2: {"rank0", "rank1"}}, probes.describe, 30)
    assert launcher.running
    launcher.signal(signal.SIGKILL)
    launcher.wait()
    assert probes.load() == {("disk", 2)}


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.tier("full"))])
def test_a_write_that_a_stop_gives_up_leaves_nothing(probes, gated_disk, gate, request, nodes):
    """The small own parts pass the gate, and the stripes of the replicated part do not."""
    script = """
probe = Probe(own=100, replicated=8 << 20)
probe.resume()
probe.take_all(1)
probe.snapshots.due(1)  # a stop waits only for a program that asks
probe.note("idle")
while not os.path.exists("go"):
    time.sleep(0.01)
probe.take_all(2)
"""
    if nodes == 1:
        probes.launch(script, "--shutdown-timeout=600", ranks=3, env=gated_disk)
    else:
        hosts = request.getfixturevalue("cluster")(nodes)
        probes.launch_on(hosts, script, "--shutdown-timeout=600", workers=[1, 1, 1], env=gated_disk)
    probes.next_round(3)
    for process in probes.agents:
        process.signal(signal.SIGTERM)
    wait_until(lambda: parts_on_disk(probes.directory) == {1: {"rank0", "rank1", "rank2"}}, probes.describe, 30)
    wait_until(lambda: list(probes.directory.glob("*.partial-*/data")), probes.describe, 30)
    (probes.folder / "go").touch()
    wait_until(lambda: len(parts_on_disk(probes.directory).get(2, ())) == 3, probes.describe, 30)
    gate.unlink()
    for process in probes.agents:
        process.wait(60)
    assert not list(probes.directory.glob("*-step1-*"))
    probes.verify()


def test_a_write_that_a_new_round_cancels_leaves_nothing(probes, cluster, ddlaunch, gated_disk, gate):
    probes.launch_on(cluster(2), holding(), "--shutdown-timeout=1", "--max-restarts=1", workers=[1, 1], env=gated_disk)
    probes.next_round(2)
    victim = 1 - coordinator(probes.job, ddlaunch)
    probes.lose(victim)
    wait_until(lambda: list(probes.directory.glob("run*.partial")), probes.describe, 60)
    probes.agents.append(probes.job.start(victim))
    assert found(probes.next_round(2)) == {("memory", 2)}
    wait_until(lambda: not list(probes.directory.glob("run*")), probes.describe)


def test_each_node_begins_with_its_own_parts(probes, cluster, gated_disk, gate):
    probes.launch_on(probes.with_own_disks(cluster(2)), holding(), "--shutdown-timeout=600", env=gated_disk)
    notes = probes.next_round(4)
    for process in probes.agents:
        process.signal(signal.SIGTERM)

    def begun():
        return {(path.parent.name, path.suffixes[0]) for path in probes.folder.glob("disk-*/run*.partial*")}

    wait_until(lambda: len(begun()) >= 4, probes.describe, 30)
    assert begun() == {(f"disk-{entry['host']}", f".rank{entry['rank']}") for entry in notes}


@pytest.mark.tier("release")
def test_a_node_takes_over_a_write_that_hangs_on_another(probes, cluster, gated_disk, gate):
    probes.launch_on(cluster(2), holding("own=4 << 20"), "--shutdown-timeout=600", nodes=2, workers=[1], env=gated_disk)
    probes.agents.append(probes.job.start(1))
    probes.next_round(2)
    probes.agents[0].signal(signal.SIGTERM)
    wait_until(lambda: parts_on_disk(probes.directory) == {2: {"rank0", "rank1"}}, probes.describe, 60)


def let_two_neighbours_leave(probes, ddlaunch):
    probes.add_spare(3)
    probes.add_spare(4)
    for index in {0, 1, 2} - {coordinator(probes.job, ddlaunch)}:
        probes.job.agents[index].signal(signal.SIGTERM)


def test_neighbours_that_leave_hand_their_parts_on(probes, cluster, ddlaunch):
    """The step is long, so that both have their signals before the last snapshot. Their disks leave with them."""
    script = "probe = Probe()\nprobe.resume()\nprobe.train(after=lambda step: time.sleep(0.5))"
    probes.launch_on(probes.with_own_disks(cluster(5)), script, workers=[1, 1, 1])
    probes.next_round(3, "taken")
    let_two_neighbours_leave(probes, ddlaunch)
    notes = probes.next_round(3, "resumed")
    due = [entry["step"] for entry in probes.log.lines("due") if entry["generation"] < notes[0]["generation"]]
    assert found(notes) == {("memory", due[-1])}


def test_a_resume_waits_for_leavers_that_still_write(probes, cluster, ddlaunch, gated_disk, gate):
    """The program has closed its snapshots, and the leavers have no time to serve their parts."""
    script = "probe = Probe()\nprobe.resume() or probe.take_all(1)\nprobe.snapshots.close()\nprobe.note('closed')\n"
    probes.launch_on(cluster(5), script + "time.sleep(600)", "--shutdown-timeout=0", workers=[1, 1, 1], env=gated_disk)
    probes.next_round(3, "closed")
    let_two_neighbours_leave(probes, ddlaunch)
    wait_until(lambda: probes.lines_with("waiting for the writes"), probes.describe, 60)
    gate.unlink()
    assert {step for _, step in found(probes.next_round(3, "resumed"))} == {1}


def test_shards_wait_for_a_lost_node_above_the_minimum(probes, cluster, ddlaunch):
    script = holding(steps="50")
    probes.launch_on(cluster(3), script, "--shutdown-timeout=1", nodes="2:3", workers=[1, 1, 1])
    probes.next_round(3)
    victim = (coordinator(probes.job, ddlaunch) + 1) % 3
    probes.lose(victim)
    wait_until(lambda: probes.lines_with("missing", "keeps its size"), probes.describe, 60)
    probes.agents.append(probes.job.start(victim))
    assert found(probes.next_round(3)) == {("memory", 50)}


def test_a_slow_write_takes_no_memory_and_is_named_and_shown(probes, cluster, ddlaunch, gated_disk, gate):
    size, hosts = 1 << 20, cluster(2)
    script = TRAINING.format(f"own={size}, disk_interval=1, stall_budget=1")
    probes.launch_on(hosts, script, "--shutdown-timeout=1", workers=[1, 1], env=gated_disk)

    def status():
        return json.loads(hosts[1].run([ddlaunch, "status", "--json"]).expect(0).out)["snapshot"]

    wait_until(lambda: list(probes.directory.glob("run*.partial*")), probes.describe, 60)
    wait_until(status, probes.describe, 30)
    wait_until(lambda: status()["age_s"] > 3, probes.describe, 30, 0.5)
    assert status()["disk_step"] is None
    assert sum(used >= size for _, used in memory_files(probes.agents[0].pid).values()) <= 4
    gate.unlink()
    wait_until(lambda: status()["disk_step"] is not None, probes.describe, 60, 0.2)
    shown = status()
    assert parts_on_disk(probes.directory)[shown["disk_step"]] == {"rank0", "rank1"} and shown["write_s"] > 1
    assert probes.lines_with("snapshot", "--shutdown-timeout=")
