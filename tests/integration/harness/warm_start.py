"""Gives the tests that are marked `warm_start` interpreters that have imported their frameworks already."""
from pathlib import Path

from .simulated_gpu import build_folder

START = Path(__file__).resolve().parents[2] / "support/warm_start/start.py"
# ddlaunch's own preloader would find nothing left to import. Most tests set the other two variables anyway, and each
# further value would need another image.
SHARED_SETTINGS = {"DDL_PRELOAD": "off", "OMP_NUM_THREADS": "1", "HF_HUB_OFFLINE": "1"}


def variables(modules):
    """For a single launch of a test that is not warm otherwise. `modules` is "torch" or "trainers"."""
    folder = build_folder() / "tests/support/warm_start"
    (folder / "images").mkdir(exist_ok=True)
    return {**SHARED_SETTINGS, "TEST_WARM_START": str(START), "TEST_WARM_MODULES": modules,
            "TEST_WARM_LIBRARY": str(folder / "warm_start.so"), "TEST_WARM_IMAGES": str(folder / "images")}


def variables_for(test):
    if test.get_closest_marker("fresh_start"):
        return {"DDL_PRELOAD": "off"}
    mark = test.get_closest_marker("warm_start")
    return variables(mark.args[0]) if mark else {}
