"""Checkpoints, Sampler and collectives under torchrun, whose store outlives a restart."""
from pathlib import Path

import pytest
from harness.fixtures import python_package

pytestmark = [pytest.mark.release_only, pytest.mark.warm_start("torch")]


@pytest.mark.tier("release")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_each_sample_counts_once_in_an_epoch_across_a_restart(run, torch_python):
    done = run([torch_python, "-m", "torch.distributed.run", "--standalone", "--local-addr=127.0.0.1",
                "--nproc-per-node=2", "--max-restarts=1", Path(__file__).parent / "scripts/counts_samples.py"],
               env={"PYTHONPATH": python_package()}).expect(0, 180)
    assert done.out == 2 * "from 16: [2.0]\n", done.describe()


RESTARTED = """
import ddlaunch, os
restarts = ddlaunch.World.from_environment().restart_count
for step in range(3):
    assert ddlaunch.all_gather([restarts, step]) == 2 * [[restarts, step]]
if restarts == 0:
    ddlaunch.broadcast("stale", 0) if os.environ["RANK"] == "0" else os._exit(1)
os.write(1, ddlaunch.broadcast(b"fresh\\n", 0))
"""


@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_collectives_take_nothing_from_before_a_restart(run, torch_python):
    done = run([torch_python, "-m", "torch.distributed.run", "--standalone", "--local-addr=127.0.0.1",
                "--nproc-per-node=2", "--max-restarts=1", "--no-python", torch_python, "-c", RESTARTED],
               env={"PYTHONPATH": python_package()}).expect(0, 180)
    assert done.out == 2 * "fresh\n", done.describe()
