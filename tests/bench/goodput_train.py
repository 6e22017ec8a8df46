"""The training script of goodput.py: plain DDP with checkpoints, which knows of no launcher and of no fault."""
import datetime
import os
import socket
import sys
import time

import torch
import torch.distributed as dist

step_seconds, steps_per_checkpoint, timeout = map(float, sys.argv[1:])
dist.init_process_group("gloo", timeout=datetime.timedelta(seconds=timeout))
host, rank = socket.gethostname(), dist.get_rank()
network = torch.nn.Sequential(torch.nn.Linear(64, 128), torch.nn.ReLU(), torch.nn.Linear(128, 64))
model = torch.nn.parallel.DistributedDataParallel(network)
optimizer = torch.optim.SGD(model.parameters(), 0.01, momentum=0.9)
step = 0
if os.path.exists("checkpoint"):
    weights, momenta, step = torch.load("checkpoint")
    model.load_state_dict(weights)
    optimizer.load_state_dict(momenta)

while True:
    began = time.monotonic()
    with open(f"{host}.data", "rb") as data:
        batch = torch.frombuffer(bytearray(data.read()), dtype=torch.uint8).view(-1, 64) / 255
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(model(batch), batch).backward()
    optimizer.step()
    time.sleep(max(0, began + step_seconds - time.monotonic()))  # as if waiting for a GPU
    step += 1
    with open("steps", "a", encoding="ascii") as log:
        log.write(f"{time.monotonic():.3f} {step} {rank} {host} {os.getpid()}\n")
    if rank == 0 and step % steps_per_checkpoint == 0:
        torch.save((model.state_dict(), optimizer.state_dict(), step), "checkpoint.new")
        os.replace("checkpoint.new", "checkpoint")
