"""Two ranks add up NCCL all-reduces under run_elastic. In the fourth step rank 1 dies, or never comes.

The argument says how the program checks. In the second round rank 0 prints what it would resume from.
"""
import datetime
import os
import signal
import sys
import time

import ddlaunch
import torch
import torch.distributed as dist

WAY = sys.argv[1]
FATAL_STEP = 3
total = torch.nn.Parameter(torch.zeros(1))
optimizer = torch.optim.SGD([total], lr=1, maximize=True)


def finish_step(current, summed):
    result = summed.cpu()
    if WAY == "check_without_waiting":
        return
    if WAY in ("each_step", "busy", "timeout", "buffers"):
        current.check()
    total.grad = result
    if WAY == "never":
        total.data += result
    else:
        optimizer.step()


def train(current):
    world, store = current.world, current.store()
    checkpoints = ddlaunch.Checkpoints(current, "saved")
    newest = checkpoints.load()
    if world.restart_count > 0:
        if world.rank == 0:
            stored = newest and bytes(newest.data).decode()
            print(f"source {world.state_source}, state {total.item():g}, stored {stored}")
        return
    device = torch.device("cuda", world.local_rank)
    torch.cuda.set_device(device)
    dist.init_process_group("nccl", device_id=device)
    wrapper = wrap_a_model_with_buffers(device) if WAY == "buffers" else None  # noqa: F841 (it only has to live)
    for step in range(6):
        if WAY == "before_the_collective":
            current.check()
        if step == FATAL_STEP:
            meet_the_fault(current, store)
        summed = torch.ones(1).to(device)
        dist.all_reduce(summed)
        if WAY == "check_without_waiting":  # the update is queued behind the collective
            current.check()
            optimizer.step()
        if step == FATAL_STEP:
            store.set("launched", b"")
        finish_step(current, summed)
        if WAY in ("never", "each_step", "timeout"):
            checkpoints.save(step, f"{total.item():g}".encode())


def wrap_a_model_with_buffers(device):
    """Its broadcasts come from the rank that will die."""
    group = dist.new_group([1, 0], sort_ranks=False)
    return torch.nn.parallel.DistributedDataParallel(torch.nn.BatchNorm1d(2).to(device), process_group=group,
                                                     init_sync=False)


def meet_the_fault(current, store):
    if WAY == "timeout":
        dist.distributed_c10d._set_pg_timeout(datetime.timedelta(seconds=1))
    if current.world.rank == 1:
        store.wait(["never" if WAY == "timeout" else "launched"])
        os.kill(os.getpid(), signal.SIGKILL)
    if WAY == "busy":  # it leaves by the error of its next collective
        store.set("launched", b"")
        while dist.is_initialized():
            time.sleep(0.01)


ddlaunch.run_elastic(train)
