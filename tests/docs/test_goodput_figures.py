"""The arithmetic of the goodput benchmark: its faults, what a log says that they cost, and the projection."""
import collections
import json
import random
import sys

import pytest
from pages import ROOT

sys.path.insert(0, str(ROOT / "tests" / "bench"))
import goodput_faults as costs  # noqa: E402
import goodput_figures as figures  # noqa: E402
import projection  # noqa: E402
from goodput_faults import Kind, Step  # noqa: E402
from goodput_runs import OURS, WITHOUT_FAULTS, folder_of  # noqa: E402


def test_a_seed_gives_one_schedule_with_every_kind_of_fault():
    faults = costs.schedule(1, 10, 120)
    assert faults == costs.schedule(1, 10, 120) != costs.schedule(2, 10, 120)
    assert collections.Counter(fault.kind for fault in faults) == {
        Kind.WORKER: 2, Kind.NODE: 2, Kind.HANG: 2, Kind.CUT: 2, Kind.COORDINATOR: 1, Kind.SICK: 1}
    assert [fault.at // 120 for fault in faults] == list(range(10)) and faults[-1].kind is Kind.SICK


def test_a_fault_costs_the_pause_and_the_repeated_steps():
    steps = [Step(*step) for step in [(1, 1, 7), (2, 2, 7), (3, 3, 7), (6, 2, 8), (7, 3, 8), (8, 4, 8), (9, 5, 8)]]
    assert costs.useful_steps(steps, 0, 12) == 5
    assert [costs.lost_seconds(steps, *slot, 1) for slot in [(0, 9), (9, 12)]] == [4, 3]
    assert [costs.repeated_steps(steps, *slot) for slot in [(0, 9), (9, 12)]] == [2, 0]
    assert costs.restart_seconds(steps, 3.5) == 2.5
    assert costs.progress(steps, 12) == [(0, 0), (3, 3), (8, 4), (9, 5), (12, 5)]


@pytest.mark.parametrize("fault_at, last_step, seconds", [(3.5, 4, 5.5), (2.5, 4, 6.5), (3.5, 3, None)])
def test_a_job_is_back_when_it_begins_the_step_that_was_cut_short(fault_at, last_step, seconds):
    before = [Step(number, number, 7) for number in (1, 2, 3)]
    after = [Step(6 + number, number, 8) for number in range(2, last_step + 1)]
    assert costs.seconds_until_back(before + after, fault_at) == seconds


def test_a_save_costs_its_stall_and_the_steps_that_it_slows_down():
    extra = {1: 2, 2: 0.25}  # by the step's place after a save
    steps, at = [], 0
    for number in range(1, 50):
        at += 0.5 + extra.get(number % 10, 0)
        steps.append(Step(at, number, 7))
    assert costs.save_cost(steps, 10) == 2.25


def write_job(logs, name, steps, accounted=0):
    """A job of 300 s. `steps` has each one's time, number and process."""
    folder = folder_of(logs, name)
    folder.mkdir()
    (folder / "steps").write_text("".join(f"{1000 + at} 0 h0 {pid} {number} 1\n" for at, number, pid in steps))
    (folder / "record.json").write_text(json.dumps({
        "zero": 1000, "end": 1300, "faults": [[1050, "WORKER", "h0"], [1200, "SICK", "h1"]],
        "accounts": [{"training_s": 30}, {"training_s": 30 + accounted}], "launches": 1, "storage_bytes": 0,
        "node_bytes": 2**30, "shared_bytes": 2**29}))


def with_restart(pause, repeated):
    """Steps of 1 s, with one restart after step 50."""
    return [(at, at, 7) for at in range(1, 51)] + [(at, at - pause - repeated, 8) for at in range(51 + pause, 301)]


@pytest.fixture
def logs(tmp_path):
    (tmp_path / "plan.json").write_text(json.dumps({"faults": 2, "every": 150}))
    (tmp_path / "storage.json").write_text("{}")
    for name in "baseline", "baseline, C++":
        write_job(tmp_path, name, with_restart(0, 0))
    return tmp_path


def missed_goals(logs):
    return [row.what.removesuffix(f": {OURS}") for row in figures.Figures(logs).rows() if row.missed]


@pytest.mark.parametrize("pause, repeated, accounted, missed", [
    (8, 16, 276, []),
    (4, 17, 279, ["Repeated steps, mean"]),
    (1, 21, 278, ["Repeated steps, mean", "Repeated steps, most"]),
    (8, 16, 300, ["Account's distance from the step log"]),
    (21, 5, 274, ["Loss / best peer's"]),
    (26, 5, 269, ["Goodput", "Loss / best peer's"])])
def test_each_goal_is_judged_from_the_logs(logs, pause, repeated, accounted, missed):
    write_job(logs, OURS, with_restart(pause, repeated), accounted)
    for no_peer in "ddlaunch, own checkpoints", "ddlaunch, seed 7", "torchrun, C++":
        write_job(logs, no_peer, with_restart(1, 1), 298)
    write_job(logs, "ft_launcher", with_restart(55, 20))
    write_job(logs, "torchrun", with_restart(90, 20))
    assert missed_goals(logs) == missed
    values = {row.what: row.value for row in figures.Figures(logs).rows()}
    assert (values["Goodput: ft_launcher"], values["Goodput without the sick node: ft_launcher"]) == (0.75, 0.62)


@pytest.mark.parametrize("in_each_step, in_each_tenth, missed", [
    (0, 0.2, []), (0, 0.4, ["ten minutes"]), (0.02, 0, ["four hours"])])
def test_the_baseline_shows_a_cost_in_every_step(logs, in_each_step, in_each_tenth, missed):
    steps = [(number * (1 + in_each_step) + number // 10 * in_each_tenth, number, 7) for number in range(280)]
    write_job(logs, WITHOUT_FAULTS, steps)
    assert missed_goals(logs) == [f"Cost without faults, first {age}" for age in missed]


def test_the_best_interval_is_better_than_its_neighbours():
    best = costs.best_interval(30, 10_000)
    near = [projection.goodput(projection.Saves(30, 0, 30, best * factor), 10_000) for factor in (0.8, 1.25)]
    assert projection.goodput(projection.Saves(30, 0, 30), 10_000) > max(near)


@pytest.mark.parametrize("saves", [projection.Saves(32, 0, 32, 1800), projection.Saves(1, 100, 50, 150)])
def test_the_projection_agrees_with_a_simulation(saves):
    generator, cycle, between = random.Random(1), saves.interval + saves.stall, 10_000
    lives = [generator.expovariate(1 / between) for _ in range(50_000)]
    usable_saves = sum(max(0, life - projection.RESTART_SECONDS - saves.load - saves.lag) // cycle for life in lives)
    assert projection.goodput(saves, between) == pytest.approx(usable_saves * saves.interval / sum(lives), abs=0.008)


def test_the_projection_has_the_published_time_between_faults():
    hours = 1 / (16_384 * projection.FAULTS_PER_GPU_SECOND) / 3600
    assert hours == pytest.approx(3.1, abs=0.01)


def test_the_projection_has_the_rule_of_the_library():
    """tests/unit/state/pacing_test.cpp reads the same file."""
    for line in (ROOT / "tests/data/snapshot_intervals.txt").read_text().splitlines()[1:]:
        *facts, interval = map(float, line.split())
        assert projection.default_interval(*facts) == pytest.approx(interval, abs=0.01), line


@pytest.mark.parametrize("gpus", projection.SIZES)
def test_the_default_pays_for_its_learning_and_beats_asynchronous_saves_from_1000_gpus_on(gpus):
    """A smaller job meets too few faults to learn from, which may cost it 0.05 % of its time."""
    column = projection.goodputs(gpus, 1 / (gpus * projection.FAULTS_PER_GPU_SECOND))
    least = column[projection.ASYNCHRONOUS] - (0.0005 if gpus < 1000 else 0)
    assert least <= column[projection.DEFAULT] < column["Snapshots at the best interval"]
