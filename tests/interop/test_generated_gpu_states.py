"""Random states in the memory of PyTorch's allocators on simulated GPUs come back bit for bit after a kill.

The host cannot touch the GPUs' memory. A seed chooses sizes, element types, views, ties, devices, streams and the
allocator, and also the driver's choices. Each named byte must come back, no other byte may change, and no warning about
snapshots may appear.

DDLAUNCH_SEEDS sets the number of seeds, and DDLAUNCH_FAULT_FIRST the first. One process plays 25 seeds.
"""
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.gpu_states import check_gpu_states
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts" / "generated_gpu_states.py"


@on_nccl("installed")
@pytest.mark.parametrize(("first", "count", "allocator"),
                         [(0, 5, "native"), in_release(5, 25, "native"), in_release(30, 8, "cudaMallocAsync")])
def test_the_bytes_come_back(run, ddlaunch, gpus, trainer_python, first, count, allocator):
    env = {**gpus.environment(hidden=True), "PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python,
           "PYTORCH_CUDA_ALLOC_CONF": f"backend:{allocator}"}
    check_gpu_states(run, ddlaunch, [SCRIPT], first, count, env)
