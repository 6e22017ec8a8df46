"""Snapshots of named pieces at other world sizes and on other meshes: where the ranges come from, and what fails."""
import pytest
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.snapshots import coordinator, damage, found, memory_files, parts_on_disk

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

IMPORT = "from piece_probe import DeviceProbe, PieceProbe\n"
HOLDING = IMPORT + "probe = PieceProbe()\nassert probe.resume() or probe.take_all(2)\nprobe.idle()"


def save(probes, step, ranks, arguments=""):
    script = f"probe = PieceProbe({arguments})\nprobe.resume()\nassert probe.take_all({step})"
    probes.launch(IMPORT + script, ranks=ranks).expect(0, 60)


def load(probes, ranks, arguments=""):
    probes.launch(IMPORT + f"PieceProbe({arguments}).resume()", ranks=ranks).expect(0, 60)
    return found(probes.log.lines("resumed"))


def damage_in_memory(agent, row):
    return damage([path for path, _ in memory_files(agent.pid).values()], f"row {row}", 2)


def test_files_load_at_any_size_and_on_any_mesh(probes, ddlaunch, run):
    save(probes, 2, 4, "column_shards=2")
    assert "intact" in run([ddlaunch, "snapshots", "verify", probes.directory]).expect(0).out
    for ranks, column_shards in [(4, 2), (4, 1), (1, 1), (3, 3), (5, 1)]:
        assert load(probes, ranks, f"column_shards={column_shards}") == {("disk", 2)}


@on_nccl("installed")
def test_rows_and_columns_load_into_a_device_with_few_copies(probes, gpus):
    save(probes, 2, 3, "rows=100")
    for column_shards in (1, 2):
        script = IMPORT + f"DeviceProbe(rows=100, column_shards={column_shards}).resume()"
        probes.launch(script, env=gpus.environment()).expect(0, 60)
        notes = probes.log.lines("resumed")
        assert found(notes) == {("disk", 2)}
        assert 3 <= gpus.copy_calls()[notes[0]["pid"]].count("to_device") < 30


def test_a_damaged_file_leads_to_the_older_snapshot_without_a_restart(probes):
    save(probes, 1, 3)
    save(probes, 2, 3)
    assert damage(probes.directory.glob("*.rank2"), "row 6", 2) == 1
    assert load(probes, 2) == {("disk", 1)}
    assert probes.lines_with("-step2-", ".rank2", "damaged")


def test_a_misfit_on_one_rank_ends_the_job_and_leaves_the_snapshot(probes):
    save(probes, 2, 3)
    script = IMPORT + "PieceProbe(rows=7 + int(os.environ['RANK'])).resume()"
    probes.launch(script, "--max-restarts=3").expect(67, 60)
    assert probes.lines_with("matrix", "[7, 100003]", "[8, 100003]")
    assert not probes.log.lines("loaded")
    assert not list(probes.directory.glob("*.failed*"))
    assert load(probes, 2) == {("disk", 2)}


@pytest.mark.parametrize("start", ["train(None)", in_release("ddlaunch.run_elastic(train)")])
def test_a_job_shrinks_twice_and_grows_from_memory(probes, cluster, ddlaunch, start):
    """The second loss is survived only because a snapshot is due at once after the first."""
    script = IMPORT + f"""
def train(current):
    probe = PieceProbe(current)
    if not probe.resume() or probe.snapshots.due(probe.step):
        assert probe.take_all(probe.step + 1)
    probe.idle()
{start}
"""
    probes.launch_on(probes.with_own_disks(cluster(3)), script, "--shutdown-timeout=1", nodes="1:3")
    step = probes.next_round(6)[0]["step"]
    first, second = {0, 1, 2} - {coordinator(probes.job, ddlaunch)}
    probes.lose(first)
    assert found(probes.next_round(4)) == {("memory", step + 1)}
    probes.lose(second)
    assert found(probes.next_round(2)) == {("memory", step + 2)}
    assert not list(probes.folder.glob("disk-*/*.rank*"))
    probes.agents.append(probes.job.start(first, "--nproc-per-node=3"))
    assert found(probes.next_round(5)) == {("memory", step + 3)}


def test_a_stop_writes_the_old_parts_and_a_holder_serves_them_until_all_have_loaded(probes, cluster, ddlaunch):
    hosts = probes.with_own_disks(cluster(3))
    probes.launch_on(hosts, HOLDING, "--shutdown-timeout=1", nodes="2:3", workers=[1, 1, 1])
    probes.next_round(3)
    victim = (coordinator(probes.job, ddlaunch) + 1) % 3
    probes.lose(victim)
    assert found(probes.next_round(2)) == {("memory", 2)}
    probes.stop()
    assert not parts_on_disk(probes.folder / f"disk-h{victim}")
    probes.launch_on(hosts, IMPORT + f"""
def let_the_others_finish():
    if os.uname().nodename == "h{victim}":
        while not Path("notes").exists() or Path("notes").read_text().count("loaded") < 4:
            time.sleep(0.02)
        time.sleep(0.5)
PieceProbe().resume(let_the_others_finish)
os._exit(0)
""", "--max-restarts=0")
    assert found(probes.next_round(6, "resumed")) == {("disk", 2)}


def test_another_copy_stands_in_for_damaged_memory(probes, cluster):
    probes.launch_on(cluster(3), HOLDING, "--shutdown-timeout=1", nodes="2:3", workers=[1, 1])
    probes.next_round(2)
    for row in range(7):
        assert damage_in_memory(probes.agents[0], row) == 1
    probes.agents.append(probes.job.start(2))
    assert found(probes.next_round(3)) == {("memory", 2)}
    assert probes.lines_with("block", "another copy")


def test_without_an_intact_copy_the_job_goes_back(probes, cluster, ddlaunch):
    hosts = cluster(2)
    save(probes, 1, 2)
    script = IMPORT + "probe = PieceProbe()\nprobe.resume()\nassert probe.take_all(2)\nprobe.idle()"
    probes.launch_on(hosts, script, "--shutdown-timeout=1", nodes="1:2", workers=[1, 1])
    probes.next_round(2)
    survivor = coordinator(probes.job, ddlaunch)
    assert damage_in_memory(probes.job.agents[survivor], 5) >= 1
    probes.lose(1 - survivor)
    assert found(probes.next_round(1)) == {("disk", 1)}
    assert probes.lines_with("step 2", "incomplete", "rank 1")
