"""The sizes that a job takes: --node-multiple, snapshots that load at one size only, and the snapshot before growth."""
import signal

import pytest
from harness.repeats import in_release
from harness.snapshots import coordinator, found, holding, parts_on_disk
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

TOO_FEW_NODES, DO_NOT_RETRY = 65, 67
KEEPS = "keeps its size"
ELASTIC = """
def train(current):
    probe = Probe(current)
    probe.resume()
    probe.idle()
ddlaunch.run_elastic(train)
"""
# The program has a checkpoint of step 1 as soon as the file exists. Its snapshots are newer.
WITH_CHECKPOINT = """
probe = Probe()
assert probe.resume(int(os.path.exists("checkpoint"))) or probe.take_all(2)
probe.idle()
"""


def rounds(probes):
    return len({entry["generation"] for entry in probes.log.lines("resumed")})


def wait_for_line(probes, *words):
    wait_until(lambda: probes.lines_with(*words), probes.describe, 60)


def test_only_multiples_work_and_a_survivor_that_is_set_aside_passes_its_parts_on(probes, cluster, ddlaunch):
    hosts = cluster(4)
    script = "probe = Probe(any_world_size=True)\nassert probe.take_all(probe.resume() + 1)\nprobe.note('idle')\n"
    probes.launch_on(hosts, script + "time.sleep(600)", "--node-multiple=2", nodes="1:4", workers=[1, 1])
    probes.next_round(2)
    probes.add_spare(2)
    assert "--node-multiple" in hosts[0].run([ddlaunch, "resize", "3"]).expect(1).err
    assert "--node-multiple" in probes.job.start(3, "--node-multiple=4").expect(2).err
    probes.agents.append(probes.job.start(3))
    last = probes.next_round(4)[-1]
    probes.lose(int(last["host"][1:]))
    assert {step for _, step in found(probes.next_round(2))} == {2} and rounds(probes) == 3


def test_a_job_keeps_its_size_also_under_its_next_coordinator(probes, cluster, ddlaunch):
    hosts = cluster(5)
    probes.launch_on(hosts, holding(), nodes="2:5", workers=[1, 1, 1])
    probes.next_round(3)
    probes.add_spare(3)
    probes.add_spare(4)
    assert probes.lines_with(KEEPS, "spare") and KEEPS in hosts[0].run([ddlaunch, "resize", "4"]).expect(1).err
    probes.lose(coordinator(probes.job, ddlaunch))
    assert found(probes.next_round(3)) == {("memory", 2)}
    assert {event["world_size"] for event in probes.job.events("round")} == {3}


def test_a_job_that_waits_in_vain_leaves_its_snapshot_on_disk(probes, cluster, ddlaunch):
    probes.launch_on(cluster(2), holding(), "--rdzv-conf=rejoin_timeout=1", nodes="1:2", workers=[1, 1])
    probes.next_round(2)
    leader = coordinator(probes.job, ddlaunch)
    probes.lose(1 - leader)
    probes.agents[leader].expect(TOO_FEW_NODES, 60)
    assert rounds(probes) == 1 and probes.lines_with(KEEPS, "--resume=never")
    assert probes.load() == {("disk", 2)}


@pytest.mark.parametrize("victim", ["follower", "coordinator"])
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM], ids=["lost", "leaves"])
def test_a_job_that_waits_in_vain_goes_on_from_its_own_checkpoint(probes, cluster, ddlaunch, victim, number):
    probes.launch_on(cluster(3), WITH_CHECKPOINT, f"--rdzv-conf=rejoin_timeout={2 * TIME_SCALE}",
                     "--shutdown-timeout=1", nodes="2:3", workers=[1, 1, 1])
    probes.next_round(3)
    (probes.folder / "checkpoint").touch()
    leader = coordinator(probes.job, ddlaunch)
    probes.agents[leader if victim == "coordinator" else (leader + 1) % 3].signal(number)
    assert found(probes.next_round(2)) == {("nothing", 0)}
    assert probes.lines_with("own checkpoint", "step 1") and probes.lines_with("step 2", "size 3")


