"""Verdicts on resumes with real kernels, whose sums differ from run to run.

Each script kills its last rank three steps after a snapshot, and ends a few steps after the resume.
"""
import pytest
from harness.real_gpus import needs_a_gpu
from jobs import IS_ON_CPU

pytestmark = [] if IS_ON_CPU else needs_a_gpu

CONFIRMED = ("exact", "rounding")


@pytest.fixture
def resume(launch_script, judged):
    def train(line, agents=1):
        job = launch_script(f"--max-restarts=1 {line} --kill", agents=agents)
        result = job.result()
        judged("; ".join(f"{one['check']}: {one['text']}" for one in result["resumes"]) or result["why"])
        return job, result

    return train


@pytest.mark.parametrize(("line", "agents", "verdicts"), [
    pytest.param("own_loop.py --wrap=fsdp", 2, CONFIRMED, id="fsdp2"),
    pytest.param("--snapshots trainer.py", 1, CONFIRMED, id="trainer"),
    pytest.param("--snapshots trainer.py --lora", 1, CONFIRMED, id="lora"),
    pytest.param("--snapshots trainer.py --fp16", 1, CONFIRMED, id="fp16"),
    # Each process may choose other algorithms for its convolutions, and then the comparison proves nothing.
    pytest.param("--snapshots classifier.py", 1, (*CONFIRMED, "unchecked"), id="lightning_with_cudnn_benchmark"),
    pytest.param("own_loop.py", 1, CONFIRMED, id="own_loop"),
    pytest.param("own_loop.py --wrap=graph", 1, CONFIRMED, id="cuda_graph", marks=needs_a_gpu),
])
def test_a_right_resume_passes(resume, line, agents, verdicts):
    job, result = resume(line, agents)
    assert (result["exit_code"], result["restart_count"]) == (0, 1), f"{result['why']}\n{job.describe()}"
    assert result["resumes"] and result["resumes"][0]["step"] > 0, job.describe()
    assert all(one["check"] in verdicts for one in result["resumes"]), f"{result['resumes']}\n{job.describe()}"


def test_a_forgotten_reader_is_found(resume):
    job, result = resume("own_loop.py --forget")
    assert result["exit_code"] == 67, job.describe()
    assert "differed" in [one["check"] for one in result["resumes"]], job.describe()
