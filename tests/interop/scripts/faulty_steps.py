"""Trains on NCCL until step 3, where the fault in argv[1] strikes. It strikes in the first argv[2] rounds, and never
when the spare h2 has taken over. Ranks 2 and 3 are on h1."""
import ctypes
import datetime
import http.client
import os
import signal
import sys
import threading
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch.distributed.elastic.multiprocessing.errors import record

FAULT, ROUNDS = sys.argv[1], int(sys.argv[2])
RANK, ROUND = int(os.environ["RANK"]), int(os.environ["TORCHELASTIC_RESTART_COUNT"])
DEVICE = torch.device("cuda", int(os.environ["LOCAL_RANK"]))
ECC, PEER_MEMORY, ILLEGAL_ADDRESS, LAUNCH_FAILURE = 214, 226, 700, 719


def until(name):
    while not os.path.exists(name):
        time.sleep(0.02)


def inject(**faults):
    for name, value in faults.items():
        ctypes.CDLL(None).simulated_gpu_inject(name.encode(), ctypes.c_longlong(value))


def reduce():
    numbers = torch.ones(1).to(DEVICE)
    dist.all_reduce(numbers)
    torch.cuda.synchronize()
    return numbers.cpu().item()


def load_batch():
    time.sleep(600)


class Offloaded(torch.autograd.Function):
    @staticmethod
    def forward(context, x):
        return x.view_as(x)

    @staticmethod
    def backward(context, gradient):
        if RANK == 3:
            load_batch()
        reduce()
        return gradient


def rank_3_fails():
    if FAULT == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    elif FAULT == "slow_kill":
        os.open("devices/gpu", os.O_RDONLY)
        Path("killed").touch()
        os.kill(os.getpid(), signal.SIGKILL)
    elif FAULT == "segfault":
        ctypes.string_at(0)
    elif FAULT == "exception":
        raise ValueError("shard 17 is damaged")
    elif FAULT == "upload":
        http.client.HTTPConnection("127.0.0.1", 8000).request("PUT", "/model")
    elif FAULT in ("loader", "recorded_loader"):
        load_batch()
    elif FAULT == "suspend":
        os.kill(os.getpid(), signal.SIGSTOP)
    elif FAULT == "illegal_address":
        inject(xid=31, context=ILLEGAL_ADDRESS)
    elif FAULT == "peer_memory":
        inject(context=PEER_MEMORY)
    elif FAULT == "ecc":
        until("peer_failed")
        inject(ecc=1, xid=48, recovery=1, context=ECC)
    elif FAULT == "lost":
        inject(xid=79, lost=1)
    elif FAULT == "reset":
        inject(recovery=1, context=LAUNCH_FAILURE)
    elif FAULT == "driver":
        inject(hung=1)
        raise RuntimeError("CUDA error: unknown error")


def strike():
    if FAULT == "backward":
        Offloaded.apply(torch.ones(1).to(DEVICE).requires_grad_()).backward(torch.ones(1).to(DEVICE))
    elif FAULT == "deadlock":  # each waits in a group that its partner never enters
        dist.all_reduce(torch.ones(1).to(DEVICE), group=GROUPS[RANK // 2])
        torch.cuda.synchronize()
    elif RANK == 3:
        rank_3_fails()
    elif RANK == 0 and FAULT == "slow_kill":
        until("killed")
        time.sleep(0.7)
        raise RuntimeError("CUDA error: unspecified launch failure")
    elif RANK == 2 and FAULT == "ecc":
        inject(context=PEER_MEMORY)
        Path("peer_failed").touch()


def log():
    """Only the fault silences the job, however slowly NCCL starts."""
    while not SILENT.wait(0.5):
        print("alive", flush=True)


def main():
    threading.Thread(target=log).start()
    torch.cuda.set_device(DEVICE)
    dist.init_process_group("nccl", device_id=DEVICE)
    if FAULT == "port":  # NCCL keeps a real adapter open, but cannot use the simulated one
        os.open("uverbs0", os.O_CREAT)
    GROUPS.extend(dist.new_group() for _ in range(2 if FAULT == "deadlock" else 0))
    for group in GROUPS:
        dist.all_reduce(torch.ones(1).to(DEVICE), group=group)
    assert [reduce() for _ in range(3)] == [4, 4, 4]
    Path(f"up.{ROUND}.{RANK}").write_text(os.uname().nodename)
    until(f"go.{ROUND}")
    reduce()
    if ROUND < ROUNDS:
        for group in [None, *GROUPS] if "COLLECTIVE_TIMEOUT" in os.environ else []:
            limit = datetime.timedelta(seconds=float(os.environ["COLLECTIVE_TIMEOUT"]))
            dist.distributed_c10d._set_pg_timeout(limit, group)
        SILENT.set()
        strike()
        if FAULT in ("port", "node"):
            Path(f"waits.{RANK}").touch()
            until("struck")
        assert reduce() == 4, "the sum is wrong"
        reduce()
    dist.destroy_process_group()


GROUPS, SILENT = [], threading.Event()
try:
    (record(main) if FAULT == "recorded_loader" else main)()
finally:
    SILENT.set()
