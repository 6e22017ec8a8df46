"""Prints random numbers from before any seed, and then what a seeded step of DistributedDataParallel leads to."""
import json
import random
import sys

import numpy.random
import torch
import torch.distributed as dist


def draw():
    return [random.random(), numpy.random.rand(), torch.rand(1, dtype=torch.double).item()]


unseeded = draw()
dist.init_process_group("gloo")
for seed in (random.seed, numpy.random.seed, torch.manual_seed):
    seed(dist.get_rank())
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(300, 2))
optimizer = torch.optim.Adam(model.parameters())
matrix = numpy.random.rand(300, 300)  # large enough for the thread pools
model(torch.tensor(matrix @ matrix).float()).square().mean().backward()
optimizer.step()
sys.stdout.write(json.dumps({"rank": dist.get_rank(), "unseeded": unseeded, "seeded": draw(),
                             "threads": torch.get_num_threads(), "weight": model.module.weight.sum().item()}) + "\n")
dist.barrier()
del model
dist.destroy_process_group()
