"""The worker of state.py that trains with Adam and saves before each step: `BYTES TURNS`.

For each way to save, it prints each turn's stall and a warm memcpy's time, all as one line of JSON.
"""
import ctypes
import json
import sys
import time

import ddlaunch
import torch
import torch.distributed.checkpoint as dcp
from state_worker import COLD_TURNS, SHM, settle, timed
from torch.distributed.checkpoint.staging import DefaultStager, StagingOptions

PARAMETERS = 21  # with their moments, about as many pieces as in the other rows
COMPUTING_SECONDS = 0.25


class Model(torch.nn.Module):
    def __init__(self, size):
        super().__init__()
        self.weights = torch.nn.ParameterList(torch.ones(size // PARAMETERS // 1024, 256) for _ in range(PARAMETERS))

    def forward(self, _batch):
        return timed(time.sleep, COMPUTING_SECONDS)


class Adam(torch.optim.Adam):
    """Returns the time of its step without the hooks."""

    def step(self):
        return timed(super().step)


class Training:
    """A stall is all time of a turn that is spent neither in the model nor in the optimiser."""

    def __init__(self, size):
        self.model = Model(size // 3)
        self.optimizer = Adam(self.model.parameters(), fused=True)
        for parameter in self.model.weights:
            parameter.grad = torch.ones_like(parameter)
        self.optimizer.step()
        self._source = b"x" * 3 * sum(one.nbytes for one in self.model.weights)
        self._target = ctypes.create_string_buffer(len(self._source))
        self._batch = torch.ones(8)
        self.samples, self._began = [], time.perf_counter()

    def end_turn(self, wait_until_saved, before_step=lambda: None):
        computing = self.model(self._batch)
        before_step()
        computing += self.optimizer.step()
        stall = time.perf_counter() - self._began - computing
        wait_until_saved()
        self.samples.append((stall, timed(ctypes.memmove, self._target, self._source, len(self._source))))
        self._began = time.perf_counter()


def with_ddlaunch(training, steps):
    asked = []

    def always_due(snapshots, step, due=ddlaunch.Snapshots.due):
        asked[:] = [snapshots]
        return due(snapshots, step) or True

    ddlaunch.Snapshots.due = always_due
    snapshots = ddlaunch.Training("ddlaunch-snapshots", step=0, model=training.model, optimizer=training.optimizer)
    training.optimizer.step()  # A snapshot follows only a step that the Training has seen.
    for _ in steps:
        snapshots.step_done()
        training.end_turn(lambda: settle(asked[0]))
    snapshots.finish()


def with_async_save(training, steps, in_thread):
    stager = DefaultStager(StagingOptions(use_pinned_memory=False, use_shared_memory=False,
                                          use_async_staging=in_thread, use_non_blocking_copy=False))
    for _ in steps:
        state = {"model": training.model.state_dict(), "optimizer": training.optimizer.state_dict()}
        saving = dcp.async_save(state, checkpoint_id=f"{SHM}/dcp", no_dist=True, async_stager=stager)
        if in_thread:
            training.end_turn(saving.upload_completion.result, saving.staging_completion.result)
        else:
            training.end_turn(saving.result)


def measure(way, **options):
    training = Training(int(sys.argv[1]))
    way(training, range(COLD_TURNS + int(sys.argv[2])), **options)
    return training.samples[COLD_TURNS:]


if __name__ == "__main__":
    print(json.dumps({"stager": measure(with_async_save, in_thread=False),
                      "thread": measure(with_async_save, in_thread=True), "ddlaunch": measure(with_ddlaunch)}))
