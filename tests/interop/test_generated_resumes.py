"""The verdicts on generated resumes in Python, against a comparison of the whole state. -rA shows the counts."""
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

SCRIPT = Path(__file__).resolve().parent / "scripts" / "generated_resumes.py"
VERDICTS = {"was exact": "exact", "was equal": "rounding", "differs": "differed", "could not": "unchecked"}


def truth_of(case):
    """Returns what has happened, and the verdicts that are true of it."""
    has_fault = case["left_out"] or case["spoilt"]
    if not case["differs"]:
        return ("fault without effect", {"exact", "unchecked"}) if has_fault else ("same bits", {"exact"})
    if not has_fault:  # a sample may miss the few elements that were rounded otherwise
        return "reordered", {"exact", "rounding", "unchecked"}
    if case["order"]:
        return "fault, reordered", {"rounding", "differed", "unchecked"}
    return "fault", {"rounding", "differed", "unchecked"}


@pytest.fixture
def judge(run, ddlaunch, trainer_python):
    def play(device, seeds, variables):
        seeds = int(os.environ.get("DDLAUNCH_SEEDS", seeds))
        arguments = [device, os.environ.get("DDLAUNCH_FAULT_FIRST", "0"), str(seeds)]
        command = agent(ddlaunch, [SCRIPT, *arguments], "--max-restarts=0", workers_here=1)
        env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python, "OMP_NUM_THREADS": "1", **variables}
        job = run(command, env=env).expect(0, 60 + 60 * seeds)
        cases = [json.loads(line) for line in job.out.splitlines()]
        lines = re.findall(rf"the resume from step \d+ ({'|'.join(VERDICTS)})(.*)", job.err)[:len(cases)]
        counts, wrong = collections.defaultdict(collections.Counter), []
        for case, (words, rest) in zip(cases, lines, strict=True):
            truth, allowed = truth_of(case)
            counts[truth, case["precision"]][VERDICTS[words]] += 1
            if VERDICTS[words] not in allowed:
                wrong.append(f"{case}: {words}{rest}")
            elif truth == "fault" and VERDICTS[words] == "rounding":
                print("taken for rounding:", case)
        for (truth, precision), verdicts in sorted(counts.items()):
            print(f"{truth:21}{precision:9}", *(f"{verdicts[one]:4} {one}" for one in VERDICTS.values()))
        assert cases and not wrong, "\n".join(wrong)

    return play


@pytest.mark.parametrize("seeds", [1, in_release(12)])
def test_no_differing_resume_is_exact_and_no_right_one_differs(judge, seeds):
    judge("cpu", seeds, {})


@pytest.mark.tier("release")
@on_nccl("installed")
def test_the_same_with_tensors_on_a_gpu(judge, gpus):
    judge("cuda", 2, gpus.environment())
