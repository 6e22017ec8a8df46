"""The page that tests/bench/run writes says what was measured."""
import json
import re
import subprocess
import sys
from xml.etree import ElementTree

import pytest
from harness import footprint
from pages import ROOT

sys.path.insert(0, str(ROOT / "tests" / "bench"))
import goodput_defaults  # noqa: E402
import guards  # noqa: E402
import measuring  # noqa: E402
import missed_goals  # noqa: E402
import report  # noqa: E402
from goodput_defaults import DEADLOCK, SILENT, Outcome  # noqa: E402
from rounding import Figure  # noqa: E402
from sections import figures_table, table  # noqa: E402


@pytest.mark.parametrize("goal, verdict", [
    ({"at_most": 2}, "at most 2: met"), ({"at_most": 1.5}, "at most 1.5: undecided"),
    ({"at_most": 0.5}, "at most 0.5: MISSED"), ({"at_least": 2}, "at least 2: met"),
    ({"at_least": 2.5}, "at least 2.5: undecided"), ({"at_least": 4000}, "at least 4,000: MISSED"), ({}, "")])
def test_a_goal_is_met_by_the_result_and_missed_by_the_whole_interval(goal, verdict):
    row = measuring.Row("start", 2, 1, 3, "ms", **goal)
    assert row.cells() == ["start", "2 ms", "1 to 3", verdict]
    assert row.missed == verdict.endswith("MISSED")


@pytest.mark.parametrize("result, interval, shown", [
    ("3.91 ms", "3.66 to 4.25", "3.9 ms"), ("6.73 ms", "6.68 to 6.77", "6.73 ms"), ("6.97 s", "6.78 to 7.53", "7.0 s"),
    ("10,700 ms", "8,190 to 10,800", "11,000 ms"), ("0.0525", "0.0507 to 0.0611", "0.053"),
    ("1,360 MiB", "1,360 to 1,360", "1,360 MiB"), ("7.43 MB", "", "7.4 MB"), ("242 s", "", "240 s"), ("9 s", "", "9 s"),
    ("0", "", "0"), ("0.3 %", "-0.35 to 0.94", "under 1 %"), ("-0.1 %", "-0.35 to 0.21", "under 0.3 %")])
def test_a_figure_has_the_digits_that_its_interval_allows(result, interval, shown):
    assert str(Figure.parse(result, interval)) == shown


HOLDER = """import mmap, sys
with open(sys.argv[1], "rb") as file:
    mapped = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
copy = mapped[:]
print(flush=True)
sys.stdin.read()"""


@pytest.mark.parametrize("second_file, copies", [("a", 3), ("b", 4)])
def test_memory_counts_a_shared_file_once_and_all_else_in_full(tmp_path, second_file, copies):
    size = 32 * 2**20
    for name in "a", "b":
        (tmp_path / name).write_bytes(bytes(size))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (subprocess.Popen([sys.executable, "-c", HOLDER, tmp_path / "a"], **pipes) as first,
          subprocess.Popen([sys.executable, "-c", HOLDER, tmp_path / second_file], **pipes) as second):
        assert first.stdout.readline() and second.stdout.readline()
        assert footprint.peak_bytes([first.pid, second.pid]) // size == copies


@pytest.fixture
def sections():
    return json.loads((ROOT / "docs" / report.DATA).read_text(encoding="utf-8"))


def set_result(section, what, result, interval="", goal=""):
    (row,) = (row for row in section["rows"] if row[0] == what)
    row[1:] = result, interval, goal


def test_the_data_file_has_the_medians_and_their_intervals(sections):
    sections["scale"]["rows"].append(measuring.ratio("a | b", [1, 40.4, 50], [10.1], at_most=5).cells())
    rows = json.loads(report.files(sections)[report.DATA])["scale"]["rows"]
    assert rows[-1] == ["a | b", "4 times", "0.099 to 4.95", "at most 5: met"]


def test_figures_and_conditions_come_from_the_data(sections):
    set_result(sections["slurm_launch"], "srun", "7.77 ms")
    set_result(sections["preload"], "DDP, start: torchrun", "1.23 a | b")
    sections["goodput"]["method"] = sections["goodput"]["method"].replace("with 256 MiB", "with 99 MiB")
    for section in sections.values():
        section["setup"] |= {"Machine": "an abacus", "ddlaunch": "ddlaunch 9.8.7 (commit 0123)"}
    page = " ".join(report.page(sections).split())
    for text in "7.8 ms", "99 MiB", "| torchrun | 1.2 a \\| b |", "ddlaunch 9.8.7,", "an abacus":
        assert text in page


@pytest.mark.parametrize("setup", [{"Machine": "an abacus"}, {"ddlaunch": "ddlaunch 9.8.7 (commit 0123)"}])
def test_figures_of_two_machines_or_releases_are_not_published_together(sections, setup):
    sections["scale"]["setup"] |= setup
    with pytest.raises(ValueError, match="scale"):
        report.page(sections)


