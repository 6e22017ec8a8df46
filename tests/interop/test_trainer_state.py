"""What a trainer's snapshots keep beside the model, what they leave out, and how a training goes on without them."""
from pathlib import Path

from harness.fixtures import python_package
from harness.launching import agent

CASES = Path(__file__).parent / "scripts/trainer_state_cases.py"


def test_the_cases_pass_on_two_ranks(run, ddlaunch, trainer_python, tmp_path):
    env = {"PYTHON_EXEC": trainer_python, "PYTHONPATH": python_package(), "HF_HUB_OFFLINE": "1",
           "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "DDL_PRELOAD": "transformers.trainer"}
    job = run(agent(ddlaunch, [CASES], workers_here=2), env=env, cwd=tmp_path).expect(0, 300)
    assert "ZeroDivisionError" in job.err
