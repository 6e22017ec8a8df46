"""Sweeps by environment variables under Training and the trainers."""
import re
import signal
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.repeats import in_release
from harness.waiting import wait_until

pytestmark = pytest.mark.warm_start("trainers")

SCRIPT = Path(__file__).resolve().parent / "scripts" / "swept_training.py"


@pytest.mark.parametrize("kind", ["loop", in_release("trainer"), in_release("lightning")])
def test_a_seed_makes_another_training_and_a_change_that_does_not_show_is_refused(run, ddlaunch, trainer_python, kind):
    def launch(*flags, **variables):
        env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": trainer_python, "HF_HUB_OFFLINE": "1", **variables}
        return run([ddlaunch, "--standalone", *flags, SCRIPT, kind], env=env)

    def first_step(job, steps=5):
        wait_until(lambda: job.out.count("step ") >= steps, "the steps", 120)
        job.signal(signal.SIGTERM)
        job.wait(60)
        return int(re.search(r"step (\d+)", job.out)[1])

    first_step(launch(), steps=60)
    assert first_step(launch(SEED="1")) == 0
    assert "LOG" in launch(LOG="other").expect(67, 120).err
    assert first_step(launch()) > 0
    job = launch("--resume=latest", LOG="other")
    assert first_step(job) > 0 and "LOG" in job.err, job.err


def test_compiled_code_may_read_a_variable(run, trainer_python):
    program = ("import os, ddlaunch, torch; add = lambda x: x + int(os.getenv('A', '1')) + len(dict(os.environ));"
               "torch.compile(add, backend='eager', fullgraph=True)(torch.ones(1))")
    run([trainer_python, "-c", program], env={"PYTHONPATH": python_package()}).expect(0, 120)
