"""Training with megatron-core's DistributedDataParallel, optimizers and random streams, in a program's own loop."""
from pathlib import Path

import pytest
from harness.launches import LIMIT_S, Launches

SCRIPT = Path(__file__).parent / "scripts" / "megatron_objects.py"
VARIABLES = {"CUDA_HOME": "", "CUDA_PATH": "", "DDL_PRELOAD": "cpu_as_gpu,megatron.core"}

pytestmark = pytest.mark.tier("release")


@pytest.mark.parametrize(("venv", "kind"), [("megatron", "plain"), ("megatron", "distributed"),
                                            ("megatron", "overlapped"), ("megatron_older", "distributed")])
def test_the_same_bits_after_a_kill(request, cluster, ddlaunch, tmp_path, venv, kind):
    python = request.getfixturevalue(f"{venv}_python")
    training = Launches(cluster(1)[0], ddlaunch, python, tmp_path, [SCRIPT, kind], VARIABLES)
    training.start("--snapshots").expect(0, LIMIT_S)
    expected = training.digests()

    before = training.start_and_kill(restarts=1)
    said = training.job.expect(0, LIMIT_S).err
    step = training.notes()[0]["step"] - 1
    assert step > 0 and f"the resume from step {step} was exact" in said, said
    assert {**before, **training.digests()} == expected, said
