"""A snapshot that a release has written resumes at its step, and gives the results of an undisturbed run.

tests/data/releases/COMMIT/snapshots has the programs, and for each a folder with its snapshot directory and the
undisturbed run's steps.txt. All results are exact, so they are the same on any CPU. Never edit a recorded program: its
text is part of a training's identity.

tests/record_release.py records a release. Under 0.3.0 a framework's defaults are part of the identity too, so if a
newer framework changes them, record again with the same release.
"""
import dataclasses
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from harness.builds import ccache_basedir, checked, compiled, current_sources  # noqa: F401
from harness.environment import clean_environment
from harness.fixtures import ROOT, python_package
from harness.launching import agent
from harness.releases import (NEWEST_RELEASE, RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_0_7,
                              releases_since)
from harness.repeats import mostly_in_release

pytestmark = [pytest.mark.release_only, pytest.mark.warm_start("trainers")]

RECORDED_STEP = 6  # of 12, in the middle of the second epoch
ENV = {"HF_HUB_OFFLINE": "1", "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "PYTHONDONTWRITEBYTECODE": "1"}


@dataclasses.dataclass(frozen=True)
class Kind:
    """How to run the program with_KIND."""

    since: str  # the first release that has recorded it
    directory: str = "snapshots"
    ranks: int = 2
    flags: tuple = ()
    needs_torch: bool = True


KINDS = {
    "cpp": Kind(RELEASE_0_3, needs_torch=False),
    "trainer": Kind(RELEASE_0_3, "_snapshots", ranks=1),
    "lightning": Kind(RELEASE_0_3, "_snapshots", ranks=1),
    # This program has no identity, so it needs the flag once it has been compiled again.
    "training_c": Kind(RELEASE_0_4, flags=("--resume=latest",), needs_torch=False),
    "training_cpp": Kind(RELEASE_0_4, needs_torch=False),
    "libtorch": Kind(RELEASE_0_4),
    "training": Kind(RELEASE_0_4),
    "fsdp2": Kind(RELEASE_0_4),
    "unchanged_trainer": Kind(RELEASE_0_4, "output/_snapshots", ranks=1, flags=("--snapshots",)),
    "unchanged_lightning": Kind(RELEASE_0_4, "_snapshots", ranks=1, flags=("--snapshots",)),
    # These two snapshots hold objects of the script's own classes, most of which do not exist before the first step.
    "classes_trainer": Kind(RELEASE_0_6, "output/_snapshots", ranks=1, flags=("--snapshots",)),
    "classes_lightning": Kind(RELEASE_0_6, "_snapshots", ranks=1, flags=("--snapshots",)),
    # These three cover the marks of loaders, the seed that a training keeps, and the file that ends in ".finite".
    "loaders": Kind(RELEASE_0_7, ranks=1),
    "unseeded": Kind(RELEASE_0_7, flags=("--snapshots",)),  # Only that flag's hook seeds Python's `random`.
    "not_finite": Kind(RELEASE_0_7, ranks=1),
}
FINISHED_KIND = "training_cpp"  # the folder "finished" has what its undisturbed run has left

CASES = [(release, name) for name, kind in KINDS.items() for release in releases_since(kind.since)]
# Release 0.3.0 has readers of its own. In later ones, train() and fit() store the same state as --snapshots does.
CASES_IN_FULL = [(release, kind) for release, kind in CASES if release == RELEASE_0_3]
CASES_IN_FULL += [(NEWEST_RELEASE, kind) for kind in KINDS if kind not in ("trainer", "lightning")]
# Releases up to 0.6.0 have recorded these too. test_ported_loop.py resumes them, because their program no longer runs.
CASES_OF_RESUMABLE = [(release, "resumable") for release in (RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6)]


def records_of(release):
    return ROOT / "tests/data/releases" / release / "snapshots"


def prepare(kind, folder, build, sources, python):
    """Returns the workers' command in a folder that has the programs. It compiles those in C and C++."""
    (source,) = folder.glob(f"with_{kind}.*")
    if source.suffix == ".py":
        return ["--no-python", python, source.name]
    compiler, flags = ("cc", ["-std=c99"]) if source.suffix == ".c" else ("c++", ["-std=c++17"])
    if KINDS[kind].needs_torch:
        python = Path(python).parent.resolve() / Path(python).name  # so that ccache sees one path from all clones
        flags = checked(python, sources / "examples/libtorch/flags.py", cwd=folder).split()
    library = build / "src/worker"
    code = compiled(compiler, source.name, *flags, f"-I{sources}/include", cwd=folder)
    checked(compiler, code, "-o", source.stem, *flags, f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker",
            cwd=folder)
    return ["--no-python", f"./{source.stem}"]


def steps_in(folder, after=0):
    lines = (folder / "steps.txt").read_text().splitlines()
    return sorted(line for line in lines if int(line.split()[0]) > after)


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "job"


@pytest.fixture
def launch(folder, run, ddlaunch, tmp_path, request):
    """launch(recorded, kind, flags…): runs that program to its end, in a copy of the recorded folder."""

    def start(recorded, kind, *flags, ranks=None):
        shutil.copytree(recorded, folder, ignore=shutil.ignore_patterns("steps.txt"))
        shutil.copytree(recorded.parent / "programs", folder, dirs_exist_ok=True)
        python = request.getfixturevalue("trainer_python") if KINDS[kind].needs_torch else None
        program = prepare(kind, folder, Path(ddlaunch).absolute().parent, current_sources(tmp_path), python)
        command = agent(ddlaunch, program, *KINDS[kind].flags, *flags, workers_here=ranks or KINDS[kind].ranks)
        return run(command, env={**ENV, "PYTHONPATH": python_package()}, cwd=folder).expect(0, 300)

    return start


@pytest.mark.parametrize(("release", "kind"), mostly_in_release(CASES, in_full=CASES_IN_FULL))
def test_a_released_snapshot_is_resumed(release, kind, launch, folder):
    recorded = records_of(release) / kind
    job = launch(recorded, kind, "--result-file=result.json")
    assert steps_in(folder) == steps_in(recorded, after=RECORDED_STEP), job.describe()
    if release != RELEASE_0_3 and kind != "cpp":  # those have stored no observations
        (resume,) = json.loads((folder / "result.json").read_text())["resumes"]
        # 0.4.0 noted only what entered a step. C and C++ note a step at its end, which these programs never reached.
        is_python = (folder / f"with_{kind}.py").exists()
        wanted = "exact" if is_python and release != RELEASE_0_4 else "unchecked"
        assert (resume["step"], resume["check"]) == (RECORDED_STEP, wanted), job.describe()


@pytest.mark.parametrize("kind", mostly_in_release(["training_c", "training_cpp", "fsdp2"], in_full=["training_cpp"]))
@pytest.mark.parametrize("release", releases_since(RELEASE_0_4))
def test_one_rank_resumes_the_shards_of_two(release, kind, launch, folder):
    recorded = records_of(release) / kind
    job = launch(recorded, kind, ranks=1)
    expected = [line for line in steps_in(recorded, after=RECORDED_STEP) if " rank 1:" not in line]
    assert steps_in(folder) == expected, job.describe()


@pytest.mark.parametrize("release", releases_since(RELEASE_0_4))
def test_a_finished_training_stays_finished(release, launch, folder):
    job = launch(records_of(release) / "finished", FINISHED_KIND, "--resume=latest")
    assert not (folder / "steps.txt").exists(), job.describe()


@pytest.mark.parametrize(("release", "kind"), CASES + CASES_OF_RESUMABLE)
def test_a_released_snapshot_is_listed_and_verified(release, kind, run, ddlaunch, folder):
    directory = KINDS[kind].directory if kind in KINDS else "ddlaunch-snapshots"
    shutil.copytree(records_of(release) / kind / directory, folder)
    newest = run([ddlaunch, "snapshots", "list", folder]).expect(0).out.splitlines()[1]
    assert newest.split()[0] == str(RECORDED_STEP) and re.search(" complete[ ,]", newest)
    assert release == RELEASE_0_3 or f"with_{kind}" in newest, "the command comes from the training's record"
    verdict = run([ddlaunch, "snapshots", "verify", folder]).expect(0).out.splitlines()[0]
    assert verdict.startswith(f"step {RECORDED_STEP} ") and verdict.endswith("intact")


@pytest.mark.parametrize("release", releases_since(RELEASE_0_7))
def test_the_last_finite_snapshot_is_still_preserved(release, run, ddlaunch, folder):
    shutil.copytree(records_of(release) / "not_finite/snapshots", folder)
    (training,) = json.loads(run([ddlaunch, "snapshots", "list", "--json", folder]).expect(0).out)["trainings"]
    assert training["snapshots"][0]["remarks"] == ["preserved"]


def record(kind, build, python, records):
    """Runs one of the programs in `records` twice with a release's build: to its end, and until it fails."""
    environment = clean_environment(**ENV, PYTHONPATH=str(build / "python"))
    left_out = shutil.ignore_patterns(".gitignore")  # it would keep the recorded files out of Git
    with tempfile.TemporaryDirectory() as name:
        job = shutil.copytree(records / "programs", Path(name) / "job")
        directory = job / KINDS[kind].directory
        program = prepare(kind, job, build, build.parent, python)
        command = agent(build / "ddlaunch", program, *KINDS[kind].flags, workers_here=KINDS[kind].ranks)
        subprocess.run(command, cwd=job, env=environment, check=True)
        steps = sorted(steps_in(job), key=lambda line: int(line.split()[0]))
        if kind == FINISHED_KIND:
            shutil.rmtree(records / "finished", ignore_errors=True)
            shutil.copytree(directory, records / "finished" / KINDS[kind].directory, ignore=left_out)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)  # a trainer's snapshots would lie beside an empty output folder
        shutil.rmtree(job / ".output.snapshots", ignore_errors=True)

        environment["STOP_IN_STEP"] = str(RECORDED_STEP + 1)
        assert subprocess.run(command, cwd=job, env=environment, check=False).returncode == 3
        assert list(directory.glob(f"*-step{RECORDED_STEP}-*")), os.listdir(directory)
        shutil.copytree(directory, records / kind / KINDS[kind].directory, ignore=left_out)
        (records / kind / "steps.txt").write_text("\n".join(steps) + "\n")
