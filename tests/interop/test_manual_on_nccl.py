"""The manual's two ways of an in-process restart, with PyTorch's NCCL backend on simulated GPUs."""
import re

import pytest
from harness.fixtures import ROOT, python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

KILL = """\
        if (current.world.rank, current.world.restart_count, {step}) == (0, 0, 5):
            ddlaunch.barrier()
            os.kill(os.getpid(), 9)
        if (current.world.restart_count, {step}) == (0, 5):
            ddlaunch.barrier()
"""
REPORT = '    os.write(1, b"source %d, step %d\\n" % (current.world.state_source, {step}))\n'
# Snapshots are normally due by the clock. This code takes just one, at step 3, so that the survivor is two steps past
# it at the kill.
SNAPSHOT_AT_STEP_3 = """\
import ddlaunch

def due(snapshots, step, by_the_clock=ddlaunch.Snapshots.due):
    by_the_clock(snapshots, step)
    if step == 4:
        snapshots.wait()
    return step == 3

ddlaunch.Snapshots.due = due
"""


@pytest.fixture
def launch_with_a_kill(gpus, torch_python, cluster, ddlaunch, tmp_path):
    """Runs a program whose loop counts the variable `step` up to 100, and kills rank 0 at step 5."""
    def launch(text, step):
        loop = f"    while {step} < 100:\n"
        text = text.replace("Linear(8, 1)", "PReLU(8)")  # cuBLAS is not simulated
        (tmp_path / "elastic.py").write_text(text.replace(loop, (REPORT + loop + KILL).format(step=step)))
        flags = [f"--python={torch_python}", "--preload=torch,torch._dynamo", "--max-restarts=1", "--restart-grace=60"]
        job = cluster(1)[0].run(agent(ddlaunch, [tmp_path / "elastic.py"], *flags),
                                env=gpus.torch_environment(python_package()))
        return job.expect(0, 180)

    return launch


@on_nccl("installed")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_the_survivor_stays_and_goes_back_to_the_snapshot(launch_with_a_kill):
    text = re.search(r"file=elastic.py\n(.*?)```", (ROOT / "docs/library/python.md").read_text(), re.DOTALL)[1]
    job = launch_with_a_kill(SNAPSHOT_AT_STEP_3 + text, "training.step")
    assert job.out == "source -1, step 0\n" * 2 + "source 1, step 3\n" * 2, job.describe()


@on_nccl("installed")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_the_survivor_hands_on_its_last_whole_step(launch_with_a_kill):
    job = launch_with_a_kill((ROOT / "tests/interop/scripts/state_source.py").read_text(), "step")
    assert job.out == "source -1, step 0\n" * 2 + "source 1, step 5\n" * 2, job.describe()
