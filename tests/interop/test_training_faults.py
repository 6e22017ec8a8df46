"""The long runs of ddlaunch.Training. They have a file of their own so that another stage can run them."""
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parent / "scripts" / "training_train.py"

pytestmark = pytest.mark.tier("release")


@pytest.mark.parametrize("kind", ["ddp", "fsdp", "zero2"])
def test_the_same_bits_after_twenty_faults(resumed, deepspeed_python, kind):
    """Three ranks have uneven shards, and sums whose order matters. Listing the modules saves minutes of imports."""
    modules = {"ddp": "torch._dynamo", "fsdp": "torch._dynamo,torch.distributed.fsdp", "zero2": "deepspeed"}[kind]
    resumed(deepspeed_python, [SCRIPT, kind], nodes=3,
            env={"DDL_PRELOAD": modules, "DS_ACCELERATOR": "cpu"}).survives_faults(20, steps_put_off=1)
