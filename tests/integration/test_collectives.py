"""Collectives on small values in real jobs, from C and Python (under torchrun: tests/interop/test_torch_state.py)."""
import json
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import wait_until

START = """
import ddlaunch, os
from unittest import TestCase
raises = TestCase().assertRaisesRegex
world = ddlaunch.World.from_environment()
"""


@pytest.fixture
def probe(ddlaunch):
    return Path(ddlaunch).parent / "tests/integration/collectives_probe"


@pytest.fixture
def script(run, ddlaunch):
    def start(text, *flags):
        command = agent(ddlaunch, ["--no-python", PYTHON, "-c", START + text], *flags, workers_here=3)
        return run(command, env={"PYTHONPATH": python_package()}).expect(0, 60)

    return start


def test_without_a_launcher(run, probe):
    assert run([probe, "2"]).expect(0).out == "sum 0x1.555556p-2\n"


def test_programs_that_share_a_round_do_not_mix(run, ddlaunch, probe):
    process = run(agent(ddlaunch, ["sh", "-c", '"$0" 20 && "$0" 1 && "$0" 20', probe], "--no-python", workers_here=3))
    lines = process.expect(0, 60).out.splitlines()
    assert lines == 9 * lines[:1], process.describe()


def test_rank_0_serves_the_store_where_no_launcher_does(cluster, probe):
    host = cluster(1)[0]
    place = {"WORLD_SIZE": "3", "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": "29500"}
    for process in [host.run([probe, "5"], env={**place, "RANK": str(rank)}) for rank in range(3)]:
        assert process.expect(0, 60).out.startswith("sum "), process.describe()


@pytest.mark.release_only  # a sanitizer's runtime must be the first library
def test_only_workers_of_ddlaunch_wait_longer_than_300_s(run, ddlaunch, cluster, probe, build_native):
    clock = build_native("fast_clock.c", "cc -shared -fPIC")
    place = {"RANK": "0", "WORLD_SIZE": "2", "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": "29500"}
    unsupervised = cluster(1)[0].run(["env", f"LD_PRELOAD={clock}", probe, "1"], env=place)
    late = f'[ $RANK = 1 ] && sleep 2.5; LD_PRELOAD={clock} exec "$0" 1'
    run(agent(ddlaunch, ["sh", "-c", late, probe])).expect(0, 60)
    unsupervised.wait_for_text("timed out")


@pytest.mark.tier("full")
def test_a_hang_in_a_collective_is_named(run, ddlaunch, probe, mark):
    absent = 'echo started; [ $RANK = 1 ] && exec sleep 600; exec "$0" 1'
    job = run(agent(ddlaunch, ["sh", "-c", absent, probe], f"--rdzv-id={mark}", workers_here=3))
    wait_until(lambda: job.out.count("started") == 3, job.describe)

    def names_the_absent_rank():
        found = json.loads(run([ddlaunch, "status", "--sample=2", "--json", mark]).expect(0).out)["diagnosis"]
        return (found["pace"], found["ranks"]) == ("hung", [1])

    wait_until(names_the_absent_rank, "status names rank 1", 20)


def test_an_error_ends_a_c_program_and_is_in_the_report(run, ddlaunch, probe):
    process = run(agent(ddlaunch, ["sh", "-c", 'WORLD_SIZE=none exec "$0" 1', probe], "--no-python", workers_here=1))
    assert process.expect(1).err.count("WORLD_SIZE") >= 2, process.describe()


@pytest.mark.release_only  # the shared library is built without sanitizers
def test_python_values_and_errors(script):
    script("""
import numpy
rank = world.rank
assert ddlaunch.broadcast({"a": [1, None]} if rank == 2 else None, 2) == {"a": [1, None]}
assert ddlaunch.all_gather([b"", "é", numpy.arange(2)][rank]) == [b"", "é", [0, 1]]
assert ddlaunch.all_reduce(2**60 + rank, "max") == 2**60 + 2
assert ddlaunch.all_reduce(numpy.float32([rank, 2]), "product") == [0, 8]
assert ddlaunch.all_reduce([rank, 0.25], "sum") == [3, 0.75]
assert ddlaunch.broadcast(bytes(4_000_000), 1) == bytes(4_000_000)
raises(ddlaunch.Error, "over the limit of 1398101 for each rank", ddlaunch.all_gather, bytes(2_000_000))
raises(ddlaunch.Error, "rank 0 calls .*1 int64.* rank 1 calls .*1 double", ddlaunch.all_reduce, rank and 0.5, "sum")
raises(OverflowError, "64 bits", ddlaunch.all_reduce, 2**63, "sum")
raises(TypeError, "flat list", ddlaunch.all_reduce, [[1]], "sum")
raises(TypeError, "not set", ddlaunch.all_gather, {1})
raises(ValueError, "one of sum", ddlaunch.all_reduce, 1, "mean")
store = world.connect_store()
if rank == 1:
    raises(ddlaunch.Timeout, "timed out waiting for ranks 0, 2", ddlaunch.barrier, 0.1)
store.barrier("timed out", 3)
ddlaunch.barrier()
""")


@pytest.mark.release_only
def test_a_broken_round_ends_the_call_and_the_next_round_starts_afresh(script):
    process = script("""
if world.state_source < 0:
    assert ddlaunch.all_reduce(1, "sum") == 3
else:
    raises(ddlaunch.Error, "make the call in the training function", ddlaunch.barrier)

def train(current):
    if current.world.restart_count == 0:
        if world.rank == 1:
            current.store().wait(["0", "2"])
            os._exit(3)
        raises(ddlaunch.Timeout, "waiting for ranks? (0, )?1", ddlaunch.all_gather, "stale", 0)
        current.store().set(str(world.rank), "waits")
        raises(ddlaunch.Error, "the round is broken", ddlaunch.all_gather, "stale")
        os.write(1, b"interrupted\\n")
    else:
        os.write(1, f"{ddlaunch.all_gather(world.restart_count)}\\n".encode())

ddlaunch.run_elastic(train)
assert ddlaunch.all_reduce(1, "sum") == 3
""", "--max-restarts=1", "--restart-grace=30")
    assert process.out.splitlines() == 2 * ["interrupted"] + 3 * ["[0, 1, 0]"], process.describe()
