"""Runs example.py, and holds it after its second step until the test has asked for a restart.

The steps after that are slow, so that the request arrives before the example ends. paced.cpp does the same."""
import functools
import itertools
import runpy
import time
from pathlib import Path

import ddlaunch

IS_FIRST_ROUND = not Path("asked").exists()


def pace(owner, name, held_call=2):
    original, calls = getattr(owner, name), itertools.count(1)

    @functools.wraps(original)
    def paced(*args, **kwargs):
        result = original(*args, **kwargs)
        if next(calls) == held_call:
            Path("held").touch()
            while not Path("asked").exists():
                time.sleep(0.01)
        time.sleep(0.1)
        return result

    if IS_FIRST_ROUND:
        setattr(owner, name, paced)


if "transformers" in Path("example.py").read_text():
    import transformers
    pace(transformers.DefaultFlowCallback, "on_step_end")
pace(ddlaunch.Training, "step_done")
pace(ddlaunch.Snapshots, "due")
pace(ddlaunch.Checkpoints, "save", held_call=1)
runpy.run_path("example.py", run_name="__main__")
