"""CUDA programs with kernels of their own, under two agents that share the GPU. tests/gpu/run builds them."""
import os
from pathlib import Path

import pytest
from harness.real_gpus import needs_a_gpu
from jobs import quoted_line

PROGRAMS = Path(os.environ.get("GPU_PROGRAMS", ""))

pytestmark = [needs_a_gpu, pytest.mark.skipif("GPU_PROGRAMS" not in os.environ, reason="run it with tests/gpu/run")]


@pytest.mark.parametrize("options", [[], ["--overlap"]], ids=["blocking", "overlapped"])
def test_a_killed_training_ends_with_the_same_bits(launch, judged, options):
    command = ["--max-restarts=1", PROGRAMS / "training", "--megabytes=64", "--steps=100", "--pause=100", *options]
    unbroken, killed = launch(*command, agents=2, name="unbroken"), launch(*command, agents=2)
    killed.kill_after_a_snapshot()
    (resume,) = killed.succeeds(restarts=1)["resumes"]
    judged(f"{resume['check']}: {resume['text']}")
    unbroken.succeeds()
    # The kill may come right after a further snapshot, which then has no steps to compare.
    assert resume["step"] > 0 and resume["check"] in ("exact", "unchecked"), killed.describe()
    digests = [mark["digest"] for job in (unbroken, killed) for mark in job.marks("end")]
    assert digests == 4 * digests[:1] and digests[0] != 0, killed.describe()


def test_two_agents_get_the_right_sums(launch):
    job = launch(PROGRAMS / "sums", agents=2)
    job.succeeds()
    assert job.out.count("right sums") == 2, job.describe()


def test_the_rank_with_a_failed_assertion_is_named(launch, judged):
    job = launch(PROGRAMS / "sums", "assert", agents=2)
    first = job.result()["deaths"][0]
    judged(f"{first['kind']}, rank {first['rank']}: {quoted_line(first, 'Assertion')[-120:]}")
    assert first["rank"] == 1 and quoted_line(first, "Assertion"), job.describe()
