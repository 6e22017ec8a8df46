"""The training of test_results.py with torch.distributed. harness/results.py describes its variables and its output.

../results_probe.cpp is the same program in C++."""
import ctypes
import os
import signal
import struct
import time
from pathlib import Path

import ddlaunch
import torch
import torch.distributed as dist

BACKEND, STYLE, RESTART = (os.environ[f"TRAINING_{name}"] for name in ("BACKEND", "STYLE", "RESTART"))
FEATURES = set(os.environ["TRAINING_FEATURES"].split())
FOLDER, STEPS = Path(os.environ["TRAINING_FOLDER"]), int(os.environ["TRAINING_STEPS"])
SAVE_EVERY, STEPS_OF_THE_DOOMED = 4, 3
LAYOUT = struct.Struct("4Q")  # the last number is no part of the training


def mix(a, b):
    product = ((a + 1) * 6364136223846793005 + b) % 2**64
    return product ^ product >> 29


def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def kill_after(microseconds):
    """The kernel sends the signal, so it comes in the middle of whatever follows."""
    libc, timer = ctypes.CDLL("librt.so.1"), ctypes.c_void_p()
    event = struct.pack("Pii48x", 0, signal.SIGKILL, 0)
    assert libc.timer_create(time.CLOCK_MONOTONIC, event, ctypes.byref(timer)) == 0
    assert libc.timer_settime(timer, 0, struct.pack("4l", 0, 0, 0, 1 + 1000 * microseconds), None) == 0


class Rank:
    """It survives the rounds."""

    def __init__(self):
        self.step = self.shared = self.own = 0
        self.steps_left = None  # once a fault has begun
        self.world = self.place = self.device = None

    def reach(self, moment, step):
        """Begins the job's next fault if it is meant for this rank and moment, and this round has had none."""
        if self.steps_left is not None:
            while self.steps_left == 0:
                signal.pause()
            self.steps_left -= moment == "reducing"
            return
        generations = [int(line.split()[0]) for line in (FOLDER / "begun").read_text().splitlines()]
        ahead = (FOLDER / "faults").read_text().splitlines()[len(generations):]
        if not ahead or self.world.generation <= max(generations, default=0):
            return
        kind, victim, at, first_step, delay_us = ahead[0].split()
        if (int(victim), at) != (self.world.rank, moment) or step < int(first_step):
            return
        self.steps_left = STEPS_OF_THE_DOOMED
        with open(FOLDER / "begun", "a") as begun:
            begun.write(f"{self.world.generation} {os.getpid()} {step}\n")
        if kind == "exception":
            raise OSError("cannot open shard-17")
        if kind == "timer":
            kill_after(int(delay_us))

    def check_in_style(self, style):
        if style == STYLE:
            self.place.check()

    def communicate(self, collective, *numbers):
        """Returns new numbers, so that a failure leaves the state as it is."""
        tensor = torch.frombuffer(bytearray(struct.pack(f"{len(numbers)}Q", *numbers)), dtype=torch.int64)
        tensor = tensor.to(self.device)
        collective(tensor)
        if BACKEND == "nccl":
            torch.cuda.synchronize()
        self.check_in_style("checked")
        return [number % 2**64 for number in tensor.cpu().tolist()]

    def connect(self):
        if BACKEND == "nccl":
            self.device = torch.device("cuda", self.world.local_rank)
            torch.cuda.set_device(self.device)
            dist.init_process_group("nccl", device_id=self.device)
        else:
            self.device = torch.device("cpu")
            dist.init_process_group("gloo")

    def restore(self, checkpoints, snapshots):
        stored = (0, 0, self.world.rank + 1 if "own" in FEATURES else 0)
        if FEATURES & {"save", "save_shard"} and (newest := checkpoints.load()):
            stored = LAYOUT.unpack(newest.data)[:3]
        if "snapshot" in FEATURES:
            if snapshot := snapshots.resume(stored[0]):
                stored = LAYOUT.unpack((snapshot.own if "own" in FEATURES else snapshot.replicated).data)[:3]
            snapshots.mark_loaded()
        if "source" in FEATURES and (source := self.world.state_source) >= 0:
            self.step, self.shared = self.communicate(lambda one: dist.broadcast(one, source), self.step, self.shared)
        else:
            self.step, self.shared, self.own = stored

    def store(self, checkpoints, snapshots):
        data = LAYOUT.pack(self.step, self.shared, self.own, os.getpid() if "tag" in FEATURES else 0)
        if FEATURES & {"save", "save_shard"} and self.step % SAVE_EVERY == 0:
            self.reach("saving", self.step)
            (checkpoints.save if "save" in FEATURES else checkpoints.save_shard)(self.step, data)
        elif "snapshot" in FEATURES:
            self.reach("taking", self.step)
            (snapshots.take if "own" in FEATURES else snapshots.take_replicated)(self.step, data)
            snapshots.wait()

    def train(self, place, world):
        self.place, self.world = place, world
        self.reach("connecting", 0)
        self.connect()
        checkpoints = ddlaunch.Checkpoints(place, FOLDER / "checkpoints")
        snapshots = ddlaunch.Snapshots(FOLDER / "snapshots", place)
        self.reach("loading", 0)
        self.restore(checkpoints, snapshots)
        say("resumes", world.generation, os.getpid(), self.step)
        while self.step < STEPS:
            self.check_in_style("top")
            self.reach("reducing", self.step)
            part = mix(mix(self.shared, self.own), self.step * 8 + world.rank) >> 8
            time.sleep(0.001)
            total, = self.communicate(dist.all_reduce, part)
            self.shared = mix(self.shared, total)
            self.own = mix(self.own, total) if "own" in FEATURES else 0
            self.step += 1
            self.check_in_style("late")
            self.store(checkpoints, snapshots)
        ddlaunch.barrier()
        dist.destroy_process_group()


rank = Rank()
if RESTART == "elastic":
    ddlaunch.run_elastic(lambda current: rank.train(current, current.world))
else:
    whole = ddlaunch.World.from_environment()
    rank.train(whole, whole)
say("result", rank.world.rank, rank.step, rank.shared, rank.own)
