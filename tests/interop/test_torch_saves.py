"""PyTorch ranks that handle SIGTERM: those that only wait for a dead peer go quickly, and the others get their time."""
from pathlib import Path

import pytest
from harness import messages
from harness.fixtures import python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

SCRIPT = Path(__file__).parent / "scripts" / "survivors_of_a_kill.py"
LIMIT_S = 90  # far below the workers' time to save

pytestmark = [pytest.mark.parametrize("torch_python", ["newest"], indirect=True), pytest.mark.warm_start("torch")]


def command(ddlaunch, torch_python, way):
    return agent(ddlaunch, [SCRIPT, way], f"--python={torch_python}", "--max-restarts=1", "--shutdown-timeout=3600")


def test_a_rank_that_waits_for_its_peer_goes_once_its_thread_has_saved(run, ddlaunch, torch_python, tmp_path):
    process = run(command(ddlaunch, torch_python, "thread")).expect(0, LIMIT_S)
    assert (tmp_path / "saved").exists(), process.describe()
    assert f"{messages.KILLED_AFTER_GRACE} rank 0" in process.err, process.describe()


@pytest.mark.tier("release")
@on_nccl("installed")
def test_a_rank_that_spins_beside_nccl_goes(gpus, cluster, ddlaunch, torch_python):
    cluster(1)[0].run(command(ddlaunch, torch_python, "spin"),
                      env=gpus.torch_environment(python_package())).expect(0, LIMIT_S)


@pytest.mark.tier("release")
def test_a_loader_that_dies_of_the_signal_names_the_remedy(run, ddlaunch, torch_python):
    process = run(command(ddlaunch, torch_python, "loader")).expect(0, LIMIT_S)
    assert "--signal-ranks-only" in process.err, process.describe()
