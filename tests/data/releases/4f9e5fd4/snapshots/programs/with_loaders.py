"""Loaders that jump to their position by the marks in the snapshot. Each step notes which have replayed instead."""
import random
import time
from pathlib import Path

import ddlaunch
import torch
import toy
from torchdata.stateful_dataloader import StatefulDataLoader

BATCHES_IN_STEP = 4
LENGTH = BATCHES_IN_STEP * toy.STEPS
JUMPED_OVER = (8, 9)  # one sample for each worker


def load(name, index):
    if index in JUMPED_OVER:
        Path(f"{name}.loaded").touch()
        time.sleep(6)  # so that a mark is due at the next sample, even if one has just been made
    return torch.tensor([index, random.getrandbits(4) + int(torch.randint(16, ()))], dtype=torch.float64)


class Indexed(torch.utils.data.Dataset):
    def __len__(self):
        return LENGTH

    def __getitem__(self, index):
        return load("indexed", index)


class Stream(torch.utils.data.IterableDataset):
    def __init__(self, name):
        self.name, self.position = name, 0

    def __iter__(self):
        while self.position < LENGTH:
            self.position += 1
            yield load(self.name, self.position - 1)

    def state_dict(self):
        return {"position": self.position}

    def load_state_dict(self, state):
        self.position = state["position"]


net = toy.Net()
optimizer, scheduler = toy.make_optimizers(net)
loaders = {"indexed": ddlaunch.Batches(torch.utils.data.DataLoader(Indexed(), num_workers=2)),
           "stream": ddlaunch.Batches(torch.utils.data.DataLoader(Stream("stream"))),
           "bare": StatefulDataLoader(Stream("bare"), num_workers=1)}

training = ddlaunch.Training("snapshots", model=net, optimizer=optimizer, scheduler=scheduler, **loaders)
iterators = [iter(loader) for loader in loaders.values()]
for step in range(training.step, toy.STEPS):
    net(torch.cat([next(one) for one in iterators for _ in range(BATCHES_IN_STEP)]))["loss"].backward()
    optimizer.step()
    optimizer.zero_grad()
    scheduler.step()
    replayed = [name for name in loaders if training.resumed and Path(f"{name}.loaded").exists()]
    toy.note(step + 1, net, "replayed:", replayed)
    training.step_done()
training.finish()
