"""With `srun ddlaunch --requeue`, an ordinary user's C++ training outlasts time limits, a preemption and a sick node.

The job belongs to the user nobody. The test itself acts as root, in the place of Slurm's administrator."""
import contextlib
import os
import re
import shutil
import tempfile
from pathlib import Path

import pytest
from harness import procfs
from harness.simulated_gpu import build_folder, on_nccl
from harness.slurm import Slurm, why_no_slurm
from harness.slurm_training import MILLISECONDS_PER_STEP, RANKS, STEPS, Training
from harness.waiting import TIME_SCALE

NOBODY = 65534
LAUNCH = (f"srun ddlaunch --requeue --max-restarts=1 --rdzv-conf=lease_timeout={3 * TIME_SCALE:g} "
          f"--node-check='test ! -e $SLURMD_NODENAME.sick' plain_trainer {STEPS} {MILLISECONDS_PER_STEP}")


@pytest.fixture
def tmp_path():
    """Replaces pytest's folder, which only root may enter, for the fixtures `cluster` and `gpus` as well."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chmod(folder, 0o755)
        yield Path(folder)


@pytest.fixture
def users_variables(ddlaunch, gpus, tmp_path, environment):
    """Gives the user a home with copies of the programs, because the build folder may be closed to other users."""
    home = tmp_path / "home"
    home.mkdir()
    libraries = [gpus.library, *build_folder().glob("ddlaunch-*.so"), *build_folder().glob("src/worker/*.so.*")]
    for file in (ddlaunch, gpus.program("tests/interop/plain_trainer"), *libraries):
        shutil.copy(file, home)
    variables = {name: value for name, value in environment.items() if not name.startswith("XDG_")}
    variables |= gpus.environment(exchange=True)
    for path in (home, *home.iterdir(), *tmp_path.glob("gpu-*")):
        os.chown(path, NOBODY, NOBODY)
    return {**variables, "HOME": str(home), "LD_LIBRARY_PATH": str(home), "LD_PRELOAD": str(home / gpus.library.name)}


@pytest.fixture
def submit(cluster, tmp_path, environment, users_variables, track):
    """submit(name, minutes) submits a training with that time limit as the user nobody."""
    if reason := why_no_slurm():
        pytest.skip(reason)
    hosts = cluster(4)
    (tmp_path / "slurm").mkdir()
    path = f"{users_variables['HOME']}{os.pathsep}{environment['PATH']}"
    slurm = Slurm(tmp_path / "slurm", {**environment, "PATH": path}, hosts=hosts.hosts, kill_wait=30)

    def start(command):
        become = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        return slurm.run([*become, *command], track, users_variables, tmp_path)

    def training(name, minutes):
        (tmp_path / name).mkdir()
        os.chown(tmp_path / name, NOBODY, NOBODY)
        options = ["--ntasks-per-node=2", f"--time={minutes}", "--open-mode=append", "--wrap", LAUNCH]
        return Training(slurm, hosts, start, tmp_path / name, options)

    with contextlib.closing(slurm):
        yield training


@pytest.mark.tier("release")
@on_nccl("installed", full=())
def test_three_time_limits_a_preemption_and_a_sick_node(submit, mark):
    unbroken = submit("unbroken", minutes=30)
    unbroken.finish()

    training = submit("disturbed", minutes=1)
    slurm = training.slurm
    for _ in range(3):
        training.await_steps()
        training.await_requeue()
    # On a busy machine, a fourth time limit could come before the remaining events.
    slurm.ask("scontrol", "update", f"JobId={training.job}", "TimeLimit=30")

    training.await_steps()
    training.preempt()
    training.await_requeue()

    training.await_steps()
    sick_node = training.nodes()[1]
    (training.folder / f"{sick_node}.sick").touch()
    procfs.kill_all([procfs.workers(mark, rank=RANKS - 1)])
    training.await_requeue()
    training.finish()

    job, log, runs = slurm.job(training.job), training.log.read_text(), training.runs()
    print(*re.findall(r"^(?:ddlaunch|slurmstepd).*", log, re.M), sep="\n")
    print({key: job[key] for key in ("UserId", "Restarts", "ExcNodeList", "NodeList")})
    print("began at, and last made:", [(first, steps[-1]) for first, steps in runs])
    print(*sorted(line for line in training.bits() if f" step {STEPS - 1} " in line), sep="\n")
    assert (job["UserId"], job["Restarts"]) == (f"nobody({NOBODY})", "5")
    assert "DUE TO TIME LIMIT" not in log and "DUE TO PREEMPTION" in log
    assert slurm.ask("scontrol", "show", "hostnames", job["ExcNodeList"]).split() == ["h0", sick_node]
    assert sick_node not in training.nodes()
    assert f"for the administrators: node {sick_node} seems faulty" in log
    assert [first for first, _ in runs[1:-1]] == [steps[-1] + 1 for _, steps in runs[:-2]], "a planned stop lost steps"
    assert runs[-1][0] >= runs[-2][0] > 0
    assert len(unbroken.bits()) == STEPS * RANKS
    assert training.bits() == unbroken.bits()
