"""Which tensors of a PyTorch training are watched for NaN and drift, and that the watch does not wait for a GPU."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.simulated_gpu import on_nccl
from harness.waiting import wait_until

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).resolve().parent / "scripts/sick_weights.py"


@pytest.fixture
def launch(run, ddlaunch, trainer_python):
    def start(*cases, **env):
        env.update(PYTHONPATH=python_package(), PYTHON_EXEC=trainer_python, OMP_NUM_THREADS="1",
                   GLOO_SOCKET_IFNAME="lo")
        return run(agent(ddlaunch, [SCRIPT, *cases], "--result-file=result", workers_here=2), env=env)

    return start


def test_only_the_sick_trainings_have_findings(launch, tmp_path):
    job = launch("healthy", "local_sgd", "bypass", "assigned_wrapper", "dropped_wrapper", "one_nan").expect(0, 180)
    assert "warning" not in job.err.partition("case bypass")[0], job.err
    findings = json.loads((tmp_path / "result").read_text())["findings"]
    assert sorted(one["kind"] for one in findings) == [*["drift"] * 3, "not_finite"], job.err
    assert job.err.count("bypasses") >= 2 and "`model.0.weight`" in job.err and "rank 1 at step 3" in job.err
    assert "--resume=2" in job.err


def test_the_first_snapshot_of_drifted_replicas_is_not_lost_to_a_background_copy(launch):
    job = launch("change_after_drift").expect(0, 180)
    assert "drifted" in job.err and "could not take" not in job.err, job.err


@on_nccl("installed", full=())
def test_a_look_waits_for_no_gpu(launch, gpus, tmp_path):
    """The copy that keeps the GPU busy takes 21 s, so it spans at least one look."""
    job = launch("busy_gpu", **gpus.environment(pinned_speed=4e5))
    wait_until(lambda: "`model.2` holds NaN" in job.err, job.describe, 180)
    (tmp_path / "enough").touch()
    assert max(map(float, job.expect(0, 60).out.split())) < 2 and "drifted" not in job.err
