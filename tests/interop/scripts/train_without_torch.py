"""Logs what examples/kubernetes/train.py logs, at a fraction of its cost. Files beside the checkpoint steer it:
`finish` ends all ranks, and `fail.RANK` makes that rank raise an error."""
import itertools
import os
import sys
import time
from datetime import datetime
from pathlib import Path

folder = Path(sys.argv[1].removeprefix("--checkpoint=")).parent
place = "round {DDLAUNCH_GENERATION} at {MASTER_ADDR}:{MASTER_PORT} rank {RANK}/{WORLD_SIZE}".format(**os.environ)


def log(text):
    os.write(1, f"{datetime.now().astimezone().isoformat(timespec='milliseconds')} {place}: {text}\n".encode())


for step in itertools.count(1):
    if (folder / "finish").exists():
        break
    if (folder / f"fail.{os.environ['RANK']}").exists():
        raise ValueError("shard 17 has no labels")
    log(f"step {step}")
    time.sleep(0.3)
log("done")
