"""Weights that cease to be finite and replicas that drift are named, and no resume makes them worse."""
import json
import re
import shutil

import pytest
from harness.forgetful import Forgetful
from harness.snapshots import parts_on_disk

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

NOT_FINITE, DRIFTED = "no longer finite", "drifted apart"
NOT_RETRIED = 67


@pytest.fixture
def job(tmp_path, ddlaunch, run):
    job = Forgetful(tmp_path, ddlaunch, run)
    job.order("weights", "mended")
    return job


def step_to_go_back_to(job):
    line = job.wait_until(lambda: job.lines_with(NOT_FINITE))[0]
    assert "`weights` holds NaN" in line
    return int(re.search(r"--resume=(\d+)", line)[1])


def loaded_weights(job):
    job.wait_until(lambda: job.agents[0].out.count(" has ") == 2)
    return [value for _, value in sorted(re.findall(r"rank (\d) has (\S+)", job.agents[0].out))]


def stop(job):
    job._run([job.ddlaunch, "stop", *job.name]).expect(0, 60)
    job.agents[0].wait(60)


def test_one_nan_in_the_last_snapshot_fails_a_strict_job_and_leaves_the_way_back(job):
    job.launch("", "--strict", "--result-file=result")
    step = job.pass_snapshot()
    printed = job.agents[0].out.count("step")
    job.order("spoil")
    job.wait_until(lambda: job.agents[0].out.count("step") > printed + 4)
    job.end(NOT_RETRIED)
    assert step_to_go_back_to(job) == step and set(parts_on_disk(job.directory)) == {step}
    assert json.loads((job.folder / "result").read_text())["weights_finite"] is False
    (job.folder / "spoil").unlink()
    job.launch("", "--strict", f"--resume={step}").expect(0, 60)
    assert loaded_weights(job) == ["0", "0"] and not job.lines_with(NOT_FINITE)


def test_each_rank_gets_its_own_weights_back_if_one_of_them_has_drifted(job):
    job.order("drift")
    job.launch("", "--max-restarts=1")
    step = job.pass_snapshot()
    job.order("die")
    assert "was exact" in job.verdict(step) and loaded_weights(job) == ["0", str(step)]
    assert "`weights`" in job.lines_with(DRIFTED)[0]
    job.end()


@pytest.mark.alone
def test_the_snapshot_that_finds_drift_is_replaced_at_once(job):
    job.order("drift")
    job.launch("")
    job.wait_until(lambda: job.lines_with(DRIFTED))
    steps_so_far = job.agents[0].out.count("step") // 2
    # The shortest interval between two snapshots lasts about 50 steps, and twice as many after a failure.
    assert job.pass_snapshot() < steps_so_far + 40
    job.end()


@pytest.mark.tier("release")
def test_a_look_finds_nan_between_snapshots_and_a_restart_heals_the_job(job):
    job.launch("", "--max-restarts=1", "--strict")
    step = job.pass_snapshot()
    job.order("all", "spoil")
    assert step_to_go_back_to(job) == step
    job.wait_until(lambda: step in parts_on_disk(job.directory))
    (job.folder / "spoil").unlink()
    job.order("die")
    assert "was exact" in job.verdict(step) and loaded_weights(job) == ["0", "0"]
    job.end()


@pytest.mark.tier("release")
def test_the_snapshot_of_a_stop_is_resumed_with_nan_only_if_the_user_asks(job):
    job.launch("")
    finite = job.pass_snapshot()
    printed = job.agents[0].out.count("step")
    job.order("spoil")
    job.wait_until(lambda: job.agents[0].out.count("step") > printed + 4)
    stop(job)
    (job.folder / "spoil").unlink()
    (spoilt,) = re.findall(r"(?m)^(\d+) .*not finite", job.manage("list"))
    assert f" of step {finite} to " in job.manage("export", "newest.safetensors")
    assert f" of step {spoilt} to " in job.manage("export", spoilt, "named.safetensors")
    shutil.copytree(job.directory, job.folder / "copy")
    job.order("end")
    job.launch("", "--resume=latest").expect(0, 60)
    assert loaded_weights(job) == ["0", "0"] and "was exact" in job.verdict(finite)
    shutil.rmtree(job.directory)
    (job.folder / "copy").rename(job.directory)
    job.launch("", f"--resume={spoilt}", "--strict").expect(0, 60)
    assert loaded_weights(job) == ["nan", "nan"]


@pytest.mark.tier("release")
def test_a_look_finds_late_drift_and_a_stop_stores_each_replica(job):
    job.launch("")
    first = job.pass_snapshot()
    job.order("all", "drift")
    job.wait_until(lambda: job.lines_with(DRIFTED))
    stop(job)
    assert max(parts_on_disk(job.directory)) > first
    job.launch("")
    of_first, of_second = loaded_weights(job)
    assert of_first == "0" != of_second
    job.end()
