"""Programs with real PyTorch that fail: torch_failures.py KIND [elastic]. The ranks train together over Gloo; rank 1 fails
in the way of that function below."""
import atexit
import datetime
import os
import signal
import subprocess
import sys
import threading
import time
import types

# The import and the group's start may be silent for longer than --hang-timeout.
starting = subprocess.Popen(["/bin/sh", "-c", "while sleep 0.2; do echo starting; done"])

# What compilers know about operators is a third of the import, and not needed here.
sys.modules["torch._meta_registrations"] = types.ModuleType("torch._meta_registrations")

import torch
import torch.distributed as dist
from torch.distributed.elastic.multiprocessing.errors import record

RANK = int(os.environ["RANK"])
TIME_SCALE = float(os.environ.get("TIME_SCALE", "1"))
# PyTorch aborts if Gloo's thread drops the last C++ reference to a tensor while Python exits (pytorch/pytorch#190489).
# The view holds one.
TENSOR = torch.zeros(1)
VIEW = TENSOR[:]


def fall_silent():
    starting.kill()
    starting.wait()


def all_reduce():
    dist.all_reduce(TENSOR)


def exception():
    raise ValueError("shard 17 is damaged")


recorded = exception


def recorded_and_slow():
    """Its error file is there, its process group is gone, its logger takes its time."""
    atexit.register(time.sleep, 1.5)
    atexit.register(dist.destroy_process_group)
    raise torch.OutOfMemoryError("CUDA out of memory. Tried to allocate 2.00 GiB")


def group_destroyed_first():
    """The others have lost it before the traceback is there."""
    try:
        exception()
    finally:
        dist.destroy_process_group()
        time.sleep(0.3)


class Shards(torch.utils.data.Dataset):
    def __len__(self):
        return 4

    def __getitem__(self, index):
        if KIND == "loader_killed":
            os.kill(os.getpid(), signal.SIGKILL)
        raise OSError("no such shard")


def loader():
    next(iter(torch.utils.data.DataLoader(Shards(), num_workers=1)))


loader_killed = loader


def in_the_model():
    torch.nn.Linear(2, 2)(torch.ones(1, 3)).sum().backward()


def exit_code():
    sys.exit(17)


def killed():
    os.kill(os.getpid(), signal.SIGKILL)


def too_early():
    dist.destroy_process_group()


def never_comes():
    threading.Event().wait()


in_a_lock = never_comes


def train_until_stuck():
    """Rank 1 sticks in its loader. The other waits inside the wrapper, where no Python frame names a collective."""
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(4, 1))
    for step in range(9):
        if step == 3:
            fall_silent()
            if RANK == 1:
                never_comes()
        model(torch.ones(2, 4)).sum().backward()


def before_the_group():
    """The others wait for it in init_process_group()."""
    raise FileNotFoundError("/data/train")


KIND = sys.argv[1]
PATIENCE = {"never_comes": 2, "before_the_group": 4}


def wait_for_all_imports():
    """They may end further apart than a short timeout of init_process_group() allows."""
    place = os.environ["MEETING_PLACE"]
    os.makedirs(f"{place}/imported.{RANK}", exist_ok=True)
    while not all(os.path.exists(f"{place}/imported.{rank}") for rank in range(int(os.environ["WORLD_SIZE"]))):
        time.sleep(0.01)


def main(_round=None):
    if KIND not in ("in_a_lock", "under_ddp"):
        fall_silent()
    if KIND in PATIENCE:
        wait_for_all_imports()
    if KIND == "before_the_group" and RANK == 1:
        before_the_group()
    dist.init_process_group("gloo", timeout=datetime.timedelta(seconds=PATIENCE.get(KIND, 60) * TIME_SCALE))
    if KIND == "under_ddp":
        train_until_stuck()
    for _ in range(3):
        all_reduce()
    fall_silent()
    if RANK == 1:
        globals()[KIND]()
        return
    while True:
        all_reduce()


if __name__ == "__main__":
    if sys.argv[2:] == ["elastic"]:
        import ddlaunch
        ddlaunch.run_elastic(main)
    elif KIND.startswith("recorded"):
        record(main)()
    else:
        main()
