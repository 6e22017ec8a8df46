"""A worker leads its session only where the launcher whose line it is would make it the leader."""
import signal

import pytest
from harness.procfs import assert_nothing_left
from harness.waiting import wait_until

DEEPSPEED = "deepspeed --num_gpus=1"
# A child from before the call and one from after it note their SIGTERM. The worker waits for both.
MOVES = """
import os, signal, subprocess, sys
def child(name):
    script = f"trap 'echo TERM >>{name}; exit' TERM; : >{name}; while :; do sleep 0.05; done"
    return subprocess.Popen(["sh", "-c", script])
signal.signal(signal.SIGTERM, lambda *_: None)
before = child("before")
getattr(os, sys.argv[-1])()
child("after").wait()
before.wait()
"""


@pytest.mark.parametrize("line, call, stop", [
    (DEEPSPEED, "setpgrp", signal.SIGTERM),
    (DEEPSPEED, "setsid", signal.SIGKILL),
    (f"--preload=json {DEEPSPEED}", "setsid", signal.SIGTERM),
    ("accelerate launch --cpu --num_processes=1", "setsid", signal.SIGTERM),
    ("horovodrun -np 1 python3", "setpgrp", signal.SIGTERM),
])
def test_a_worker_that_leaves_its_group_is_stopped_with_its_children(run, ddlaunch, mark, tmp_path, line, call, stop):
    (tmp_path / "moves.py").write_text(MOVES)
    notes = [tmp_path / "before", tmp_path / "after"]
    job = run([ddlaunch, "--events=events", *line.split(), "moves.py", call], env={"PYTHON_EXEC": "/usr/bin/python3"})
    wait_until(lambda: all(note.exists() for note in notes), "both children run", 20)
    job.signal(stop)
    if stop == signal.SIGTERM:
        job.expect(66)
        assert [note.read_text() for note in notes] == ["TERM\n"] * 2
        assert ('"preloaded":1' in (tmp_path / "events").read_text()) == ("--preload" in line)
    assert_nothing_left(mark)


def test_torchruns_worker_leads_its_group(run, ddlaunch):
    run([ddlaunch, "torchrun", "--standalone", "--no-python", "python3", "-c",
         "import os; os.killpg(os.getpid(), 0)"]).expect(0)


def test_kill_0_spares_the_caller_of_a_worker_that_leads_nothing(run, ddlaunch):
    line = f"{ddlaunch} {DEEPSPEED} --no_python --no_local_rank sh -c 'trap : TERM; kill 0'; echo went on $?"
    assert "went on 0" in run(["setsid", "-w", "sh", "-c", line]).expect(0).out
