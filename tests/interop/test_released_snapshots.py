"""A snapshot that a release has written resumes at its step, and gives the results of an undisturbed run.

tests/data/releases/COMMIT/snapshots has the programs, and for each a folder with its snapshot directory and the
undisturbed run's steps.txt. All results are exact, so they are the same on any CPU. Never edit the programs: their
names and numbers are part of a training's identity. To record a release, copy the last one's folder "programs", and run

  python3 test_released_snapshots.py BUILD PYTHON tests/data/releases/COMMIT/snapshots

BUILD is the folder "build" in that release's sources, and PYTHON is that of .venvs/trainer. Call the host h0
(unshare --uts). A framework's defaults are part of the identity too, so if a newer framework changes them, record again
with the same release.
"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))  # for recording, without conftest.py

from harness.builds import ccache_basedir, checked, compiled, current_sources  # noqa: E402, F401
from harness.environment import clean_environment  # noqa: E402
from harness.fixtures import ROOT, python_package  # noqa: E402
from harness.launching import agent  # noqa: E402

pytestmark = pytest.mark.release_only

FOLDERS = sorted(ROOT.glob("tests/data/releases/*/snapshots"))
KINDS = ["cpp", "resumable", "trainer", "lightning"]
RECORDED_STEP = 6  # of 12, in the middle of the second epoch
ENV = {"HF_HUB_OFFLINE": "1", "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "PYTHONDONTWRITEBYTECODE": "1"}


def prepare(kind, folder, launcher, sources, python):
    """Returns the command of a job in a folder that has the programs."""
    if kind != "cpp":
        return agent(launcher, ["--no-python", python, f"with_{kind}.py"], workers_here=1)
    library = Path(launcher).absolute().parent / "src/worker"
    code = compiled("c++", "with_cpp.cpp", "-std=c++17", f"-I{sources}/include", cwd=folder)
    checked("c++", code, "-o", "with_cpp", f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker", cwd=folder)
    return agent(launcher, ["--no-python", "./with_cpp"], workers_here=2)


def steps_in(folder, after=0):
    lines = (folder / "steps.txt").read_text().splitlines()
    return sorted(line for line in lines if int(line.split()[0]) > after)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("recorded", FOLDERS, ids=lambda folder: folder.parent.name)
def test_a_released_snapshot_is_resumed(recorded, kind, run, ddlaunch, tmp_path, request):
    folder = shutil.copytree(recorded / kind, tmp_path / "job", ignore=shutil.ignore_patterns("steps.txt"))
    shutil.copytree(recorded / "programs", folder, dirs_exist_ok=True)
    python = None if kind == "cpp" else request.getfixturevalue("trainer_python")
    command = prepare(kind, folder, ddlaunch, current_sources(tmp_path), python)
    job = run(command, env={**ENV, "PYTHONPATH": python_package()}, cwd=folder).expect(0, 300)
    assert steps_in(folder) == steps_in(recorded / kind, after=RECORDED_STEP), job.describe()


def record(kind, build, python, recorded):
    environment = clean_environment(**ENV, PYTHONPATH=str(build / "python"))
    with tempfile.TemporaryDirectory() as name:
        folder = shutil.copytree(recorded / "programs", Path(name) / "job")
        command = prepare(kind, folder, build / "ddlaunch", build.parent, python)
        subprocess.run(command, cwd=folder, env=environment, check=True)
        shutil.rmtree(recorded / kind, ignore_errors=True)
        (recorded / kind).mkdir()
        shutil.move(folder / "steps.txt", recorded / kind)
        for directory in folder.glob("*snapshots"):  # it would mark the training as finished
            shutil.rmtree(directory)

        environment["STOP_IN_STEP"] = str(RECORDED_STEP + 1)
        assert subprocess.run(command, cwd=folder, env=environment, check=False).returncode == 3
        (directory,) = folder.glob("*snapshots")
        assert list(directory.glob(f"*-step{RECORDED_STEP}-*")), os.listdir(directory)
        shutil.move(directory, recorded / kind)


if __name__ == "__main__":
    for one in KINDS:
        record(one, Path(sys.argv[1]).absolute(), Path(sys.argv[2]).absolute(), Path(sys.argv[3]))
