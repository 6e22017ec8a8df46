"""spare_gpu_memory.py BYTES: a training that needs all of the GPU's memory right after each of its snapshots.

The first round prints, for each snapshot, whether a copy of the state took GPU memory. The second prints what it has
resumed. The script only copies, so it also runs on a simulated GPU.
"""
import json
import os
import sys

import ddlaunch
import torch
from ddlaunch import _snapshots

LAST_STEP = 3
size = int(sys.argv[1])
opened = []


def always_due(snapshots, step, due=_snapshots.Snapshots.due):
    opened[:] = [snapshots]
    return due(snapshots, step) or True


def values_at(step):
    return torch.arange(size // 8) + step


def free_bytes():
    return torch.cuda.mem_get_info()[0]


_snapshots.Snapshots.due = always_due
weights = values_at(0).cuda()
training = ddlaunch.Training("snapshots", weights=weights)
if os.environ["TORCHELASTIC_RESTART_COUNT"] != "0":
    print(json.dumps({"step": training.step, "is_right": torch.equal(weights.cpu(), values_at(training.step))}))
    sys.stdout.flush()
    os._exit(0)
for step in range(1, LAST_STEP + 1):
    weights.copy_(values_at(step))
    before = free_bytes()
    training.step_done()
    has_copy = before - free_bytes() >= size
    weights[-1024:].copy_(torch.zeros(1024, dtype=torch.int64))
    torch.empty(before - size // 2, dtype=torch.uint8, device="cuda")
    torch.cuda.empty_cache()
    print(json.dumps({"has_copy": has_copy, "counts": opened[0].wait()}), flush=True)
os._exit(3)
