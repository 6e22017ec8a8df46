"""What a training script needs to run under harness/resumed.py. Its working directory is the job's folder."""
import hashlib
import json
import os
import signal
import socket
import time

import torch

STEPS = int(os.environ["TRAINING_STEPS"])
HELD_STEP = int(os.environ.get("TRAINING_HELD_STEP", STEPS))  # this step waits while the file "hold" exists
IS_REFERENCE = "TRAINING_REFERENCE" in os.environ
OPTIONS = json.loads(os.environ.get("TRAINING_OPTIONS", "{}"))  # the keyword arguments for the adapter
RANK = int(os.environ.get("RANK", "0"))


def digest(values):
    result = hashlib.sha256()
    for value in values:
        if isinstance(value, torch.Tensor):
            local = value.to_local() if hasattr(value, "to_local") else value
            result.update(local.detach().cpu().contiguous().reshape(-1).view(torch.uint8).numpy().tobytes())
        else:
            result.update(repr(value).encode())
    return result.hexdigest()[:16]


def note(step, *values):
    """Once in each step, from 1 to STEPS, and before that step's snapshot. Or "end", after the training."""
    entry = {"rank": RANK, "step": step, "digest": digest(values), "pid": os.getpid(), "host": socket.gethostname(),
             "generation": int(os.environ.get("DDLAUNCH_GENERATION", "0"))}
    with open(os.environ["TRAINING_LOG"], "a") as log:
        log.write(json.dumps(entry) + "\n")
    if os.path.exists("slow"):
        time.sleep(0.2)
    if os.path.exists(f"hang.{RANK}"):
        os.remove(f"hang.{RANK}")
        time.sleep(3600)
    while step == HELD_STEP and os.path.exists("hold"):
        time.sleep(0.02)


def snapshot_every_step():
    """Also lets the test kill a worker while it writes its part."""
    from ddlaunch._snapshots import PartWriter, Snapshots
    create, due, write_memory = Snapshots.__init__, Snapshots.due, PartWriter.write_memory
    timing = {name: value for name, value in OPTIONS.items() if name == "disk_interval"}  # --snapshots takes no options

    def write_or_die(part, buffers):
        write_memory(part, buffers)
        if os.path.exists(f"die.{RANK}"):
            os.remove(f"die.{RANK}")
            os.kill(os.getpid(), signal.SIGKILL)

    Snapshots.__init__ = lambda *args, **options: create(*args, **{**options, **timing})
    Snapshots.due = lambda snapshots, step: due(snapshots, step) or snapshots.enabled
    PartWriter.write_memory = write_or_die


if "TRAINING_EVERY_STEP" in os.environ:
    snapshot_every_step()
