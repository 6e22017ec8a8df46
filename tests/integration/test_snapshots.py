"""Snapshots on one node: the calls, when one is due, and which one a launch may load."""
import os
import shutil
import signal
from pathlib import Path

import pytest
from harness.launching import agent, no_trace
from harness.repeats import in_release
from harness.snapshots import JUST_RUNS, ONE_MORE, damage, found, holding, memory_files, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Each round but the last ends with a failure, after all ranks have made their checks.
NEXT_ROUND = "ddlaunch.barrier(); os._exit(3)"


@pytest.mark.parametrize("parts", ["replicated=70_000", in_release("own=0, replicated=70_000"),
                                   "replicated=70_000, as_files=True"])
def test_memory_outlives_workers_and_the_disk_outlives_the_job(probes, parts):
    probes.launch(holding(parts), "--max-restarts=2", "--shutdown-timeout=1", ranks=3)
    notes = probes.next_round(3)
    assert found(notes) == {("nothing", 0)}
    for victim in (0, 2):
        notes = probes.kill_worker(notes, victim)
        assert found(notes) == {("memory", 2)}
    assert not parts_on_disk(probes.directory)
    probes.stop()
    assert probes.load(parts, ranks=3) == {("disk", 2)}


def test_buffers_functions_and_folders_in_one_snapshot(probes):
    probes.launch(f"""
import array, gc, pickle
probe = Probe()
snapshots, rank, turn = probe.snapshots, probe.rank, probe.world.restart_count
newest = snapshots.resume()
snapshots.due(turn)
if turn == 0:
    snapshots.take(1, content(rank, 1, 3_000_000))
    snapshots.take(2, b"a", array.array("H", [rank]), b"", memoryview(b"-b")[1:],
                   lambda file: pickle.dump([rank], file))
elif turn == 1:
    file = newest.own.open()
    assert (file.read(4), pickle.load(file), file.read()) == (bytes([97, rank, 0, 98]), [rank], b"")
    assert not newest.replicated.data and os.listdir(newest.own.folder()) == []
    snapshots.take_replicated(3, lambda file: file.write(b"%d" % (1 / (1 - rank))))  # rank 1 must not call it
elif turn == 2:
    assert (newest.own.data, newest.replicated.data) == (b"", b"1")
    for step, names in ((4, ["stale"]), (5, ["a/b/deep", "a/with space", "empty"])):
        with snapshots.taking(step) as writer:
            writer.own.write(b"beside the files")
            folder = Path(writer.own.folder())
            assert not os.listdir(folder)
            for name in names:
                (folder / name).parent.mkdir(parents=True, exist_ok=True)
                (folder / name).write_text(f"{{name}} {{rank}}" * (name != "empty"))
else:
    folder, view = Path(newest.own.folder()), newest.own.data
    assert {{str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}} == {{
        "a/b/deep": f"a/b/deep {{rank}}", "a/with space": f"a/with space {{rank}}", "empty": ""}}
    del newest
    for step in range(6, 10):
        snapshots.take(step, b"must not reuse memory that a view still shows")
    assert snapshots.wait() and view == b"beside the files"
    del view
    gc.collect()
    assert not folder.exists()
    raise SystemExit
assert snapshots.wait()
{NEXT_ROUND}
""", "--max-restarts=3").expect(0, 60)
    assert "Traceback" not in probes.said()


def test_the_cpp_interface(run, ddlaunch):
    probe = Path(ddlaunch).parent / "tests/integration/snapshot_values"
    launcher = run(agent(ddlaunch, ["--no-python", probe], "--max-restarts=2", "--restart-backoff=0")).expect(0, 60)
    assert sorted(launcher.out.splitlines()) == ["0 own: 0 0.5 0.5", "0 replicated: 7 1.5 1.5",
                                                 "1 own: 1 0.5 0.5", "1 replicated: 7 1.5 1.5"]


def test_the_c_interface(run, ddlaunch, tmp_path):
    probe = Path(ddlaunch).parent / "tests/integration/snapshot_probe"
    launcher = run(agent(ddlaunch, ["--no-python", probe], "--max-restarts=2", "--restart-backoff=0")).expect(0, 60)
    assert "not now" in launcher.err and "line " not in launcher.err
    assert not parts_on_disk(tmp_path / "snapshots")


