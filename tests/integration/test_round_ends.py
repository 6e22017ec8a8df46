"""However a round of run_elastic ends, its cause is named and nothing of it hurts the next; mistakes are refused."""
import json
import signal

import pytest
from harness.fixtures import program
from harness.launching import agent
from harness.waiting import TIME_SCALE


@pytest.fixture
def probe():
    return program("ROUND_PROBE_BIN", "build/tests/integration/round_probe")


@pytest.fixture
def case(run, ddlaunch, probe, tmp_path):
    """case(name, exit code): (the launcher, its result)"""

    def finish(name, code, *flags, ranks=2):
        command = agent(ddlaunch, ["--no-python", probe, name, TIME_SCALE], f"--result-file={tmp_path}/result", *flags,
                        workers_here=ranks)
        return run(command).expect(code, 30), json.loads((tmp_path / "result").read_text())

    return finish


@pytest.fixture
def survived(case, tmp_path):
    """survived(name): the output of a job that loses rank 1 once, and no other process."""

    def finish(name, ranks=2):
        launcher, _ = case(name, 0, "--max-restarts=1", "--restart-grace=10", f"--events={tmp_path}/events",
                           ranks=ranks)
        assert (tmp_path / "events").read_text().count("worker_kept") == ranks - 1, launcher.describe()
        return launcher.out

    return finish


def causes(result):
    return [(death["rank"], death["message"]) for death in result["deaths"]]


def test_an_error_of_its_own_is_told_and_passed_on(case):
    assert causes(case("own_error", 5)[1]) == [(1, "cannot open shard-17")]
    assert causes(case("own_error_in_c", 9, ranks=1)[1]) == [(0, "cannot open shard-17")]


def test_the_same_error_again_is_a_crash_loop(case):
    _, result = case("own_error", 67, "--max-restarts=5", "--crash-loop-window=60")
    assert result["restart_count"] == 1


def test_the_first_to_throw_is_the_cause_and_owes_no_heartbeat(case):
    assert causes(case("slow_culprit", 6)[1]) == [(1, "cannot open shard-17"), (0, "")]


def test_limits_end_with_their_round(survived):
    assert survived("limits", ranks=3) == ""


def test_a_helper_thread_hides_no_hang(case):
    _, result = case("hang_beside_a_helper", 134, ranks=1)
    assert "without a heartbeat" in result["why"]


def test_a_second_call_is_refused(survived):
    assert survived("nested").count("run_elastic is running in this process already") == 8


def test_a_forked_child_is_told_and_leaves_its_parent_alone(survived):
    out = survived("forked")
    assert out.count("made before fork()") == 4 and out.count("run_elastic cannot run in a process") == 4, out


def test_clones_and_worlds_end_with_their_round(survived):
    out = survived("other_connections")
    assert "wait(never): the round is broken" in out and "this World belongs to round 1, which is over" in out, out


def test_the_environment_that_a_thread_may_be_reading_stays_as_it_is(survived):
    assert survived("environment") == "round 2, untouched\n" * 2


@pytest.mark.release_only
def test_signals_are_heard_after_a_failed_start(case):
    launcher, _ = case("no_thread", 128 + signal.SIGTERM, ranks=1)
    assert "run_elastic cannot start its thread" in launcher.out


def test_headers_library_and_launcher_are_of_one_version(run, ddlaunch, probe):
    version = run([ddlaunch, "--version"]).expect(0).out.split()[1]
    assert run([probe, "version"]).expect(0).out.split() == [version] * 4
