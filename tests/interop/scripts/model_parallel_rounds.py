"""Takes several set-ups through one kill. Each argument of the script is one, such as zero1-bf16-seeded.

The first round trains each without snapshots, and then with them until it breaks off. Its last rank is then killed.
The second round resumes each, and each rank prints a line of JSON with the digests of all three runs by step.
"""
import contextlib
import gc
import json
import os
import signal
import sys
from pathlib import Path

import ddlaunch
import step_log
import torch.distributed as dist
from ddlaunch._snapshots import PartWriter

RESUMED_STEP, BREAK_STEP = 4, 7


class BrokenOff(Exception):
    pass


class Run:
    """The present run's records belong to the class, since a snapshot would restore those of an object."""

    digests, break_step, snapshots, bytes_later = {}, None, None, 0


def note(step, engine, *more):
    Run.digests[step] = step_log.digest([*engine.module.state_dict().values(), *engine.get_lr(), *more])
    if step == Run.break_step:
        Run.snapshots.wait()
        raise BrokenOff


def is_due(snapshots, step, due=ddlaunch.Snapshots.due):
    Run.snapshots = snapshots
    due(snapshots, step)
    return step in (1, RESUMED_STEP)  # the first snapshot is never copied in the background


def write_memory_async(part, buffers, write=PartWriter.write_memory_async):
    write(part, buffers)
    Run.bytes_later += sum(size for _, size in buffers)


def digests_of(train, name, has_snapshots, break_step=None):
    Run.digests, Run.break_step, Run.bytes_later = {}, break_step, 0
    gc.freeze()  # DeepSpeed collects garbage many times at its start
    with contextlib.suppress(BrokenOff):
        train(name, has_snapshots)
    gc.collect()  # closes the training that was broken off
    return Run.digests


def play(train):
    """train(name, has_snapshots) builds a set-up and trains it, and calls note() in each step."""
    ddlaunch.Snapshots.due, PartWriter.write_memory_async = is_due, write_memory_async
    is_first_round = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
    for name in sys.argv[1:]:
        print(f"begins {name}", file=sys.stderr)
        path = Path(f"{name}.{step_log.RANK}.record")
        if is_first_round:
            record = {"case": name, "plain": digests_of(train, name, False),
                      "broken": digests_of(train, name, True, BREAK_STEP), "later": Run.bytes_later}
            path.write_text(json.dumps(record))
        else:
            record = {**json.loads(path.read_text()), "resumed": digests_of(train, name, True)}
            os.write(1, json.dumps(record).encode() + b"\n")
    dist.barrier()
    if is_first_round and dist.get_rank() == dist.get_world_size() - 1:
        os.kill(os.getpid(), signal.SIGKILL)
    dist.barrier()
    dist.destroy_process_group()
