"""Real PyTorch over Gloo, paced by sleeping: paced_training.py ddp|fsdp|pipeline|barrier|work [sections|gloo].

The file "fault" holds "TRIAL RANK FACTOR": that rank's steps take FACTOR times as long, or it sticks until the FIFO
"release" is opened if FACTOR is inf. Or STUCK_RANKS names the rank that sticks in each round."""
import contextlib
import datetime
import math
import os
import random
import sys
import threading
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch.distributed.fsdp import fully_shard
from torch.distributed.pipelining import PipelineStage, ScheduleGPipe

RANK, WORLD = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
STEP_SECONDS = 0.2


def work(share):
    time.sleep(STEP_SECONDS * share * random.uniform(0.9, 1.1))


def load_batch(step):
    if stuck := os.environ.get("STUCK_RANKS"):
        if step == 3 and int(stuck.split()[int(os.environ["TORCHELASTIC_RESTART_COUNT"])]) == RANK:
            threading.Event().wait()
        return torch.ones(2, 8)
    trial, rank, factor = map(float, Path("fault").read_text().split())
    if rank == RANK:
        print(f"trial {trial:g}.", flush=True)
        if factor == math.inf:
            Path("release").read_text()
    work(factor - 0.7 if rank == RANK and factor < math.inf else 0.3)
    return torch.ones(2, 8)


class Model(torch.nn.Linear):
    def forward(self, batch):
        work(0 if "STUCK_RANKS" in os.environ else 0.7)
        return super().forward(batch)


def make_step(kind):
    model = Model(8, 8)
    if kind == "barrier":
        return lambda _batch: dist.barrier()
    if kind == "work":
        return lambda batch: dist.all_reduce(batch, async_op=True).wait()
    if kind == "pipeline":
        schedule = ScheduleGPipe(PipelineStage(model, RANK, WORLD, torch.device("cpu")), 2, torch.nn.MSELoss())
        return lambda batch: schedule.step(batch) if RANK == 0 else schedule.step(target=batch)
    wrapped = fully_shard(model) if kind == "fsdp" else torch.nn.parallel.DistributedDataParallel(model)
    return lambda batch: wrapped(batch).sum().backward()


def limit_of(step):
    """Only the waiting ranks' timers can run out: the loader has none."""
    if sys.argv[2:] != ["sections"] or step < 3:
        return contextlib.nullcontext()
    import ddlaunch
    return ddlaunch.section("train", float(os.environ["LIMIT"]))


def main():
    dist.init_process_group("gloo")
    train = make_step(sys.argv[1])
    for step in range(100_000):
        if step == 3:
            print(f"training in {os.getpid()}.", flush=True)
            if sys.argv[2:] == ["gloo"]:
                dist.group.WORLD.set_timeout(datetime.timedelta(seconds=float(os.environ["LIMIT"])))
        batch = load_batch(step)
        with limit_of(step):
            train(batch)


main()
