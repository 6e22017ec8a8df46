"""A plain PyTorch job, in which rank 3 stops loading its data in the first round. It then makes the file `ready`."""
import os
import time
from pathlib import Path

import torch
import torch.distributed as dist


def load_batch(step):
    if (step, dist.get_rank(), os.environ["TORCHELASTIC_RESTART_COUNT"]) == (5, 3, "0"):
        Path("ready").touch()
        time.sleep(600)
    return torch.ones(8)


dist.init_process_group("gloo")
for step in range(10):
    dist.all_reduce(load_batch(step))
dist.barrier()
dist.destroy_process_group()
