"""`ddlaunch status` shows what a fault would lose."""
import json
import time

import pytest

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

SCRIPT = """
def pause(name):
    print("at", name, flush=True)
    while not Path(name).exists():
        time.sleep(0.01)
probe = Probe()
if not probe.resume():
    probe.snapshots.due(1)
    probe.snapshots.due(5)
    pause("none")
    assert probe.take_all(5)
    probe.snapshots.due(8)
    pause("taken")
    os._exit(3)
probe.snapshots.due(6)
pause("resumed")
probe.snapshots.finish()
pause("finished")
"""


def test_from_the_first_step_to_the_finish(probes, run, ddlaunch, tmp_path):
    job_id = f"at-risk-{time.time_ns()}"
    began = time.monotonic()
    launcher = probes.launch(SCRIPT, "--max-restarts=1", f"--rdzv-id={job_id}", ranks=1)
    for pause, steps in [("none", 5), ("taken", 3), ("resumed", 1), ("finished", None)]:
        launcher.wait_for_text(f"at {pause}", 60, "out")
        at_risk = json.loads(run([ddlaunch, "status", "--json", job_id]).expect(0).out)["at_risk"]
        text = run([ddlaunch, "status", job_id]).expect(0).out
        if steps:
            assert at_risk["steps"] == steps and 0 < at_risk["time_s"] <= time.monotonic() - began
            assert f"would lose {steps} step" in text and ("no snapshot yet" in text) == (pause == "none")
        else:
            assert at_risk is None and "at risk" not in text
        began = time.monotonic()
        (tmp_path / pause).touch()
    launcher.expect(0, 60)
