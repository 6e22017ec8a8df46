"""Random states of a C++ program on simulated GPUs come back bit for bit after a kill.

tests/interop/test_generated_gpu_states.py does the same for PyTorch, and describes the seeds and what must hold.
"""
import pytest
from harness.gpu_states import check_gpu_states
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl


@on_nccl("installed")
@pytest.mark.parametrize(("first", "count", "ranks"), [(0, 5, 2), in_release(5, 25, 2), in_release(30, 25, 1)])
def test_the_bytes_come_back(run, ddlaunch, gpus, first, count, ranks):
    program = ["--no-python", gpus.program("tests/integration/generated_gpu_states")]
    check_gpu_states(run, ddlaunch, program, first, count, gpus.environment(hidden=True), ranks)
