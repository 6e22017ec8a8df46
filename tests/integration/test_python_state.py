"""Checkpoints and Sampler of the Python package, without PyTorch (with it: tests/interop/test_torch_state.py)."""
import struct
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import TIME_SCALE

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

START = f"""
import array, ddlaunch, gc, os, pickle
from unittest import TestCase
raises = TestCase().assertRaisesRegex
world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, "saved")
TIME_SCALE = {TIME_SCALE}
"""


@pytest.fixture
def passes(run, ddlaunch):
    def start(text, ranks=0):
        command = [PYTHON, "-c", START + text]
        command = agent(ddlaunch, ["--no-python", *command], workers_here=ranks) if ranks else command
        return run(command, env={"PYTHONPATH": python_package()}).expect(0, 60)

    return start


def test_both_languages_write_the_documented_file(passes, run, ddlaunch, tmp_path):
    passes("checkpoints.load(); checkpoints.save(1, array.array('Q', [1]), b'\\2', memoryview(bytes(7)))")
    run([Path(ddlaunch).parent / "tests/integration/state_probe", "plain", "cpp", "16", "save"]).expect(0)
    expected = b"DDLCKPT\n" + struct.pack("<9Q", 1, 1, 0, 1, 16, 0x4B180FEC3EF3D4AC, 0x43CC0D5F2D8A215B, 1, 2)
    assert [(tmp_path / name / "run1-gen0-step1.ckpt").read_bytes() for name in ("saved", "cpp")] == 2 * [expected]


def test_data_lives_as_long_as_a_view_and_is_the_processes_own(passes):
    passes("""
assert checkpoints.load() is None
checkpoints.save(1, lambda file: pickle.dump({"a": 1 / (1 - world.rank)}, file))  # rank 1 must not call it
view = checkpoints.load().data[:2]
gc.collect()
view[0] = 0
newest = checkpoints.load()
assert (newest.step, pickle.load(newest.open())) == (1, {"a": 1})
del view, newest
assert "memfd:ddlaunch-state" not in open("/proc/self/maps").read()
""", ranks=2)


def test_a_large_state_has_the_checksum_of_all_its_parts(passes):
    passes("""
checkpoints.load()
parts = [os.urandom(size) for size in (5 << 20, 0, 3, (1 << 20) + 1)]
for step, values in enumerate([parts, [lambda file: file.writelines(parts)]], 1):
    checkpoints.save(step, *values)
    newest = checkpoints.load()
    assert newest.step == step and newest.data == b"".join(parts)
""", ranks=1)


def test_a_load_can_be_repeated_also_after_a_timeout(passes):
    passes("""
store = world.connect_store()
for early, awaited in ((1, "rank 0"), (0, "rank 1"), (2, "rank 0")):
    if world.rank == early:
        raises(ddlaunch.Timeout, f"waiting for {awaited} to call load", checkpoints.load, TIME_SCALE)
    store.barrier(f"after {early}", 3)
    assert [checkpoints.load() for _ in range(20)] == 20 * [None]
""", ranks=3)


def test_shards_come_back_to_their_ranks_and_to_another_world_size(passes, tmp_path):
    passes("""
assert checkpoints.load_shards() == 0
checkpoints.save(0, b"whole")
ddlaunch.barrier()
assert (checkpoints.load_shards(), checkpoints.read_shard(0).data) == (1, b"whole")
for step in (1, 2, 3):
    checkpoints.save_shard(step, b"%d of %d" % (world.rank, step))
assert checkpoints.load().data == b"%d of 3" % world.rank
""", ranks=3)
    assert len(list((tmp_path / "saved").glob("run*"))) == 2 * (1 + 3)
    next((tmp_path / "saved").glob("*step3.ckpt.shard2-*")).write_bytes(b"damaged")
    passes("""
raises(ddlaunch.Error, "world of size 3, but the world size is now 2", checkpoints.load)
shards = [checkpoints.read_shard(index) for index in range(checkpoints.load_shards())]
assert [(shard.step, shard.data) for shard in shards] == [(2, b"0 of 2"), (2, b"1 of 2"), (2, b"2 of 2")]
raises(ddlaunch.Error, "no shard 3", checkpoints.read_shard, 3)
""", ranks=2)


