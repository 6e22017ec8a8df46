"""<ddlaunch/c10d.hpp> and examples/libtorch with the libtorch of the newest PyTorch wheel."""
import os
import re
import signal
from itertools import pairwise

import pytest
from harness.launching import agent
from harness.libtorch import compile_probe, errors
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.survivors import survives
from harness.waiting import TIME_SCALE

pytestmark = [pytest.mark.release_only, pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]
FAULTS = int(os.environ.get("DDLAUNCH_CONNECT_FAULTS", "0"))


@pytest.fixture(scope="module")
def probe(ddlaunch, torch_python, tmp_path_factory):
    return compile_probe(ddlaunch, torch_python, tmp_path_factory.mktemp("libtorch"))


def first_steps(process):
    return [int(step) for step in re.findall(r"rank 0 of 3 starts at step (\d+)", process.out)]


def test_the_example_survives_kills_and_ends_like_one_process(run, ddlaunch, probe, tmp_path):
    (alone,) = errors(run([probe, "gloo"]).expect(0, 60))
    process = survives(run, ddlaunch, tmp_path, [probe, "dying", 3], faults=3, ranks=3)
    assert 0.001 < alone < 0.2 and errors(process) == pytest.approx([alone] * 3, abs=1e-4)
    starts = first_steps(process)
    assert starts[0] == 0 < starts[-1] and starts == sorted(starts), starts


def test_a_broadcast_from_the_state_source_loses_no_step(run, ddlaunch, probe, tmp_path):
    (alone,) = errors(run([probe, "source", 0]).expect(0, 60))
    process = survives(run, ddlaunch, tmp_path, [probe, "source", 3], faults=3, ranks=3)
    assert 0.001 < alone < 0.2 and errors(process) == pytest.approx([alone] * 3, abs=1e-4)
    starts = first_steps(process)
    # A survivor may learn of the death before it has committed the victim's last step, and that in every round.
    assert starts[0] == 0 and [b - a for a, b in pairwise(starts)] == pytest.approx([100] * 3, abs=1), starts


@pytest.mark.parametrize("fault, count", [(signal.SIGKILL, 4), in_release(signal.SIGSTOP, 2)])
def test_fault_in_connecting_or_in_a_transfer_costs_one_process(run, ddlaunch, probe, tmp_path, fault, count):
    count = FAULTS or count
    assert survives(run, ddlaunch, tmp_path, [probe, "faults", int(fault), count], count, 3).out.count("sum 3") == 3


def test_absent_rank_colours_and_store(run, ddlaunch, probe):
    timeout = round(1500 * TIME_SCALE)  # within which the other two ranks must both come
    said = run(agent(ddlaunch, [probe, "groups", timeout], workers_here=3)).expect(0, 60).out
    assert said.count(f"not made within {timeout} ms: rank 1 of the world never came") == 2
    assert dict(re.findall(r"rank (\d): sum (.*)", said)) == {"0": "-1", "1": "3", "2": "3"}


def test_nccl_links_and_says_that_there_is_no_gpu(run, probe):
    process = run([probe, "nccl"], env={"CUDA_VISIBLE_DEVICES": ""}).expect(128 + signal.SIGABRT, 60)
    assert "NCCL group world (rank 0 of 1): counting the devices: " in process.err


def test_a_group_needs_no_run_elastic(run, ddlaunch, probe):
    assert run(agent(ddlaunch, [probe, "plain", "gloo"], workers_here=3)).expect(0, 60).out == "sum 3\n" * 3
    assert run([probe, "plain", "gloo"]).expect(0, 60).out == "sum 1\n"


@on_nccl("installed")
def test_nor_does_an_nccl_group(gpus, cluster, ddlaunch, probe):
    command = agent(ddlaunch, ["--no-python", probe, "plain", "nccl"])
    process = cluster(1)[0].run(command, env=gpus.environment(exchange=True))
    assert process.expect(0, 180).out == "sum 2\n" * 2, process.describe()


def test_an_error_of_libtorch_has_the_place_of_its_throw(run, ddlaunch, probe):
    process = run(agent(ddlaunch, [probe, "wrong-shape"], workers_here=2)).expect(128 + signal.SIGABRT, 60)
    stack = process.err.partition("first failure: rank 1")[2].partition("where it crashed")[2]
    assert re.search(r"c10::detail::torchCheckFail.*at::Tensor::mm.*wrong_shape", stack, re.DOTALL), process.describe()


@on_nccl("installed")
def test_nccl_survivor_keeps_to_its_gpu_and_ends_without_a_warning(gpus, cluster, ddlaunch, probe):
    """Whatever the fixture's version, NCCL is the one of PyTorch's wheel."""
    command = agent(ddlaunch, ["--no-python", probe, "nccl-survivor"], "--max-restarts=1", "--restart-grace=30")
    env = {**gpus.environment(exchange=True), "TORCH_NCCL_ASYNC_ERROR_HANDLING": "2"}
    process = cluster(1)[0].run(command, env=env)
    assert "rank 1: sum 4, state of 1, contexts 2" in process.expect(0, 180).out, process.describe()
    assert "finalize" not in process.err, process.describe()


@on_nccl("installed")
def test_check_fails_after_the_watchdog_has_aborted_a_group(gpus, cluster, ddlaunch, probe):
    env = {**gpus.environment(exchange=True), "TORCH_NCCL_ASYNC_ERROR_HANDLING": "2"}
    process = cluster(1)[0].run(agent(ddlaunch, ["--no-python", probe, "nccl-timeout"]), env=env)
    assert process.expect(128 + signal.SIGABRT, 180).out == "sum 2\n" * 2, process.describe()
    assert "RoundBroken" in process.err, process.describe()