def test_a_job_that_has_loaded_its_own_checkpoint_can_be_resized_and_drained(probes, cluster, ddlaunch):
    hosts = cluster(2)
    (probes.folder / "checkpoint").touch()
    probes.launch_on(hosts, WITH_CHECKPOINT.replace("idle()", "note('idle')\nprobe.train()"),
                     "--rdzv-conf=rejoin_timeout=1,last_call_timeout=1", nodes="1:2", workers=[1])
    probes.next_round(1)
    probes.add_spare(1)
    for command, ranks in [(["resize", "2"], 2), (["drain", "h1"], 1)]:
        hosts[0].run([ddlaunch, *command]).expect(0)
        assert len(probes.next_round(ranks)) == ranks
    assert [note["source"] for note in probes.log.lines("resumed")][:3] == ["nothing"] * 3


@pytest.mark.parametrize("script", [holding(), in_release(ELASTIC)], ids=["plain", "run_elastic"])
@pytest.mark.parametrize("first", [1, 3])
def test_an_elastic_launch_gets_to_the_size_of_its_snapshot(probes, cluster, first, script):
    probes.save(ranks=4)
    probes.launch_on(cluster(3), script, "--max-restarts=0", nodes="1:3", workers=[2] * first)
    wait_for_line(probes, KEEPS)
    if first == 1:
        probes.agents.append(probes.job.start(1))
    assert found(probes.next_round(4)) == {("disk", 2)}
    assert rounds(probes) == 1 and "Traceback" not in probes.said()


@pytest.mark.parametrize("ranks", [1, 3])
def test_a_launch_at_another_size_is_refused_and_has_ways_out(probes, ranks):
    probes.save()
    probes.launch(holding(), "--max-restarts=3", ranks=ranks).expect(DO_NOT_RETRY, 60)
    assert probes.lines_with("step 2", "--resume=never") and not rounds(probes)
    assert probes.load(ranks=ranks, at_least=1) == {("nothing", 0)} and probes.lines_with("step 2", "size 2")
    probes.launch("assert not Probe().resume()", "--resume=never", ranks=ranks).expect(0, 60)
    assert parts_on_disk(probes.directory) == {2: {"rank0", "rank1"}}


@pytest.mark.parametrize("is_skipped", [True, False], ids=["skipped", "resumed again"])
def test_a_finished_training_holds_the_size_only_if_a_restart_needs_it(probes, cluster, is_skipped):
    probes.launch_on(cluster(2), f"""
if not ({is_skipped} and os.path.exists("go")):
    first = Probe(directory="first")
    assert first.resume() or first.take_all(1000)
    first.note("first")
    while not os.path.exists("go"):
        time.sleep(0.01)
    first.snapshots.finish()
    first.snapshots.close()
probe = Probe(any_world_size=True)
if probe.resume():
    probe.note("second")
probe.train()
""", nodes="1:2", workers=[1])
    probes.next_round(1, "first")
    probes.add_spare(1)
    (probes.folder / "go").touch()
    notes = probes.next_round(2 if is_skipped else 1, "second")
    assert {source for source, _ in found(notes)} <= {"memory", "disk"}
    resize = probes.job.hosts[0].run([probes.ddlaunch, "resize", "2"])
    resize.expect(0 if is_skipped else 1)


def test_a_growth_repeats_no_step(probes, cluster):
    script = "probe = Probe(any_world_size=True, stall_budget=1e-6)\nprobe.resume()\nprobe.train()"
    probes.launch_on(cluster(2), script, nodes="1:2", workers=[1])
    probes.wait_for_steps()
    probes.agents.append(probes.job.start(1))
    probes.next_round(2, "resumed")
    probes.wait_for_steps()
    steps = probes.steps()[0]
    assert steps == list(range(len(steps)))
