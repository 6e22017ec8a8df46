"""Copies that overlap the training, from host memory and from simulated GPUs. The commands are those of
workers/overlap_probe.cpp, which checks every byte that it resumes."""
import re
import signal

import pytest
from harness import procfs
from harness.launching import agent
from harness.simulated_gpu import build_folder, on_nccl
from harness.waiting import wait_until

GOOD = "next own copied wait "
SHARED = "next replicated copied wait "
INVALID_VALUE, ILLEGAL_ADDRESS = 1, 700


class Overlap:
    """The launches of one test, one after the other."""

    def __init__(self, run, ddlaunch, folder):
        self.run, self.ddlaunch, self.folder = run, ddlaunch, folder
        self.program, self.env = [build_folder() / "tests/integration/overlap_probe", "host"], {}
        self.process, self.ranks = None, 1

    def use_gpus(self, gpus, memory="device"):
        self.program = [gpus.program("tests/integration/overlap_probe_cuda"), memory]
        self.env = gpus.environment(pinned_speed=5e8, pageable_speed=2e8)

    def start(self, commands, ranks=1):
        self.ranks = ranks
        command = agent(self.ddlaunch, ["--no-python", *self.program, *commands.split()], workers_here=ranks)
        self.process = self.run(command, env=self.env)
        return self

    def paused(self, number, rank=0):
        """Waits for that pause, and returns the rank's pid."""
        line = re.compile(rf"{rank} awaits go{number} as (\d+)\n")
        return int(wait_until(lambda: line.search(self.process.out), self.process.describe, 60)[1])

    def go(self, number):
        (self.folder / f"go{number}").touch()

    def verdicts(self):
        return re.findall(r"^0 (counts|fails|thrown)$", self.process.expect(0, 60).out, re.MULTILINE)

    def resumed_step(self):
        (step,) = set(re.findall(r"resumed (\d+)", self.start("", self.ranks).process.expect(0, 60).out))
        return int(step)


@pytest.fixture
def overlap(run, ddlaunch, tmp_path):
    return Overlap(run, ddlaunch, tmp_path)


@pytest.mark.parametrize("part", ["own", "replicated"])
def test_the_state_may_change_after_the_wait(overlap, part):
    assert overlap.start(4 * f"next {part} copied " + "next wait", ranks=3).verdicts() == ["counts"]
    assert overlap.resumed_step() == 4


@pytest.mark.parametrize(("mistake", "reason"), [("", "without wait_copied"),
                                                 ("later-due copied", "without wait_copied"),
                                                 ("next copied", "has changed"),
                                                 ("free copied", "was freed"),
                                                 ("abandon copied", "not now")])
def test_a_mistake_costs_only_that_snapshot(overlap, mistake, reason):
    assert overlap.start(f"{GOOD} next own {mistake} wait").verdicts() == ["counts", "fails"]
    assert reason in overlap.process.err
    assert overlap.resumed_step() == 1


def test_a_program_that_never_waits_gets_its_copies_at_once(overlap):
    assert overlap.start("next replicated next replicated next wait", ranks=2).verdicts() == ["counts"]
    assert overlap.resumed_step() == 2


def test_a_planned_stop_loses_no_step(overlap):
    stopped = overlap.start("train", ranks=2).process
    stopped.wait_for_text("reached 3", 60, "out")
    stopped.signal(signal.SIGTERM)
    stopped.wait(60)
    assert overlap.resumed_step() == max(map(int, re.findall(r"reached (\d+)", stopped.out)))


def test_an_exception_during_the_copy(overlap):
    assert overlap.start(f"{SHARED} next replicated free throw", ranks=2).verdicts() == ["counts", "thrown"]
    assert overlap.resumed_step() == 1


@pytest.mark.parametrize("rank", [0, 1])
def test_no_rank_depends_on_anothers_help(overlap, rank):
    commands = f"next {rank}:replicated {1 - rank}:replicated-at-once copied wait"
    assert overlap.start(commands, ranks=2).verdicts() == ["counts"]
    assert overlap.resumed_step() == 1


def sockets_of_slices(pid):
    """Counts the listeners and their connections."""
    return procfs.read(f"/proc/{pid}/net/unix").count(b"@ddlaunch-slices-")


def wait_until_held(gpus, pid):
    wait_until(lambda: "held" in gpus.copy_calls().get(pid, []), "the copy is halfway", 60)


@on_nccl("installed")
@pytest.mark.parametrize("memory", ["device", "pool"])
def test_the_program_goes_on_while_the_device_copies(overlap, gpus, memory):
    overlap.use_gpus(gpus, memory)
    pid = overlap.start("pause next own pause copied next wait").paused(1)
    with gpus.holding_copies(pid):
        overlap.go(1)
        wait_until_held(gpus, pid)
        overlap.paused(2)
        overlap.go(2)
    assert overlap.verdicts() == ["counts"]
    assert overlap.resumed_step() == 1


