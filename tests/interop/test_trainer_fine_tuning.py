"""--snapshots with sharded Trainers, subclasses and TRL. scripts/fine_tuning_scenarios.py describes the scenarios."""
from pathlib import Path

import pytest
from harness.launching import agent

SCRIPT = Path(__file__).parent / "scripts" / "fine_tuning_scenarios.py"
LIMIT_S = 600
ENV = {"HF_HUB_OFFLINE": "1", "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "TRAINING_STEPS": "10"}

pytestmark = [pytest.mark.tier("release"), pytest.mark.warm_start("trainers")]


@pytest.fixture
def launch(request, run, ddlaunch, tmp_path):
    """Sharded scenarios come last, because their patches stay in the process."""
    def run_scenarios(*scenarios, ranks=2, versions="finetuning"):
        env = {**ENV, "PYTHON_EXEC": request.getfixturevalue(f"{versions}_python")}
        command = agent(ddlaunch, [SCRIPT, *scenarios], "--snapshots", "--max-restarts=0", workers_here=ranks)
        return run(command, env=env, cwd=tmp_path).expect(0, LIMIT_S).err

    return run_scenarios


def test_common_recipes_resume_with_the_same_bits(launch):
    launch("extending_subclass", "other_uses_of_the_same_names", "added_tokens", "grpo", "following_reference:zero3")


@pytest.mark.parametrize("versions", ["finetuning", "older", "earliest"])
def test_subclasses_callbacks_and_loaders(versions, launch):
    err = launch("extending_subclass:train", "replacing_subclass", "start_hook:weights", "start_hook:optimizer",
                 "persistent_workers", "long_history", "shortened_epoch", "stream", "generation_engine",
                 versions=versions)
    assert "Replacing._load_from_checkpoint()" in err and "Replacing._load_optimizer_and_scheduler()" in err


def test_sharded_trainings_with_evaluation_and_a_best_model(launch):
    launch("following_reference", "sharded:fsdp1:bf16", "sharded:fsdp2", "sharded:zero1", "sharded:zero2:fp16:lora",
           "sharded:zero3:bf16:lora", "grpo:zero3")


def test_half_written_sharded_checkpoints_are_passed_over(launch):
    launch("half_written:fsdp2:*.distcp", "half_written:fsdp2:optimizer.bin:FULL_STATE_DICT",
           "half_written:zero1:*optim_states.pt")


def test_fsdp2_resumes_at_another_world_size(launch):
    launch("resized", ranks=2)
    launch("resized", ranks=3)
