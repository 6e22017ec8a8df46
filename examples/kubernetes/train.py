"""A small DistributedDataParallel program that saves checkpoints and resumes from them, with any number of ranks.

It uses NCCL if there is a GPU, and Gloo otherwise. It fits a network to a made-up function, so it needs no data.
"""
import argparse
import os
import sys
import time
from datetime import datetime
from pathlib import Path

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--checkpoint", type=Path, help="a file that all nodes see; rank 0 writes it")
    parser.add_argument("--save-every", type=int, default=5, help="steps between two checkpoints")
    parser.add_argument("--steps", type=int, default=600)
    parser.add_argument("--pause", type=float, default=0.2, help="seconds after each step, in place of real work")
    return parser.parse_args()


def log(text):
    now = datetime.now().astimezone().isoformat(timespec="milliseconds")
    generation = os.environ.get("DDLAUNCH_GENERATION", "0")
    store = f"{os.environ['MASTER_ADDR']}:{os.environ['MASTER_PORT']}"
    sys.stdout.write(f"{now} round {generation} at {store} rank {dist.get_rank()}/{dist.get_world_size()}: {text}\n")
    sys.stdout.flush()


def choose_device():
    if not torch.cuda.is_available():
        return torch.device("cpu")
    device = torch.device("cuda", int(os.environ["LOCAL_RANK"]))
    torch.cuda.set_device(device)
    return device


def load(path, network, optimizer):
    """Returns the number of steps that are done."""
    if not path or not path.exists():
        return 0
    state = torch.load(path, map_location="cpu")
    network.load_state_dict(state["network"])
    optimizer.load_state_dict(state["optimizer"])
    return state["step"]


def save(path, network, optimizer, step):
    """A pod can be killed at any moment, so the file gets its name only when it is complete."""
    partial = path.with_suffix(".partial")
    with partial.open("wb") as file:
        torch.save({"network": network.state_dict(), "optimizer": optimizer.state_dict(), "step": step}, file)
        file.flush()
        os.fsync(file.fileno())
    partial.replace(path)


def batch(step, device):
    """This rank's part of a batch that depends only on the step."""
    inputs = torch.randn(240, 8, generator=torch.Generator().manual_seed(step))
    inputs = inputs[dist.get_rank()::dist.get_world_size()].to(device)
    return inputs, inputs.sin().sum(dim=1, keepdim=True)


def main():
    arguments = parse_arguments()
    torch.manual_seed(0)
    device = choose_device()
    network = nn.Sequential(nn.Linear(8, 64), nn.Tanh(), nn.Linear(64, 1)).to(device)
    optimizer = torch.optim.SGD(network.parameters(), lr=0.01, momentum=0.9)
    dist.init_process_group("nccl" if device.type == "cuda" else "gloo")
    done = load(arguments.checkpoint, network, optimizer)
    model = DistributedDataParallel(network)
    log(f"starts after step {done}")

    for step in range(done + 1, arguments.steps + 1):
        inputs, targets = batch(step, device)
        loss = nn.functional.mse_loss(model(inputs), targets)
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        if step % arguments.save_every == 0 or step == arguments.steps:
            if arguments.checkpoint and dist.get_rank() == 0:
                save(arguments.checkpoint, network, optimizer, step)
            log(f"step {step} loss {loss.item():.4f}")
        time.sleep(arguments.pause)

    dist.barrier()
    log("done")
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
