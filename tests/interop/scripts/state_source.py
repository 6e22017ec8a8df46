"""An in-process restart that takes the state from the oldest process, as docs/reference/other-state.md describes."""
import os

import ddlaunch
import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

on_gpu = torch.cuda.is_available()
if on_gpu:
    torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
device = "cuda" if on_gpu else "cpu"
network = torch.nn.Linear(8, 1).to(device)    # these survive restarts
optimizer = torch.optim.SGD(network.parameters(), lr=0.1)
step = 0


def train(current):
    global step
    dist.init_process_group("cpu:gloo,cuda:nccl" if on_gpu else "gloo")
    if current.world.state_source >= 0:
        state = [network.state_dict(), optimizer.state_dict(), step]
        dist.broadcast_object_list(state, src=current.world.state_source)
        current.check()
        network.load_state_dict(state[0])
        optimizer.load_state_dict(state[1])
        step = state[2]
    model = DistributedDataParallel(network)
    while step < 100:
        optimizer.zero_grad()      # also clears what an interrupted step left
        model(torch.randn(16, 8).to(device)).square().mean().backward()
        if on_gpu:
            torch.cuda.synchronize()
        current.check()            # raises if the gradients may be garbage
        optimizer.step()
        step += 1
    dist.barrier()
    dist.destroy_process_group()


ddlaunch.run_elastic(train)
