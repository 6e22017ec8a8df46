"""Training on a simulated GPU: no copy crosses an allocation, and a failed one costs at most its snapshot."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts/failing_copies.py"
LAST, EARLIER = 3, 2
STATE_BYTES = 2 * 256 * 256 * 4


@pytest.fixture
def launch(run, ddlaunch, trainer_python, gpus):
    def start(*cases, ranks=1, restarts=1):
        env = {**gpus.environment(), "PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python,
               "TRAINING_STEPS": "0", "GLOO_SOCKET_IFNAME": "lo"}
        return run(agent(ddlaunch, [SCRIPT, *cases], f"--max-restarts={restarts}", workers_here=ranks), env=env)

    return start


def outcomes_of(job):
    outcomes = [json.loads(line) for line in job.expect(0, 180).out.splitlines()]
    assert all(one["is_right"] for one in outcomes), job.describe()
    return outcomes


@on_nccl("installed")
def test_the_training_goes_on_and_resumes_from_the_last_snapshot_that_worked(launch):
    expected = {"Adjacent": LAST, "Halves": LAST, "NoRoomForGaps": LAST, "NoWayAroundGaps": EARLIER,
                "NoSumsInTrial": LAST, "NoSumsLater": LAST, "NoChecksum": LAST, "NoChecksumAtTheStart": LAST,
                "UnreadableFrozenWeight": EARLIER, "NoCopies": EARLIER}
    job = launch(*expected)
    outcomes = {one["case"]: one for one in outcomes_of(job)}
    assert {case: one["step"] for case, one in outcomes.items()} == expected, job.err
    assert [outcomes[case]["later"] for case in ("Adjacent", "Halves", "NoSumsInTrial")] == [8, 3, 0]
    for words in ("contiguous copy", "no longer overlap", "cuMemcpyDtoH"):
        assert job.err.count(words) == 1, job.err
    assert job.err.count("the host does that") == 2, "once in each round's process"
    assert "CopyFailed" not in job.err and "frozen weights have changed" not in job.err
    assert job.err.count("could not take") == list(expected.values()).count(EARLIER), job.err


@on_nccl("installed", full=())
def test_a_broken_context_is_the_programs_failure(launch):
    said = launch("BrokenContext", restarts=0).expect(1, 180).err
    assert "step_done()" in said and "illegal memory access" in said, said


@on_nccl("installed", full=())
def test_on_rocm_a_rank_copies_only_what_it_writes(launch):
    outcomes = outcomes_of(launch("Rocm", ranks=2))
    assert {one["rank"]: (one["step"], one["staged_bytes"]) for one in outcomes} == {0: (LAST, STATE_BYTES),
                                                                                     1: (LAST, 0)}
