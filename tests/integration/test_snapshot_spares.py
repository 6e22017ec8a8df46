"""Parts that only spares have, and snapshots of a job that waits for a node. Each host has a disk of its own."""
import secrets
import signal

import pytest
from harness.launching import PORT
from harness.repeats import in_release
from harness.snapshots import coordinator, damage, found, holding, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Only the first round takes a snapshot, so each later one needs the spares again.
SHARDS = """
from piece_probe import PieceProbe
def train(current):
    probe = PieceProbe(current)
    assert probe.resume() or probe.take_all(2)
    probe.idle()
"""
PLAIN = SHARDS + "train(None)"
AWAIT_GO = """
Path("started").touch()
while not Path("go").exists():
    time.sleep(0.01)
"""
# Its only snapshot is late enough to be written to disk.
NAMED_BY_COMMAND = """
from ddlaunch._lifecycle import open_training
probe = Probe()
probe.snapshots = open_training("snapshots", None, "the model", disk_interval=1)
if not probe.resume():
    time.sleep(1.1)
    assert probe.take_all(2)
probe.idle()
"""
# The workers are idle, so the job would wait in vain for a last snapshot.
QUICK = ["--shutdown-timeout=1", "--scale-up=at-checkpoint", "--scale-up-deadline=1"]


@pytest.mark.parametrize("start", ["train(None)", in_release("ddlaunch.run_elastic(train)")])
def test_a_job_with_a_token_shrinks_to_one_node_restarts_and_grows(probes, cluster, ddlaunch, start):
    hosts, env = probes.with_own_disks(cluster(3)), {"DDLAUNCH_TOKEN": secrets.token_hex(16)}
    probes.launch_on(hosts, SHARDS + start, *QUICK, nodes="1:3", env=env)
    probes.next_round(6)
    hosts[0].run([ddlaunch, "resize", "1"], env=env).expect(0)
    notes = probes.next_round(2)
    assert found(notes) == found(probes.kill_worker(notes)) == {("memory", 2)}
    hosts[0].run([ddlaunch, "resize", "3"], env=env).expect(0)
    assert found(probes.next_round(6)) == {("memory", 2)}


@pytest.mark.parametrize("how", ["crash", in_release("drain")])
def test_a_multiple_sets_nodes_aside_when_the_coordinator_goes(probes, cluster, ddlaunch, how):
    hosts = probes.with_own_disks(cluster(6))
    probes.launch_on(hosts, PLAIN, *QUICK, "--node-multiple=3", nodes="3:6", workers=[1] * 6)
    probes.next_round(6)
    victim = coordinator(probes.job, ddlaunch)
    if how == "crash":
        probes.lose(victim)
    else:
        drain = hosts[0].run([ddlaunch, "drain", f"h{victim}"])
    assert found(probes.next_round(3)) == {("memory", 2)}
    assert how == "crash" or drain.running, "the smaller job has no snapshot of its own yet"


@pytest.mark.tier("release")
def test_an_excluded_node_gives_the_only_copy_to_its_replacement(probes, cluster):
    probes.launch_on(probes.with_own_disks(cluster(2)), holding("replicated=70_000"), "--node-failure-limit=1",
                     workers=[2])
    before = probes.next_round(2)
    probes.add_spare(1)
    notes = probes.kill_worker(before)
    assert notes[0]["host"] != before[0]["host"] and found(notes) == {("memory", 2)}


@pytest.mark.tier("release")
@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_spare_gives_what_it_has_only_on_disk(probes, cluster, ddlaunch, is_damaged):
    """A resume at another size keeps no part in memory."""
    hosts = probes.with_own_disks(cluster(3))
    probes.launch_on(hosts, PLAIN, *QUICK)
    probes.next_round(6)
    probes.stop()
    probes.launch_on(hosts, PLAIN, *QUICK, nodes="1:3", workers=[1, 1, 1])
    probes.next_round(3)
    if is_damaged:
        assert damage(probes.folder.glob("disk-*/*.rank3"), "row 6", 2)
    hosts[0].run([ddlaunch, "resize", "1"]).expect(0)
    notes = probes.next_round(1)
    assert probes.lines_with("at a spare", "damaged") if is_damaged else found(notes) == {("disk", 2)}


@pytest.mark.parametrize("victim", [1, in_release(0)])
def test_the_last_copy_goes_to_disk_while_the_job_waits(probes, cluster, victim):
    probes.launch_on(probes.with_own_disks(cluster(2)), holding(), workers=[1, 1])
    probes.next_round(2)
    probes.lose(victim)
    disk = probes.folder / f"disk-h{1 - victim}"
    wait_until(lambda: parts_on_disk(disk) == {2: {"rank0", "rank1"}}, probes.describe, 30)
    assert probes.agents[1 - victim].running


