"""A training whose every result is exact, and so the same on any CPU: small integers, scaled by powers of two.

The weights depend on the momentum, the schedule, the order of the data and three random generators.
With STOP_IN_STEP, it is slow enough for a snapshot before that step, and fails in that step.
"""
import os
import random
import time

import numpy
import torch

EPOCHS, STEPS, BATCH_SIZE = 3, 12, 2
RANK = int(os.environ["RANK"])
SAMPLES = [{"inputs": torch.tensor([index, index * index], dtype=torch.float64)} for index in range(8)]


class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(2, dtype=torch.float64))
        self.register_buffer("seen", torch.zeros(2, dtype=torch.float64))
        for seed in (random.seed, numpy.random.seed, torch.manual_seed):
            seed(1)

    def forward(self, inputs):
        self.seen += inputs.sum(0)
        noise = random.getrandbits(4) + int(numpy.random.randint(16)) + int(torch.randint(16, ()))
        return {"loss": (self.weight * (inputs + noise)).sum()}


def make_loader():
    return torch.utils.data.DataLoader(SAMPLES, BATCH_SIZE, shuffle=True)


def make_optimizers(model):
    optimizer = torch.optim.SGD(model.parameters(), lr=0.5, momentum=0.5)
    return optimizer, torch.optim.lr_scheduler.StepLR(optimizer, 4, 0.5)


def note(step, net, *more):
    weight = net.weight.full_tensor() if hasattr(net.weight, "full_tensor") else net.weight
    stop = int(os.environ.get("STOP_IN_STEP", 0))
    if step in (stop - 1, stop):
        time.sleep(3)
    if step == stop:
        os._exit(3)
    with open("steps.txt", "a") as file:
        print(step, f"rank {RANK}:", *weight.tolist(), *net.seen.tolist(), *more, file=file)
