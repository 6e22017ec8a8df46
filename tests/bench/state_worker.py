"""The worker of state.py: `stall WAY BYTES TURNS`, `pacing BYTES SECONDS` or `counting BYTES TURNS`.

It prints its samples as one line of JSON.
"""
import ctypes
import json
import os
import sys
import time

import ddlaunch

COLD_TURNS = 4  # their memory is new
STEP_SECONDS = 0.02
SHM = "/dev/shm"  # this host's own


def timed(function, *arguments):
    began = time.perf_counter()
    function(*arguments)
    return time.perf_counter() - began


def buffers_of(size):
    return [bytearray(b"x") * (size // 64) for _ in range(64)]


def tensors_of(size, count=64):
    import torch

    return {f"layers.{index}.weight": torch.ones(size // count // 4) for index in range(count)}


def opened(named=None):
    snapshots = ddlaunch.Snapshots("snapshots", stall_budget=0.03)
    if named:
        named.attach(snapshots)
    snapshots.resume()
    return snapshots


def settle(snapshots):
    assert snapshots.wait(), "a snapshot has failed"


def snapshot_way(way, size):
    """A function that saves a step, and one that waits for what is left to do in the background."""
    if way == "buffers":
        snapshots, buffers = opened(), buffers_of(size)
        return lambda step: snapshots.take(step, *buffers), lambda: settle(snapshots)
    import torch
    from ddlaunch.pytorch.state import NamedState

    state = tensors_of(size, 1024 if way == "many-tensors" else 64)
    if way != "folder":
        named = NamedState({"state": state})
        snapshots = opened(named)
        return named.take, lambda: settle(snapshots)
    snapshots = opened()

    def save(step):
        with snapshots.taking(step) as writer:
            torch.save(state, os.path.join(writer.own.folder(), "state.pt"))

    return save, lambda: settle(snapshots)


def peer_way(way, size):
    import torch
    import torch.distributed.checkpoint as dcp
    from torch.distributed.checkpoint.staging import DefaultStager, StagingOptions

    state, saving = tensors_of(size), []
    if way == "peer-save":
        return lambda _: torch.save(state, f"{SHM}/state.pt"), lambda: os.unlink(f"{SHM}/state.pt")
    stager = DefaultStager(StagingOptions(False, False, False, False)) if way == "peer-stager" else None

    def save(_):
        saving.append(dcp.async_save(state, checkpoint_id=f"{SHM}/dcp", no_dist=True, async_stager=stager))

    return save, lambda: saving.pop().result()


def stall(way, size, turns):
    """Of each turn: the save, and a memcpy into warm memory."""
    size = int(size)
    save, wait = (peer_way if way.startswith("peer-") else snapshot_way)(way, size)
    target, source = ctypes.create_string_buffer(size), b"x" * size
    samples = []
    for step in range(1, 1 + COLD_TURNS + int(turns)):
        memcpy = timed(ctypes.memmove, target, source, size)
        samples.append((timed(save, step), memcpy))
        wait()
    return samples[COLD_TURNS:]


def pacing(size, seconds):
    """Of each snapshot but the first: the time in ddlaunch's calls since the one before, and all of that time."""
    snapshots, buffers = opened(), buffers_of(int(size))
    print("ready", file=sys.stderr, flush=True)
    time.sleep(1)  # state.py notes the memory that is in use without snapshots
    samples, stalled, last = [], 0, time.perf_counter()
    for step in range(1, round(float(seconds) / STEP_SECONDS)):
        time.sleep(STEP_SECONDS)
        began = time.perf_counter()
        if is_due := snapshots.due(step):
            snapshots.take(step, *buffers)
        now = time.perf_counter()
        stalled += now - began
        if is_due:
            samples.append((stalled, now - last))
            stalled, last = 0, now
    snapshots.finish()
    return samples[1:]


def counting(size, turns):
    """From the start of each snapshot until it counts."""
    snapshots, buffers = opened(), buffers_of(int(size))
    samples = [timed(snapshots.take, step, *buffers) + timed(settle, snapshots)
               for step in range(1, 1 + COLD_TURNS + int(turns))]
    snapshots.finish()
    return samples[COLD_TURNS:]


if __name__ == "__main__":
    print(json.dumps({"stall": stall, "pacing": pacing, "counting": counting}[sys.argv[1]](*sys.argv[2:])))