def test_a_step_does_not_count_without_every_shard(passes):
    passes("""
import resource
checkpoints.load()
checkpoints.save_shard(1, b"good")
raises(ddlaunch.Error, "saves its shard of step", checkpoints.save_shard, 2 + world.rank, b"other steps")
if world.rank == 1:
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, -1))
raises(ddlaunch.Error, "step 5 is not saved: rank 1: cannot write .* too large", checkpoints.save_shard, 5, bytes(2000))
ddlaunch.barrier()
checkpoints.load(3 * TIME_SCALE)
if world.rank == 0:
    raises(ddlaunch.Timeout, "waiting for rank 1", checkpoints.save_shard, 6, b"alone")
ddlaunch.barrier()
assert checkpoints.load().data == b"good"
checkpoints.save_shard(7, b"again")
""", ranks=2)


def test_shards_on_local_disks_are_removed_there_and_are_missed_elsewhere(passes, tmp_path):
    on_disk = """
os.environ["LOCAL_RANK"] = "0"
world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, f"disk{%s}")
"""
    passes(on_disk % "world.rank" + "checkpoints.load(); [checkpoints.save_shard(step, b'') for step in range(4)]", 2)
    assert [len(list((tmp_path / disk).glob("run*"))) for disk in ("disk0", "disk1")] == [4, 2]
    passes(on_disk % "1 - world.rank"
           + "raises(ddlaunch.Error, 'shard0.* is missing, and no other', checkpoints.load)", 2)


@pytest.mark.parametrize("disk", ["shared", "{world.rank}"], ids=["shared", "local"])
def test_the_shards_of_an_interrupted_save_go_before_the_next_are_written(passes, tmp_path, disk):
    start = f"""
os.environ["LOCAL_RANK"] = "0"
checkpoints = ddlaunch.Checkpoints(ddlaunch.World.from_environment(), f"disk-{disk}")
"""
    passes(start + """
checkpoints.load(3 * TIME_SCALE)
for step in (1, 2):
    checkpoints.save_shard(step, b"%d" % step)
if world.rank == 1:
    raises(ddlaunch.Timeout, "waiting for rank 0", checkpoints.save_shard, 3, b"alone")
ddlaunch.barrier()
""", ranks=2)
    assert len(list(tmp_path.glob("disk*/*step3*"))) == 1
    passes(start + """
import resource
assert checkpoints.load().data == b"2"
if world.rank == 0:
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, -1))
raises(ddlaunch.Error, "too large", checkpoints.save_shard, 4, bytes(2000))
""", ranks=2)
    assert sorted(path.name.split(".")[0][-5:] for path in tmp_path.glob("disk*/run*")) == ["step1"] * 3 + ["step2"] * 3


DIFFERENT = "passed different bytes to save()"


@pytest.mark.parametrize("state, warnings", [
    ("b'equal'", 0), ("b'equal' if world.rank == 0 else None", 0), ("lambda file: file.write(b'equal')", 0),
    ("b'%d' % world.rank", 1), ("b'%d' % (world.rank * (step > 2))", 1)])
def test_ranks_that_have_other_states_go_on_with_a_warning(passes, state, warnings):
    job = passes(f"""
checkpoints.load()
for step in range(1, 6):
    checkpoints.save(step, {state})
ddlaunch.barrier()
assert checkpoints.load().step == 5
""", ranks=3)
    assert job.err.count("checkpoint:") == job.err.count(DIFFERENT) == warnings, job.describe()


def test_shards_that_follow_a_load_of_one_ranks_copy_get_a_warning(passes):
    job = passes("""
checkpoints.load()
if world.rank == 0:  # the other had died before its call
    checkpoints.save(1, b"of rank 0")
checkpoints.save_shard(2, checkpoints.load().data)
""", ranks=2)
    assert job.err.count("save() of step 1") == 1, job.describe()


def test_bad_arguments(passes):
    passes("""
raises(ddlaunch.Error, "call load", checkpoints.save, 1, b"")
checkpoints.load()
raises(ValueError, "the step must be at least 0", checkpoints.save, -1, b"")
raises(TypeError, "bytes-like", checkpoints.save, 1, {})
raises(ValueError, "wrote nothing", checkpoints.save, 1, lambda file: b"returned")
import numpy
raises(TypeError, "array of objects", checkpoints.save, 1, numpy.array([{}]))
raises(TypeError, "must be an integer, not list", ddlaunch.Sampler, [1], 4)
raises(TypeError, "bytes or str", world.connect_store().set, "key", 42)
raises(BufferError, "contiguous", checkpoints.save, 1, memoryview(b"abcd")[::2])
raises(ddlaunch.Error, "at least 1", ddlaunch.Checkpoints, world, "saved", 0)
raises(ValueError, "null byte", ddlaunch.Checkpoints, world, "a\\0b")
raises(ValueError, "the batch size must be at least 1", ddlaunch.Sampler, 5, 0)
assert not os.path.exists("saved")
""")