def start_in_order(probes, hosts, script, order, *flags, nodes=2):
    """A new launch with one rank on each node, whose working nodes are the hosts in `order`."""
    endpoint = f"--rdzv-endpoint=h{order[0]}:{PORT}"
    probes.launch_on(hosts, script, *QUICK, endpoint, *flags, nodes=nodes, workers=[1] * nodes, indexes=order)


def test_a_launch_waits_for_the_parts_of_a_node_that_a_former_spare_has_displaced(probes, cluster):
    hosts = probes.with_own_disks(cluster(3))
    start_in_order(probes, hosts, holding(), [0, 1])
    probes.next_round(2)
    probes.stop()
    for copy in probes.folder.glob("disk-h0/*.rank1"):
        copy.unlink()
    start_in_order(probes, hosts, holding(), [0, 2])
    wait_until(lambda: probes.lines_with("for further nodes"), probes.describe, 30)
    probes.add_spare(1)
    assert found(probes.next_round(2)) == {("disk", 2)}


@pytest.mark.parametrize("has_worked", [False, in_release(True)])
def test_a_spare_that_outlives_its_launch_does_not_disturb_the_next(probes, cluster, has_worked):
    """The directory is shared. A spare that has worked also has an owner file."""
    hosts, flags = cluster(3), ["--node-failure-limit=1"]
    start_in_order(probes, hosts, AWAIT_GO + NAMED_BY_COMMAND, [0, 1], *flags)
    (probes.folder / "go").touch()
    notes = probes.next_round(2)
    probes.add_spare(2)
    if has_worked:
        probes.kill_worker(notes, rank=1)
    spare, workers = (probes.agents[1], [0, 2]) if has_worked else (probes.agents[2], [0, 1])
    wait_until(lambda: parts_on_disk(probes.directory) == {2: {"rank0", "rank1"}}, probes.describe, 30)

    spare.signal(signal.SIGSTOP)  # so that it is the last to find the new coordinator
    probes.lose(*workers)
    for name in ("go", "started"):
        (probes.folder / name).unlink()
    start_in_order(probes, hosts, AWAIT_GO + NAMED_BY_COMMAND, workers, *flags)
    wait_until((probes.folder / "started").exists, probes.describe, 30)
    waits = spare.err.count("as a spare")
    spare.signal(signal.SIGCONT)
    wait_until(lambda: spare.err.count("as a spare") > waits, spare.describe, 60)
    (probes.folder / "go").touch()
    assert {note["step"] for note in probes.next_round(2)} == {2}
    assert not probes.lines_with("warning", "snapshots")


def test_a_spare_gives_the_parts_of_an_earlier_launch_and_removes_them_at_the_success(probes, cluster):
    hosts = probes.with_own_disks(cluster(2))
    start_in_order(probes, hosts, holding(), [1], "--resume=never", nodes=1)  # only the record knows its random key
    probes.next_round(1)
    probes.stop()
    script = AWAIT_GO + "probe = Probe()\nassert probe.resume() == 2 and probe.take_all(3)\nprobe.snapshots.finish()"
    start_in_order(probes, hosts, script, [0], nodes=1)
    wait_until((probes.folder / "started").exists, probes.describe, 30)
    probes.add_spare(1)
    (probes.folder / "go").touch()
    for agent in probes.agents:
        agent.expect(0, 60)
    assert not parts_on_disk(probes.folder / "disk-h1")
    assert not list(probes.folder.glob("disk-*/*.record"))


BEGINS_ANEW = """
Path("settings.json").read_text()
probe = Probe()
if not probe.resume():
    probe.note("began")
    for step in range(FIRST, 400):
        probe.take_all(step)
        time.sleep(0.5)
probe.idle()
"""


@pytest.mark.parametrize(("flag", "settings", "first"), [("auto", "", 1), ("never", "", 20), ("auto", "edited", 1),
                                                         ("auto", "edited", 20)])
def test_a_late_nodes_records_are_held_to_the_same_rule(probes, cluster, flag, settings, first):
    hosts = probes.with_own_disks(cluster(2))
    (probes.folder / "settings.json").write_text("")
    start_in_order(probes, hosts, "Path('settings.json').read_text()\n" + holding(steps="499, 500"), [1],
                   f"--resume={flag}", nodes=1)
    probes.next_round(1)
    probes.stop()
    (probes.folder / "settings.json").write_text(settings)
    script = BEGINS_ANEW.replace("FIRST", str(first))
    start_in_order(probes, hosts, script, [0], nodes=1)
    wait_until(lambda: probes.log.lines("began"), probes.describe, 30)
    probes.agents.append(probes.job.start(1))
    if not settings:
        wait_until(lambda: [note["step"] for note in probes.log.lines("resumed")] == [0, 500], probes.describe, 30)
    elif first == 1:
        assert "settings.json has changed" in probes.agents[0].expect(67, 30).err
    else:
        probes.agents[0].wait_for_text("going on with a new training", 30)
