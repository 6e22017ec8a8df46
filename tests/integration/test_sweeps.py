"""Launches that differ only in environment variables: which ones count, and what a change leads to."""
import re
import signal
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # a sanitized program gets no shim

REFUSED = 67


def told(job, word):
    return int(re.findall(rf"{word} (\d+)", job.out)[-1])


def stop_in_step(job, step):
    wait_until(lambda: f"step {step}" in job.out, "the step")
    job.signal(signal.SIGTERM)
    job.wait(60)


def files_in(folder):
    return {path.name: path.read_bytes() for path in folder.glob("snapshots/[!.]*") if ".owner" not in path.name}


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    """A stopped training of two ranks is there already."""
    program = Path(ddlaunch).parent / "tests/integration/sweep_probe"

    def start(*flags, ranks=2, **variables):
        command = agent(ddlaunch, ["--no-python", program], *flags, workers_here=ranks)
        return run(command if ranks else [program], env={"STEPS": "300", "LOG": "hunter2", **variables})

    first = start(PAUSE="30000", SLURM_JOB_ID="8")
    stop_in_step(first, 60)
    return start


def test_each_setting_gets_its_own_result_and_the_old_files_stay(launch, tmp_path):
    before = files_in(tmp_path)
    assert not any(b"hunter2" in content for content in before.values())
    for flags in ([], ["--resume=latest"]):
        assert "SEED" in launch(*flags, SEED="7").expect(REFUSED).err
    job = launch("--name=seven", SEED="7").expect(0)
    assert told(job, "result") == told(launch(ranks=0, SEED="7").expect(0), "result")

    for name, ranks in (("RATE", 2), ("LOG", 2), ("RATE", 3)):
        job = launch("--max-restarts=2", ranks=ranks, **{name: "12345"}).expect(REFUSED)
        assert name in job.err and "12345" not in job.err and not job.out
    assert before.items() <= files_in(tmp_path).items()

    job = launch(TZ="UTC", SLURM_JOB_NAME="other").expect(0)
    assert told(job, "begins") >= 60 and "variable" not in job.err


def test_the_user_may_accept_a_change(launch):
    job = launch("--resume=latest", LOG="swordfish").expect(0)
    assert told(job, "begins") >= 60 and "LOG" in job.err and "swordfish" not in job.err
    assert told(job, "result") == told(launch(ranks=0).expect(0), "result")


def test_a_requeue_continues_in_spite_of_a_change_but_takes_no_other_run_of_a_sweep(launch):
    assert "SEED" in launch(SEED="7", SLURM_JOB_ID="8", SLURM_RESTART_COUNT="1").expect(REFUSED).err

    job = launch(RATE="12345", SLURM_JOB_ID="8", SLURM_RESTART_COUNT="2").expect(0)
    assert told(job, "begins") >= 60 and "RATE" in job.err


READER = """
import multiprocessing, os, shutil
from os import getenv
import ddlaunch
from helper import setting
setting("THROUGH_HELPER")  # getenv("IN_COMMENT")
from ddlaunch._lifecycle import open_training
late = getenv("COM" + "puted".upper()), os.environ.pop("POPPED"), "FLAG" in os.environ, os.environ["RANK"]
copies = dict(os.environ), {**os.environ}, os.environ.copy(), list(os.environ.items()), shutil.get_terminal_size()
getenv("HF_TOKEN"), getenv("REDIS_HOST")
os.environ["WRITTEN"] = os.environ["AFTER_COPY"]
snapshots = open_training("snapshots", None, "the model")
print(bool(snapshots.resume()), getenv("IN_LOOP"))
snapshots.take(1, b"")
snapshots.wait()
"""


@pytest.mark.parametrize("flag", ["--preload=off", "--snapshots", "--preload=helper", "--preload=ddlaunch,helper"])
def test_python_counts_the_reads_of_its_own_code(run, ddlaunch, tmp_path, flag):
    (tmp_path / "train.py").write_text(READER)
    (tmp_path / "helper.py").write_text("import os\ndef setting(name): return os.getenv(name)\nsetting('IMPORTED')")
    env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON, "POPPED": "1", "AFTER_COPY": "1"}
    command = [ddlaunch, "--standalone", flag, "train.py"]
    run(command, env=env).expect(0)
    (record,) = tmp_path.glob("snapshots/*.record")
    assert set(re.findall(r"\nname=(.*)", record.read_text())) == {
        "THROUGH_HELPER", "IMPORTED", "COMPUTED", "POPPED", "FLAG", "AFTER_COPY", "REDIS_HOST"}
    assert run(command, env={**env, "IN_LOOP": "1"}).expect(0).out == "True 1\n"
    assert "POPPED" in run(command, env={**env, "POPPED": "2"}).expect(REFUSED).err
