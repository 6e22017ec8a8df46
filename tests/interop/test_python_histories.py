"""The histories of harness/history_table.py with ddlaunch.Training, and with both trainers under --snapshots."""
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.histories import Program, play  # noqa: F401  (a fixture)
from harness.history_table import HISTORIES
from harness.repeats import mostly_in_release

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).resolve().parent / "scripts"
CASES = [(name, history) for name in ("loop", "trainer", "lightning") for history in HISTORIES]
# In --full, test_finished_calls.py takes Lightning through several trainings.
CASES_IN_FULL = [("loop", "stages"), ("trainer", "folds-skipped")]


@pytest.fixture(scope="module")
def program(request, trainer_python):
    env = {"PYTHON_EXEC": trainer_python, "PYTHONPATH": python_package(), "OMP_NUM_THREADS": "1",
           "HF_HUB_OFFLINE": "1"}
    return Program([SCRIPTS / f"history_{request.param}.py"], env, is_trainer=request.param != "loop")


@pytest.mark.parametrize(("program", "history"), mostly_in_release(CASES, in_full=CASES_IN_FULL), indirect=["program"])
def test_each_training_has_its_own_result(play, program, history):  # noqa: F811
    play(program, history)