def test_a_kill_in_the_middle_of_a_snapshot_leaves_the_one_before(probes):
    """By then the writer works in reused memory. The other rank has completed its part."""
    probes.launch("""
probe = Probe()
if not probe.resume():
    assert probe.take_all(1, 2, 3)
    if probe.rank == 0:
        probe.take(4)
    ddlaunch.barrier()
    if probe.rank == 1:
        probe.snapshots.take(4, content("rank 1", 4, 200_000), lambda file: die())
    time.sleep(600)
probe.idle()
""", "--max-restarts=1", "--shutdown-timeout=1")
    assert found(probes.next_round(2)) == {("memory", 3)}


def test_a_writer_that_fails_costs_one_snapshot_on_all_ranks(probes):
    probes.launch("""
def full_disk(file):
    raise OSError(28, "the writer's own reason")
probe = Probe()
if not probe.resume():
    assert probe.take_all(1)
    if probe.rank == 1:
        raises(ZeroDivisionError, "", probe.snapshots.take, 2, b"half", lambda file: 1 / 0)
    else:
        probe.take(2)
    assert not probe.snapshots.wait()
    assert probe.take_all(3)
    probe.snapshots.take(4, full_disk) if probe.rank == 0 else probe.take(4)
    assert not probe.snapshots.wait()
    """ + NEXT_ROUND + """
probe.idle()
""", "--max-restarts=1")
    assert found(probes.next_round(2)) == {("memory", 3)}
    assert probes.lines_with("rank 1", "ZeroDivisionError") and "Traceback" not in probes.said()


# How long a step takes, and how often the ranks wait for each other.
PACES = {"fast": ("pass", 5000), "slow": ("time.sleep(0.6)", 1),
         "uneven": ("time.sleep(chance.random() ** 8 / 10 * probe.rank)", 10)}


@pytest.mark.tier("full")
@pytest.mark.parametrize("pace", ["fast", "uneven", in_release("slow")])
def test_all_ranks_find_the_same_steps_due(probes, pace):
    work, steps_per_barrier = PACES[pace]
    probes.launch(f"""
import itertools, random
probe, due = Probe(), []
chance = random.Random(probe.rank)
probe.resume()
for step in itertools.count():
    if probe.snapshots.due(step):
        due.append(step)
        probe.take(step)
    if step % {steps_per_barrier} == 0 and ddlaunch.all_reduce(len(due), "max") >= 3:
        break
    {work}
probe.note("over", due=due, counts=probe.snapshots.wait())
""", ranks=3).expect(0, 60)
    notes = probes.log.lines("over")
    assert [(entry["due"], entry["counts"]) for entry in notes] == 3 * [(notes[0]["due"], True)]


@pytest.mark.tier("full")
def test_the_slowest_writer_sets_the_time_between_snapshots(probes):
    """Only rank 1 is slow, but in a training the others wait for it."""
    probes.launch("""
probe, begun = Probe(stall_budget=0.1), []
probe.resume()
while len(begun) < 3:
    if probe.snapshots.due(probe.step):
        begun.append(time.monotonic())
        probe.snapshots.take(probe.step, lambda file: time.sleep(0.2 * probe.rank))
    probe.work()
assert 2 * 0.2 / (begun[2] - begun[0]) < 0.11, begun
""").expect(0, 60)


def test_damage_in_memory_leads_to_the_disk(probes):
    probes.save(steps="1")
    launcher = probes.launch(ONE_MORE, "--max-restarts=1", "--shutdown-timeout=1")
    notes = probes.next_round(2)
    assert damage([path for path, _ in memory_files(launcher.pid).values()], "rank 1", 2) == 1
    assert {step for _, step in found(probes.kill_worker(notes))} == {1}
    assert "garbage" not in probes.log.path.read_text() and probes.lines_with("step 2", "rank 1")


