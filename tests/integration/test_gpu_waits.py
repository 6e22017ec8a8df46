"""A Python worker that waits for its GPU in a line of its own is not stuck: only its native frames show the wait."""
import json

import pytest
from harness.fixtures import PYTHON, need
from harness.launching import agent
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only

# As in the real driver, the function that spins has no name.
DRIVER = """
#include <sched.h>
static void spin(void) { for (;;) sched_yield(); }
void enter(void) { spin(); }
"""
SCRIPT = """
import ctypes, os, sys, threading, time
rank, driver = int(os.environ["RANK"]), ctypes.CDLL("./libcuda.so.1")
def log_loss(): driver.enter()
def copy_batch(): driver.enter()
def load_batch(): time.sleep(600)
def leave(): os._exit(0)
def train(): open(f"up{rank}", "w").close(); globals()[sys.argv[2 + rank]]()
if sys.argv[1] == "thread": threading.Thread(target=train).start()
else: train()
"""


@pytest.fixture
def start(run, ddlaunch, tmp_path):
    need("cc")
    (tmp_path / "driver.c").write_text(DRIVER)
    (tmp_path / "train.py").write_text(SCRIPT)
    run(["cc", "-shared", "-fPIC", "-s", "-o", "libcuda.so.1", "driver.c"]).expect(0)

    def launch(thread, last_rank, *flags):
        program = ["--no-python", PYTHON, "train.py", thread, "log_loss", "copy_batch", last_rank]
        return run(agent(ddlaunch, program, *flags, workers_here=3))

    return launch


@pytest.mark.parametrize(("thread", "last_rank", "blamed"),
                         [("main", "copy_batch", -1), ("main", "load_batch", 2), ("thread", "load_batch", 2)])
def test_the_report(thread, last_rank, blamed, start, tmp_path):
    job = start(thread, last_rank, f"--hang-timeout={2 * TIME_SCALE:g}", "--result-file=result")
    job.expect(134)
    first = json.loads((tmp_path / "result").read_text())["deaths"][0]
    assert (first["rank"], first["undecided"]) == (blamed, blamed < 0), job.describe()
    assert "enter (libcuda.so.1)" in job.err


@pytest.mark.parametrize(("last_rank", "verdict"),
                         [("load_batch", "wait for rank 2"), ("leave", "rank 2 has exited")])
def test_samples(last_rank, verdict, start, run, ddlaunch, tmp_path, mark):
    job = start("main", last_rank, f"--rdzv-id={mark}")
    wait_until(lambda: len([*tmp_path.glob("up?")]) == 3, job.describe, 30)
    wait_until(lambda: verdict in run([ddlaunch, "status", "--sample=2", mark]).expect(0).out, verdict, 20)
