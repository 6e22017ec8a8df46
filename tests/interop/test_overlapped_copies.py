"""Training copies large tensors while the next step computes, and never resumes from one that changed meanwhile."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts/overlap_cases.py"
LAST, EARLIER = 3, 2
# For each case: the step that it resumes from, and the tensors copied later in the own and the replicated part.
ON_ANY_DEVICE = {
    **dict.fromkeys(["Held", "Closure", "InBackward", "Skipped", "StateEdited", "OptimizerCopied"], (LAST, [0, 6])),
    **dict.fromkeys(["MaxNorm", "Clamped", "EditedEarlier"], (LAST, [0, 5])),
    **dict.fromkeys(["Edited", "Replaced"], (EARLIER, [0, 6])),
}


@pytest.fixture
def check(run, ddlaunch, trainer_python):
    """`racing` names further cases, whose copy may or may not be over before their change."""

    def start(device, expected, racing=(), ranks=1, **env):
        env.update(PYTHONPATH=python_package(), PYTHON_EXEC=trainer_python, TRAINING_STEPS="0", OMP_NUM_THREADS="1",
                   GLOO_SOCKET_IFNAME="lo")
        command = agent(ddlaunch, [SCRIPT, device, *expected, *racing], "--max-restarts=1", workers_here=ranks)
        job = run(command, env=env).expect(0, 180)
        outcomes = [json.loads(line) for line in job.out.splitlines()]
        assert len(outcomes) == ranks * (len(expected) + len(racing)), job.describe()
        for one in outcomes:
            assert one["is_right"] and one["step"] >= EARLIER, (one, job.err)
            assert one["case"] in racing or (one["step"], one["later"]) == expected[one["case"]], (one, job.err)
        return job

    return start


def test_on_the_host(check):
    job = check("cpu", {**ON_ANY_DEVICE, "Fused": (LAST, [0, 6])}, racing=["EditedThroughData", "SwappedAndRestored"])
    assert "`2.weight`" in job.err


@on_nccl("installed")
def test_on_a_gpu(check, gpus):
    check("cuda", {**ON_ANY_DEVICE, "EditedThroughData": (EARLIER, [0, 6])}, racing=["SwappedAndRestored"],
          **gpus.environment(pinned_speed=2e7))
    assert any({"register", "held"} <= set(calls) for calls in gpus.copy_calls().values())


@pytest.mark.tier("release")
def test_a_compiled_optimizer_gets_its_snapshots_at_once(check):
    check("cpu", {"Compiled": (LAST, [0, 0])})


def test_all_ranks_copy_replicated_state_and_their_own_shards(check):
    check("cpu", {"Ddp": (LAST, [0, 6]), "Accelerated": (LAST, [0, 6]), "Fsdp": (LAST, [6, 0]),
                  "FlatShard": (LAST, [3, 0])}, ranks=2)
