"""A script that overwrites MASTER_PORT waits for a store that nobody serves."""
import signal

import pytest
from harness.launching import agent

pytestmark = pytest.mark.warm_start("torch")

HINT = "rank 0 waits in init_process_group, but no worker has connected to the store at "
SCRIPT = """
import os, torch.distributed as dist
os.environ["MASTER_PORT"] = "{port}"
dist.init_process_group("gloo")
dist.barrier()  # the peer may still be connecting
dist.destroy_process_group()
"""


@pytest.mark.tier("release")
def test_the_hint_comes_and_its_flag_helps(run, ddlaunch, torch_python, tmp_path, loopback_port):
    (tmp_path / "train.py").write_text(SCRIPT.format(port=loopback_port))
    without_store = run(agent(ddlaunch, ["--no-python", torch_python, "-c", "import time; time.sleep(600)"]))
    stuck = run(agent(ddlaunch, ["train.py"], f"--python={torch_python}"))
    stuck.wait_for_text(HINT, 120)
    assert stuck.running and "--worker-store=worker" in stuck.err and HINT not in without_store.err
    stuck.signal(signal.SIGTERM)
    stuck.expect(66)
    run(agent(ddlaunch, ["train.py"], f"--python={torch_python}", "--worker-store=worker")).expect(0, 120)
