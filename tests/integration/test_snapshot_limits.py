"""Too little memory or disk space costs snapshots and a line, and never the training."""
import os
import signal

import pytest
from harness.launching import no_trace
from harness.repeats import in_release
from harness.snapshots import found, holding, mount, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers


def survives(arguments, steps="1, 2, 3"):
    """A script that goes on whether or not its snapshots count."""
    return (f"probe = Probe({arguments})\nprobe.resume() or probe.note('taken', counts=probe.take_all({steps}))\n"
            "probe.idle()")


def counted(probes):
    return {entry["counts"] for entry in probes.log.lines("taken")}


@pytest.fixture
def host(cluster):
    (host,) = cluster(1)
    host.mount_own_shm()
    return host


@pytest.mark.parametrize("as_files", [False, True])
def test_a_containers_shared_memory(probes, host, as_files):
    """Buffers do not need it. Files may be lost once, before their size is known."""
    mount(host, "-t", "tmpfs", "-o", "size=64m", "none", "/dev/shm")
    probes.launch(survives(f"own=70 << 20, as_files={as_files}", "1, 2"), "--max-restarts=1", ranks=1, start=host.run)
    notes = probes.next_round(1)
    assert counted(probes) == {True}
    assert bool(probes.lines_with("/dev/shm")) <= as_files
    usage = os.statvfs(f"/proc/{host.holder.pid}/root/dev/shm")
    assert usage.f_bfree > 0.9 * usage.f_blocks, "NCCL and data loaders need it"
    assert {step for source, step in found(probes.kill_worker(notes)) if source != "garbage"} == {2}


@pytest.mark.parametrize("ranks, container_sees", [in_release(1, None), (4, None), (1, "."), (1, "task")])
def test_a_cgroups_limit(probes, small, ranks, container_sees):
    """The state is 130 MiB, of the group's 256."""
    launcher = probes.launch(f"""
probe = Probe()
state = bytearray([probe.rank + 1]) * ({130 << 20} // {ranks})
if newest := probe.snapshots.resume():
    assert newest.step == 3 and bytes(newest.own.data[::4096]) == state[::4096]
else:
    for step in (1, 2, 3):
        probe.snapshots.take(step, state)
    assert probe.snapshots.wait()
    ddlaunch.barrier()
    os._exit(3)
""", "--max-restarts=1", ranks=ranks, start=small, container_sees=container_sees).expect(0, 90)
    assert "memory ran out" not in launcher.err and probes.lines_with("snapshot", "little memory")


def test_cached_files_fill_the_parent_group_that_has_the_limit(probes, small, tmp_path):
    """The group's usage stays at its limit while a snapshot displaces the cache, so only memory.stat shows the danger.

    Linux refreshes a parent's memory.stat late, but not always. So the test takes six snapshots."""
    dataset = tmp_path / "dataset"
    dataset.touch()
    os.truncate(dataset, 200 << 20)
    probes.launch(f"""
probe = Probe()
state = bytearray([1]) * {130 << 20}
probe.snapshots.resume()
for step in range(1, 7):
    with open({str(dataset)!r}, "rb") as file:
        while file.read(1 << 20):
            pass
    probe.snapshots.take(step, state)
    assert probe.snapshots.wait()
""", "--max-restarts=0", ranks=1, start=small, container_sees=".").expect(0, 90)
    assert probes.lines_with("snapshot", "little memory")


def test_a_limit_on_the_size_of_files(probes, run):
    """It also holds for memory files, and SIGXFSZ kills a program that does not ignore it as Python does."""
    script = "import signal\nsignal.signal(signal.SIGXFSZ, signal.SIG_DFL)\n" + survives("own=3_000_000")
    launcher = probes.launch(script, "--shutdown-timeout=1",
                             start=lambda command: run(["prlimit", "--fsize=1000000", *command]))
    probes.next_round(2)
    assert counted(probes) == {False} and probes.lines_with("snapshot", "step 1")
    launcher.signal(signal.SIGTERM)
    no_trace(launcher.expect(66))


@pytest.mark.parametrize(("options", "reason"), [("size=400k", "No space left"), in_release("ro", "Read-only")])
def test_a_disk_that_takes_nothing(probes, host, options, reason):
    probes.directory.mkdir()
    mount(host, "-t", "tmpfs", "-o", options, "none", probes.directory)
    script = "probe = Probe(disk_interval=1, own=500_000)\nprobe.resume()\nprobe.train()"
    flags = []
    if options == "ro":
        flags = ["--allow-inexact"]
        assert flags[0] in probes.launch(script, "--max-restarts=1", start=host.run).expect(67, 60).err
    launcher = probes.launch(script, "--max-restarts=1", *flags, start=host.run)
    wait_until(lambda: probes.lines_with(reason, "snapshots", "of step"), probes.describe, 60)
    os.kill(probes.next_round(2, "resumed")[0]["pid"], signal.SIGKILL)
    ((source, _),) = found(probes.next_round(2, "resumed"))
    assert source == "memory"
    probes.wait_for_steps()
    launcher.signal(signal.SIGTERM)
    launcher.expect(66, 60)
    usage = os.statvfs(f"/proc/{host.holder.pid}/root{probes.directory}")
    assert usage.f_bfree > 0.9 * usage.f_blocks, "no half-written file is left"


def test_a_disk_that_becomes_full_keeps_its_last_snapshot(probes, host):
    probes.directory.mkdir()
    mount(host, "-t", "tmpfs", "-o", "size=1000k", "none", probes.directory)
    for step in (1, 2):
        probes.launch(f"probe = Probe()\nprobe.resume()\nassert probe.take_all({step})", start=host.run).expect(0, 60)
    assert probes.lines_with("No space left")
    probes.launch(holding(), start=host.run)
    assert found(probes.next_round(2)) == {("disk", 1)}


def test_a_file_in_the_directorys_place(probes):
    probes.directory.write_text("the user's")
    script = "probe = Probe()\nprobe.resume()\nassert probe.take_all(1, 2)"
    probes.launch(script).expect(67, 60)
    assert probes.lines_with(str(probes.directory), "cannot be written", "--allow-inexact")
    probes.launch(script, "--allow-inexact").expect(0, 60)
    assert probes.lines_with(str(probes.directory)) and probes.directory.read_text() == "the user's"


def test_the_files_are_closed_to_other_users_as_far_as_the_umask_says(probes, run):
    probes.launch("probe = Probe()\nprobe.resume()\nprobe.take_all(1)",
                  start=lambda command: run(["sh", "-c", 'umask 077; exec "$@"', "sh", *command])).expect(0, 60)
    assert parts_on_disk(probes.directory)
    assert not any(path.stat().st_mode & 0o77 for path in probes.directory.iterdir())