def test_the_sampler_has_the_order_of_cpp_and_prefetching_does_not_move_it(passes):
    passes("""
sampler = ddlaunch.Sampler(10, 4, seed=7)
batches = sampler.batches(world)
sampler.seek(10)
assert list(batches) == [[8, 5, 3, 9], [1, 0, 6, 2], [4, 7]] and sampler.position == 10
assert not sampler.advance() and len(batches) == 2 and next(iter(batches)) == sampler.indices(world) == [1, 0, 6, 2]
assert not sampler.advance() and sampler.batch_size == 2 and sampler.advance() and sampler.epoch == 2
""")


# Each rank reaches the store through a relay of its own, which passes nothing on for 8 s after silence(), and
# from the first vote on a snapshot's step.
SILENT_STORE = """
import socket, threading, time
listener, port, until = socket.create_server(("127.0.0.1", 0)), world.master_port, 0
def relay(source, target):
    while data := source.recv(65536):
        if b"pacer/2/result" in data and not until:
            silence()
        time.sleep(max(0, until - time.monotonic()))
        target.sendall(data)
def accept():
    while ends := (listener.accept()[0], socket.create_connection((world.master_addr, port))):
        for pair in (ends, ends[::-1]):
            threading.Thread(target=relay, args=pair, daemon=True).start()
def silence():
    global until
    until = time.monotonic() + 8
threading.Thread(target=accept, daemon=True).start()
os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT=str(listener.getsockname()[1]))
checkpoints = ddlaunch.Checkpoints(ddlaunch.World.from_environment(), "saved")
"""


@pytest.mark.tier("release")
def test_a_store_that_is_silent_for_a_while_changes_no_result(passes):
    job = passes(SILENT_STORE + """
checkpoints.load()
checkpoints.save(1, b"%d" % world.rank)
ddlaunch.barrier()
silence()
assert ddlaunch.all_gather(world.rank) == [0, 1]
silence()
assert checkpoints.load().step == 1
""", ranks=2)
    assert job.err.count(DIFFERENT) == 1, job.describe()


@pytest.mark.tier("release")
def test_snapshots_go_on_after_the_store_was_silent_during_a_vote(passes):
    passes(SILENT_STORE + """
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
step, end = 0, time.monotonic() + 20 * TIME_SCALE
while not snapshots.due(step := step + 1):
    assert time.monotonic() < end
    time.sleep(0.01)
snapshots.take(step, b"state")
assert until and snapshots.wait()
""", ranks=2)


@pytest.mark.parametrize(("take", "part"), [("take_async", "own"), ("take_replicated_async", "replicated")])
def test_data_that_is_copied_later_counts_only_once_it_is_confirmed(take, part, passes):
    passes(f"""
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
data = bytearray(b"a" * 2**22)
snapshots.{take}(1, b"head", data, lambda file: file.write(b"tail"), b"b" * len(data))
snapshots.wait_copied()
data[:] = b"c" * 2**21  # resizing fails while the data is borrowed
assert snapshots.wait()
snapshots.{take}(2, data)
snapshots.abandon("it has changed")
data.clear()
assert not snapshots.wait()
snapshots.close()
newest = ddlaunch.Snapshots("snapshots").resume()
assert (newest.step, bytes(newest.{part}.data)) == (1, b"head" + b"a" * 2**22 + b"tail" + b"b" * 2**22)
""", ranks=2)


def test_new_objects_do_not_grow_the_store(passes):
    passes("""
import socket, struct
def count_keys():
    ddlaunch.barrier()
    with socket.create_connection((world.master_addr, world.master_port)) as store:
        store.sendall(struct.pack("<BIB", 0, 0x3C85F7CE, 7))
        return struct.unpack("<q", store.recv(8))[0]
for step in range(1, 31):
    for name in ("save", "save_shard"):
        checkpoints = ddlaunch.Checkpoints(world, name)
        checkpoints.load()
        getattr(checkpoints, name)(step, b"state")
    snapshots = ddlaunch.Snapshots("snapshots")
    snapshots.resume()
    snapshots.take(step, b"state")
    assert snapshots.wait()
    del snapshots
assert count_keys() < 25  # with the barriers' own keys
ddlaunch.barrier()
""", ranks=3)
