"""--snapshots: Megatron-LM's own pretrain() resumes with the bits of a run without the flag.

scripts/cpu_as_gpu.py lets it run on the CPU. The model has dropout, and Megatron's loader follows its count of samples.
"""
import re
import sys
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launches import KILLED_STEP, LIMIT_S, STEPS, Launches
from harness.repeats import in_release
from harness.waiting import TIME_SCALE

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

SCRIPT = Path(__file__).parent / "scripts" / "unchanged_megatron.py"
# The empty variables hide a CUDA toolkit, since megatron-core's import would call it.
VARIABLES = {"CUDA_HOME": "", "CUDA_PATH": "", "CUDA_DEVICE_MAX_CONNECTIONS": "1",
             "DDL_PRELOAD": "cpu_as_gpu,megatron.core"}
# The arguments for Megatron's own and its local checkpoints, in the folders "out" and "snapshots".
CHECKPOINTS = named_block("docs/reference/megatron.md", "line").text.partition("\n")[2].replace("\\", "")
SHARDED = "--bf16 --use-distributed-optimizer"
TOKENS_PER_SAMPLE = 16
ALLOW_PICKLES = "NVTE_ALLOW_UNSAFE_PICKLE_EXTRA_STATE"

release = pytest.mark.tier("release")


def program(*arguments):
    return [SCRIPT, *" ".join(arguments).split()]


class MegatronLaunches(Launches):
    def use(self, *arguments):
        self.program = program(*arguments)
        return self

    def undisturbed(self, *arguments, ranks=2):
        """The digests of a run in which neither ddlaunch nor Megatron saves anything."""
        self.use(*arguments)
        return super().undisturbed(ranks)

    def first_step(self):
        return self.notes()[0]["step"]

    def checkpoint_step(self):
        return int((self.folder / "out" / "latest_checkpointed_iteration.txt").read_text())


@pytest.fixture
def launches(request, cluster, ddlaunch, tmp_path):
    """launches(environment), with the name of an environment in .venvs"""
    host = cluster(1)[0]
    return lambda name="megatron": MegatronLaunches(host, ddlaunch, request.getfixturevalue(f"{name}_python"), tmp_path,
                                                    None, VARIABLES)


def expect_exact_resume(training, before, expected):
    said = training.job.expect(0, LIMIT_S).err
    step = training.first_step() - 1
    assert step > 0 and f"step {step} in memory" in said, said
    assert f"the resume from step {step} was exact" in said or step == KILLED_STEP - 1, said  # no step to compare
    assert {**training.digests(), **before} == expected, "the flag has changed the training"
    assert {**before, **training.digests()} == expected, said
    assert training.checkpoint_step() == STEPS


@pytest.mark.parametrize(("venv", "ranks", "layout"), [
    ("megatron", 2, SHARDED),
    in_release("megatron", 4, f"{SHARDED} --tensor-model-parallel-size 2 --pipeline-model-parallel-size 2"),
    in_release("megatron", 2, f"{SHARDED} --pipeline-model-parallel-size 2 --num-layers 4 "
                              "--num-layers-per-virtual-pipeline-stage 1"),
    in_release("megatron", 2, f"{SHARDED} --overlap-grad-reduce --overlap-param-gather --ddp-bucket-size 8000"),
    in_release("megatron", 2, f"{SHARDED} --num-experts 2 --expert-model-parallel-size 2 --disable-bias-linear "
                              "--moe-token-dispatcher-type allgather"),
    in_release("megatron", 2, "--bf16 --tensor-model-parallel-size 2"),
    in_release("megatron", 2, "--fp16 --use-distributed-optimizer --loss-scale-window 8"),
    in_release("megatron", 2, ""),
    in_release("megatron_older", 2, f"{SHARDED} --pipeline-model-parallel-size 2 --no-save-optim --no-save-rng"),
])
def test_the_same_bits_after_a_kill(launches, venv, ranks, layout):
    training = launches(venv)
    expected = training.undisturbed(layout, ranks=ranks)
    before = training.use(layout, CHECKPOINTS).start_and_kill(restarts=1, ranks=ranks)
    expect_exact_resume(training, before, expected)
    rank = training.status["nodes"][0]["ranks"][0]
    assert rank["step"] > 0 and "setup" in [section["name"] for section in rank["sections"]], rank


