"""Which of a framework's checkpoints a call of ddlaunch.train() or ddlaunch.fit() starts from."""
import subprocess

import pytest
from harness.fixtures import PYTHON, python_package

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# A checkpoint's path is its step. Steps from 30 on look half written.
PRELUDE = """
from ddlaunch.pytorch.trainers.own_checkpoints import OwnCheckpoint, Remarks, Fallback, choose, is_newest, update
def start(remarks, present, named=None, wants_newest=False):
    return choose(remarks, present, named, wants_newest,
                  lambda path, _: int(path) < 30 and OwnCheckpoint(int(path), True))
"""
CASES = {
    "another training's count only when asked for or written again": """
foreign = {"20": 2, "10": 1}
assert start(Remarks(foreign), foreign) == Fallback(None)
assert start(Remarks(foreign), {"20": 2, "10": 3}) == Fallback("10", 10)
assert start(Remarks(foreign), foreign, wants_newest=True) == Fallback("20", 20)""",
    "a half-written one is passed over": """
present = {"30": 2, "10": 1}
assert is_newest("./30", present) and not is_newest("10", present)
assert start(Remarks(), present, "30", wants_newest=True).checkpoint == "10" """,
    "the framework judges what the script asks for and we cannot read": """
remarks = Remarks({"30": 1})
for _ in ("launch", "restart"):
    assert start(remarks, {"30": 1}, "30", wants_newest=True) == Fallback("30")
assert start(Remarks(), {"40": 2, "30": 1}, wants_newest=True) == Fallback("40")
assert start(Remarks(), {"40": 2, "30": 1}) == Fallback(None)
assert start(Remarks(), {"30": 1}, wants_newest=True) == Fallback(None)""",
    "a named one stands until the training has its own": """
foreign = {"20": 2, "10": 1}
assert start(Remarks(foreign), foreign, "10") == Fallback("10", 0)
assert start(Remarks(foreign), {"20": 3, "10": 1}, "10") == Fallback("20", 20)""",
    "those from after the call's end are another training's": """
remarks, present = Remarks(notes={"ended_at": 1}), {"20": 2, "10": 1}
update(remarks, present, is_used_by_others=False, goes_back=False, repeats_stop=False)
assert start(remarks, present) == Fallback("10", 0)""",
    "abandoned ones never come back": """
present = {"20": 2}
assert start(Remarks(abandoned=present), present, wants_newest=True) == Fallback(None)""",
}


@pytest.mark.parametrize("case", CASES)
def test_choice(case):
    subprocess.run([PYTHON, "-B", "-c", PRELUDE + CASES[case]], env={"PYTHONPATH": python_package()}, check=True)
