"""Batch scripts as people write them: at `scancel`, each keeps all steps or was warned beforehand.

With -rA, pytest shows what each has kept."""
from functools import partial

import pytest
from harness import messages
from harness.fixtures import PYTHON, python_package, running_slurm
from harness.slurm import Slurm, why_no_freezer, why_no_slurm
from harness.waiting import wait_until

pytestmark = [pytest.mark.tier("release"), pytest.mark.release_only]

# Its budget allows no snapshot but the first. A second launch only prints where it would go on.
TRAINING = """
import ddlaunch, os, sys, time
snapshots = ddlaunch.Snapshots("snapshots", identity="count", stall_budget=1e-9)
newest = snapshots.resume()
if os.path.exists("cancelled"):
    print(newest.step if newest else 0)
    sys.exit()
for step in range(6000):
    if snapshots.due(step):
        snapshots.take(step, b"state")
    time.sleep(0.1)
    with open("steps", "a") as steps:
        print(step + 1, file=steps)
    print("step", step, flush=True)
"""
SAFE = ["srun {}", "srun {} 2>&1 | tee copy", "exec {}", "exec {} > >(tee copy) 2>&1",
        "trap 'kill $!; wait' TERM; {} & wait"]
UNSAFE = ["{}", "srun bash node.sh", "srun bash -c '{} 2>&1 | tee copy'", "trap : TERM; {}"]


@pytest.fixture(scope="module", params=["cgroup", "linuxproc"])
def slurm_cluster(request, tmp_path_factory):
    reason = why_no_slurm() or (request.param == "cgroup" and why_no_freezer())
    yield from running_slurm(partial(Slurm, count=1, proctrack=request.param, kill_wait=10), reason, tmp_path_factory)


@pytest.mark.parametrize("form", SAFE + UNSAFE)
def test_a_cancelled_job_keeps_all_steps_or_was_warned(slurm, ddlaunch, tmp_path, form):
    launch = f"{ddlaunch} --nproc-per-node=2 train.py"
    variables = {"PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON, "XDG_STATE_HOME": str(tmp_path / "state")}
    log, steps = tmp_path / "log", tmp_path / "steps"
    (tmp_path / "train.py").write_text(TRAINING)
    (tmp_path / "node.sh").write_text(f"{launch}\n")
    (tmp_path / "job.sbatch").write_text(f"#!/bin/bash\n{form.format(launch)}\n")
    log.touch()
    job = slurm(["sbatch", "--parsable", "-o", log, "job.sbatch"], variables).expect(0).out.strip()
    wait_until(lambda: "step 20" in log.read_text(), log.read_text, 30)
    warnings = log.read_text().count(messages.SHELL_HIDES_SIGNAL)

    slurm.cluster.ask("scancel", job)
    wait_until(lambda: slurm.cluster.job(job)["JobState"] == "CANCELLED", log.read_text, 30, every=0.1)
    status = slurm([ddlaunch, "status", job], variables).expect(1).err
    (tmp_path / "cancelled").touch()
    kept = int(slurm(launch.split(), variables).expect(0, 60).out.split()[0])
    done = max(map(int, steps.read_text().split()))
    print(f"{slurm.cluster.proctrack}: {form.format('ddlaunch')}: kept {kept} of {done} steps, {warnings} warnings")
    print(status)
    assert warnings == (form in UNSAFE)
    assert "train.py on " in status
    if form in SAFE:
        assert kept == done, log.read_text()
        assert "exit code 66" in status and f"step {kept} is" in status, status
