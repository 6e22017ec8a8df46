"""An exported snapshot of DDP and FSDP2, as the safetensors library and PyTorch read it."""
import signal
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.waiting import wait_until

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts" / "exported_state.py"


def test_the_export_has_loadable_state_dicts(run, ddlaunch, trainer_python):
    env = {"PYTHONPATH": python_package()}
    job = run(agent(ddlaunch, ["--no-python", trainer_python, SCRIPT, "train"], workers_here=2), env=env)
    wait_until(lambda: "training" in job.out or not job.running, job.describe, 120)
    job.signal(signal.SIGTERM)
    job.wait(60)
    run([ddlaunch, "snapshots", "export", "snapshots", "state.safetensors"]).expect(0)
    assert "exp_avg_sq" in run([trainer_python, SCRIPT, "check"], env=env).expect(0, 60).out
