"""The manual's example of an in-process restart, with PyTorch's NCCL backend on simulated GPUs."""
import re

import pytest
from harness.fixtures import ROOT, python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl

KILL = """\
        if (current.world.rank, current.world.restart_count, step) == (0, 0, 5):
            ddlaunch.barrier()
            os.kill(os.getpid(), 9)
        if (current.world.restart_count, step) == (0, 5):
            ddlaunch.barrier()
"""
REPORT = '    os.write(1, b"source %d, step %d\\n" % (current.world.state_source, step))\n'


@on_nccl("installed")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_the_survivor_hands_on_its_last_whole_step(gpus, torch_python, cluster, ddlaunch, tmp_path):
    text = re.search(r"file=elastic.py\n(.*?)```", (ROOT / "docs/library/python.md").read_text(), re.DOTALL)[1]
    text = text.replace("Linear(8, 1)", "PReLU(8)")  # cuBLAS is not simulated
    text = text.replace("    while step < 100:\n", f"{REPORT}    while step < 100:\n{KILL}")
    (tmp_path / "elastic.py").write_text(text)
    flags = [f"--python={torch_python}", "--preload=torch,torch._dynamo", "--max-restarts=1", "--restart-grace=60"]
    job = cluster(1)[0].run(agent(ddlaunch, [tmp_path / "elastic.py"], *flags),
                            env=gpus.torch_environment(python_package()))
    assert job.expect(0, 180).out == "source -1, step 0\n" * 2 + "source 1, step 5\n" * 2, job.describe()
