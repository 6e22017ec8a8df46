"""Keeps the global batch constant. The first launch ends after 30 steps, and the next has another size."""
import sys
import time

import ddlaunch
import torch.distributed as dist
from torch.utils.data import DataLoader, DistributedSampler

GLOBAL_BATCH = 6
dist.init_process_group("gloo")
dataset = range(240)
sampler = DistributedSampler(dataset, shuffle=False)
data = ddlaunch.Batches(DataLoader(dataset, GLOBAL_BATCH // dist.get_world_size(), sampler=sampler))
training = ddlaunch.Training("run", data=data)
for batch in data:  # noqa: B007 (the last one is printed)
    if training.step == 30 and not training.resumed:
        sys.exit()     # stands for the end of the job's time
    time.sleep(0.1)    # stands for the training
    dist.barrier()
    training.step_done()
training.finish()
print(f"{training.step} steps, and the last had {batch.tolist()}")
dist.destroy_process_group()
