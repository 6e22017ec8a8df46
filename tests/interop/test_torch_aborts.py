"""What a survivor offers and stores after PyTorch's NCCL collective was aborted. The only right state is 6."""
from pathlib import Path

import pytest
from harness import messages
from harness.fixtures import python_package
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl

SCRIPT = Path(__file__).parent / "scripts" / "aborted_steps.py"

pytestmark = [on_nccl("installed"), pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]


@pytest.fixture
def second_round(gpus, torch_python, cluster, ddlaunch):
    def start(way, **variables):
        flags = [f"--python={torch_python}", "--preload=torch,torch._dynamo", "--max-restarts=1", "--restart-grace=60"]
        env = {**gpus.torch_environment(python_package()), **variables}
        return cluster(1)[0].run(agent(ddlaunch, [SCRIPT, way], *flags), env=env).expect(0, 180)

    return start


@pytest.mark.parametrize("way, stored", [
    ("never", 6), in_release("before_the_collective", None), in_release("check_without_waiting", None)])
def test_a_survivor_in_doubt_is_restarted(second_round, way, stored):
    job = second_round(way)
    assert f"source -1, state 0, stored {stored}\n" in job.out, job.describe()
    (line,) = [line for line in job.err.splitlines() if messages.STATE_IN_DOUBT in line]
    assert "check()" in line


@pytest.mark.parametrize("way, stored", [("each_step", 6), in_release("busy", None)])
def test_a_survivor_that_checks_stays(second_round, way, stored):
    job = second_round(way)
    assert f"source 0, state 6, stored {stored}\n" in job.out, job.describe()


@pytest.mark.tier("release")
def test_a_survivor_whose_buffers_ddp_overwrites_is_restarted(second_round):
    job = second_round("buffers")
    assert "source -1, state 0" in job.out, job.describe()
    assert "broadcast_buffers=False" in job.err


@pytest.mark.tier("release")
def test_check_fails_after_the_watchdog_has_aborted_a_group(second_round):
    job = second_round("timeout", TORCH_NCCL_ASYNC_ERROR_HANDLING="2")
    assert "stored 6\n" in job.out, job.describe()
    assert "communicator was aborted" in job.err


@pytest.mark.parametrize("way, rounds_of_rank_0", [("dead", 1), in_release("destroy", 2)])
@pytest.mark.parametrize("fixture", ["torch_python", in_release("older_python")])
@pytest.mark.usefixtures("torch_python")
def test_one_restart_is_enough(request, gpus, cluster, ddlaunch, fixture, way, rounds_of_rank_0):
    python = request.getfixturevalue(fixture)
    command = agent(ddlaunch, [SCRIPT.with_name("broken_contexts.py"), way], f"--python={python}",
                    "--preload=torch", "--max-restarts=1", "--restart-grace=60", workers_here=3)
    job = cluster(1)[0].run(command, env=gpus.torch_environment(python_package())).expect(0, 180)
    assert f"rank 0 rounds {rounds_of_rank_0}\n" in job.out and "rank 2 rounds 2\n" in job.out, job.describe()
