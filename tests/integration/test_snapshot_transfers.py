"""Snapshots move between a simulated GPU and the host through the pinned ring, or through a copy within the GPU."""
import os

import pytest
from harness.simulated_gpu import on_nccl

ON_DEVICE = """
import ctypes
def on_device(data):
    place = ctypes.c_void_p()
    assert ctypes.CDLL(None).cudaMalloc(ctypes.byref(place), ctypes.c_size_t(len(data))) == 0
    ctypes.memmove(place, data, len(data))
    return place.value, len(data)
snapshots = ddlaunch.Snapshots("snapshots", stall_budget=0.05)
newest = snapshots.resume()
"""


@on_nccl("installed")
def test_a_growing_buffer_is_filled_and_loaded_through_a_few_pinned_slots(probes, gpus):
    script = ON_DEVICE + """
data = bytes(range(251)) * 100_000
if newest:
    states = [on_device(bytes(len(data))) for _ in range(3)]
    newest.own.read_memory(0, states)
    assert bytes(newest.own.data) == 3 * data and all(ctypes.string_at(*state) == data for state in states)
else:
    state = on_device(data)
    for step in range(1, 5):
        with snapshots.taking(step) as writer:
            for _ in range(3):
                writer.own.write_memory([state])
    assert snapshots.wait()
os._exit(0 if newest else 3)
"""
    probes.launch(script, "--max-restarts=1", ranks=1, env=gpus.environment()).expect(0, 90)
    pins = [calls.count("register") for calls in gpus.copy_calls().values()]
    assert len(pins) == 2 and all(1 <= count <= min(8, len(os.sched_getaffinity(0))) for count in pins)


WITHIN_GPU = ON_DEVICE + """
from ddlaunch._library import library
library.ddl_allocate_tripwire.restype = ctypes.c_void_p
data = bytes(range(251)) * 150_000
def free_bytes():
    free, total = ctypes.c_size_t(), ctypes.c_size_t()
    ctypes.CDLL(None).cudaMemGetInfo(ctypes.byref(free), ctypes.byref(total))
    return free.value
def set_tripwire():
    library.ddl_snapshots_permit_gpu_copies(snapshots._handle, True)
    tripwire = ctypes.c_void_p(library.ddl_allocate_tripwire(ctypes.c_size_t(512), 0, None))
    return lambda: library.ddl_free_tripwire(tripwire, ctypes.c_size_t(512), 0, None)
"""


@on_nccl("installed")
@pytest.mark.parametrize(("write", "ranks"), [("own.write_memory", 1), ("replicated.write_memory_async", 2)])
def test_the_state_may_change_right_after_a_copy_within_the_gpu(probes, gpus, write, ranks):
    script = WITHIN_GPU + f"""
on_host = ctypes.create_string_buffer(b"between", 7)
if newest:
    assert (newest.step, bytes(newest.{write.partition(".")[0]}.data)) == (3, data + b"between" + data[:99])
else:
    state = on_device(data)
    before = free_bytes()
    for step in range(1, 4):
        free_tripwire = set_tripwire()
        ctypes.memmove(state[0], data, len(data))
        with snapshots.taking(step) as writer:
            writer.{write}([state, (ctypes.addressof(on_host), 7), (state[0], 99)])
        ctypes.memset(state[0], 0, len(data))
        free_tripwire()
        assert free_bytes() == before and snapshots.wait()
    ddlaunch.barrier()
os._exit(0 if newest else 3)
"""
    probes.launch(script, "--max-restarts=1", ranks=ranks, env=gpus.environment(pinned_speed=1e8)).expect(0, 90)
    assert [calls.count("within_device") for calls in gpus.copy_calls().values() if "to_host" in calls] == [3 * 2]


@on_nccl("installed")
@pytest.mark.parametrize("obstacle", ["no tripwire", "no room", "freed too early"])
def test_an_obstacle_to_copies_within_the_gpu_costs_one_snapshot_at_most(probes, gpus, obstacle):
    gpus.inject(None, 0, "used", 14 << 30 if obstacle == "no room" else 0)
    script = WITHIN_GPU + f"""
state = on_device(data)
for step in (1, 2):
    free_tripwire = set_tripwire()
    if {obstacle == "no tripwire"}:
        free_tripwire()
    with snapshots.taking(step) as writer:
        writer.own.write_memory([state])
        if {obstacle == "freed too early"}:
            free_tripwire()
    assert snapshots.wait() == (step == 2 or {obstacle != "freed too early"})
"""
    probes.launch(script, ranks=1, env=gpus.environment()).expect(0, 90)
    (calls,) = gpus.copy_calls().values()
    assert calls.count("within_device") == (obstacle == "freed too early")


@on_nccl("installed")
def test_a_refused_copy_is_no_error_in_python_and_a_load_is_repeated(probes, gpus):
    script = ON_DEVICE + """
def refuse(fault, calls):
    for name, value in ((b"failing_calls", calls), (fault, 1)):
        ctypes.CDLL(None).simulated_gpu_inject(name, ctypes.c_longlong(value))
data = bytes(range(251)) * 1000
if newest:
    state = on_device(bytes(len(data)))
    refuse(b"load_error", 1)
    newest.own.read_memory(0, [state])
    assert (newest.step, ctypes.string_at(*state)) == (1, data)
else:
    state = on_device(data)
    for step, calls in ((1, 1), (2, 2)):  # the second call is the plain way
        refuse(b"copy_error", calls)
        with snapshots.taking(step) as writer:
            writer.own.write_memory([state])
        assert snapshots.wait() == (step == 1)
    ctypes.CDLL(None).simulated_gpu_inject(b"copy_error", ctypes.c_longlong(0))
os._exit(0 if newest else 3)
"""
    job = probes.launch(script, "--max-restarts=1", ranks=1, env=gpus.environment()).expect(0, 90)
    assert "cuMemcpyHtoD" in job.err and "Traceback" not in job.err, job.err


@on_nccl("installed")
def test_the_node_test_warns_if_only_the_plain_way_works(gpus, cluster, ddlaunch):
    host = cluster(1)[0]
    gpus.inject(host, 0, "pinned_copy_error", 1)
    job = host.run([ddlaunch, "test", "--standalone", "--nproc-per-node=1"], env=gpus.environment(exchange=True))
    assert "round trip" in job.expect(0, 90).err and "cuMemcpyDtoHAsync" in job.err, job.describe()