@pytest.mark.parametrize("value, margin, goal, cells", [
    (22.7, 0, {"at_most": 15}, "23 s | at most 15: missed"),
    (15.2, 0, {"at_most": 15}, "just over 15 s | at most 15: missed"),
    (0.897, 0, {"at_least": 0.9, "at_most": 2}, "just under 0.9 s | at least 0.9: missed"),
    (13.3, 2, {"at_least": 15}, "13 s | at least 15: undecided"),
    (14, 2, {"at_most": 15}, None)])
def test_each_goal_that_is_not_met_is_listed(sections, value, margin, goal, cells):
    sections["scale"]["rows"] = [measuring.Row("A call", value, value - margin, value + margin, "s", **goal).cells()]
    lines = [line for line in missed_goals.page(sections).splitlines() if "A call" in line]
    assert lines == ([f"| `scale` | A call | {cells} |"] if cells else [])


@pytest.mark.parametrize("name, key", [("preload", "rows"), ("scale", "rows"), ("goodput", "notes")])
def test_a_missing_figure_or_condition_is_an_error(sections, name, key):
    sections[name][key] = []
    with pytest.raises(LookupError):
        report.page(sections)


def test_a_job_that_was_given_up_or_ended_in_its_pause_is_shown_as_such(sections):
    outcomes = [Outcome(DEADLOCK, "ddlaunch", 60), Outcome(DEADLOCK, "ft_launcher", 10, has_survived_pause=False),
                Outcome(DEADLOCK, "torchrun", 80), Outcome(SILENT, "ddlaunch", 7),
                Outcome(SILENT, "torchrun", 90, is_given_up=True)]
    sections["goodput_defaults"] = {
        "method": " ".join(goodput_defaults.METHOD.split()),
        "notes": [" ".join(note.split()) for note in goodput_defaults.NOTES],
        "setup": sections["goodput"]["setup"], "rows": [row.cells() for row in goodput_defaults.rows_of(outcomes)]}
    page, readme = report.page(sections), report.readme((ROOT / "README.md").read_text(encoding="utf-8"), sections)
    for cells in "| yes | no | yes |", "| 60 s | 10 s | 80 s |", "| 7 s |  | more than 90 s |":
        assert cells in page
    for cells in "| 60 s | 80 s (torchrun) |", "| 7 s | more than 90 s (torchrun) |":
        assert cells in readme
    assert "| 0.75 | at most 0.5: missed |" in missed_goals.page(sections)


def test_kept_steps_are_drawn_to_scale(sections):
    lines = {"a & b": [(0, 0), (240, 500)], "half": [(0, 0), (120, 250), (240, 250)]}
    sections["goodput"]["chart"] = {"title": "Steps", "lines": lines, "marks": [(120, "Hang")]}
    plot = ElementTree.fromstring(report.files(sections)[report.GOODPUT_PLOT])
    assert {"a & b", "half", "Hang", "4 min", "500"} < {text.text for text in plot.findall("{*}text")}
    assert [line.get("points") for line in plot.findall("{*}polyline")] == ["55,360 715,60", "55,360 385,210 715,210"]


def test_a_layout_selects_rows_and_places_them():
    results = {"a: x": "1", "other": "2", "b: y": "3", "b: x": "4"}
    assert figures_table("(?P<line>.*): (?P<column>.*)", results) == table(
        ["", "x", "y"], [["a", "1", ""], ["b", "4", "3"]])


def test_the_real_page_and_plot_show_the_data_file(sections):
    for path, text in report.files(sections).items():
        assert (ROOT / "docs" / path).read_text(encoding="utf-8") == text, "run tests/bench/run --rewrite"


def test_the_readme_shows_the_data_file(sections):
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    assert report.readme(text, sections) == text, "run tests/bench/run --rewrite"
    set_result(sections["goodput"], "Goodput: torchrun", "0.987")
    pairs = zip(text.splitlines(), report.readme(text, sections).splitlines(), strict=True)
    assert [new.split(" | ")[2] for old, new in pairs if old != new] == ["0.99 (torchrun) |"]


def test_the_missed_goals_are_listed_with_the_benchmarks_and_not_in_the_manual(sections):
    listed = (ROOT / missed_goals.PATH).read_text(encoding="utf-8")
    assert listed == missed_goals.page(sections), "run tests/bench/run --rewrite"
    for path in ROOT / "README.md", ROOT / "docs" / report.PAGE:
        assert not re.search(r"\bgoals?\b", path.read_text(encoding="utf-8"), re.IGNORECASE), path


@pytest.mark.parametrize("name, what, bound", [
    ("scale", "NCCL start of 16,384 ranks: ddlaunch / PyTorch", guards.NCCL_START_TO_PYTORCH),
    ("goodput", "Goodput: ddlaunch, C++", guards.CPP_GOODPUT)])
def test_the_stored_results_were_judged_by_the_present_guards(sections, name, what, bound):
    (goal,) = (row[3] for row in sections[name]["rows"] if row[0] == what)
    assert f" {measuring.number(bound)}: " in goal