@release
@pytest.mark.parametrize(("venv", "writer"), [("megatron_resiliency", ""),
                                              ("megatron_older", "--async-strategy mcore")])
def test_asynchronous_checkpoints_go_on_beside_snapshots(launches, venv, writer):
    training = launches(venv)
    expected = training.undisturbed(SHARDED)
    training.use(SHARDED, CHECKPOINTS, "--async-save --use-persistent-ckpt-worker", writer,
                 "--save-interval 16 --non-persistent-save-interval 11")
    before = training.start_and_kill(restarts=1)
    expect_exact_resume(training, before, expected)
    assert training.first_step() == KILLED_STEP, "the script has asked for a snapshot at step 33"


@release
@pytest.mark.parametrize(("venv", "start"), [("megatron", "--pretrained-checkpoint base"),
                                             ("megatron", "--load base --finetune"),
                                             ("megatron_older", "--pretrained-checkpoint base")])
def test_fine_tuning_goes_on_from_its_snapshot(launches, venv, start):
    training = launches(venv)
    scratch = training.undisturbed(SHARDED, "--save base --save-interval 1000")
    expected = training.undisturbed(SHARDED, start)
    assert expected[0, 1] != scratch[0, 1]
    before = training.use(SHARDED, CHECKPOINTS, start).start_and_kill(restarts=1)
    expect_exact_resume(training, before, expected)


@release
def test_a_snapshot_wins_over_a_checkpoint_that_is_one_step_newer(launches):
    """Each launch exits with a checkpoint. The second takes no snapshot, so its checkpoint is newer by one step."""
    training = launches().use(SHARDED, CHECKPOINTS, "--exit-interval 10")
    training.start("--snapshots", ranks=1).expect(0, LIMIT_S)
    training.use(SHARDED, "--save out --load out --save-interval 1000 --exit-interval 11")
    training.start(ranks=1).expect(0, LIMIT_S)
    assert training.checkpoint_step() == 11

    training.use(SHARDED, CHECKPOINTS, "--exit-interval 10")
    said = training.start("--snapshots", ranks=1).expect(0, LIMIT_S).err
    assert training.first_step() == 11 and "snapshot of step 10" in said, said

    said = training.start("--snapshots", ranks=1).expect(0, LIMIT_S).err
    assert training.first_step() == 21 and "snapshot of step 20" in said, said


@release
def test_a_resume_still_saves_and_exits_where_the_batch_size_changes(launches):
    """The batch size changes after step 10. Removing the tracker file imitates a fault during that checkpoint."""
    schedule = f"--step-batch-size-schedule 0:2,{10 * 2 * TOKENS_PER_SAMPLE}:4"
    training = launches().use(SHARDED, CHECKPOINTS, schedule, "--non-persistent-save-interval 1")
    training.start("--snapshots", ranks=1).expect(0, LIMIT_S)
    assert training.checkpoint_step() == 10
    (training.folder / "out" / "latest_checkpointed_iteration.txt").unlink()

    said = training.start("--snapshots", ranks=1).expect(0, LIMIT_S).err
    assert training.checkpoint_step() == 10 and "snapshot of step 9" in said, said

    said = training.start("--snapshots", ranks=1).expect(0, LIMIT_S).err
    assert training.first_step() == 11 and training.checkpoint_step() == STEPS, said


@release
@pytest.mark.parametrize(("venv", "old", "new", "layout"), [
    ("megatron", 4, 2, "--tensor-model-parallel-size 2"),
    ("megatron", 2, 3, "--overlap-grad-reduce --ddp-bucket-size 8000"),
    ("megatron_older", 2, 4, "--pipeline-model-parallel-size 2"),
])
def test_another_data_parallel_size_loads_the_same_state(launches, venv, old, new, layout):
    """A note has the whole state of a rank's place in the model, so the first one shows what was loaded."""
    training = launches(venv).use(SHARDED, CHECKPOINTS, layout, "--global-batch-size 12")
    training.env["TRAINING_WHOLE"] = "1"
    before = training.start_and_kill(restarts=0, ranks=old)
    training.job.expect(128 + 9, LIMIT_S)

    said = training.start("--snapshots", ranks=new).expect(0, LIMIT_S).err
    step, after = training.first_step(), training.digests()
    assert step > 1, said
    assert {after[rank, step] for rank in range(new)} == {before[rank, step] for rank in range(old)}, said
    assert training.checkpoint_step() == STEPS


