"""ddlaunch.run_elastic with real PyTorch: survivors of a dead peer keep their processes and train on, with Gloo and
DistributedDataParallel."""
import os
import signal
from pathlib import Path

import pytest
from harness.fixtures import DDP_SCRIPT, Reference, Training, assert_same_curve, python_package, result_of
from harness.launching import agent, wait_for_workers
from harness.preloading import await_preloader, preloaded
from harness.procfs import assert_nothing_left, read, workers
from harness.repeats import in_release
from harness.waiting import TIME_SCALE, wait_until

RANKS, EPOCHS, VICTIM = 3, 6, 1
TIMEOUT = 120 * TIME_SCALE  # of a collective: survivors wait in one while a replacement imports PyTorch
EXAMPLE = DDP_SCRIPT.with_name("train_elastic.py")
WITH_SNAPSHOTS = Path(__file__).with_name("scripts") / "digits_with_snapshots.py"


@pytest.mark.warm_start("torch")
@pytest.mark.parametrize("script, torch_python", [
    in_release(EXAMPLE, "newest"), (WITH_SNAPSHOTS, "newest"), in_release(WITH_SNAPSHOTS, "distribution")
], indirect=["torch_python"], ids=["training", "snapshots", "snapshots-distribution"])
def test_survivors_train_on(run, ddlaunch, script, torch_python, tmp_path, mark, hold):
    """One is killed while all train, and the one in its place while the others wait for it in init_process_group()."""
    training = Training(tmp_path, ["--no-python", torch_python, script], epochs=EPOCHS, step_delay_ms=10,
                        timeout=TIMEOUT)
    middle, end = hold(EPOCHS // 2), hold(EPOCHS)
    flags = ["--max-restarts=2", "--restart-backoff=0", "--restart-grace=20", "--preload=off"]
    launcher = run(agent(ddlaunch, training.command, *flags, workers_here=RANKS),
                   env={"PYTHONPATH": f"{python_package()}:{hold.folder}:{DDP_SCRIPT.parent}"})
    wait_until(lambda: training.epochs_done() >= 1, "an epoch is done", 120)
    before = wait_for_workers(mark, RANKS)
    dead = set()
    for _ in range(2):
        victim = wait_until(lambda: workers(mark, VICTIM) not in dead and workers(mark, VICTIM), "a new worker", 20)
        # Its survivors take milliseconds to come as far as that.
        wait_until(lambda: b"libtorch" in read(f"/proc/{victim}/maps"), "it imports torch", 60)  # noqa: B023
        os.kill(victim, signal.SIGKILL)
        dead.add(victim)
        middle.unlink(missing_ok=True)
    done = training.epochs_done()
    wait_until(lambda: training.epochs_done() > done, f"another epoch\n{launcher.describe()}", 120)
    after = wait_for_workers(mark, RANKS)
    end.unlink()
    assert [after[rank] == before[rank] for rank in range(RANKS)] == [rank != VICTIM for rank in range(RANKS)]
    launcher.expect(0, 120)
    curve, alone = Reference(tmp_path, [torch_python, DDP_SCRIPT])(epochs=EPOCHS)
    assert_same_curve(training.losses(), curve)
    assert result_of(launcher.out)["loss"] == pytest.approx(alone["loss"], abs=1e-4)
    assert_nothing_left(mark)


@pytest.mark.tier("release")
@pytest.mark.parametrize("script, torch_python", [(EXAMPLE, "newest"), (WITH_SNAPSHOTS, "distribution")],
                         indirect=["torch_python"], ids=["training", "snapshots-distribution"])
def test_the_replacement_is_a_fork(run, ddlaunch, script, torch_python, tmp_path, mark, hold):
    training = Training(tmp_path, [torch_python, script], epochs=EPOCHS, step_delay_ms=10)
    held = hold(EPOCHS // 2)
    launcher = run(agent(ddlaunch, training.command, "--max-restarts=1", "--restart-grace=20", "--events=events"),
                   env={"PYTHONPATH": f"{python_package()}:{hold.folder}:{DDP_SCRIPT.parent}"})
    wait_until(lambda: training.epochs_done() >= 1, "an epoch is done", 120)
    await_preloader(launcher, mark, 120)
    os.kill(workers(mark, VICTIM), signal.SIGKILL)
    held.unlink()
    launcher.expect(0, 120)
    assert (training.epochs_done(), preloaded(tmp_path / "events")) == (EPOCHS, [0, 0, 1])
    assert_nothing_left(mark)


@pytest.mark.warm_start("torch")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_the_example_resumes_from_a_snapshot(run, ddlaunch, torch_python, tmp_path, mark, hold):
    """It has no checkpoint here. An epoch lasts over a second, so there is a snapshot by the end of the second."""
    loss_log, held = tmp_path / "run.loss", hold(3)
    command = [torch_python, EXAMPLE, "--epochs=3", "--step-delay-ms=60", "--loss-log", loss_log, "--timeout", TIMEOUT]
    launcher = run(agent(ddlaunch, ["--no-python", *command], "--max-restarts=1", "--restart-grace=20", "--strict"),
                   env={"PYTHONPATH": f"{python_package()}:{hold.folder}"})
    launcher.wait_for_text("epoch 2/3", stream="out", seconds=120)
    os.kill(workers(mark, VICTIM), signal.SIGKILL)
    held.unlink()
    assert "resumed from step" in launcher.expect(0, 120).out, launcher.describe()
    curve, alone = Reference(tmp_path, [torch_python, DDP_SCRIPT])(epochs=3)
    assert_same_curve(Training(tmp_path, EXAMPLE).losses(), curve)
    assert result_of(launcher.out)["loss"] == pytest.approx(alone["loss"], abs=1e-4)


FAILS_IN_EACH_ROUND = """
import ddlaunch, torch.distributed as dist

def train(current):
    dist.init_process_group("gloo")
    if current.world.rank != current.world.restart_count:
        raise ValueError("its turn")
    dist.barrier()

ddlaunch.run_elastic(train)
"""


@pytest.mark.tier("release")
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
def test_a_survivors_traceback_names_one_rank(run, ddlaunch, torch_python, tmp_path):
    (tmp_path / "train.py").write_text(FAILS_IN_EACH_ROUND)
    done = run([ddlaunch, "--nproc-per-node=2", "--max-restarts=1", "train.py"],
               env={"PYTHON_EXEC": torch_python, "PYTHONPATH": python_package()}).expect(1, 120)
    assert "\n[rank0]: ValueError: its turn" in done.err, done.describe()
