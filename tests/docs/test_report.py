"""The page that tests/bench/run writes says what was measured."""
import sys
from dataclasses import asdict
from xml.etree import ElementTree

import pytest
from pages import ROOT

sys.path.insert(0, str(ROOT / "tests" / "bench"))
import measuring  # noqa: E402
import report  # noqa: E402


@pytest.mark.parametrize("goal, verdict", [
    ({"at_most": 2}, "at most 2: met"), ({"at_most": 1.5}, "at most 1.5: undecided"),
    ({"at_most": 0.5}, "at most 0.5: MISSED"), ({"at_least": 2}, "at least 2: met"),
    ({"at_least": 2.5}, "at least 2.5: undecided"), ({"at_least": 4000}, "at least 4,000: MISSED"), ({}, "")])
def test_a_goal_is_met_by_the_result_and_missed_by_the_whole_interval(goal, verdict):
    row = measuring.Row("start", 2, 1, 3, "ms", **goal)
    assert row.cells() == ["start", "2 ms", "1 to 3", verdict]
    assert row.missed == verdict.endswith("MISSED")


def test_page_and_plot_show_the_medians():
    samples = {"a <b> & c": [1, 40, 50], "ddlaunch": [10]}
    section = {"title": "Start", "method": "Timed.", "notes": [],
               "charts": [measuring.chart("One & all", "s", samples)],
               "rows": [asdict(measuring.ratio("a | b", *samples.values()))]}
    files = report.files({"start": section}, {"sh": "dash"})
    assert "| a \\| b | 4 times | 0.1 to 5 |" in files["BENCHMARKS.md"]
    assert "(benchmarks/one-all.svg)" in files["BENCHMARKS.md"]
    plot = ElementTree.fromstring(files["benchmarks/one-all.svg"])
    assert [text.text for text in plot.findall("{*}text")] == ["One & all", "ddlaunch", "10 s", "a <b> & c", "40 s"]
    ours, theirs = (int(bar.get("width")) for bar in plot.findall("{*}rect[@x]"))
    assert theirs == 4 * ours