@release
def test_an_export_has_the_tensors_of_megatrons_checkpoint(launches):
    """Both are of step 32, since a snapshot is taken with each checkpoint.

    At this width, the optimizer's buffer has no padding between parameters, which Megatron leaves uninitialised."""
    training = launches().use(SHARDED, CHECKPOINTS,
                              "--tensor-model-parallel-size 2 --hidden-size 128 --save-interval 32")
    training.start_and_kill(restarts=0, ranks=4)
    training.job.expect(128 + 9, LIMIT_S)
    training.host.run([training.ddlaunch, "snapshots", "export", "snapshots", "32", "state.safetensors"]).expect(0)
    training.host.run([training.env["PYTHON_EXEC"], SCRIPT.with_name("compare_export.py"), "state.safetensors",
                       "out/iter_0000032"], env=VARIABLES).expect(0, LIMIT_S)


@release
@pytest.mark.parametrize(("arguments", "named"), [
    ("", ["--save", "--load", "--non-persistent-ckpt-type", "--non-persistent-local-ckpt-dir", "--enable-ft-package"]),
    (f"{CHECKPOINTS} --non-persistent-save-interval 5 --ckpt-format torch", ["--ckpt-format"]),
    (f"{CHECKPOINTS} --fp8-format hybrid", [f"{ALLOW_PICKLES}=1"]),
], ids=["missing arguments", "another format", "delayed scaling"])
def test_another_set_up_is_refused(launches, arguments, named):
    training = launches().use("--bf16", arguments)
    said = training.start("--snapshots", ranks=1).expect(67, LIMIT_S).err
    assert any(all(name in line for name in (*named, "--allow-inexact")) for line in said.splitlines()), said


@release
@pytest.mark.parametrize(("recipe", "variables"), [
    ("delayed", {ALLOW_PICKLES: "1"}), ("delayed", {"TRAINING_ENGINE_VERSION": "2.9.0+70f53666"}), ("tensorwise", {}),
], ids=["allowed", "older engine", "another recipe"])
def test_fp8_has_snapshots_where_they_would_load(launches, recipe, variables):
    """Megatron 0.17 would empty the GPU's cache and collect garbage in each, which the script does not tolerate."""
    training = launches("megatron_older").use("--bf16 --fp8-format hybrid --fp8-recipe", recipe, CHECKPOINTS,
                                              "--exit-interval 3")
    training.env.update(variables)
    said = training.start("--snapshots", ranks=1).expect(0, LIMIT_S).err
    assert list((training.folder / "snapshots").rglob("*-step3-*")), said


@release
def test_the_same_bits_after_five_faults(resumed, megatron_python):
    """Two nodes have a tensor-parallel pair each. The limit on Megatron's section "step" ends the hang."""
    layout = f"{SHARDED} --tensor-model-parallel-size 2 --hidden-size 256 --ft-num-warmup-iters 1"
    training = resumed(megatron_python, program(layout), arguments=CHECKPOINTS.split(), workers=2, env=VARIABLES,
                       launcher=["ft_launcher"],
                       flags=["--snapshots", f"--ft-rank-section-timeouts=step:{15 * TIME_SCALE:g}"])
    training.survives_faults(5, first=("writer", "hang", "node", "worker", "coordinator"))
    assert re.search(r"section .step", training.job.said()), training.job.said()


@release
def test_megatron_has_the_arguments_that_the_manual_names(run, megatron_python):
    named = """--use-checkpoint-args --calc-ft-timeouts --no-load-optim --dataloader-type --freeze-all-layers
        --inprocess-restart --data-parallel-random-init --logits-save-dir --dist-ckpt-optim-fully-reshardable"""
    code = ("import tiny_megatron, argparse; parser = argparse.ArgumentParser(); "
            "tiny_megatron.arguments.add_megatron_arguments(parser); print(*parser._option_string_actions)")
    known = run([megatron_python, "-c", code], env={**VARIABLES, "PYTHONPATH": str(SCRIPT.parent)}).expect(0, LIMIT_S)
    assert set(named.split()) <= set(known.out.split())
