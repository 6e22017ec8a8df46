"""Trains over Gloo, and fails in each round as a plan says: generated_failures.py PLAN. See test_torch_blame.py.

The plan names a function of this file for each thing that a rank does. The round after the plan's last one succeeds."""
import atexit
import ctypes
import datetime
import json
import logging
import os
import resource
import signal
import sys
import threading
import time
import warnings
from pathlib import Path

import torch
import torch.distributed as dist
from torch.distributed.elastic.multiprocessing.errors import record

ROUNDS = json.loads(Path(sys.argv[1]).read_text())
NUMBER = int(os.environ["TORCHELASTIC_RESTART_COUNT"])
RANK = int(os.environ["RANK"])
# PyTorch aborts if Gloo's thread drops the last C++ reference to a tensor while Python exits. The view holds one.
TENSOR = torch.zeros(1)
VIEW = TENSOR[:]
log = logging.getLogger("train")


# What a rank prints before the failure, or at its exit.

def nothing():
    pass


def info():
    log.info("all is well")


def progress_bar():
    print("\r 41%|####1     | 410/1000 [14:58<21:32,  2.19s/it]", end="", file=sys.stderr, flush=True)


def warning():
    warnings.warn("this call is deprecated", FutureWarning, stacklevel=1)


def summary():
    print("wandb:   grad_norm 0.31\n" * 300, file=sys.stderr)


# What a rank does about an exception, be it its own or Gloo's.

def raises(step):
    step()


def records(step):
    record(step)()


def logs(step):
    try:
        step()
    except Exception:
        log.exception("training failed")
        sys.exit(1)
    finally:
        dist.destroy_process_group()
        log.info("cleaned up")


def wraps(step):
    try:
        step()
    except Exception as error:
        raise RuntimeError("step 411 failed") from error


def fails_in_clean_up(step):
    try:
        step()
    finally:
        Path(sys.argv[1]).with_name("last.tmp").unlink()


def exits_silently(step):
    try:
        step()
    except Exception:
        os._exit(1)


def aborts(step):
    try:
        step()
    except Exception:
        log.exception("training failed")
        os.abort()


# How the culprit fails.

def exception():
    raise ValueError("shard 17 is damaged")


def wrong_shape():
    torch.ones(1, 3) @ torch.ones(2, 2)


def exit_code():
    os._exit(3)


def reason_on_stdout():
    print("Loss is nan, stopping training", flush=True)
    os._exit(1)


def killed():
    os.kill(os.getpid(), signal.SIGKILL)


def segfault():
    ctypes.string_at(0)


def terminate():
    ctypes.CDLL("libstdc++.so.6")._ZSt9terminatev()


def hang():
    threading.Event().wait()


def train():
    while True:
        dist.all_reduce(TENSOR)


def wait_for_all_ranks():
    """A collective would not do: a rank may still be in it when the culprit has left it and died."""
    folder = Path(sys.argv[1]).with_name(f"ready.{NUMBER}")
    (folder / str(RANK)).mkdir(parents=True)
    while len(os.listdir(folder)) < dist.get_world_size():
        time.sleep(0.01)


def main(plan):
    own = plan["ranks"][RANK]
    functions = globals()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    logging.basicConfig(level=logging.INFO)
    dist.init_process_group("gloo")
    dist.all_reduce(TENSOR)
    if plan["fault"] == "hang":
        dist.set_timeout(datetime.timedelta(seconds=float(os.environ["TIME_SCALE"])))
    functions[own["before"]]()
    atexit.register(functions[own["after"]])
    atexit.register(time.sleep, own["exit_delay"])
    wait_for_all_ranks()
    functions[own["handler"]](functions[plan["fault"]] if plan["culprit"] == RANK else train)


if len(ROUNDS) > NUMBER:
    main(ROUNDS[NUMBER])
