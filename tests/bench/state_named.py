"""The worker of state.py for as many tensors as a Llama of 8B has with AdamW: `BYTES_PER_RANK TURNS DDP|FSDP2`.

Rank 0 prints each turn's stall and a warm memcpy's time, all as one line of JSON. It uses only
Training, so PYTHONPATH may name an older package for a comparison.
"""
import ctypes
import json
import os
import sys
import time

import ddlaunch
import torch
from state_worker import COLD_TURNS, settle, timed
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

PARAMETERS = 291  # each has two moments and a count of steps
COMPUTING_SECONDS = 0.25
SIZE, TURNS, RANKS = int(sys.argv[1]), int(sys.argv[2]), int(os.environ["WORLD_SIZE"])
asked = []


def always_due(snapshots, step, due=ddlaunch.Snapshots.due):
    asked[:] = [snapshots]
    return due(snapshots, step) or True


def layers_of(size):
    rows = size // 3 // PARAMETERS // 1024
    return torch.nn.Sequential(*(torch.nn.Linear(256, rows, bias=False) for _ in range(PARAMETERS)))


def measure(model):
    """Without gradients, an optimiser's step is little more than its wait for the copy."""
    optimizer = torch.optim.AdamW(model.parameters())
    for parameter in model.parameters():
        parameter.grad = torch.ones_like(parameter)
    optimizer.step()
    optimizer.zero_grad()
    source, target = b"x" * SIZE, ctypes.create_string_buffer(SIZE)
    training = ddlaunch.Training("ddlaunch-snapshots", step=0, model=model, optimizer=optimizer)
    optimizer.step()  # A snapshot follows only a step that the Training has seen.
    samples, began = [], time.perf_counter()
    for _ in range(COLD_TURNS + TURNS):
        training.step_done()
        computing = timed(time.sleep, COMPUTING_SECONDS)
        optimizer.step()
        stall = time.perf_counter() - began - computing
        settle(asked[0])
        samples.append((ddlaunch.all_reduce(stall, "max"), timed(ctypes.memmove, target, source, SIZE)))
        began = time.perf_counter()
    training.finish()
    return samples[COLD_TURNS:]


if __name__ == "__main__":
    ddlaunch.Snapshots.due = always_due
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.distributed.init_process_group("gloo")
    if sys.argv[3] == "DDP":
        turns = measure(torch.nn.parallel.DistributedDataParallel(layers_of(SIZE)))
    else:
        turns = measure(fully_shard(layers_of(RANKS * SIZE), mesh=init_device_mesh("cpu", (RANKS,))))
    if torch.distributed.get_rank() == 0:
        print(json.dumps(turns))
    torch.distributed.destroy_process_group()
