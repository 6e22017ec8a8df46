"""The loop in the docstring of Sampler. One rank's share of each epoch's last batch is empty."""
import json
import os

import ddlaunch
import torch
from torch.utils.data import DataLoader, TensorDataset, default_collate

torch.manual_seed(0)
dataset = TensorDataset(torch.randn(65, 8), torch.randn(65, 1))
model = torch.nn.Linear(8, 1)


def collate(items):    # an empty share becomes tensors with no rows
    return [column[:len(items)] for column in default_collate(items or [dataset[0]])]


if __name__ == "__main__":
    world = ddlaunch.World.from_environment()
    torch.distributed.init_process_group("gloo")
    parallel = torch.nn.parallel.DistributedDataParallel(model)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
    sampler = ddlaunch.Sampler(len(dataset), batch_size=16)
    loader = DataLoader(dataset, batch_sampler=sampler.batches(world), collate_fn=collate, num_workers=1)
    shares = []
    while sampler.epoch < 2:
        for inputs, targets in loader:
            loss = (parallel(inputs) - targets).square().sum() / sampler.batch_size
            optimizer.zero_grad()
            (loss * world.world_size).backward()    # DDP divides by the world size
            optimizer.step()
            sampler.advance()
            shares.append(len(inputs))
    result = {"shares": shares, "weights": model.weight.flatten().tolist()}
    os.write(1, f"{json.dumps(result)}\n".encode())
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()