def truncate(path):
    os.truncate(path, path.stat().st_size // 2)


def overwrite_header(path):
    with open(path, "r+b") as file:
        file.seek(12)
        file.write(b"\xff" * 30)


@pytest.mark.parametrize(("part", "harm"), [
    ("rank1", lambda path: damage([path], "rank 1", 2)), ("replicated", lambda path: damage([path], "all", 2)),
    ("rank0", truncate), ("rank1", overwrite_header), ("rank1", Path.unlink), ("replicated", Path.unlink),
    ("rank1", lambda path: shutil.copy(path.with_suffix(".rank0"), path)),
], ids=["a byte", "a replicated byte", "truncated", "header", "missing", "replicated missing", "another rank's"])
def test_damage_on_disk_leads_to_the_snapshot_before(probes, part, harm):
    for step in "12":
        probes.save("replicated=1000", step)
    (path,) = probes.directory.glob(f"*-step2-*.{part}")
    harm(path)
    assert probes.load("replicated=1000") == {("disk", 1)}
    assert probes.lines_with("step 2")


def test_a_snapshot_that_fails_to_load_twice_is_passed_over(probes):
    for step in "12":
        probes.save(steps=step)
    probes.launch("""
probe = Probe()
if probe.resume() == 2 and probe.rank == 1:
    ddlaunch.barrier()
    raise ValueError("the program cannot use this state")
probe.step == 2 and ddlaunch.barrier()
probe.idle()
""", "--max-restarts=5", "--shutdown-timeout=1")
    probes.next_round(2)
    assert [entry["step"] for entry in probes.log.lines("resumed") if entry["rank"] == 1] == [2, 2, 1]
    assert probes.lines_with("step 2")


def test_failed_loads_count_across_launches(probes):
    for step in "12":
        probes.save(steps=step)
    script = "probe = Probe()\nassert probe.resume() != 2\nprobe.snapshots.due(probe.step)"
    for _ in range(2):
        probes.launch(script).expect(1, 60)
    probes.launch(script).expect(0, 60)
    assert found(probes.log.lines("resumed")) == {("disk", 1)} and probes.lines_with("failed twice", "step 2")
    for path in (probes.directory / "rejected").iterdir():
        path.rename(probes.directory / path.name)
    assert probes.load() == {("disk", 2)}, "a snapshot that is moved back gets another try"


def test_the_pages_of_a_due_snapshot_are_ready_before_the_training_copies(probes):
    """Also the first after a restart, whose size the loaded one tells."""
    probes.save("own=8 << 20", steps="1", ranks=1)
    probes.launch("""
def held():
    paths = [f"/proc/self/fd/{fd}" for fd in os.listdir("/proc/self/fd")]
    files = [os.stat(path) for path in paths if "memfd:" in os.path.realpath(path)]
    return {file.st_ino for file in files if file.st_blocks * 512 >= 8 << 20}

probe = Probe(own=8 << 20, stall_budget=1)
probe.resume()
for _ in range(2):
    while not probe.snapshots.due(probe.step):
        probe.work()
    before = held()
    assert probe.take_all(probe.step) and held() <= before, (held(), before)
    probe.work()
""", ranks=1).expect(0, 60)


def test_a_snapshot_that_was_moved_away_is_not_written_back(probes):
    probes.launch("probe = Probe()\nprobe.resume() or probe.world.restart_count or probe.take_all(1)\nos._exit(3)",
                  "--max-restarts=3", ranks=1).expect(3, 60)
    assert not parts_on_disk(probes.directory) and parts_on_disk(probes.directory / "rejected") == {1: {"rank0"}}


@pytest.mark.parametrize("failure", ["die()", "probe.snapshots.due(1); os._exit(3)",
                                     "probe.snapshots.mark_loaded(); os._exit(3)"])
def test_failures_after_a_good_load_do_not_count_against_the_snapshot(probes, failure):
    probes.launch(f"""
probe = Probe()
assert probe.resume() or probe.take_all(1)
if probe.world.restart_count < 4:
    {failure}
probe.idle()
""", "--max-restarts=4", ranks=1)
    assert found(probes.next_round(1)) == {("memory", 1)}


@pytest.mark.parametrize("ranks", [1, 3])
def test_replicated_state_loads_at_any_world_size(probes, ranks):
    probes.save("own=0, replicated=1000")
    assert probes.load("own=0, replicated=1000", ranks) == {("disk", 2)}


@pytest.mark.parametrize("ranks", [1, 3])
def test_own_parts_load_at_another_world_size_only_on_request(probes, ranks):
    probes.save("replicated=1000, any_world_size=True")
    assert probes.load("replicated=1000", ranks, at_least=1) == {("nothing", 0)}
    assert probes.lines_with("step 2", "size 2", str(ranks))
    assert probes.load("replicated=1000, any_world_size=True", ranks) == {("disk", 2)}


def test_the_programs_newer_checkpoint_wins(probes):
    probes.save(steps="5")
    assert probes.load(at_least=5) == {("disk", 5)}
    assert probes.load(at_least="5 + probe.rank") == {("disk", 5)}, "rank 0 decides"
    assert probes.load(at_least="6 - probe.rank") == {("nothing", 0)}


def test_a_training_that_went_back_resumes_from_its_newest_state_not_its_highest_step(probes):
    probes.save(steps="50")
    probes.launch("probe = Probe()\nprobe.resume()\nassert probe.take_all(7)").expect(0, 60)
    assert probes.load() == {("disk", 7)}


def test_another_trainings_snapshots_are_neither_loaded_nor_removed(probes):
    probes.save("identity='small model'", "9")
    (probes.directory / "notes.txt").write_text("the user's")
    before = {path: path.read_bytes() for path in probes.directory.iterdir() if path.is_file()}
    assert probes.load("identity='large model'") == {("nothing", 0)}
    for step in "123":
        probes.save("identity='large model'", step)
    assert probes.load("identity='large model'") == {("disk", 3)}
    probes.launch("probe = Probe(identity='large model')\nprobe.resume()\nprobe.snapshots.finish()").expect(0, 60)
    assert {path: path.read_bytes() for path in before} == before and set(parts_on_disk(probes.directory)) == {9}
    assert probes.load("identity='small model'") == {("disk", 9)}


def test_two_trainings_of_one_job_keep_their_memory_apart(probes):
    probes.launch(f"""
all = [Probe(), Probe(directory="other"), Probe(identity="other")]
for step, probe in enumerate(all, 1):
    assert probe.resume() or probe.take_all(step)
if probe.world.restart_count == 0:
    {NEXT_ROUND}
""", "--max-restarts=1").expect(0, 60)
    assert [(entry["source"], entry["step"]) for entry in probes.log.lines("resumed") if entry["rank"] == 0] == [
        *3 * [("nothing", 0)], ("memory", 1), ("memory", 2), ("memory", 3)]


def parts_in_memory(launcher):
    return sum(size >= 300_000 for _, size in memory_files(launcher.pid).values())


def test_finished_trainings_leave_the_memory_and_resume_from_disk(probes):
    launcher = probes.launch("""
for number in range(1, 5):
    probe = Probe(directory=f"model{number}")
    assert probe.resume() or probe.take_all(number)
    if number < 4:
        probe.snapshots.finish()
        probe.snapshots.close()
probe.idle()
""", "--max-restarts=1", ranks=1)
    notes = probes.next_round(1)
    wait_until(lambda: parts_in_memory(launcher) == 1, lambda: memory_files(launcher.pid))
    os.kill(notes[0]["pid"], signal.SIGKILL)
    assert found(probes.next_round(1)) == {("disk", 1), ("disk", 2), ("disk", 3), ("memory", 4)}


def test_a_directory_for_each_round_does_not_fill_the_memory(probes):
    launcher = probes.launch("""
probe = Probe(directory="round" + os.environ["TORCHELASTIC_RESTART_COUNT"])
assert not probe.resume() and probe.take_all(1)
probe.idle() if probe.world.restart_count == 5 else os._exit(3)
""", "--max-restarts=5", ranks=1)
    probes.next_round(1)
    wait_until(lambda: parts_in_memory(launcher) == 2, lambda: memory_files(launcher.pid))


def test_a_rank_that_loses_its_agent_for_a_moment_holds_up_no_other(probes):
    probes.launch("""
import resource
probe = Probe()
assert not probe.resume() and probe.take_all(1, 2)
limits = resource.getrlimit(resource.RLIMIT_NOFILE)
if probe.rank == 0:
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
assert not probe.take_all(3)
resource.setrlimit(resource.RLIMIT_NOFILE, limits)
assert probe.take_all(4)
probe.snapshots.finish()
""").expect(0, 60)


@pytest.mark.parametrize(("status", "left"), [(0, {("nothing", 0)}), (3, {("disk", 3)})])
def test_finish_removes_the_snapshots_only_if_the_job_succeeds(probes, status, left):
    probes.save()
    probes.launch(f"""
probe = Probe()
probe.resume()
assert probe.take_all(3)
probe.snapshots.finish()
ddlaunch.barrier()
raise SystemExit({status} * probe.rank)
""").expect(status, 60)
    assert probes.load() == left and bool(parts_on_disk(probes.directory)) == bool(status)


def test_the_end_of_a_program_waits_for_its_last_snapshot(probes):
    probes.launch("probe = Probe()\nprobe.resume()\ntime.sleep(probe.rank / 5)\nprobe.take(1)").expect(0, 60)
    assert probes.load() == {("disk", 1)}


def test_short_launches_keep_the_old_snapshots(probes):
    for step in (1000, 2000, 3000, 4000, 4001, 4003, 4008, 4020):
        probes.save(steps=step, ranks=1)
    assert set(parts_on_disk(probes.directory)) == {1000, 2000, 3000, 4008, 4020}


def test_the_directory_does_not_grow(probes):
    for step in "12345678":
        probes.save("replicated=1000", step)
    on_disk = parts_on_disk(probes.directory)
    assert list(on_disk.values()) == 5 * [{"rank0", "rank1", "replicated"}] and {7, 8} < set(on_disk)
    assert len(os.listdir(probes.directory)) == 5 * 3 + 2  # and the record, and .gitignore


@pytest.mark.parametrize("variables", [{}, {"RANK": "1", "WORLD_SIZE": "2"}], ids=["alone", "another launcher"])
def test_without_ddlaunch_the_program_just_runs(probes, run, variables):
    probes.save()
    before = sorted(os.listdir(probes.directory))
    run(probes.program(JUST_RUNS)[1:], env=variables).expect(0)
    assert sorted(os.listdir(probes.directory)) == before


def test_children_of_fork_leave_the_snapshots_alone(probes):
    """As a DataLoader's processes: one ends like any Python program, and one outlives several snapshots."""
    probes.launch(f"""
probe = Probe()
if not probe.resume():
    probe.take(1)
    if os.fork() == 0:
        raise SystemExit
    assert os.wait()[1] == 0
    if os.fork() == 0:
        time.sleep(600)
    with probe.snapshots.taking(2) as writer:
        folder = writer.own.folder()
        if os.fork() == 0:
            probe.snapshots.finish()
            assert not probe.snapshots.wait()
            probe.snapshots.close()
            os._exit(0)
        assert os.wait()[1] == 0 and os.path.isdir(folder)
    assert probe.snapshots.wait() and probe.take_all(3, 4, 5)
    {NEXT_ROUND}
probe.idle()
""", "--max-restarts=1")
    assert found(probes.next_round(2)) == {("memory", 5)} and "Traceback" not in probes.said()


def test_misuse_is_named_and_does_no_harm(probes):
    launcher = probes.launch("""
Wrong = (ddlaunch.Error, ValueError)
raises(Wrong, "directory", ddlaunch.Snapshots, "")
raises(Wrong, "stall_budget", ddlaunch.Snapshots, "snapshots", stall_budget=0)
probe = Probe()
snapshots = probe.snapshots
raises(Wrong, "resume", snapshots.take, 1, b"too early")
probe.resume()
raises(Wrong, "resume", snapshots.resume)
raises(Wrong, "step", snapshots.take, -1, b"state")
raises(TypeError, "str", snapshots.take, 1, "text")
with snapshots.taking(2) as writer:
    raises(Wrong, "done", snapshots.take, 3, b"nested")
raises(Wrong, "begin", writer.own.write, b"too late")
assert probe.take_all(4)
raises(Wrong, "step 3", snapshots.take, 3, b"backwards")
snapshots.close()
raises(Wrong, "", snapshots.take, 5, b"closed")
""").expect(0, 60)
    no_trace(launcher)
    assert probes.load() == {("disk", 4)}


def test_ranks_that_take_different_steps_make_no_snapshot(probes):
    probes.launch("""
probe = Probe()
probe.resume()
assert probe.take_all(1) and not probe.take_all(20 + probe.rank)
""").expect(0, 60)
    assert probes.lines_with("20", "21")
    assert probes.load() == {("disk", 1)}


def test_resume_names_the_rank_that_does_not_come(probes):
    probes.launch("""
probe = Probe()
probe.rank or raises(ddlaunch.Timeout, "rank 1", probe.snapshots.resume, timeout=0.2)
ddlaunch.barrier()
""").expect(0, 60)
