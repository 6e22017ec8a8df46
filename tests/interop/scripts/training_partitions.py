"""Two epochs with ZeroRedundancyOptimizer, whose partitions load only at their world size.

Rank 0 prints each step, and fails after the step in FAIL_AFTER.
"""
import json
import os
import sys

import ddlaunch
import step_log
import torch
import torch.distributed as dist
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.utils.data import DataLoader, DistributedSampler

dist.init_process_group("gloo")
torch.manual_seed(0)
model = torch.nn.Sequential(torch.nn.Linear(1, 2), torch.nn.Linear(2, 1))
if dist.get_world_size() > 1:
    model = torch.nn.parallel.DistributedDataParallel(model)
optimizer = ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam)
scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)
batches = ddlaunch.Batches(DataLoader(range(12), sampler=DistributedSampler(range(12))))
training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, scheduler=scheduler, data=batches)
for epoch in range(batches.epoch, 2):
    batches.sampler.set_epoch(epoch)
    for batch in batches:
        model(batch.float()).square().sum().backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        if dist.get_rank() == 0:
            print(json.dumps({"step": training.step + 1, "weights": step_log.digest(model.parameters())}))
            if training.step + 1 == int(os.environ["FAIL_AFTER"]):
                sys.exit(7)
        training.step_done()
training.finish()
dist.destroy_process_group()
