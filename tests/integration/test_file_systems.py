"""Snapshots and checkpoints on a mounted bucket, and on one whose calls fail. test_sandboxes.py has the plain cases."""
import errno
import os

import pytest
from harness import fuse
from harness.snapshots import ONE_MORE, found, holding
from harness.waiting import wait_until

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]  # the shared library is built without sanitizers

IO_ERROR = os.strerror(errno.EIO)
FINISHES = "probe = Probe()\nprobe.resume()\nprobe.snapshots.due(probe.step)\nprobe.snapshots.finish()"


@pytest.fixture
def bucket(probes):
    with fuse.ObjectMount(probes.directory) as made:
        yield made


@pytest.mark.parametrize(("operation", "ending"), [
    (fuse.CREATE, ".rank0.begun.partial"), (fuse.WRITE, ".rank0"), (fuse.FSYNC, ".rank0"), (fuse.FLUSH, ".rank0"),
    (fuse.FSYNCDIR, "")], ids=["mark", "write", "fsync", "close", "fsync of the directory"])
def test_each_failed_call_fails_the_write(probes, bucket, operation, ending):
    bucket.faults = {(operation, ending): errno.EIO}
    probes.save(steps="1", ranks=1)
    assert probes.lines_with("cannot write", "step 1", IO_ERROR)


def test_a_bucket_that_deletes_nothing_takes_no_snapshot(probes, bucket):
    bucket.faults = {(fuse.UNLINK, ""): errno.EPERM}
    probes.save(steps="1", ranks=1)
    assert probes.lines_with("cannot write", "step 1", "--allow-delete")


def test_a_bucket_that_deletes_nothing_takes_checkpoints(probes, bucket):
    bucket.faults = {(fuse.UNLINK, ""): errno.EPERM}
    load = "saved = ddlaunch.Checkpoints(ddlaunch.World.from_environment(), 'snapshots')\nnewest = saved.load()\n"
    probes.launch(load + "for step in (1, 2, 3): saved.save(step, b'state')", ranks=1).expect(0, 60)
    assert len(probes.lines_with("cannot remove")) == 1
    probes.launch(load + "assert newest.step == 3", ranks=1).expect(0, 60)


def test_snapshots_that_cannot_be_removed_get_one_line(probes, bucket):
    probes.save()
    bucket.faults = {(fuse.UNLINK, ".rank0"): errno.EIO, (fuse.UNLINK, ".rank1"): errno.EIO}
    probes.launch(FINISHES).expect(0, 60)
    assert len(probes.lines_with("cannot remove", IO_ERROR)) == 1


def test_a_training_that_cannot_be_marked_as_finished_keeps_its_snapshots(probes, bucket):
    probes.save()
    bucket.faults = {(fuse.CREATE, ".finished"): errno.EIO}
    probes.launch(FINISHES).expect(0, 60)
    assert probes.lines_with("finished", IO_ERROR) and list(probes.directory.glob("*.rank0"))


def test_a_record_is_written_once_the_disk_has_recovered(probes, bucket):
    bucket.faults = {(fuse.CREATE, ".record"): errno.ENOSPC}
    launcher = probes.launch("""
probe = Probe()
probe.resume()
probe.take_all(1)
probe.note("idle")
while not os.path.exists("go"):
    time.sleep(0.01)
probe.take_all(2)
""", ranks=1)
    probes.next_round(1)
    bucket.faults = {}
    (probes.folder / "go").touch()
    launcher.expect(0, 60)
    assert probes.lines_with("record", "No space") and list(probes.directory.glob("*.record"))


def test_an_unreadable_directory_gets_one_line(probes, bucket):
    bucket.faults = {(fuse.READDIR, ""): errno.EIO}
    probes.load()
    assert len(probes.lines_with("cannot read", IO_ERROR)) == 1


def test_an_unreadable_folder_of_checkpoints_gets_a_line(probes, bucket):
    bucket.faults = {(fuse.READDIR, ""): errno.EIO}
    probes.launch("from ddlaunch.pytorch.trainers.own_checkpoints import warn_if_unreadable\n"
                  "warn_if_unreadable('snapshots')\nwarn_if_unreadable('missing')", ranks=1).expect(0, 60)
    assert len(probes.lines_with("checkpoints")) == 1 and probes.lines_with(IO_ERROR)


def test_a_failed_export_leaves_the_earlier_object(probes, ddlaunch, run, tmp_path):
    probes.launch("from piece_probe import *\nprobe = PieceProbe()\nprobe.resume()\nprobe.take_all(1)").expect(0, 60)
    with fuse.ObjectMount(tmp_path / "models") as models:
        models.files["a.safetensors"] = b"earlier"
        models.faults = {(fuse.WRITE, ""): errno.EINVAL}
        run([ddlaunch, "snapshots", "export", probes.directory, models.path / "a.safetensors"]).expect(1)
        assert models.files == {"a.safetensors": b"earlier"}


def test_another_host_sees_that_the_owner_lives(probes, bucket, cluster):
    here, there = cluster(2)
    owner = probes.launch(holding("identity='one'"), ranks=1, start=here.run)
    probes.next_round(1)
    probes.launch("Probe(identity='one').resume()", "--resume=latest", ranks=1, start=there.run).expect(67, 60)
    (owner_file,) = probes.directory.glob("*.owner*")
    bucket.faults = {(fuse.OPEN, owner_file.name): errno.EIO}
    wait_until(lambda: "owner file" in owner.err, owner.describe, 30)


def test_only_rank_0_lists_at_a_restart_from_memory(probes, bucket, cluster):
    probes.save(steps="1", ranks=4)
    probes.launch_on(cluster(4), ONE_MORE, workers=[1, 1, 1, 1])
    notes = probes.next_round(4)
    bucket.listers.clear()
    notes = probes.kill_worker(notes, rank=2)
    assert found(notes) == {("memory", 2)}
    assert [bucket.listers.count(entry["pid"]) for entry in notes] == [3, 0, 0, 0]
    assert len(bucket.listers) <= 5, "two agents may look for old files"
