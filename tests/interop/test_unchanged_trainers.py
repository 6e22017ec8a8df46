"""--snapshots: scripts for Trainer and Lightning that never mention ddlaunch resume with the bits of a run without it.

The scripts save no checkpoints, so only a snapshot can bring a step back. In each step they assert that their weights
and optimiser are sharded as the set-up says.
"""
from pathlib import Path

import pytest
from harness.launches import LIMIT_S, STEPS, Launches
from harness.repeats import in_release

SCRIPTS = Path(__file__).parent / "scripts"

release = pytest.mark.tier("release")


def program(case):
    """A case is the framework and the script's arguments."""
    framework, *arguments = case.split()
    return [SCRIPTS / f"unchanged_{framework}.py", *arguments]


def variables(case):
    """Listed modules are imported once on each node. The imports of Lightning and DeepSpeed cannot be shared."""
    modules = "transformers.trainer" if case.startswith("trainer") else "torch._dynamo"
    return {"HF_HUB_OFFLINE": "1", "DS_ACCELERATOR": "cpu", "DDL_PRELOAD": modules}


@pytest.fixture
def launches(request, cluster, ddlaunch, tmp_path):
    """launches(environment, case), with the name of an environment in .venvs"""
    host = cluster(1)[0]
    return lambda name, case: Launches(host, ddlaunch, request.getfixturevalue(f"{name}_python"), tmp_path,
                                       program(case), variables(case))


@pytest.mark.parametrize(("venv", "case"), [
    ("trainer", "trainer ddp"),
    in_release("trainer", "lightning ddp"),
    in_release("finetuning", "trainer zero3 lora"),
    in_release("older", "trainer zero2"),
    in_release("older", "lightning fsdp2 pytorch_lightning"),
    in_release("earliest", "trainer ddp lora"),
    in_release("earliest", "trainer zero3"),
    in_release("earliest", "lightning ddp"),
    in_release("earliest", "lightning ddp pytorch_lightning"),
])
def test_the_same_bits_after_a_kill(launches, venv, case):
    training = launches(venv, case)
    if "pytorch_lightning" in case:  # these cases also cover workers that import everything themselves
        del training.env["DDL_PRELOAD"]
    before = training.start_and_kill(restarts=1)
    said = training.job.expect(0, LIMIT_S).err
    first, after = training.notes()[0]["step"], training.digests()
    assert first > 1 and f"step {first - 1} in memory" in said and "differs from" not in said, said

    training.start().expect(0, LIMIT_S)
    assert {**after, **before} == training.digests(), "the flag has changed the training"
    assert {**before, **after} == training.digests(), said
    assert len(set(training.digests().values())) > STEPS, "the digests must tell the steps apart"


@release
@pytest.mark.parametrize(("venv", "case"), [
    ("trainer", "trainer ddp"),
    ("trainer", "trainer fsdp2"),
    ("finetuning", "trainer zero2 bf16"),
    ("finetuning", "trainer zero3"),
    ("trainer", "lightning ddp"),
    ("trainer", "lightning fsdp2"),
])
def test_the_same_bits_after_five_faults(request, resumed, venv, case):
    python = request.getfixturevalue(f"{venv}_python")
    resumed(python, program(case), env=variables(case), flags=["--snapshots"], directory="out").survives_faults(5)


@release
@pytest.mark.parametrize("framework", ["trainer", "lightning"])
def test_fsdp2_goes_on_at_another_world_size(launches, framework):
    """The scripts note a step before the optimiser changes anything, so the first note shows what was loaded."""
    training = launches("trainer", f"{framework} fsdp2 whole")
    before = training.start_and_kill(restarts=0)
    training.job.expect(128 + 9, LIMIT_S)

    said = training.start("--snapshots", ranks=3).expect(0, LIMIT_S).err
    first, after = training.notes()[0]["step"], training.digests()
    assert first > 1, said
    assert {after[rank, first] for rank in range(3)} == {before[0, first]}, said
    assert set(after) == {(rank, step) for rank in range(3) for step in [*range(first, STEPS + 1), "end"]}
