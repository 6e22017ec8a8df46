"""Three ranks under run_elastic with NCCL. Rank 1 dies, and the argument says what happens to rank 0.

dead: its context fails without a word. destroy: it calls destroy_process_group() while its group is being aborted.
"""
import ctypes
import os
import signal
import sys
import time

import ddlaunch
import torch
import torch.distributed as dist

WAY = sys.argv[1]
rounds = 0


def train(current):
    global rounds
    world, store, rounds = current.world, current.store(), rounds + 1
    device = torch.device("cuda", world.local_rank)
    torch.cuda.set_device(device)
    dist.init_process_group("nccl", device_id=device)
    try:
        for _ in range(3):
            summed = torch.ones(1).to(device)
            dist.all_reduce(summed)
            assert summed.cpu().item() == world.world_size or current.broken
            current.check()
        if world.restart_count > 0:
            assert [device for device in range(3) if torch._C._cuda_hasPrimaryContext(device)] == [world.local_rank]
            print(f"rank {world.rank} rounds {rounds}")
        elif world.rank == 1:
            store.wait(["ready"])
            os.kill(os.getpid(), signal.SIGKILL)
        else:
            meet_the_fault(current, store, summed)
    finally:
        if WAY == "destroy" and dist.is_initialized():
            dist.destroy_process_group()


def meet_the_fault(current, store, summed):
    if WAY == "destroy":
        dist.all_reduce(summed)
    elif current.world.rank == 0:
        ctypes.CDLL(None).simulated_gpu_inject(b"context", ctypes.c_longlong(226))
    if current.world.rank == 0:
        store.set("ready", b"")
    if WAY == "destroy":
        summed.cpu()
    while not current.broken:
        time.sleep(0.01)
    current.check()


ddlaunch.run_elastic(train)
