"""A loop that was ported from resumable() to Training continues the snapshot that resumable() has stored."""
import json
import os
import shutil
from pathlib import Path

import pytest
from harness.fixtures import ROOT, python_package
from harness.launching import agent
from harness.releases import RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6
from harness.repeats import in_release

pytestmark = [pytest.mark.release_only, pytest.mark.warm_start("torch")]

SCRIPTS = Path(__file__).resolve().parent / "scripts"
RECORDED_STEP = 6
KEY_OF_OTHER_RUN = "5c5b90c34e376d0b"  # This is the XXH64 hash of that run's identity.
ENV = {"OMP_NUM_THREADS": "1", "PYTHONDONTWRITEBYTECODE": "1"}


def steps_in(folder):
    return (folder / "steps.txt").read_text().splitlines()


@pytest.fixture
def recorded(release):
    return ROOT / "tests/data/releases" / release / "snapshots/resumable"


@pytest.fixture
def folder(recorded, tmp_path):
    """A copy of the recorded folder, in which the ported program has replaced the recorded one."""
    job = shutil.copytree(recorded, tmp_path / "job", ignore=shutil.ignore_patterns("steps.txt"))
    shutil.copy(recorded.parent / "programs/toy.py", job)
    shutil.copy(SCRIPTS / "ported_loop.py", job / "with_resumable.py")
    return job


@pytest.fixture
def launch(run, ddlaunch, trainer_python, folder):
    def start(*flags, exit_code=0, **variables):
        command = agent(ddlaunch, ["--no-python", trainer_python, "with_resumable.py"], *flags, workers_here=1)
        return run(command, env={**ENV, "PYTHONPATH": python_package(), **variables}, cwd=folder).expect(exit_code, 120)

    return start


@pytest.mark.parametrize(("release", "verdict"), [(RELEASE_0_3, "unchecked"), in_release(RELEASE_0_4, "unchecked"),
                                                  in_release(RELEASE_0_5, "exact"), (RELEASE_0_6, "exact")])
def test_the_ported_loop_ends_with_the_bits_of_an_unbroken_run(launch, recorded, folder, verdict):
    job = launch("--resume=latest", "--result-file=result.json")
    assert steps_in(folder) == steps_in(recorded)[RECORDED_STEP:], job.describe()
    (resume,) = json.loads((folder / "result.json").read_text())["resumes"]
    assert (resume["step"], resume["check"]) == (RECORDED_STEP, verdict), job.describe()
    assert [path.suffix for path in folder.glob("ddlaunch-snapshots/[!.]*")] == [".finished"], job.describe()


@pytest.mark.tier("release")
@pytest.mark.parametrize(("release", "exit_code", "flag"), [(RELEASE_0_3, 3, f"--resume={RECORDED_STEP}"),
                                                            (RELEASE_0_6, 67, "--resume=latest")])
def test_a_launch_without_the_flag_says_how_to_continue_and_later_launches_need_none(launch, folder, exit_code, flag):
    assert flag in launch(exit_code=exit_code, STOP_IN_STEP="1").err
    launch(flag, exit_code=3, STOP_IN_STEP="10")
    (folder / "steps.txt").unlink()
    job = launch(STOP_IN_STEP="10", exit_code=3)
    assert "resuming from" in job.err and "resumable()" not in job.err, job.describe()


@pytest.mark.tier("release")
@pytest.mark.parametrize("release", [RELEASE_0_3, RELEASE_0_6])
def test_a_forgotten_object_ends_the_job_and_leaves_the_snapshot(launch, recorded, folder):
    ported = (SCRIPTS / "ported_loop.py").read_text()
    (folder / "with_resumable.py").write_text(ported.replace("scheduler=scheduler, ", ""))
    assert "resumable()" in launch("--resume=latest", exit_code=67).err
    (folder / "with_resumable.py").write_text(ported)
    job = launch("--resume=latest")
    assert steps_in(folder) == steps_in(recorded)[RECORDED_STEP:], job.describe()


def add_newer_run_of_release_0_3(folder):
    """Adds a run with other settings and a later step, and returns its record. Its snapshot has only a name."""
    snapshots = folder / "ddlaunch-snapshots"
    (own,) = snapshots.glob("*.json")
    record = json.loads(own.read_text())
    record["identity"] = "0123456789abcdef"
    record["request"].update(description="another command", batch="another learning rate")
    other = snapshots / "training-1111111111111111.json"
    other.write_text(json.dumps(record))
    os.utime(own, (0, 0))
    (snapshots / f"run1-gen1-step100-of1-7-{KEY_OF_OTHER_RUN}-85bd8b19e8af-288874a87bb1.rank0").touch()
    return other


@pytest.mark.parametrize("release", [RELEASE_0_3])
def test_of_two_old_runs_the_one_with_the_same_settings_is_continued(launch, recorded, folder):
    other = add_newer_run_of_release_0_3(folder)
    with open(folder / "with_resumable.py", "a") as script:
        script.write("a_number_that_the_port_has_added = 1\n")
    job = launch("--resume=latest")
    assert steps_in(folder) == steps_in(recorded)[RECORDED_STEP:], job.describe()
    assert list(other.parent.glob("*.json")) == [other]


@pytest.mark.tier("release")
@pytest.mark.parametrize("release", [RELEASE_0_3])
def test_of_two_old_runs_the_advice_names_the_step_of_the_one_with_the_same_settings(launch, recorded, folder):
    other = add_newer_run_of_release_0_3(folder)
    assert f"--resume={RECORDED_STEP}" in launch(exit_code=3, STOP_IN_STEP="1").err
    job = launch(f"--resume={RECORDED_STEP}")
    assert steps_in(folder) == steps_in(recorded)[RECORDED_STEP:], job.describe()
    assert other.exists()


def test_loops_of_many_shapes_continue_each_of_their_old_snapshots(run, trainer_python):
    cases = run([trainer_python, SCRIPTS / "ported_cases.py"], env={**ENV, "PYTHONPATH": python_package()})
    outcomes = json.loads(cases.expect(0, 120).out)
    assert outcomes and not any(outcomes.values()), "\n".join(filter(None, outcomes.values()))
