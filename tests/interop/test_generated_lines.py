"""Random lines mean to ddlaunch what they mean to torchrun, Accelerate and DeepSpeed, except as differences.py lists.

generated/observe.py runs once, on a host of its own, and these tests judge what it has written down. It makes 500
lines from the launchers' own parsers, with the variables of each platform. Their main functions run in one process,
with stand-ins for stores and processes, and ddlaunch answers with --dry-run. 16 lines also run for real under both.

The tests compare whether workers start, their number, arguments and variables, the nodes and where they meet, and which
streams go to files. They do not cover real GPUs, or what happens after the start.

To allow a difference, add an entry with an example to differences.py, and a rule to generated/rules.py that says
exactly what ddlaunch does. A test falsifies each part of ddlaunch's answers, and fails if a rule lets that pass.
"""
import dataclasses
import json
import os
from pathlib import Path
from typing import NamedTuple

import differences
import pytest
from comparison_rows import ROWS
from generated import lines
from generated.outcomes import REFUSES, STARTS, findings, is_per_worker
from harness import namespaces, procfs
from harness.environment import clean_environment
from harness.fixtures import ROOT
from harness.waiting import TIME_SCALE

COUNT = int(os.environ.get("DDLAUNCH_LINES", "500"))
SEED = int(os.environ.get("DDLAUNCH_LINES_SEED", "1"))
REAL = int(os.environ.get("DDLAUNCH_LINES_REAL", "16"))
SHARES_OF_REAL = {lines.TORCHRUN: 10 / 16, lines.LEGACY: 1 / 16, lines.ACCELERATE: 3 / 16, lines.DEEPSPEED: 2 / 16}
NONSENSE = [lines.typed(text) for text in (
    "torchrun --nproc-per-node many t.py", "torchrun --nodes 2 t.py", "torchrun --nnodes 2:1 t.py",
    "torchrun --n 2 t.py",
    "torchrun --tee 4 t.py", "torchrun --max-restarts x t.py", "torchrun missing.py",
    "torchrun --nproc-per-node 0 t.py",
    "torchrun --nproc-per-node gpu t.py", "torchrun --master-port x t.py", "deepspeed -H hosts --launcher rsh t.py",
    "deepspeed -H hosts -i h9 t.py", "accelerate launch --cpu --multi_gpu t.py",
    "accelerate launch --num_machines x t.py")]
# Faults that were found once, and that too few random lines show.
RARE = [lines.typed(text, gpus=lines.GPUS) for text in (
    "PET_STANDALONE=2 torchrun t.py", "torchrun --log-dir /dev/null --tee 3 t.py", "torchrun t.py -- -- a",
    "deepspeed -H hosts t.py -- -- -- a", "accelerate launch --multi_gpu -qm t")]
EXAMPLES = [*NONSENSE, *RARE, *(line for entry in differences.ENTRIES for line in (*entry.examples, *entry.undone))]


class Result(NamedTuple):
    line: lines.Line
    theirs: dict
    ours: dict
    real: list  # both outcomes of a real run, or none

    def findings(self):
        return findings(self.line, self.theirs, self.ours)


@pytest.fixture(scope="module")
def results(ddlaunch, accelerate_python, tmp_path_factory):
    """Of the examples, then of the generated lines."""
    if reason := namespaces.why_not():
        pytest.skip(reason)
    folder, files = tmp_path_factory.mktemp("lines"), tmp_path_factory.mktemp("results")
    marks = {procfs.RUN_VARIABLE: procfs.run_identity(), procfs.MARK_VARIABLE: f"{procfs.run_identity()}-lines"}
    nvml = os.environ.get("STAND_IN_NVML_DIR", str(ROOT / "build/tests/support/stand_in_nvml"))
    (files / "order").write_text(json.dumps({
        "ddlaunch": os.path.abspath(ddlaunch), "nvml": nvml, "marks": marks, "seed": SEED, "count": COUNT,
        "real": {tool: round(REAL * share) for tool, share in SHARES_OF_REAL.items()},
        "examples": list(map(dataclasses.asdict, EXAMPLES))}))
    cluster = namespaces.Cluster(2, folder, clean_environment(**marks), lambda process: process)
    try:
        variables = {"PYTHONPATH": str(Path(__file__).resolve().parent), "HOME": str(folder), "DS_ACCELERATOR": "cpu"}
        observer = cluster[0].run([accelerate_python, "-B", "-m", "generated.observe", files / "order",
                                   files / "results"],
                                  variables)
        observer.expect(0, (120 + COUNT / 5 + 5 * REAL) * TIME_SCALE)
    finally:
        procfs.kill_marked(marks[procfs.MARK_VARIABLE])
        cluster.close()
    records = map(json.loads, (files / "results").read_text().splitlines())
    return [Result(lines.Line(**one["line"]), one["theirs"], one["ours"], one.get("real")) for one in records]


