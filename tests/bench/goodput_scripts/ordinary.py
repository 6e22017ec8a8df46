"""The DDP training of goodput_defaults.py. It writes its own checkpoints, and calls no launcher's library.

Rank 0 once works alone, and rank 1 later deadlocks once. Files in the working directory record that each has happened.
"""
import argparse
import datetime
import hashlib
import os
import socket
import threading
import time
from pathlib import Path

import torch
import torch.distributed as dist

CHECKPOINT = Path("shared/checkpoint.pt")
WORK_SECONDS, REST_SECONDS = 0.02, 0.08


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--step-seconds", type=float, required=True)
    parser.add_argument("--save-steps", type=int, required=True)
    parser.add_argument("--timeout", type=float, help="seconds until a collective fails, in place of PyTorch's default")
    parser.add_argument("--pause-after", type=int, help="the step after which rank 0 works alone")
    parser.add_argument("--pause-seconds", type=float)
    parser.add_argument("--deadlock-after", type=int, help="the step after which rank 1 deadlocks")
    return parser.parse_args()


def is_first_time(event):
    """Writes the time of the event into a file of its name, unless an earlier round has done so."""
    if Path(event).exists():
        return False
    Path(f"{event}.new").write_text(str(time.monotonic()), encoding="ascii")
    Path(f"{event}.new").replace(event)
    return True


def work_alone(seconds):
    """Uses a fifth of a core, so that several jobs can run side by side. It neither prints nor writes."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        enough = time.thread_time() + WORK_SECONDS
        while time.thread_time() < enough:
            hashlib.sha256(bytes(65536)).digest()
        time.sleep(REST_SECONDS)


def deadlock():
    lock = threading.Lock()
    with lock:
        lock.acquire()


def save(model, optimizer, step):
    new = CHECKPOINT.with_suffix(".new")
    torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "step": step}, new)
    new.replace(CHECKPOINT)


def resume(model, optimizer):
    """Returns the number of steps that are done."""
    if not CHECKPOINT.exists():
        return 0
    saved = torch.load(CHECKPOINT)
    model.load_state_dict(saved["model"])
    optimizer.load_state_dict(saved["optimizer"])
    return saved["step"]


def log_step(step):
    """The line has the fields of goodput_jobs.Line. This script does not check its state."""
    with open("steps", "a", encoding="ascii") as log:
        log.write(f"{time.monotonic():.3f} {dist.get_rank()} {socket.gethostname()} {os.getpid()} {step} 1\n")


def main():
    options = parse_options()
    dist.init_process_group("gloo", timeout=options.timeout and datetime.timedelta(seconds=options.timeout))
    rank = dist.get_rank()
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(256, 256))
    optimizer = torch.optim.AdamW(model.parameters())
    for step in range(resume(model, optimizer) + 1, 10**6):
        time.sleep(options.step_seconds)
        inputs = torch.rand(8, 256)
        loss = torch.nn.functional.mse_loss(model(inputs), inputs)
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        log_step(step)
        if rank == 0 and step % options.save_steps == 0:
            save(model, optimizer, step)
            print(f"step {step}: loss {loss.item():.4f}", flush=True)
        if step == options.pause_after:
            if rank == 0 and is_first_time("pause"):
                work_alone(options.pause_seconds)
            dist.barrier()
        if rank == 1 and step == options.deadlock_after and is_first_time("deadlock"):
            deadlock()


main()
