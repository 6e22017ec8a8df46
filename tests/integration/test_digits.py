"""The digits program by itself: its flags, its checkpoint, its snapshots, and what a rank does when another one dies.

The fixture `ranks` starts ranks by hand around `ddlaunch store`, so that only the program itself reacts."""
import json
import os
import re
import shutil
import signal
import struct

import pytest
from harness.fixtures import DIGITS_DATA, Training, assert_same_curve, result_of
from harness.launching import agent
from harness.procfs import workers
from harness.waiting import TIME_SCALE, wait_until


@pytest.fixture
def ranks(run, ddlaunch, digits):
    """ranks(n, flags for all or a list of flags for each): n ranks around one store, each a node of its own."""
    store = run([ddlaunch, "store", "--port", "0"])
    store.wait_for_text("listening on port", stream="out")
    port = store.out.split()[-1]

    def start(count, flags, leave_out=()):
        each = flags if flags and isinstance(flags[0], list) else [flags] * count
        place = {"WORLD_SIZE": count, "LOCAL_WORLD_SIZE": 1, "LOCAL_RANK": 0, "GROUP_WORLD_SIZE": count,
                 "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port}
        return [run([digits, *each[rank]], name=f"rank{rank}",
                    env={n: str(v) for n, v in {**place, "RANK": rank, "GROUP_RANK": rank}.items()})
                for rank in range(count) if rank not in leave_out]

    return start


def one_line(process, *words):
    lines = process.err.strip().splitlines()
    assert len(lines) == 1 and all(word in lines[0] for word in words), process.describe()


@pytest.mark.parametrize("victim", [0, 1, 3])
def test_death_of_a_rank_ends_the_others(ranks, tmp_path, victim):
    """At once or, where Gloo forgets a send that was under way (in waitSend), when their timeout is over."""
    log = tmp_path / "log"
    processes = ranks(4, ["--step-delay-ms", "2", "--epochs", "1000", "--loss-log", log,
                          "--timeout-ms", int(3000 * TIME_SCALE)])
    wait_until(log.exists, "an epoch is done", 20)
    os.kill(processes[victim].pid, signal.SIGKILL)
    for rank, process in enumerate(processes):
        if rank != victim:
            process.expect(1, 10)
            one_line(process, f"rank {rank} of 4")


def test_an_error_before_the_first_round_names_its_rank(ranks):
    for rank, process in enumerate(ranks(2, ["--data", "missing.csv"])):
        one_line(process.expect(1), f"rank {rank} of 2", "missing.csv")


def test_rank_that_never_comes(ranks):
    """Rank 1 has to start within rank 0's timeout, or it is named too."""
    for process in ranks(3, ["--timeout-ms", int(2000 * TIME_SCALE)], leave_out=[2]):
        process.expect(1, 10)
        one_line(process, "rank 2 of the world never came")


@pytest.mark.parametrize("count", [2, 3, 5])
def test_curve_does_not_depend_on_the_number_of_ranks(ranks, reference, tmp_path, count):
    log = tmp_path / "log"
    training = Training(tmp_path, "digits", epochs=6)
    training.loss_log = log
    for process in ranks(count, ["--epochs", "6", "--loss-log", log]):
        process.expect(0, 60)
    assert_same_curve(training.losses(), reference(epochs=6)[0])


def test_threads_do_not_change_the_curve(run, digits, reference, tmp_path):
    training = Training(tmp_path, digits, epochs=4, threads=3)
    run(training.command).expect(0, 60)
    assert_same_curve(training.losses(), reference(epochs=4)[0])


def test_goes_on_from_its_checkpoint(run, digits, reference, tmp_path):
    for epochs in (2, 5, 6):
        training = Training(tmp_path, digits, epochs=epochs)
        text = run(training.command).expect(0, 30).out
    curve, alone = reference(epochs=6)
    assert_same_curve(training.losses(), curve)
    assert result_of(text)["loss"] == pytest.approx(alone["loss"], abs=1e-9)


def test_newest_checkpoint_wins_wherever_it_is(ranks, run, digits, reference, tmp_path):
    """Rank 0 comes back empty-handed (a new machine): it must not overwrite what rank 1 has."""
    old, new = Training(tmp_path, digits, name="old", epochs=1), Training(tmp_path, digits, name="new", epochs=3)
    run(old.command).expect(0, 30)
    shutil.copytree(old.checkpoint, new.checkpoint)  # one training, of which a disk has fallen behind
    run(new.command).expect(0, 30)
    files = [tmp_path / "none", new.checkpoint, old.checkpoint]
    processes = ranks(3, [["--epochs", "6", "--checkpoint", file] for file in files])
    for process in processes:
        process.expect(0, 60)
    assert "going on after epoch 3" in processes[0].out
    assert result_of(processes[0].out)["loss"] == pytest.approx(reference(epochs=6)[1]["loss"], abs=1e-4)


@pytest.mark.parametrize("damage", [lambda b: b[:-1], lambda b: b"", lambda b: b[:100] + b"\xff" + b[101:],
                                    lambda b: b + b"x"], ids=["short", "empty", "flipped", "long"])
def test_damaged_checkpoint_is_refused(run, digits, tmp_path, damage):
    training = Training(tmp_path, digits, epochs=1)
    run(training.command).expect(0, 30)
    saved = max(training.checkpoint.iterdir(), key=lambda path: path.stat().st_size)
    saved.write_bytes(damage(saved.read_bytes()))
    one_line(run(training.command).expect(1, 10), str(training.checkpoint))


def test_goes_on_from_a_single_file(ranks, run, digits, tmp_path):
    """The released format. Its weights are zero here, so all ten digits are equally likely."""
    saved, checksum = struct.pack("8sQ", b"digits01", 3) + bytes(2 * 2410 * 8), 0xcbf29ce484222325
    for byte in saved:
        checksum = (checksum ^ byte) * 0x100000001b3 % 2**64
    file = tmp_path / "file"
    file.write_bytes(saved + bytes(8))
    one_line(run([digits, "--checkpoint", file]).expect(1, 10), str(file))
    file.write_bytes(saved + struct.pack("Q", checksum))
    first, _ = (one.expect(0, 30) for one in ranks(2, ["--epochs=4", "--rate=0", "--checkpoint", file]))
    assert "going on after epoch 3 with 2 ranks\nepoch 4/4 loss=2.302585" in first.out
    assert "going on after epoch 4" in run([digits, "--epochs=4", "--checkpoint", file]).expect(0, 30).out


def test_killed_while_saving_leaves_a_whole_checkpoint(run, digits, tmp_path):
    """Killed at many moments, the next start always finds a checkpoint that it can go on from."""
    training = Training(tmp_path, digits, epochs=100_000)
    for _ in range(8):
        before = training.epochs_done()
        process = run(training.command)
        wait_until(lambda: training.epochs_done() > before + 1 or not process.running, "epochs go by", 20)
        os.kill(process.pid, signal.SIGKILL)
        assert process.wait(5) == 137, process.describe()
    last = Training(tmp_path, digits, epochs=training.epochs_done() + 1)
    run(last.command).expect(0, 30)


@pytest.mark.parametrize("words, named", [
    (["--epochs", "many"], "--epochs"), (["--epochs"], "--epochs"), (["--rate", "-1"], "--rate"),
    (["--no-such"], "--no-such"), (["--momentum=1"], "--momentum"), (["--batch=0"], "--batch")])
def test_bad_flags(run, digits, words, named):
    one_line(run([digits, *words]).expect(2, 10), named)


def test_missing_and_broken_data(run, digits, tmp_path):
    one_line(run([digits, "--data", tmp_path / "nothing"]).expect(1, 10), "nothing", "No such file")
    broken = tmp_path / "broken.csv"
    broken.write_text(DIGITS_DATA.read_text()[:1000] + "\nx,y\n")
    one_line(run([digits, "--data", broken]).expect(1, 10), "broken.csv", "line")


def test_half_an_environment_is_refused(run, digits):
    run([digits], env={"RANK": "0", "WORLD_SIZE": "2"}).expect(1, 10)


def wait_for_a_snapshot(run, ddlaunch, job_id, process):
    def has_snapshot():
        answer = run([ddlaunch, "status", "--json", job_id])
        return answer.wait(20) == 0 and json.loads(answer.out).get("snapshot")

    wait_until(has_snapshot, process.describe, 30, 0.2)


@pytest.mark.parametrize("flags", [[], ["--checkpoint", "saved"]], ids=["snapshots", "both"])
def test_the_result_after_a_kill_is_identical(run, ddlaunch, digits, tmp_path, mark, flags):
    """The job has one epoch, so no checkpoint precedes the kill. Step and loss must come back from a snapshot."""
    command = [digits, "--epochs=1", "--batch=6", "--rate=0.02"]
    undisturbed = run(agent(ddlaunch, command)).expect(0, 60)
    process = run(agent(ddlaunch, [*command, "--step-delay-ms", int(15 * TIME_SCALE), *flags], "--max-restarts=1",
                        "--strict", "--rdzv-id", mark))
    wait_for_a_snapshot(run, ddlaunch, mark, process)
    os.kill(workers(mark, 1), signal.SIGKILL)
    first, *rest = process.expect(0, 90).out.splitlines()
    assert re.match(r"resumed from step [1-9]", first) and rest == undisturbed.out.splitlines(), process.describe()


def test_two_jobs_in_one_directory_leave_nothing(run, ddlaunch, digits, tmp_path):
    work, scratch = tmp_path / "work", tmp_path / "scratch"
    work.mkdir()
    scratch.mkdir()
    command = agent(ddlaunch, [digits, "--epochs=3", "--step-delay-ms=20"])
    jobs = [run(command, env={"TMPDIR": str(scratch), "OMP_NUM_THREADS": "1"}, cwd=work) for _ in range(2)]
    assert [job.expect(0, 60).err for job in jobs] == ["", ""]
    assert jobs[0].out == jobs[1].out
    assert [*work.iterdir(), *scratch.iterdir()] == []


def test_a_stopped_job_leaves_nothing(run, ddlaunch, digits, tmp_path, mark):
    """The launcher writes the last snapshot after the workers have ended, into the directory that it must remove."""
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    command = agent(ddlaunch, [digits, "--epochs=1000", "--step-delay-ms=20"], "--rdzv-id", mark)
    process = run(command, env={"TMPDIR": str(scratch)})
    wait_for_a_snapshot(run, ddlaunch, mark, process)
    os.kill(process.pid, signal.SIGTERM)
    assert "new launch" not in process.expect(66, 60).err
    assert list(scratch.iterdir()) == [], process.describe()


def test_a_working_directory_that_cannot_be_written(run, ddlaunch, digits):
    process = run(agent(ddlaunch, [digits, "--epochs=1"]), env={"OMP_NUM_THREADS": "1"}, cwd="/proc")
    assert process.expect(0, 60).err == ""


def test_a_finished_job_goes_on_with_more_epochs(run, ddlaunch, digits, tmp_path):
    whole = run(agent(ddlaunch, [digits, "--epochs=3"])).expect(0, 60)
    for epochs in (2, 3):
        command = agent(ddlaunch, Training(tmp_path, digits, epochs=epochs).command)
        last = run(command, env={"OMP_NUM_THREADS": "1"}).expect(0, 60)
    assert last.out.startswith("resumed from step 46,") and last.err == "", last.describe()
    assert last.out.splitlines()[1:] == whole.out.splitlines()[2:]


def test_a_stopped_job_goes_on_from_its_snapshot(run, ddlaunch, digits, tmp_path):
    """The loss log grows between the launches. ddlaunch must not take it for a changed settings file."""
    training = Training(tmp_path, digits, epochs=100_000, step_delay_ms=20)
    for _ in range(2):
        done = training.epochs_done()
        process = run(agent(ddlaunch, training.command, "--strict"))
        wait_until(lambda: training.epochs_done() > done, process.describe, 60)  # noqa: B023
        process.signal(signal.SIGTERM)
        process.expect(66, 30)
    assert "the resume from step" in process.err, process.describe()


@pytest.mark.parametrize("attempt", range(3))
def test_the_ranks_of_a_node_may_name_different_directories(run, ddlaunch, digits, tmp_path, attempt):
    """The agent must use rank 0's directory, which has the training's record, even if another rank reports first."""
    script = f"exec {digits} --epochs=1 --checkpoint saved$RANK"
    run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], workers_here=4)).expect(0, 60)
    left = [(path.parts[-3], path.suffix) for path in tmp_path.glob("saved*/snapshots/[!.]*")]
    assert left == [("saved0", ".finished")]
