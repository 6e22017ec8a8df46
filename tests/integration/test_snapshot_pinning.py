"""Snapshots of a simulated GPU pin each page once, and the time for that does not set their pace."""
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
def test_a_growing_buffer_keeps_its_pins_and_no_copy_crosses_their_borders(probes, gpus):
    script = ON_DEVICE + """
data = bytes(range(251)) * 100_000
if newest:
    assert bytes(newest.own.data) == 3 * data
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
    (calls,) = gpus.copy_calls().values()
    assert calls.count("register") in (2 * 4, 3 * 4), "a buffer has a piece for each write, and one from 64 MiB on"


@on_nccl("installed")
@pytest.mark.parametrize(("write", "ranks"), [("own.write_memory", 1), ("replicated.write_memory_async", 2)])
def test_a_slow_pin_does_not_put_off_later_snapshots(probes, gpus, write, ranks):
    """A rank pins for over 2 s. As the cost of a snapshot, that would put off the next one by 40 s."""
    script = ON_DEVICE + f"""
state, step, taken = on_device(bytes(4 << 20)), 0, 0
while taken < 3:
    step += 1
    assert step < 300
    time.sleep(0.05)
    ddlaunch.barrier()
    if snapshots.due(step):
        taken += 1
        with snapshots.taking(step) as writer:
            writer.{write}([state])
        time.sleep(0.05)
        snapshots.wait_copied()
assert snapshots.wait()
"""
    probes.launch(script, ranks=ranks, env=gpus.environment(pinning_speed=1.5e6)).expect(0, 90)
    assert any("register" in calls for calls in gpus.copy_calls().values())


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
