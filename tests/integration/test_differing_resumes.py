"""What becomes of a snapshot whose resume differs, and of the check's notes on several nodes."""
import re

import pytest
from harness.forgetful import Forgetful
from harness.snapshots import parts_on_disk

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

NOT_RETRIED = 67


@pytest.fixture
def job(tmp_path, ddlaunch, run):
    return Forgetful(tmp_path, ddlaunch, run)


def test_the_first_snapshot_whose_resume_differs_stays_until_it_is_discarded(job):
    job.launch("", "--max-restarts=2", "--allow-inexact")
    first = job.pass_snapshot()
    assert not parts_on_disk(job.directory)
    job.order("die")
    assert job.verdict(first).endswith(f"preserved snapshot with --resume={first}")
    second = job.pass_snapshot(first)
    job.order("die")
    assert job.verdict(second).endswith(f"--resume={first}")
    job.end()
    assert not job.lines_with("named as replicated")

    job.order("mended")
    assert not job.launch("", "--resume=latest").expect(0, 60).out
    anew = job.launch("").expect(0, 60)
    assert "step 0\n" in anew.out and len(job.lines_with("snapshots:")) == 1, anew.describe()
    job.launch("", f"--resume={first}").expect(0, 60)
    assert "was exact" in job.verdict(first) and "preserved" not in job.said()
    assert re.findall(r"(?m)^(\d+) .* (complete, \w+)", job.manage("list")) == [(str(first), "complete, preserved")]
    assert set(parts_on_disk(job.directory)) == {first}
    job.manage("discard", first)
    assert not list(job.directory.glob("run*"))


def test_a_strict_job_preserves_it_on_each_disk_and_later_writes_leave_it(job, cluster):
    hosts = job.with_own_disks(cluster(2))
    job.launch_on(hosts, "", "--strict", workers=[1, 1])
    step = job.pass_snapshot()
    job.order("die")
    job.verdict(step)
    job.end(NOT_RETRIED)
    (job.folder / "end").unlink()
    job.order("mended", "often")
    job.launch_on(hosts, "", workers=[1, 1])
    assert "was exact" in job.verdict(step) and "ranks" not in job.verdict(step)
    job.wait_until(lambda: len(parts_on_disk(job.folder / "disk-h0")) > 2)
    job.end()
    for disk in job.folder.glob("disk-*"):
        assert parts_on_disk(disk) == {step: {"rank0", "rank1", "replicated"}}


def test_ranks_get_their_notes_from_the_disks_of_other_nodes(job, cluster):
    hosts = job.with_own_disks(cluster(2))
    job.order("mended")
    job.launch_on(hosts, "", "--max-restarts=0", workers=[1, 1])
    step = job.pass_snapshot()
    job.order("die")
    for process in job.agents:
        process.wait(60)
    one, other = job.folder.glob("disk-*/*.check*")
    one.rename(other.parent / one.name)
    other.rename(one.parent / other.name)
    job.launch_on(hosts, "", workers=[1, 1])
    assert "was exact" in job.verdict(step) and "ranks" not in job.verdict(step)


def test_the_other_ranks_give_the_verdict_after_a_node_is_lost(job, cluster):
    job.launch_on(cluster(4), "", workers=[1, 1, 1])
    step = job.pass_snapshot()
    job.add_spare(3)
    job.lose(0)
    assert "state was lost" in job.verdict(step) and f"--resume={step}" in job.verdict(step)
    del job.agents[0]
    job.end(NOT_RETRIED)
    assert "complete, preserved" in job.manage("list")


def test_replicated_state_that_differs_is_named_once_before_any_fault(job, cluster):
    job.order("unequal")
    job.launch_on(cluster(2), "", workers=[2, 1])
    job.pass_snapshot()
    job.end()
    (warning,) = job.lines_with(" replicated")
    assert "`seed` is named as replicated" in warning and "`own`" in warning
