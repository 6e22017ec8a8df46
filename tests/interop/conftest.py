import functools
import os
import subprocess
import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

from harness.fixtures import *  # noqa: E402,F401,F403  (pytest finds fixtures by name)
from harness.fixtures import ROOT  # noqa: E402
from harness.hosts import Hosts  # noqa: E402
from harness.native import build_native  # noqa: E402,F401
from harness.resumed import Resumed  # noqa: E402
from harness.ssh import why_no_sshd  # noqa: E402


def python_of(name, tier):
    """The variable NAME_PYTHON, or else the Python of .venvs/name, which that tier installs."""
    variable = f"{name.upper()}_PYTHON"
    python = os.environ.get(variable) or str(ROOT / ".venvs" / name / "bin" / "python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set {variable}, or run tests/run --{tier})")
    return python


def torch_version(python):
    code = "from importlib.metadata import version; print(version('torch'))"
    asked = subprocess.run([python, "-c", code], capture_output=True, text=True, check=False)
    return asked.stdout.strip() if asked.returncode == 0 else ""


@pytest.fixture(scope="session", params=[pytest.param("distribution", marks=pytest.mark.tier("release")), "newest"])
def torch_python(request):
    """A Python with PyTorch: the distribution's package (1.13), and 2.16 from a virtual environment
    (TORCH_PYTHON, else .venvs/torch)."""
    if request.param == "distribution":
        python, missing = "/usr/bin/python3", "package python3-torch"
    else:
        python = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs" / "torch" / "bin" / "python")
        missing = "set TORCH_PYTHON, or run tests/run --full"
    version = torch_version(python) if os.access(python, os.X_OK) else ""
    if not version or (request.param == "newest" and not version.startswith("2.16")):
        pytest.skip(f"no PyTorch {request.param} for {python} ({missing})")
    return python


@pytest.fixture(scope="session")
def deepspeed_python():
    """A Python with PyTorch 2.16, DeepSpeed and Megatron-core (DEEPSPEED_PYTHON, else .venvs/deepspeed)."""
    return python_of("deepspeed", "full")


@pytest.fixture(scope="session")
def trainer_python():
    """A Python with PyTorch 2.16, transformers, accelerate, datasets, Lightning, Hydra and JAX (TRAINER_PYTHON, else
    .venvs/trainer)."""
    return python_of("trainer", "full")


@pytest.fixture(scope="session")
def resiliency_python():
    """A Python with PyTorch 2.16 and nvidia-resiliency-ext (RESILIENCY_PYTHON, else .venvs/resiliency)."""
    return python_of("resiliency", "release")


@pytest.fixture(scope="session")
def older_python():
    """A Python with PyTorch, transformers, accelerate, Lightning and DeepSpeed of a year earlier (OLDER_PYTHON, else
    .venvs/older)."""
    return python_of("older", "release")


@pytest.fixture(scope="session")
def earliest_python():
    """A Python with transformers 4.46, Lightning 2.1 under both names, and DeepSpeed and PEFT of their time."""
    return python_of("earliest", "release")


@pytest.fixture(scope="session")
def finetuning_python():
    """A Python with PEFT, TRL, and all that trainer_python and deepspeed_python have."""
    return python_of("finetuning", "full")


@pytest.fixture(scope="session")
def megatron_python():
    """A Python with megatron-core 0.21, but without nvidia-resiliency-ext."""
    return python_of("megatron", "full")


@pytest.fixture(scope="session")
def megatron_older_python():
    """A Python with megatron-core 0.17, the first release whose wheel has the training loop."""
    return python_of("megatron_older", "release")


@pytest.fixture(scope="session")
def megatron_resiliency_python():
    """A Python with megatron-core 0.21 and nvidia-resiliency-ext."""
    return python_of("megatron_resiliency", "release")


@pytest.fixture(scope="session")
def torchtitan_python():
    """A Python with torchtitan 0.4.0 (TORCHTITAN_PYTHON, else .venvs/torchtitan)."""
    return python_of("torchtitan", "release")


@pytest.fixture
def resumed(cluster, ddlaunch, tmp_path):
    """resumed(python, [script, argument…]): a training with snapshots; see harness/resumed.py"""
    return functools.partial(Resumed, cluster, ddlaunch, tmp_path)


@pytest.fixture
def hold(tmp_path):
    """hold(epoch): makes a file that keeps a digits script in that epoch. hold.folder belongs in PYTHONPATH."""

    def make(epoch):
        path = tmp_path / f"hold.{epoch}"
        path.touch()
        return path

    make.folder = str(Path(__file__).resolve().parent / "scripts" / "held")
    return make


@pytest.fixture
def hosts(cluster, ddlaunch, tmp_path, mark):
    """hosts(count, launcher=…): a job from one command; see harness/hosts.py"""
    reason = why_no_sshd()
    if reason:
        pytest.skip(reason)
    made = []

    def start(count=2, **options):
        made.append(Hosts(cluster(count), ddlaunch, tmp_path, mark, **options))
        return made[-1]

    yield start
    for one in made:
        one.daemons.close()


@pytest.fixture
def submit(slurm, ddlaunch, tmp_path):
    """submit(example, shell text): a batch job with that as its workers; returns (sbatch --wait, its output file)."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "ddlaunch").symlink_to(Path(ddlaunch).resolve())
    slurm.cluster.environment["PATH"] = f"{tmp_path}/bin:" + slurm.cluster.environment["PATH"]

    def start(example, text, *flags, options=(), name=None):
        out = tmp_path / f"{name or Path(example).name}.out"
        job = slurm(["sbatch", "--wait", "-o", out, *options, ROOT / "examples" / "slurm" / f"{example}.sbatch", *flags,
                     "--no-python", "/bin/sh", "-c", text])
        return job, out

    yield start
    path = slurm.cluster.environment["PATH"]
    slurm.cluster.environment["PATH"] = path.partition(":")[2]


@pytest.fixture(scope="session")
def accelerate_python(deepspeed_python):
    """The same, if accelerate is in it."""
    asked = subprocess.run([deepspeed_python, "-c", "import importlib.util as u; exit(not u.find_spec('accelerate'))"],
                           check=False)
    if asked.returncode != 0:
        pytest.skip(f"no accelerate for {deepspeed_python} (run tests/run --full)")
    return deepspeed_python
