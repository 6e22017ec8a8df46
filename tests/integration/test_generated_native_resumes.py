"""The verdicts on generated resumes in C++, against a comparison of the whole state."""
from pathlib import Path

import pytest
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.verdicts import check_verdicts


def resumed(run, ddlaunch, name, seeds, env):
    program = Path(ddlaunch).parent / "tests/integration" / name
    command = agent(ddlaunch, ["--no-python", program, str(seeds)], "--max-restarts=0", "--allow-inexact",
                    workers_here=1)
    run(command, env=env).expect(0, 60 * seeds)
    return run(command, env=env).expect(0, 60 * seeds)


@pytest.mark.parametrize("seeds", [2, in_release(8)])
def test_no_differing_resume_is_exact_and_no_right_one_differs(run, ddlaunch, seeds):
    check_verdicts(resumed(run, ddlaunch, "generated_resumes", seeds, {}))


@on_nccl("installed")
def test_the_same_with_tensors_on_a_gpu(run, ddlaunch, gpus):
    check_verdicts(resumed(run, ddlaunch, "generated_resumes_cuda", 2, gpus.environment()))
