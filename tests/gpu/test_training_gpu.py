"""What snapshots and the Python package assume of a real GPU and its driver.

None of these cases has run on a GPU yet, so a failure may also mean that a limit here is wrong.
"""
import json
import os
import shutil
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.real_gpus import GPUS, needs_a_gpu
from harness.waiting import wait_until

SCRIPTS = Path(__file__).parent / "scripts"
MIB = 2**20

pytestmark = needs_a_gpu


@pytest.fixture
def python():
    python = os.environ.get("TORCH_PYTHON") or ROOT / ".venvs/torch/bin/python"
    if not os.access(python, os.X_OK):
        pytest.skip("set TORCH_PYTHON, or run tests/run --full")
    return python


@pytest.fixture
def train(run, ddlaunch, python, tmp_path):
    """Runs a script, and returns its process and its result file. A warning about snapshots fails the test."""
    def launch(script, *args, ranks=1, flags=(), **variables):
        command = agent(ddlaunch, [script, *args], f"--python={python}", "--result-file=result.json", *flags,
                        workers_here=ranks)
        process = run(command, env={"PYTHONPATH": str(Path(ddlaunch).parent / "python"), **variables}).expect(0, 900)
        result = json.loads((tmp_path / "result.json").read_text())
        assert not [event for event in result["history"] if event["event"] == "warning"], process.describe()
        return process, result

    return launch


@pytest.fixture
def costs(train):
    def measure(tensors, bytes_each, **options):
        process, _ = train(SCRIPTS / "snapshot_costs.py", tensors, bytes_each, **options)
        print(process.out)
        return json.loads(process.out.splitlines()[0])

    return measure


def test_a_first_training_passes_on_all_gpus(run, ddlaunch, python):
    process = run([ddlaunch, "test", "--training", f"--python={python}"]).expect(0, 600)
    assert process.out.count("on a GPU") == 3, process.describe()


@pytest.mark.alone
@pytest.mark.parametrize("connections", ["8", "1"])
def test_the_copy_overlaps_the_step(costs, connections):
    """Megatron demands a single connection for tensor parallelism."""
    seconds = costs(16, 128 * MIB, CUDA_DEVICE_MAX_CONNECTIONS=connections)
    assert seconds["later_snapshot"] < seconds["plain_copy"] / 2


@pytest.mark.alone
def test_thousands_of_tensors_are_copied_and_sampled_within_a_second(costs):
    assert costs(4096, 4096)["later_snapshot"] < 1


@pytest.mark.alone
def test_all_ranks_pin_many_pieces_at_once(costs):
    """A rank's two buffers have up to 128 pieces each. The state takes at most a sixteenth of the host's memory."""
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    pieces = min(128, memory // 16 // len(GPUS) // (64 * MIB))
    seconds = costs(pieces, 64 * MIB, ranks=len(GPUS))
    assert 2 * len(GPUS) * pieces * 64 * MIB / seconds["first_snapshots"] > 0.5e9


def test_compiled_shards_with_cuda_graphs_resume(train):
    process, result = train(SCRIPTS / "compiled_shards.py", ranks=len(GPUS), flags=["--max-restarts=1"])
    assert [resume["check"] for resume in result["resumes"]] in (["exact"], ["rounding"]), process.describe()


def test_the_preloader_notices_an_import_that_starts_nvml(train, tmp_path):
    """DeepSpeed's does. With -q, only a warning can name the module."""
    (tmp_path / "starts_nvml.py").write_text("import ctypes\nctypes.CDLL('libnvidia-ml.so.1').nvmlInit_v2()\n")
    (tmp_path / "train.py").write_text("import starts_nvml\n")
    process, _ = train("train.py", flags=["-q", "--preload=starts_nvml"])
    assert "starts_nvml" in process.err, process.describe()


BYSTANDER = """
import os, time, torch
while not os.path.exists("go"):
    print("sum", torch.ones(1000, device="cuda").sum().item())
    time.sleep(0.1)
"""


@pytest.mark.skipif(not shutil.which("nvidia-cuda-mps-control"), reason="MPS is not installed")
def test_a_killed_worker_leaves_other_clients_of_mps_usable(run, ddlaunch, python, tmp_path_factory, tmp_path):
    folder = tmp_path_factory.mktemp("mps")  # a daemon of this test's own
    mps = {"CUDA_MPS_PIPE_DIRECTORY": str(folder), "CUDA_MPS_LOG_DIRECTORY": str(folder)}
    run(["nvidia-cuda-mps-control", "-f"], env=mps)
    wait_until((folder / "control").exists, "the daemon of MPS listens")
    bystander = run([python, "-c", BYSTANDER], env=mps)
    bystander.wait_for_text("sum 1000", 120, "out")
    run([ddlaunch, "test", "--training", "--nproc-per-node=1", f"--python={python}"], env=mps).expect(0, 600)
    (tmp_path / "go").touch()
    bystander.expect(0)
