"""The Python package `ddlaunch`: run_elastic, World and Store, without PyTorch (with it: tests/interop)."""
import os
import re
import signal
import sys
import time

import pytest

from harness import messages
from harness.fixtures import PYTHON, WORKERS, python_package
from harness.launching import agent, no_trace, until_killed
from harness.procfs import assert_nothing_left
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers


@pytest.fixture
def script(run, ddlaunch, tmp_path):
    """script(text, ranks=…, flags): runs the text as a worker's program."""

    def start(text, *flags, ranks=1):
        (tmp_path / "worker.py").write_text("import ddlaunch, os, sys, time\n" + text)
        return run(agent(ddlaunch, ["--no-python", PYTHON, tmp_path / "worker.py"], *flags, workers_here=ranks),
                   env={"PYTHONPATH": python_package()})

    return start


def entered(process):
    """{round: {rank: (pid, source, steps)}}"""
    rounds = {}
    for line in re.findall(r"rank (\d+) pid (\d+) round (\d+) source (-?\d+) at (\d+)", process.out):
        rank, pid, number, source, steps = map(int, line)
        rounds.setdefault(number, {})[rank] = (pid, source, steps)
    return rounds


@pytest.mark.parametrize("victim", [0, 2])
def test_survivors_keep_their_processes(run, ddlaunch, mark, victim):
    worker = [PYTHON, WORKERS / "elastic_steps.py"]
    program = until_killed(victim, [*worker, 150], [*worker, 300])
    launcher = run(agent(ddlaunch, program, "--max-restarts=1", "--restart-grace=10", workers_here=3),
                   env={"PYTHONPATH": python_package()})
    before = wait_until(lambda: len(entered(launcher).get(1, {})) == 3 and entered(launcher)[1], "3 ranks")
    os.kill(before[victim][0], signal.SIGKILL)
    launcher.expect(0, 30)
    after = entered(launcher)[max(entered(launcher))]
    survivors = [rank for rank in range(3) if rank != victim]
    assert [after[rank][0] == before[rank][0] for rank in range(3)] == [rank != victim for rank in range(3)]
    assert {(source, steps) for _, source, steps in after.values()} == {(survivors[0], after[victim][2])}
    assert launcher.out.count("done 300") == 3, launcher.describe()
    no_trace(launcher)
    assert_nothing_left(mark)


def test_a_failure_of_its_own_does_not_wait_for_the_agent(script):
    """Only what a peer's death can look like is worth waiting for its notice."""
    start = time.monotonic()
    process = script("ddlaunch.run_elastic(lambda entered: undefined)").expect(1)
    assert time.monotonic() - start < 8 * TIME_SCALE, "the notice would be waited for 10 s"
    assert "NameError: name 'undefined' is not defined" in process.err, process.describe()


def test_an_error_that_a_peer_might_have_caused_is_told_to_the_agent(script):
    process = script("""
try:
    ddlaunch.run_elastic(lambda entered: open("shard-17"))
finally:
    os._exit(4)
""").expect(4)
    assert re.search("FileNotFoundError.*shard-17", process.err), process.describe()


@pytest.mark.skipif(sys.version_info < (3, 11), reason="exception groups came with Python 3.11")
def test_an_exception_group_stands_for_its_first_member(script):
    process = script("""
def train(entered):
    raise ExceptionGroup("tasks", [ExceptionGroup("inner", [OSError("shard-17")]), KeyError(1)])
try:
    ddlaunch.run_elastic(train)
finally:
    os._exit(4)
""").expect(4)
    assert "OSError: shard-17" in process.err, process.describe()


def test_mistakes_are_named(script):
    process = script("""
def attempt(call):
    try:
        call()
    except ddlaunch.Error as error:
        print(error, flush=True)

def train(entered):
    store = entered.store()
    attempt(lambda: ddlaunch.run_elastic(print))
    if os.fork() == 0:
        attempt(lambda: store.get("key"))
        sys.exit()
    os.wait()
    for _ in range(3):
        attempt(lambda: store.barrier("save", 3, 0.01, rank=1))

ddlaunch.run_elastic(train)
""").expect(0)
    nested, forked, *barriers = process.out.splitlines()
    assert messages.NESTED_CALL in nested and "before fork()" in forked
    assert [line.endswith("timed out waiting for ranks 0, 2") for line in barriers] == [True] * 3


def test_version_and_store_without_a_launcher(run, ddlaunch):
    text = "import ddlaunch as d; print(d.__version__, d.World.from_environment().connect_store().add('key', 7))"
    version = run([ddlaunch, "--version"]).expect(0).out.split()[1]
    assert run([PYTHON, "-c", text], env={"PYTHONPATH": python_package()}).expect(0).out == f"{version} 7\n"


