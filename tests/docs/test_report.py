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


def timed(title, seconds):
    return {"title": title, "method": "Timed.", "notes": [], "charts": [measuring.chart(title, "s", {"a": [seconds]})],
            "rows": [asdict(measuring.median(title, [seconds], "s"))]}


def test_an_update_replaces_one_section_and_says_what_differed():
    setup = {"Date": "Monday", "sh": "dash"}
    sections = {"first": timed("First", 1), "second": timed("Second", 2), "third": timed("Third", 3)}
    page = report.files(sections, setup)["BENCHMARKS.md"]
    for day in ("Tuesday", "Friday"):
        files = report.updated_files(page, {"second": timed("Renamed", 9)}, {**setup, "Date": day})
        page = files["BENCHMARKS.md"]
    assert set(files) == {"BENCHMARKS.md", "benchmarks/renamed.svg"}
    before, _, rest = page.partition("\nThis section comes from a run of its own.\n")
    remark, heading, after = rest.partition("\n## Third")
    assert before + heading + after == report.files({**sections, "second": timed("Renamed", 9)}, setup)["BENCHMARKS.md"]
    assert remark.endswith("| --- | --- |\n| Date | Friday |\n")


def test_an_update_keeps_the_sections_of_the_real_page():
    page = (ROOT / "docs/BENCHMARKS.md").read_text(encoding="utf-8")
    assert report.updated_files(page, {}, {})["BENCHMARKS.md"].partition("\n## ")[2] == page.partition("\n## ")[2]
