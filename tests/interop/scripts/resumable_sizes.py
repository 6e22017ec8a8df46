"""Two epochs under resumable(), with a snapshot in each step. Its argument says how the state is divided.

Rank 0 prints each step with the samples of all ranks, and fails after the step in FAIL_AFTER.
"""
import json
import os
import sys

import ddlaunch
import step_log
import torch
import torch.distributed as dist
from torch.utils.data import DataLoader, DistributedSampler

dist.init_process_group("gloo")
torch.manual_seed(0)
model = torch.nn.Sequential(torch.nn.Linear(1, 2), torch.nn.Linear(2, 1))
if dist.get_world_size() > 1:
    model = torch.nn.parallel.DistributedDataParallel(model)
if sys.argv[1] == "sharded":
    from torch.distributed.optim import ZeroRedundancyOptimizer
    optimizer = ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam)
else:
    optimizer = torch.optim.Adam(model.parameters(), 0.001 * dist.get_world_size())
scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)
samples = DataLoader(range(12), sampler=DistributedSampler(range(12)))
step = 0
for epoch, loader in ddlaunch.resumable(range(2), model, optimizer, scheduler, loader=samples):
    loader.sampler.set_epoch(epoch)
    for batch in loader:
        weights = step_log.digest(model.parameters())
        model(batch.float()).square().sum().backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        step += 1
        seen = [None] * dist.get_world_size()
        dist.all_gather_object(seen, batch.item())
        if dist.get_rank() == 0:
            print(json.dumps({"step": step, "epoch": epoch, "samples": seen, "weights": weights}))
            if step == int(os.environ["FAIL_AFTER"]):
                sys.exit(7)
dist.destroy_process_group()
