"""The verdicts on generated resumes in Python, against a comparison of the whole state. -rA shows the counts.

Each piece of a training's state is left out or spoiled in turn, and its sums are reordered. Each verdict is compared
with all bits of the named tensors. The last test has two ranks, which name different objects and update at different
steps, and each of its resumes must be exact.

DDLAUNCH_SEEDS sets the number of set-ups, and DDLAUNCH_FAULT_FIRST the first.
"""
import collections
import json
import os
import re
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.verdicts import check_noisy_verdicts, check_verdicts

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts" / "generated_resumes.py"


@pytest.fixture
def judge(run, ddlaunch, trainer_python):
    def play(device, seeds, variables, script=SCRIPT, check=check_verdicts):
        seeds = int(os.environ.get("DDLAUNCH_SEEDS", seeds))
        arguments = [device, os.environ.get("DDLAUNCH_FAULT_FIRST", "0"), str(seeds)]
        command = agent(ddlaunch, [script, *arguments], "--max-restarts=0", "--allow-inexact", workers_here=1)
        env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python, "OMP_NUM_THREADS": "1", **variables}
        check(run(command, env=env).expect(0, 60 + 60 * seeds))

    return play


@pytest.mark.parametrize("seeds", [1, in_release(12)])
def test_no_differing_resume_is_exact_and_no_right_one_differs(judge, seeds):
    judge("cpu", seeds, {})


@pytest.mark.parametrize("seeds", [2, in_release(24)])
def test_the_noise_of_deep_networks_is_no_difference_and_hides_no_fault(judge, seeds):
    judge("cpu", seeds, {}, SCRIPT.with_name("noisy_resumes.py"), check_noisy_verdicts)


@pytest.mark.tier("release")
@on_nccl("installed")
def test_the_same_with_tensors_on_a_gpu(judge, gpus):
    judge("cuda", 2, gpus.environment())


@pytest.mark.parametrize("seeds", [8, in_release(112)])
def test_ranks_that_differ_in_their_state_and_their_updates_resume_exactly(run, ddlaunch, trainer_python, seeds):
    seeds, first = int(os.environ.get("DDLAUNCH_SEEDS", seeds)), os.environ.get("DDLAUNCH_FAULT_FIRST", "0")
    script = SCRIPT.with_name("generated_rank_resumes.py")
    env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python, "OMP_NUM_THREADS": "1",
           "GLOO_SOCKET_IFNAME": "lo"}
    flags = "--max-restarts=0", "--allow-inexact"  # A restart to test a loop's end would play all cases again.
    job = run(agent(ddlaunch, [script, first, str(seeds)], *flags, workers_here=2), env=env)
    cases = [json.loads(line) for line in job.expect(0, 60 + 4 * seeds).out.splitlines()]
    verdicts = re.findall(r"the resume from step \d+ (.*)", job.err)
    assert len(cases) == len(verdicts) == seeds, job.err
    # A rank that skips an update of a DDP model makes the replicas drift.
    assert all("drifted" in line for line in job.err.splitlines() if "warning" in line), job.err
    for case, verdict in zip(cases, verdicts, strict=True):
        one, other = case["ranks"]
        assert one == other and one["taken"] == [one["start"]] and not one["differs"], case
        assert one["start"] % case["micro_batches"] == 0 and verdict.startswith("was exact"), (case, verdict)
        if case["updates"] == "alike" and case["due"] > 3:  # a regular loop votes only on its snapshot
            assert one["votes"] == min(case["micro_batches"], 2), case
    print(f"{seeds} exact resumes:", dict(collections.Counter(case["updates"] for case in cases)))
