"""The histories of harness/history_table.py with ddlaunch::Training."""
from pathlib import Path

import pytest
from harness.histories import Program, play  # noqa: F401  (a fixture)
from harness.history_table import HISTORIES

CASES = [pytest.param(name, marks=pytest.mark.tier("full" if history.needs_hosts else "default"))
         for name, history in HISTORIES.items()]


@pytest.fixture(scope="module")
def program(ddlaunch):
    return Program([Path(ddlaunch).absolute().parent / "tests/integration/history_program"])


@pytest.mark.parametrize("history", CASES)
def test_each_training_has_its_own_result(play, program, history):  # noqa: F811
    play(program, history)