@on_nccl("installed")
@pytest.mark.parametrize("take", ["at-once", "own copied"])
@pytest.mark.parametrize("can_pin", [True, False])
def test_each_buffer_is_pinned_once_and_filled_in_large_pieces(overlap, gpus, take, can_pin):
    overlap.use_gpus(gpus)
    gpus.inject(None, 0, "no_pinning", int(not can_pin))
    assert overlap.start(5 * f"next {take} " + "next wait").verdicts() == ["counts"]
    (calls,) = gpus.copy_calls().values()
    assert 2 <= calls.count("register") <= 3, "a third buffer is needed while one is written to disk"
    assert calls.count("unregister") == (calls.count("register") if can_pin else 0)
    assert overlap.process.err.count("cuMemHostRegister") == (0 if can_pin else 1)
    assert take != "at-once" or calls.count("to_host") == 5 * 2
    assert overlap.resumed_step() == 5


@on_nccl("installed")
@pytest.mark.parametrize(("ending", "verdict", "step"), [("copied", "counts", 1), ("abandon", "fails", 0)])
def test_a_second_rank_copies_its_slice(overlap, gpus, cluster, ending, verdict, step):
    overlap.run = cluster(1)[0].run  # so that no other test's sockets are seen
    overlap.use_gpus(gpus)
    overlap.start(f"pause next replicated 0:copied pause 1:{ending} next wait", ranks=2)
    first, second = overlap.paused(1, 0), overlap.paused(1, 1)
    with gpus.holding_copies(second):
        with gpus.holding_copies(first):
            overlap.go(1)
            wait_until(lambda: sockets_of_slices(first) == 2 or "held" in gpus.copy_calls().get(second, []),
                       "the second rank asks for its slice", 60)
        wait_until_held(gpus, second)
        overlap.paused(2, 0)  # the first rank does not wait for the second
        overlap.go(2)
    assert overlap.verdicts() == [verdict]
    calls = gpus.copy_calls()[second]
    assert calls.count("register") == calls.count("unregister") == 1
    assert overlap.resumed_step() == step


@on_nccl("installed")
@pytest.mark.parametrize("take", ["at-once", "own copied"])
@pytest.mark.parametrize(("fault", "is_late"), [("async_copy_error", False), ("pinned_copy_error", True)])
def test_a_fast_way_that_keeps_failing_gives_way_to_the_plain_one(overlap, gpus, take, fault, is_late):
    overlap.use_gpus(gpus)
    gpus.inject(None, 0, "late_errors", int(is_late))
    gpus.inject(None, 0, fault, INVALID_VALUE)
    pid = overlap.start(3 * f"next {take} wait " + "pause " + 2 * f"next {take} wait ").paused(1)
    failures = gpus.copy_calls()[pid].count("failed")
    overlap.go(1)
    assert overlap.verdicts() == 5 * ["counts"]
    assert gpus.copy_calls()[pid].count("failed") == failures >= 3
    assert [overlap.process.err.count(words) for words in ("was repeated", "keep failing")] == [1, 1]
    assert overlap.resumed_step() == 5


@on_nccl("installed")
def test_each_rank_repeats_its_failed_slice(overlap, gpus):
    overlap.use_gpus(gpus)
    for gpu in (0, 1):
        gpus.inject(None, gpu, "pinned_copy_error", INVALID_VALUE)
    assert overlap.start(5 * SHARED, ranks=2).verdicts() == 5 * ["counts"]
    assert overlap.resumed_step() == 5


@on_nccl("installed")
@pytest.mark.parametrize(("take", "spared_calls"), [("at-once", 0), ("own copied", 0), ("own copied", 16)])
def test_a_copy_that_fails_in_both_ways_costs_only_its_snapshot(overlap, gpus, take, spared_calls):
    """The first 16 calls read samples, before the copy in the background begins."""
    overlap.use_gpus(gpus)
    gpus.inject(None, 0, "spared_calls", spared_calls)
    gpus.inject(None, 0, "copy_error", INVALID_VALUE)
    overlap.start(f"next {take} wait pause next {take} wait").paused(1)
    gpus.repair(None, 0, "copy_error")
    overlap.go(1)
    assert overlap.verdicts() == ["fails", "counts"]
    assert "cuMemcpyDtoH failed" in overlap.process.err
    assert overlap.resumed_step() == 2


@on_nccl("installed")
def test_an_error_that_breaks_the_context_is_thrown(overlap, gpus):
    overlap.use_gpus(gpus)
    gpus.inject(None, 0, "async_copy_error", ILLEGAL_ADDRESS)
    assert overlap.start("next at-once wait").verdicts() == []
    assert f"error {ILLEGAL_ADDRESS}" in overlap.process.out