def test_exit_and_return_are_meant(script):
    script("ddlaunch.run_elastic(lambda entered: sys.exit(7))").expect(7)
    script("ddlaunch.run_elastic(lambda entered: None)").expect(0)


def test_store(script):
    text = """
world = ddlaunch.World.from_environment()
store = world.connect_store(10).prefixed("mine")
store.set("key", b"a\\0b")
assert store.get("key") == b"a\\0b" and store.try_get("other") is None
assert store.add("sum", 2) == 2 and store.add("sum", 3) == 5
store.wait(["key", "sum"], 5)
assert store.delete("key") and not store.delete("key")
try:
    store.get("never", 0.05)
except ddlaunch.Timeout as error:
    assert "never" in str(error) and isinstance(error, TimeoutError)
    print(world.job_id, world.world_size, store.add("sum", 0))
"""
    process = script(text, "--rdzv-id=the-job").expect(0)
    assert "the-job 1 5" in process.out, process.describe()


def test_errors_are_one_line(run):
    environment = {"PYTHONPATH": python_package(), "RANK": "0"}
    process = run([PYTHON, "-c", "import ddlaunch; ddlaunch.run_elastic(print)"], env=environment).expect(1)
    assert re.search(r"Error: .*WORLD_SIZE", process.err), process.describe()
    process = run([PYTHON, "-c", "import ddlaunch; ddlaunch.Store.connect('127.0.0.1', 1, 0.1)"], env=environment)
    assert "127.0.0.1" in process.expect(1).err, process.describe()


def test_a_round_that_is_over(script):
    text = """
kept = []
ddlaunch.run_elastic(kept.append)
try:
    kept[0].check()
except ddlaunch.Error as error:
    print(error)
"""
    assert script(text).expect(0).out == "this round is over\n"


def test_without_a_launcher_it_is_called_once(run):
    text = "import ddlaunch; ddlaunch.run_elastic(lambda entered: print(entered.world.world_size, entered.broken))"
    assert run([PYTHON, "-c", text], env={"PYTHONPATH": python_package()}).expect(0).out == "1 False\n"


def test_a_rank_that_hangs_is_named(script):
    process = script("with ddlaunch.section('load', 0.3):\n    time.sleep(600)").expect(134, 30)
    assert "in section 'load'" in process.err, process.describe()


def test_last_words(script):
    process = script("ddlaunch.report_error('shard 7 is empty', 'in train()'); sys.exit(3)").expect(3)
    assert "shard 7 is empty" in process.err, process.describe()
    process = script("ddlaunch.do_not_retry('no such data set'); sys.exit(1)", "--max-restarts=3").expect(67)
    assert "no such data set" in process.err and "restart 1" not in process.err, process.describe()


def test_a_checkpoint_before_the_end(script):
    """All ranks are asked before the same step."""
    process = script("""
step = 0
while True:
    if left := ddlaunch.checkpoint_requested(step):
        sys.stdout.write(f"write before {step}, {left > 1}\\n")
        sys.stdout.flush()
    step += 1
    if step == 5:
        sys.stdout.write("five\\n")
        sys.stdout.flush()
    time.sleep(0.001 * (1 + int(os.environ["RANK"])))
""", ranks=2)
    wait_until(lambda: process.out.count("five") == 2, "two ranks")
    process.signal(signal.SIGTERM)
    process.expect(66, 30)
    lines = re.findall("write before .*", process.out)
    assert len(lines) == 2 and len(set(lines)) == 1 and lines[0].endswith("True"), process.describe()


def test_a_survivor_whose_cuda_context_has_failed_is_replaced_in_the_same_restart(script):
    launcher = script("""
errors = {0: "CUDA error: unspecified launch failure", 2: "CUDA error: out of memory"}
def train(current):
    rank = current.world.rank
    store = current.store()
    if current.world.restart_count:
        return print(rank, "kept" if rank not in errors else "new")
    error = errors.pop(rank, None)
    store.barrier("all", 3)
    time.sleep(0.3)
    if rank == 1:
        os.kill(os.getpid(), 9)
    while not current.broken:
        time.sleep(0.01)
    raise RuntimeError(error)
ddlaunch.run_elastic(train)
""", "--max-restarts=1", "--restart-grace=10", ranks=3).expect(0)
    assert "0 new" in launcher.out and "2 kept" in launcher.out, launcher.describe()
    assert "CUDA context" in launcher.err
