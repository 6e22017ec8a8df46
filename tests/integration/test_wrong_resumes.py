"""A resume that is known to be wrong ends the job with 67, and a healthy program goes on."""
import json
import signal
import subprocess
from pathlib import Path

import pytest
from harness.launching import agent
from harness.repeats import in_release
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

REFUSED = 67
ALLOW = "--allow-inexact"


@pytest.fixture
def program(ddlaunch):
    return Path(ddlaunch).absolute().parent / "tests/integration/resumed_loops"


@pytest.fixture
def launch(run, ddlaunch, program, tmp_path):
    def start(kind, *flags, fault=True, restarts=1):
        if fault:
            (tmp_path / "fault").touch()
        words = ["--no-python", program, *kind.split()]
        return run(agent(ddlaunch, words, f"--max-restarts={restarts}", "--result-file=result", *flags, workers_here=2))

    return start


@pytest.fixture
def undisturbed(program, tmp_path):
    return lambda kind: subprocess.check_output([program, kind], cwd=tmp_path, text=True)


def checks(tmp_path):
    return {resume["check"] for resume in json.loads((tmp_path / "result").read_text())["resumes"]}


def test_lost_state_ends_the_job_after_a_second_resume_and_keeps_the_snapshot(launch, run, ddlaunch, tmp_path):
    job = launch("forgetful").expect(REFUSED, 60)
    assert not job.out and "state was lost" in job.err and ALLOW in job.err and checks(tmp_path) == {"differed"}
    assert "preserved" in run([ddlaunch, "snapshots", "list", "snapshots"]).expect(0, 60).out
    launch("forgetful", "--resume=latest", fault=False, restarts=0).expect(REFUSED, 60)
    assert "differs" in launch("forgetful", ALLOW, fault=False).expect(0, 60).err


@pytest.mark.tier("release")
def test_state_that_is_certainly_lost_needs_no_second_resume(launch):
    job = launch("unequal").expect(REFUSED, 60)
    assert "`rate`" in job.err and job.err.count("resuming from") == 1


def test_a_program_that_is_not_repeatable_goes_on(launch, tmp_path):
    assert "once more" in launch("noisy").expect(0, 60).err and checks(tmp_path) == {"unchecked"}


@pytest.mark.parametrize("kind", [in_release("timed"), in_release("converging"), "saving"])
def test_an_innocent_loop_ends_like_an_undisturbed_one(launch, undisturbed, kind):
    expected = undisturbed(kind)
    assert launch(kind).expect(0, 60).out == expected


@pytest.mark.parametrize("kind", [in_release("counting"), "breaking"])
def test_a_loop_that_makes_extra_steps_is_stopped(launch, kind):
    job = launch(kind).expect(REFUSED, 60)
    assert not job.out and ALLOW in job.err


@pytest.mark.tier("release")
def test_changed_settings_end_a_restart_and_only_get_a_warning_under_resume_latest(launch, tmp_path):
    (tmp_path / "rate").write_text("0.001")
    job = launch("right rate")
    wait_until(lambda: list(tmp_path.glob("snapshots/*.record")), job.describe, 60, 0.01)
    (tmp_path / "rate").write_text("0.002")
    assert "rate has changed" in job.expect(REFUSED, 60).err
    job = launch("right rate", "--resume=latest", fault=False)
    assert "differs" in job.expect(0, 60).err and "once more" not in job.err


@pytest.mark.tier("release")
def test_resume_latest_does_not_accept_lost_state_after_a_crash(launch):
    launch("forgetful", restarts=0).expect(128 + signal.SIGKILL, 60)
    assert "state was lost" in launch("forgetful", "--resume=latest", fault=False).expect(REFUSED, 60).err
