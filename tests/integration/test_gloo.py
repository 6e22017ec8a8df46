"""ddlaunch::gloo::make_context with the real Gloo. The probe prints the members of a context as bits."""
import os
import re
import signal

import pytest
from harness.fixtures import program
from harness.launching import agent
from harness.survivors import survives
from harness.waiting import TIME_SCALE

FAULTS = int(os.environ.get("DDLAUNCH_CONNECT_FAULTS", "0"))
SECOND = int(1000 * TIME_SCALE)  # in ms; the ranks that are not absent have to come within it


@pytest.fixture
def probe():
    return program("GLOO_PROBE_BIN", "build/tests/integration/gloo_probe")


def said(process, rank):
    return re.findall(rf"rank {rank}: (.*)", process.expect(0, 60).out)


def test_without_a_launcher(run, probe):
    assert said(run([probe, "sum"]), 0) == ["1"]


def test_absent_rank_is_named_and_may_come_later(run, ddlaunch, probe):
    process = run(agent(ddlaunch, [probe, "again", SECOND], workers_here=4))
    for rank in (0, 2, 3):
        error = f"context world (rank {rank} of 4): not made within {SECOND} ms: rank 1 of the world never came"
        assert said(process, rank) == [error, error, "15"]


def test_connecting_ends_at_the_deadline_and_may_be_repeated(run, ddlaunch, probe):
    error, bits = said(run(agent(ddlaunch, [probe, "stuck", 2 * SECOND], workers_here=2)), 0)
    assert f"not made within {2 * SECOND} ms: all ranks arrived, but these are not ready: ranks 0 and 1" in error
    assert bits == "3"


def test_one_name_for_many_contexts(run, ddlaunch, probe):
    process = run(agent(ddlaunch, [probe, "names"], workers_here=4))
    for rank in range(4):
        row, column = 0b11 << (rank & 2), 0b101 << (rank & 1)
        assert list(map(int, said(process, rank))) == [15, 15, row, column, row, column, 15]


@pytest.mark.parametrize("fault, count, form", [
    (signal.SIGKILL, 12, "round"), (signal.SIGKILL, 3, "world"), (signal.SIGSTOP, 2, "round")])
def test_fault_while_connecting_costs_one_process(run, ddlaunch, probe, tmp_path, fault, count, form):
    count = FAULTS or count
    process = survives(run, ddlaunch, tmp_path, [probe, "faults", int(fault), count, form], count, ranks=4)
    assert process.out.count("connected") == 4
