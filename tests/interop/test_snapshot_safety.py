"""A snapshot runs no code, and neither Git nor an upload to the Hub takes it along."""
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).resolve().parent / "scripts"
NOT_RETRIED = 67


@pytest.fixture
def launch(run, ddlaunch, trainer_python):
    def start(script, *arguments, flags=(), status=0, action=""):
        env = {"PYTHONPATH": python_package(), "HF_HUB_OFFLINE": "1", "OMP_NUM_THREADS": "1",
               "DDLAUNCH_TEST_ACTION": action}
        program = ["--no-python", trainer_python, SCRIPTS / script, *arguments]
        return run(agent(ddlaunch, program, *flags, workers_here=1), env=env).expect(status, 300)

    return start


def test_data_is_rebuilt_and_code_is_refused(launch):
    assert "all passed" in launch("loaded_classes.py").out


@pytest.mark.parametrize("case", ["trainer logs", "lightning hook"])
def test_a_call_is_announced_then_refused_and_the_snapshot_is_kept(launch, tmp_path, case):
    def train(action, status):
        return launch("marked_training.py", *case.split(), flags=["--snapshots"], status=status, action=action)

    said = train("publish", 3).err
    assert said.count("os.makedirs") == 1 and "add_safe_globals" in said
    # Two failed loads would set a snapshot aside.
    for _ in range(2):
        said = train("read", NOT_RETRIED).err
        assert "os.makedirs" in said and "add_safe_globals" in said and not (tmp_path / "marker").exists()
    assert "first step 1\n" not in train("trust", 0).out and (tmp_path / "marker").exists()


def test_a_checkpoint_that_the_script_has_not_asked_for_calls_nothing(launch, tmp_path):
    def train(action, status):
        return launch("marked_training.py", "lightning", "checkpoint", flags=["--snapshots"], status=status, action=action)

    train("publish", 3)
    for part in list(tmp_path.rglob("run*-step*")):
        part.unlink()
    assert "os.makedirs" in train("read", 1).err and not (tmp_path / "marker").exists()


def test_git_and_the_hub_take_only_the_users_files(launch, tmp_path):
    (tmp_path / "out/mixed").mkdir(parents=True)
    (tmp_path / "out/mixed/notes.txt").touch()
    uploaded = launch("uploaded_files.py", "out/stage2/_snapshots", "out/any name", "out/mixed").out.splitlines()
    assert [one for one in uploaded if not one.endswith(".gitignore")] == ["any name/later.txt", "mixed/notes.txt"]

    assert not (tmp_path / "out/mixed/.gitignore").exists()
    assert list((tmp_path / "out/any name").glob("run*")) and list((tmp_path / "out/stage2/_snapshots").glob("run*"))
    subprocess.run("git init -q && git add .", shell=True, cwd=tmp_path / "out", check=True)
    added = subprocess.check_output(["git", "ls-files"], cwd=tmp_path / "out", text=True).splitlines()
    assert [one for one in added if not one.startswith("mixed/")] == ["any name/later.txt"]
