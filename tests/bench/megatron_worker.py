"""The worker of megatron_stall.py. The arguments are Megatron's. Rank 0 writes the file `samples`."""
import tiny_megatron  # noqa: I001  (it must come before Megatron)

import ctypes
import json
import os
import time
from pathlib import Path

import cpu_as_gpu
import torch
from megatron.training import training

TURNS, COLD_TURNS = int(os.environ["TURNS"]), 4
HAS_SNAPSHOTS = "DDLAUNCH_HOOK" in os.environ
STEPS = COLD_TURNS + (2 if HAS_SNAPSHOTS else 1) * TURNS + 1  # no save follows the last step
COMPUTING_SECONDS = 0.25


def timed(function, *arguments):
    began = time.perf_counter()
    function(*arguments)
    return time.perf_counter() - began


class Meter:
    """A turn lasts from the end of one step to the end of the next."""

    def __init__(self):
        self.samples, self._stall, self._snapshots, self._target = [], 0, None, None

    def use_snapshots(self):
        """Makes a snapshot due after each step, and has the last TURNS of them copied at once."""
        import ddlaunch
        from ddlaunch.pytorch.state.overlap import Overlap
        due, taking, wait = ddlaunch.Snapshots.due, Overlap.taking, Overlap.settle

        def always_due(snapshots, step):
            self._snapshots = snapshots
            return due(snapshots, step) or True

        def taking_in_turn(overlap, step, at_once):
            return taking(overlap, step, at_once or step > COLD_TURNS + TURNS)

        def timed_wait(overlap):
            with cpu_as_gpu.without_interception():
                self._stall += timed(wait, overlap)

        ddlaunch.Snapshots.due, Overlap.taking, Overlap.settle = always_due, taking_in_turn, timed_wait

    def step(self, *args, plain=training.train_step, **named):
        """The time since the last step has Megatron's logging and the save."""
        if self._target:
            self._stall = time.perf_counter() - self._ended
            self._between_steps.__exit__(None, None, None)
        time.sleep(COMPUTING_SECONDS)
        result = plain(*args, **named)
        if self._target:
            self._end_turn()
        else:
            weights = sum(one.numel() for one in args[2][0].parameters())
            share = weights * (2 + 12 // torch.distributed.get_world_size())
            self._source, self._target = b"x" * share, ctypes.create_string_buffer(share)
        torch.distributed.barrier()
        if named["iteration"] + 1 < STEPS:
            self._between_steps = cpu_as_gpu.without_interception()
            self._between_steps.__enter__()
        self._ended = time.perf_counter()
        return result

    def _end_turn(self):
        assert not self._snapshots or self._snapshots.wait(), "a snapshot has failed"
        stall = torch.tensor(self._stall)
        torch.distributed.all_reduce(stall, torch.distributed.ReduceOp.MAX)
        self.samples.append((stall.item(), timed(ctypes.memmove, self._target, self._source, len(self._source))))


meter = Meter()
if HAS_SNAPSHOTS:
    meter.use_snapshots()
training.train_step = meter.step
tiny_megatron.train(STEPS)
if os.environ["RANK"] == "0":
    last = meter.samples[-TURNS:]
    ways = {"NVIDIA's local checkpoint": last}
    if HAS_SNAPSHOTS:
        ways = {"ddlaunch, overlapped": meter.samples[COLD_TURNS:-TURNS], "ddlaunch, at once": last}
    Path("samples").write_text(json.dumps(ways))
