"""What the workers of a restart find on standard input, and what is left of it for the next command."""
import hashlib
import os

import pytest

MIB = 1 << 20
FAILS_ONCE = "[ $TORCHELASTIC_RESTART_COUNT = 1 ]"


@pytest.fixture
def shell(run, ddlaunch):
    """shell(line, worker): runs the line, in which {} stands for a job of that worker with one restart."""
    def start(line, worker):
        job = '"$0" --max-restarts=1 --no-python sh -c "$1"'
        return run(["sh", "-c", line.format(job), ddlaunch, worker])

    return start


@pytest.mark.parametrize("line, size", [("{} < input", 3 * MIB), ("cat input | {}", MIB), ("cat input | {}", 5),
                                        ("cat input | {}", 0)], ids=["file", "whole MiB", "short pipe", "empty pipe"])
def test_a_restart_reads_the_same_input(shell, tmp_path, line, size):
    data = os.urandom(size)
    (tmp_path / "input").write_bytes(data)
    job = shell(line, f"md5sum; {FAILS_ONCE}").expect(0)
    assert job.out.split() == 2 * [hashlib.md5(data, usedforsecurity=False).hexdigest(), "-"]


def test_a_restart_goes_on_in_a_long_pipe_whose_start_was_read(shell):
    job = shell("seq 999999 | {}", f"if {FAILS_ONCE}; then awk '$1 != NR {{ exit 1 }} END {{ print NR }}'; "
                                   "else head -c 70001 >/dev/null; exit 1; fi")
    assert job.expect(0).out == "999999\n"


def test_a_restart_is_refused_once_more_than_a_mib_of_a_pipe_was_read(shell):
    job = shell(f"head -c {MIB + 1} /dev/zero | {{}}", f"wc -c; {FAILS_ONCE}").expect(67)
    assert job.out.split() == [str(MIB + 1)]
    assert "more than 1 MiB from a pipe" in job.err


@pytest.mark.parametrize("line", ["seq 4 | (read first; {}; cat)", "seq 4 > input; (read first; {}; cat) < input"],
                         ids=["pipe", "file"])
def test_the_script_keeps_what_comes_before_and_after_the_workers_share(shell, line):
    job = shell(line, f"read line; echo worker $line; {FAILS_ONCE}")
    assert job.expect(0).out.splitlines() == ["worker 2", "worker 2", "3", "4"]


def test_input_that_comes_late_arrives(shell):
    job = shell("(until [ -e waits ]; do sleep 0.01; done; echo late) | {}", "touch waits; cat")
    assert job.expect(0).out == "late\n"
