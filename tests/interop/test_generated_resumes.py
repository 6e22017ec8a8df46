"""The verdicts on generated resumes in Python, against a comparison of the whole state. -rA shows the counts."""
import os
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.verdicts import check_verdicts

SCRIPT = Path(__file__).resolve().parent / "scripts" / "generated_resumes.py"


@pytest.fixture
def judge(run, ddlaunch, trainer_python):
    def play(device, seeds, variables):
        seeds = int(os.environ.get("DDLAUNCH_SEEDS", seeds))
        arguments = [device, os.environ.get("DDLAUNCH_FAULT_FIRST", "0"), str(seeds)]
        command = agent(ddlaunch, [SCRIPT, *arguments], "--max-restarts=0", workers_here=1)
        env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python, "OMP_NUM_THREADS": "1", **variables}
        check_verdicts(run(command, env=env).expect(0, 60 + 60 * seeds))

    return play


@pytest.mark.parametrize("seeds", [1, in_release(12)])
def test_no_differing_resume_is_exact_and_no_right_one_differs(judge, seeds):
    judge("cpu", seeds, {})


@pytest.mark.tier("release")
@on_nccl("installed")
def test_the_same_with_tensors_on_a_gpu(judge, gpus):
    judge("cuda", 2, gpus.environment())
