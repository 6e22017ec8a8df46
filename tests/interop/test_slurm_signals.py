"""A program that saves and exits at Slurm's advance signal, under a real Slurm: with ddlaunch as with plain srun."""
import re
import signal

import pytest
from harness.waiting import wait_until

pytestmark = pytest.mark.tier("release")

SRUN = ["srun", "-N2"]


@pytest.fixture
def probe(build_native):
    return build_native("advance_signal_probe.c", "cc")


def signal_step(slurm, step, number):
    """Sends the signal as Slurm does for sbatch --signal: to the job's steps, and not to its batch script."""
    wait_until(lambda: step.out.count("training") == 4, step.describe, 20)
    job = slurm.cluster.ask("squeue", "-h", "-t", "RUNNING", "-o", "%i").strip()
    slurm.cluster.ask("scancel", f"--signal={int(number)}", f"{job}.0")


@pytest.mark.parametrize("code", [99, 0])
@pytest.mark.parametrize("number", [signal.SIGUSR1, signal.SIGUSR2, signal.SIGTERM, signal.SIGINT])
def test_the_script_sees_what_plain_srun_shows(slurm, ddlaunch, probe, number, code):
    supervised = ["--ntasks-per-node=1", ddlaunch, "--nproc-per-node=2", "--max-restarts=3"]
    for launcher in (["--ntasks-per-node=2"], supervised):
        step = slurm([*SRUN, *launcher, probe, int(number), code])
        signal_step(slurm, step, number)
        step.expect(99)
        assert step.out.split() == 4 * ["training"] + ["saved"], step.describe()
        slurm.cluster.settle()


@pytest.mark.parametrize("number", [signal.SIGUSR1, signal.SIGTERM])
@pytest.mark.parametrize("tasks", [1, 2])
def test_kill_on_bad_exit_does_not_cut_the_save(slurm, ddlaunch, probe, number, tasks):
    step = slurm([*SRUN, "--kill-on-bad-exit", f"--ntasks-per-node={tasks}", ddlaunch, "--no-restart-exit-codes=99",
                  *(["--nproc-per-node=2"] if tasks == 1 else []), probe, int(number), 99])
    signal_step(slurm, step, number)
    step.expect(99)
    assert "saved" in step.out, step.describe()


def test_ddlaunch_in_place_of_srun_returns_the_code(slurm, ddlaunch, probe):
    step = slurm(["salloc", "-N2", "--ntasks-per-node=2", ddlaunch, probe, int(signal.SIGUSR1), 99])
    signal_step(slurm, step, signal.SIGUSR1)
    step.expect(99)
    assert "saved" in step.out, step.describe()


def test_a_crash_after_the_signal_is_restarted(slurm, ddlaunch, probe):
    step = slurm([*SRUN, "--ntasks-per-node=1", ddlaunch, "--nproc-per-node=2", "--max-restarts=1", probe,
                  int(signal.SIGUSR1), "crash"])
    signal_step(slurm, step, signal.SIGUSR1)
    wait_until(lambda: step.out.count("training") == 8, step.describe, 20)


def test_a_batch_script_gets_the_code_before_its_time_limit(slurm, ddlaunch, probe, tmp_path):
    """Slurm looks at its time limits every 30 s, and sends the signal up to a minute early."""
    line = f"srun {ddlaunch} --nproc-per-node=2 {probe} {int(signal.SIGUSR1)} 99; echo code $?"
    slurm(["sbatch", "--wait", "-N2", "--ntasks-per-node=1", "--time=2", "--signal=USR1@55", "-o", tmp_path / "log",
           f"--wrap={line}"]).expect(0, 90)
    assert re.search(r"saved\n.*code 99\n", (tmp_path / "log").read_text(), re.DOTALL)
