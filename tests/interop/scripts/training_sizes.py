"""An FSDP2 training with uneven and empty shards. It ends with the first epoch that four ranks have done alone.

Rank 0 notes the whole state at each start and after each step, and the samples of all ranks.
"""
import json
import os
import time

import ddlaunch
import step_log
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.fsdp import fully_shard
from torch.distributed.tensor import DTensor
from torch.utils.data import DataLoader, DistributedSampler

SAMPLES, GLOBAL_BATCH = range(120), 12


def note(event, **values):
    tensors = [*model.parameters()]
    tensors += [value for one in model.parameters() for _, value in sorted(optimizer.state.get(one, {}).items())]
    whole = [one.detach().full_tensor() if isinstance(one, DTensor) else one for one in tensors]
    state = step_log.digest([*whole, scheduler.get_last_lr(), training.seen])
    if dist.get_rank() == 0:
        with open("notes", "a") as file:
            print(json.dumps({"event": event, "ranks": ranks, "state": state, **values}), file=file)


def gathered(value):
    values = [None] * ranks
    dist.all_gather_object(values, value)
    return values


dist.init_process_group("gloo")
ranks = dist.get_world_size()
torch.manual_seed(100 * int(os.environ["DDLAUNCH_GENERATION"]) + dist.get_rank())
model = nn.Sequential(nn.Linear(1, 301), nn.Dropout(0.1), nn.Linear(301, 302), nn.Tanh(), nn.Linear(302, 2))
for module in (model[2], model):
    fully_shard(module)
optimizer = torch.optim.AdamW(model.parameters(), 0.001)
scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.99)
batches = ddlaunch.Batches(DataLoader(SAMPLES, GLOBAL_BATCH // ranks, sampler=DistributedSampler(SAMPLES)))
training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, scheduler=scheduler, data=batches, seen=0)
note("start", step=training.step, random=gathered(torch.rand(()).item()))
for epoch in range(batches.epoch, batches.epoch + 2 if ranks == 4 else 1000):
    batches.sampler.set_epoch(epoch)
    for batch in batches:
        model(batch[:, None] / 100).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        training.seen += GLOBAL_BATCH
        note("step", step=training.step + 1, epoch=epoch, samples=sum(gathered(batch.tolist()), []))
        time.sleep(0.2 * (ranks < 4))
        training.step_done()
training.finish()
dist.destroy_process_group()
