"""Snapshots give their memory back to a program that needs it, under a real cgroup limit of 256 MiB."""
import pytest

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]

# The state has 60 MiB, but takes next to none of the program's own memory, like that on a GPU.
PROGRAM = """
import contextlib, glob, os, time, ddlaunch
STATE = [bytes(range(256)) * 4096] * 60

def mib_in_memory():
    '''The size of the states that this worker and its agent have in memory.'''
    sizes = {}
    for path in glob.glob("/proc/self/fd/*") + glob.glob(f"/proc/{os.getppid()}/fd/*"):
        with contextlib.suppress(OSError):
            if "ddlaunch-state" in os.readlink(path):
                facts = os.stat(path)
                sizes[facts.st_ino] = facts.st_size
    return sum(sizes.values()) >> 20

def grow(mib, until):
    '''Takes memory, and then waits until the states have shrunk to `until` MiB.'''
    pieces = []
    for _ in range(mib):
        pieces.append(bytearray(b"x") * (1 << 20))
        time.sleep(0.01)
    while mib_in_memory() > until:
        time.sleep(0.01)
    return pieces

def take(*steps):
    for step in steps:
        snapshots.take(step, *STATE)
        assert snapshots.wait()

snapshots = ddlaunch.Snapshots("snapshots")
generation = ddlaunch.World.from_environment().generation
"""


def test_free_buffers_go_first_then_parts_move_to_disk_and_the_peak_is_remembered(probes, small):
    probes.launch(PROGRAM + """
if newest := snapshots.resume():
    assert newest.step == 2 and newest.own.data == b"".join(STATE)
    take(3, 4)
    assert mib_in_memory() == 0
else:
    take(1, 2)
    assert mib_in_memory() == 120
    first = grow(100, until=60)
    second = grow(65, until=0)
    third = grow(40, until=0)
    os._exit(3)
""", "--max-restarts=1", ranks=1, start=small).expect(0, 90)
    assert probes.lines_with("has moved") and not probes.lines_with("given up")


def test_a_peak_of_shared_memory_is_remembered_too(probes, small):
    """CUDA's pinned memory is such a mapping."""
    probes.launch(PROGRAM + """
import mmap
snapshots.resume()
with mmap.mmap(-1, 180 << 20) as pinned:
    for piece in 3 * STATE:
        pinned.write(piece)
    take(1)
take(2, 3)
assert mib_in_memory() == 0
""", ranks=1, start=small).expect(0, 90)


def test_parts_of_an_earlier_round_move_too(probes, small):
    probes.launch(PROGRAM + """
step = getattr(snapshots.resume(), "step", 0)
if generation == 1:
    take(1)
    os._exit(3)
assert step == 1
if generation == 2:
    grow(165, until=0)
    os._exit(3)
""", "--max-restarts=2", ranks=1, start=small).expect(0, 90)
    assert probes.lines_with("has moved")


def test_a_peak_before_the_resume_sends_the_parts_to_disk(probes, small):
    probes.launch(PROGRAM + """
if generation == 1:
    snapshots.resume()
    take(1)
    os._exit(3)
pieces = grow(165, until=0) + grow(40, until=0)
del pieces
assert snapshots.resume().own.data == b"".join(STATE)
""", "--max-restarts=1", ranks=1, start=small).expect(0, 90)


def test_without_a_disk_the_snapshot_is_given_up_and_the_program_lives(probes, small):
    probes.directory.write_text("a file in the directory's place")
    probes.launch(PROGRAM + """
snapshots.resume()
take(1, 2)
grow(205, until=0)
""", "--allow-inexact", ranks=1, start=small).expect(0, 90)
    assert probes.lines_with("cannot move") and probes.lines_with("given up", "step 2")


def test_a_peak_that_came_too_fast_kills_only_once(probes, small):
    launcher = probes.launch(PROGRAM + """
import signal
snapshots.resume()
take(2 * generation, 2 * generation + 1)
grow(0, until=120 if generation == 1 else 0)
agent = os.getppid()
ended, running = os.pipe()
if os.fork() == 0:  # The agent can give no advice until the worker has ended.
    os.close(running)
    os.read(ended, 1)
    os.kill(agent, signal.SIGCONT)
    os._exit(0)
os.kill(agent, signal.SIGSTOP)
peak = bytearray(b"x") * (205 << 20)
os._exit(0)
""", "--max-restarts=1", ranks=1, start=small).expect(0, 90)
    assert "memory ran out" in launcher.err
