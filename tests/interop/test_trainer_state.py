"""What a trainer's snapshots keep beside the model, what they leave out, and how a training goes on without them."""
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).parent / "scripts"


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    def on_two_ranks(python, script, *arguments, flags=()):
        env = {"PYTHON_EXEC": python, "PYTHONPATH": python_package(), "HF_HUB_OFFLINE": "1",
               "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1"}
        command = agent(ddlaunch, [SCRIPTS / script, *arguments], *flags, workers_here=2)
        return run(command, env=env, cwd=tmp_path).expect(0, 400)

    return on_two_ranks


def test_attributes_frozen_weights_and_unsupported_trainers(launch, trainer_python):
    assert "ZeroDivisionError" in launch(trainer_python, "trainer_state_cases.py", flags=["--allow-inexact"]).err


@pytest.mark.tier("release")
def test_reference_models_and_averages_come_back_under_sharding(launch, finetuning_python):
    """TRL cannot make a reference model follow under FSDP2."""
    launch(finetuning_python, "reference_models.py", "fsdp1:fixed", "fsdp2:fixed", "fsdp2:lora", "zero2:following",
           "zero2:lora", "zero3:fixed", "zero3:following", "zero3:lora")
