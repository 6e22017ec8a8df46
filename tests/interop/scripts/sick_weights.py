"""Trainings on two ranks whose weights go wrong, or only seem to. The arguments are names of cases.

Each case says its name, and then trains. Unless it is `busy_gpu`, it takes a snapshot after each step.
"""
import math
import os
import sys
import time

import ddlaunch
import torch
import torch.distributed as dist
from ddlaunch import _lines, _snapshots
from torch import nn
from torch.nn.parallel import DistributedDataParallel


def is_always_due(snapshots, _step):
    """Like the library, this waits until the last snapshot has its verdict."""
    snapshots.wait()
    return True


def train(model, step_of, named=None, assigned=None, due=lambda *_: True):
    _snapshots.Snapshots.due = due
    optimizer = torch.optim.SGD(model.parameters(), 0.01, momentum=0.9)
    training = ddlaunch.Training(case, identity=case, model=named or model, optimizer=optimizer)
    if assigned:
        training.model = assigned
    for step in range(4):
        optimizer.zero_grad()
        step_of(step, torch.full((2, 4), 1.0 + rank))
        optimizer.step()
        training.step_done()
    training.finish()


def wrapped():
    model = nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Linear(4, 4096))
    model[2].bias.data[1234] = -math.inf
    DistributedDataParallel._set_params_and_buffers_to_ignore_for_model(model, ["0.bias"])
    nn.init.constant_(model[0].bias, rank)
    return DistributedDataParallel(model)


def backward(model, batch):
    model(batch.cumsum(0)).softmax(1)[:, rank].sum().backward()


def healthy():
    model = wrapped()
    train(model, lambda _, batch: backward(model, batch))


def local_sgd():
    model = DistributedDataParallel(nn.Linear(4, 2))
    train(model, lambda _, batch: model.no_sync()(backward)(model, batch))


def bypass():
    """The program names the bare model, and calls the wrapper only without gradients."""
    model = wrapped()

    def step_of(_, batch):
        torch.no_grad()(model)(batch)
        backward(model.module, batch)

    train(model, step_of, named=model.module)


def assigned_wrapper():
    """The program gives the training a new wrapper, and then bypasses that."""
    layer = nn.Linear(4, 2)
    train(DistributedDataParallel(layer), lambda _, batch: backward(layer, batch),
          assigned=DistributedDataParallel(layer))


def dropped_wrapper():
    model = DistributedDataParallel(nn.Linear(4, 2)).module
    train(model, lambda _, batch: backward(model, batch))


def change_after_drift():
    """The first snapshot finds the drift. A weight changes outside the optimizer's step after the second one."""
    model = DistributedDataParallel(nn.Linear(4, 8192))

    def step_of(step, batch):
        if step == 2:
            model.module.weight.detach().add_(1)
        backward(model.module, batch)

    train(model, step_of, due=is_always_due)


def one_nan():
    model = nn.Embedding(4096, 16)

    def step_of(step, batch):
        model(batch.long()).sum().backward()
        model.weight.grad[1234, 5] = math.nan if step == 2 and rank == 1 else 0

    train(model, step_of)


def busy_gpu():
    """Prints how long the longest step_done() took while a slow copy kept the GPU busy. Then a weight becomes NaN."""
    layers = nn.ParameterList(torch.ones(256, 256).cuda() for _ in range(4))
    model = DistributedDataParallel(layers, init_sync=False)
    ballast, on_host = torch.empty(2 << 20, device="cuda"), torch.empty(2 << 20, pin_memory=True)
    _snapshots.Snapshots.due = lambda *_: False
    training, longest = ddlaunch.Training(case, model=model), 0.0
    on_host.copy_(ballast, non_blocking=True)
    while not torch.cuda.current_stream().query():
        time.sleep(0.05)
        began = time.monotonic()
        training.step_done()
        longest = max(longest, time.monotonic() - began)
    print(longest, flush=True)
    layers[2].data.copy_(torch.full((256, 256), math.nan))
    while not os.path.exists("enough"):
        time.sleep(0.05)
        training.step_done()


dist.init_process_group("gloo")
rank = dist.get_rank()
for case in sys.argv[1:]:
    torch.manual_seed(0)
    _lines.say(f"case {case}")
    globals()[case]()
    dist.barrier()
dist.destroy_process_group()