def result_of(line, results):
    return results[EXAMPLES.index(line)]


def expect_none(found, what):
    shortest = sorted(found, key=lambda finding: len(str(finding.line)))[:20]
    count = len({str(finding.line) for finding in found})
    if found:
        pytest.fail(f"{count} lines with {what} (seed {SEED}):\n" + "\n".join(map(str, shortest)), pytrace=False)


@pytest.mark.tier("full")
def test_every_difference_is_listed(results):
    generated = results[len(EXAMPLES):]
    started = sum(result.theirs["start"] == result.ours["start"] == STARTS for result in generated)
    print(f"{len(generated)} lines, {started} started by both, {sum(bool(one.real) for one in generated)} run for real")
    expect_none([one for result in results for one in differences.unlisted(result.findings())], "unlisted differences")
    assert len(generated) == COUNT and started > COUNT / 3, "too few lines get as far as their workers"


@pytest.mark.tier("full")
def test_real_runs_differ_only_as_listed(results):
    runs = [result for result in results if result.real]
    assert {result.line.tool for result in runs} == set(lines.TOOLS)
    assert all(side["exit"] == 0 for result in runs for side in result.real), [
        (str(result.line), side["reason"]) for result in runs for side in result.real if side["exit"]]
    expect_none([one for result in runs for one in differences.unlisted(findings(result.line, *result.real))],
                "unlisted differences in real runs")


@pytest.mark.tier("full")
def test_real_runs_are_as_planned(results):
    """Else the stand-ins or the dry run would hide something. "There" is the plan, and "here" the run."""
    found = [one for result in results if result.real
             for planned, real in zip((result.theirs, result.ours), result.real, strict=True)
             for one in findings(result.line, {"given": {}, **planned}, real)]
    expect_none([one for one in found if one.aspect not in ("console", "exit")
                 and not one.aspect.startswith("DDLAUNCH_")],
                "runs that differ from their plans")


@pytest.mark.tier("full")
def test_each_example_needs_its_entry_and_each_remedy_helps(results):
    def shows(entry, line):
        return any(entry.allows(finding) for finding in result_of(line, results).findings())

    assert not [str(line) for entry in differences.ENTRIES for line in entry.examples if not shows(entry, line)]
    assert not [str(line) for entry in differences.ENTRIES for line in entry.undone
                if shows(entry, line) or result_of(line, results).ours["start"] != STARTS]


def falsified(value):
    if isinstance(value, list):
        return [*map(falsified, value)] or ["wrong"]
    return value + 100 if isinstance(value, int | float) else "wrong"


def wrong_outcomes(result):
    """What a faulty ddlaunch could make of the line: (the aspect that is wrong, its outcome)."""
    if result.ours["start"] != STARTS or result.theirs["start"] != STARTS:
        return
    yield "start", {"start": REFUSES, "reason": "--role: wrong"}
    for aspect in {*result.ours, "UNHEARD_OF"} - {"start", "workers", "hosts", "arguments"}:
        if not is_per_worker(aspect) or "workers" in result.ours:
            yield aspect, {**result.ours, aspect: falsified(result.ours.get(aspect, [""]))}
    commands = result.ours["arguments"]
    yield "program", {**result.ours, "arguments": [["wrong", *words[1:]] for words in commands]}
    yield "arguments", {**result.ours, "arguments": [[*words, "wrong"] for words in commands]}
    if "workers" in result.ours:
        yield "workers", {**result.ours, "workers": result.ours["workers"] + 100}


@pytest.mark.tier("full")
def test_no_entry_hides_another_fault(results):
    hidden = [finding for result in results[:len(EXAMPLES) + 2000] for aspect, wrong in wrong_outcomes(result)
              for finding in findings(result.line, result.theirs, wrong)
              if finding.aspect == aspect and differences.allowing(finding)]
    accepted = result_of(lines.typed("torchrun t.py"), results).ours
    hidden += [finding for line in NONSENSE for finding in findings(line, result_of(line, results).theirs, accepted)
               if finding.aspect != "start" or differences.allowing(finding)]
    expect_none(hidden, "made-up faults that an entry allows")


@pytest.mark.parametrize("table", differences.TABLES, ids=lambda table: table.heading.strip("# "))
def test_the_manual_has_the_list(table):
    assert table.in_page()[1] == table.text(), "run tests/interop/differences.py"


def test_something_shows_each_entry():
    in_rows = {row.difference for row in ROWS}
    for entry in differences.ENTRIES:
        assert entry.examples or entry.test or entry.situation in in_rows, entry.situation
        if entry.test:
            path, name = entry.test.split()
            assert name in (ROOT / path).read_text(), entry.test
