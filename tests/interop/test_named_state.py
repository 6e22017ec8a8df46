"""PyTorch's objects as named pieces: what comes back at the same and at another world size, and what is refused."""
import re
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts/named_state_cases.py"
ELASTIC = ["Ddp", "Fsdp", "ForeignOptimizer", "Frozen"]
MESHES = ["Hsdp", "FsdpWithTensorParallel"]
OF_FIXED_SIZE = ["Stages", "PartialSums", "Zero", "FlatParameters", "FlatOriginalParameters"]


@pytest.fixture
def launch(run, ddlaunch, trainer_python):
    """Returns the launch's standard error."""

    def start(action, ranks, cases, device="cpu", status=0, **env):
        env.setdefault("PYTHON_EXEC", trainer_python)
        env.update(PYTHONPATH=python_package(), OMP_NUM_THREADS="1", GLOO_SOCKET_IFNAME="lo")
        job = run(agent(ddlaunch, [SCRIPT, action, device, *cases], workers_here=ranks), env=env).expect(status, 180)
        passed = re.findall(r"^passed (\w+)$", job.out, re.MULTILINE)
        assert sorted(passed) == ([] if status else sorted(ranks * cases)), job.err
        return job.err

    return start


def test_kinds_of_state_on_one_rank(launch):
    cases = ["AddedGroup", "OddLayers", "Values", "Accelerated", "AllowedClass", "OtherShape", "FewerLayers",
             "FrozenWithoutSeed", "CallInThePickle", "InsideAnObject", "ConvertedState"]
    saving = launch("save", 1, cases)
    assert saving.count("add_safe_globals") == 1 and "mkdir" in saving and "`model.average`" in saving
    launch("load", 1, cases)


@pytest.mark.tier("release")
def test_from_four_ranks_to_four_and_to_three(launch):
    elastic = [*ELASTIC, *MESHES, "OwnAndShared"]
    cases = [*elastic, *OF_FIXED_SIZE, "PartialSumsOnAnotherMesh", "WrappedShardsOnAnotherMesh", "OtherTypeOnOneRank",
             "StepsInBackward"]
    launch("save", 4, cases)
    launch("load", 4, cases)
    assert "`reader`" in launch("load", 3, elastic)


def test_new_ranks_get_only_what_all_ranks_shared(launch):
    cases = [*ELASTIC, *MESHES, "OwnAndShared", "SeededAlike", "InsideAnObject", "UnseededWeights",
             "ObjectThatDiffersLate"]
    launch("save", 2, cases)
    lines = launch("load", 4, cases)
    assert all(f"`{name}`" in lines for name in ("reader", "counts.seen", "began_differently", "own.0"))
    assert not any(f"`{name}" in lines for name in ("scheduler", "counts.tokens", "average", "common", "model"))


def test_state_that_turns_out_to_differ_fixes_the_size(launch):
    cases = ["OptimizerThatDiffers", "FrozenThatDiffers", "Zero", "FlatParameters", "EvaluatedFlatParameters",
             "EvaluatedOriginalParameters", "EvaluatedFsdp", "ObjectThatDiffers"]
    launch("save", 2, cases)
    refusal = launch("load", 1, cases[:1], status=67)
    assert "world size 2" in refusal and "`optimizer" not in refusal  # it comes before any load
    launch("load", 2, cases)


@pytest.mark.tier("release")
def test_deepspeed_loads_with_the_classes_that_it_begins_with(launch, deepspeed_python):
    cases = ["DeepSpeed", "DeepSpeedStage3", "DeepSpeedReference"]
    for action in ("save", "load"):
        launch(action, 2, cases, PYTHON_EXEC=deepspeed_python, DS_ACCELERATOR="cpu")


@pytest.mark.tier("release")
@pytest.mark.parametrize(("before", "after"), [(1, 3), (3, 1)])
def test_a_program_that_wraps_its_model_only_on_several_ranks(launch, before, after):
    launch("save", before, ELASTIC)
    launch("load", after, ELASTIC)


@on_nccl("installed")
def test_a_load_needs_no_more_of_the_gpu_than_the_training(launch, gpus):
    cases = ["Offloaded", "MostlyFrozen", "MostlyOptimizer", "Frozen", "OfRelease03", "LargeInsideAnObject",
             "StateOnTheHost", "TwoGpus"]
    for action in ("save", "load"):
        launch(action, 1, cases, "cuda", **gpus.environment())
