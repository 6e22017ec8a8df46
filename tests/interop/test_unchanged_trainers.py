"""--snapshots: scripts for Trainer and Lightning that never mention ddlaunch resume with the bits of a run without it.

The scripts save no checkpoints, so only a snapshot can bring a step back. In each step they assert that their weights
and optimiser are sharded as the set-up says.
"""
from pathlib import Path

import pytest
from harness import warm_start
from harness.launches import LIMIT_S, STEPS, Launches
from harness.repeats import in_release

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).parent / "scripts"
VARIABLES = {"HF_HUB_OFFLINE": "1", "DS_ACCELERATOR": "cpu"}

release = pytest.mark.tier("release")


def program(case):
    """A case is the framework and the script's arguments."""
    framework, *arguments = case.split()
    return [SCRIPTS / f"unchanged_{framework}.py", *arguments]


@pytest.fixture
def launches(request, cluster, ddlaunch, tmp_path):
    """launches(environment, case), with the name of an environment in .venvs"""
    host = cluster(1)[0]
    return lambda name, case: Launches(host, ddlaunch, request.getfixturevalue(f"{name}_python"), tmp_path,
                                       program(case), VARIABLES)


def expect_the_same_bits_after_a_kill(training):
    before = training.start_and_kill(restarts=1)
    said = training.job.expect(0, LIMIT_S).err
    first, after = training.notes()[0]["step"], training.digests()
    assert first > 1 and f"step {first - 1} in memory" in said and "differs from" not in said, said

    expected = training.undisturbed(**warm_start.variables("trainers"))
    assert {**after, **before} == expected, "the flag has changed the training"
    assert {**before, **after} == expected, said


@pytest.mark.fresh_start
@pytest.mark.parametrize(("venv", "case", "preload"), [
    ("trainer", "trainer ddp", "transformers.trainer"),
    in_release("trainer", "trainer ddp", "auto"),
    in_release("trainer", "lightning ddp", "auto"),
    in_release("older", "lightning fsdp2 pytorch_lightning", "auto"),
    in_release("earliest", "lightning ddp pytorch_lightning", "auto"),
])
def test_the_same_bits_after_a_kill_of_workers_that_import_the_framework(launches, venv, case, preload):
    training = launches(venv, case)
    training.env["DDL_PRELOAD"] = preload
    expect_the_same_bits_after_a_kill(training)


@pytest.mark.parametrize(("venv", "case"), [
    in_release("finetuning", "trainer zero3 lora"),
    in_release("older", "trainer zero2"),
    in_release("earliest", "trainer ddp lora"),
    in_release("earliest", "trainer zero3"),
    in_release("earliest", "lightning ddp"),
])
def test_the_same_bits_after_a_kill(launches, venv, case):
    expect_the_same_bits_after_a_kill(launches(venv, case))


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
    resumed(python, program(case), env=VARIABLES, flags=["--snapshots"], directory="out").survives_faults(5)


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
