"""The demonstration that examples/run shows, and the README's picture of it."""
import re
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
from harness.fixtures import ROOT, result_of
from harness.procfs import assert_nothing_left

DEMONSTRATION = ROOT / "examples/digits/kill_a_worker.sh"
SVG = "{http://www.w3.org/2000/svg}"


def rows_of(picture):
    return ["".join(row.itertext()) for row in ElementTree.parse(picture).find(SVG + "g")]


def assert_shows_a_recovery(lines):
    text = "\n".join(lines)
    expected_order = (r"\$ \S*ddlaunch --.*\nchecksum of the weights: (?P<weights>\w+)\n.*\$ \S*ddlaunch --.*"
                      r"\$ kill -KILL (?P<pid>\d+) .*\(pid (?P=pid)\)[^\n]*SIGKILL.*\nresumed from step [1-9].*"
                      r"\nchecksum of the weights: (?P=weights)\n.*same weights\.")
    assert re.search(expected_order, text, re.DOTALL) and " differs" not in text, text


@pytest.mark.tier("full")
@pytest.mark.release_only
def test_the_picture_shows_a_real_run(run, ddlaunch, digits, tmp_path, mark):
    if not Path(ddlaunch).is_relative_to(ROOT):
        pytest.skip("the picture needs a build inside the repository")
    picture = tmp_path / "picture.svg"
    process = run([sys.executable, ROOT / "tests/docs/make_recovery_picture.py", picture],
                  env={"DDLAUNCH_BIN": str(ddlaunch), "DIGITS_BIN": str(digits)}).expect(0, 90)
    printed, rows = process.out.splitlines(), rows_of(picture)
    assert_shows_a_recovery(printed)
    assert result_of(process.out)["accuracy"] > 0.95
    assert_shows_a_recovery(rows)
    assert rows == printed and str(ROOT) not in picture.read_text()
    assert "<tspan" in picture.read_text(), "the terminal has shown no colour"
    assert_nothing_left(mark)


def test_the_picture_in_the_repository():
    assert_shows_a_recovery(rows_of(ROOT / "docs/images/recovery.svg"))


# Stands in for the digits program. Its three branches are:
# 1. The undisturbed run. Rank 0 prints the checksum, waits until all ranks have taken this branch, and marks the run
#    as done.
# 2. The second run before the kill. Rank 0 prints $BEFORE once the victim, rank 2, runs. If $AFTER is set, all ranks
#    then wait for the kill.
# 3. The second run after the kill. Rank 0 prints $AFTER.
STAND_IN = """#!/bin/sh
if [ ! -e "$0.second" ]; then
    [ $RANK != 0 ] || echo "checksum of the weights: aa"
    touch "$0.rank$RANK"
    [ $RANK = 0 ] || exit 0
    until [ -e "$0.rank1" ] && [ -e "$0.rank2" ] && [ -e "$0.rank3" ]; do sleep 0.05; done
    touch "$0.second"
elif [ $TORCHELASTIC_RESTART_COUNT = 0 ]; then
    touch "$0.again$RANK"
    until [ -e "$0.again2" ]; do sleep 0.05; done
    [ $RANK != 0 ] || printf "$BEFORE"
    [ -z "$AFTER" ] || exec sleep 600
elif [ $RANK = 0 ]; then
    printf "$AFTER"
fi
"""
EPOCHS = r"epoch 1/18\nepoch 10/18\n"


@pytest.mark.parametrize("before, after, complaint", [
    (EPOCHS, r"resumed from step 5\nchecksum of the weights: aa\n", None),
    (EPOCHS, r"resumed from step 5\nchecksum of the weights: bb\n", "weights differ"),
    (EPOCHS, r"checksum of the weights: aa\n", "not resumed"),
    (EPOCHS, r"resumed from step 5\n", "no checksum"),
    (r"epoch 10/18\nresumed from step 5\nchecksum of the weights: aa\n", "", "no worker")],
    ids=["good", "other-weights", "from-the-start", "no-result", "missed"])
def test_the_verdict(run, ddlaunch, tmp_path, mark, before, after, complaint):
    program = tmp_path / "program"
    program.write_text(STAND_IN)
    program.chmod(0o755)
    process = run([DEMONSTRATION], env={"DDLAUNCH_BIN": str(ddlaunch), "DIGITS_BIN": str(program), "BEFORE": before,
                                        "AFTER": after}).expect(1 if complaint else 0, 60)
    assert (complaint or "") in process.err and ("same weights" in process.out) == (not complaint), process.describe()
    assert_nothing_left(mark)
