"""The benchmark's peer: PyTorch's async_save at its fastest.

It stages into pinned, shared and reused memory, and that copy overlaps the next step. Another process then writes the
checkpoint with eight threads, and without checksums or fsync. The folder is in the variable CHECKPOINT_FOLDER.
"""
import glob
import os
import resource
import subprocess
import sys

import marks
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint.staging import DefaultStager, StagingOptions
from torch.distributed.checkpoint.state_dict import get_optimizer_state_dict
from torch.distributed.checkpoint.state_dict_saver import AsyncCheckpointerType
from torch.utils.serialization import config

# So many steps pass between the end of a write and the next save. They show what a step usually takes.
QUIET_STEPS = 4

config.save.compute_crc32 = False


def make_stager():
    is_on_gpu = not marks.IS_ON_CPU
    stager = DefaultStager(StagingOptions(use_pinned_memory=is_on_gpu, use_shared_memory=True, use_async_staging=True,
                                          use_non_blocking_copy=is_on_gpu))
    stager._state_dict_stager.close = lambda: None  # PyTorch 2.11 would drop the pinned buffers after each save.
    stager._state_dict_stager.pin_memory_min_bytes = 1  # An unpinned counter would wait for all earlier copies.
    return stager


class AsyncSave:
    def __init__(self, model, optimizer):
        self._folder, self._model, self._optimizer = os.environ["CHECKPOINT_FOLDER"], model, optimizer
        sys.modules["__main__"].__file__ = __file__  # The spawned writer imports this file in place of the training.
        resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
        if not dist.is_initialized():
            dist.init_process_group("gloo")
        self._stager, self._group = make_stager(), dist.new_group(backend="gloo")
        self._pending, self._steps_to_wait = None, 2 * QUIET_STEPS

    def load(self):
        """Loads the newest checkpoint, and returns its step."""
        if not self._complete():
            return 0
        get_optimizer_state_dict(self._model, self._optimizer)  # This makes the optimiser's tensors.
        state = self._state(0)
        dcp.load(state, checkpoint_id=self._complete()[-1], process_group=self._group)
        self._optimizer.load_state_dict(state["optimizer"])
        return state["step"]

    def before_update(self):
        if self._pending:
            self._pending.staging_completion.result()

    def after_step(self, step):
        """Never waits for a write, so that only the cost of the save itself shows."""
        if self._pending and self._pending.upload_completion.done():
            self._pending.upload_completion.result()
            self._pending, self._steps_to_wait = None, QUIET_STEPS
            marks.mark("written", step=step)
            for old in self._complete()[:-1]:
                os.remove(f"{old}/.metadata")
                subprocess.Popen(["rm", "-rf", old])
        elif not self._pending:
            self._steps_to_wait -= 1
            if self._steps_to_wait == 0:
                self._save(step)

    def _save(self, step):
        marks.wait_for_gpu()  # The stager's stream would copy weights that the optimiser still changes.
        writer = dcp.FileSystemWriter(f"{self._folder}/{step:08}", thread_count=8, sync_files=False,
                                      per_thread_copy_ahead=0)
        self._pending = dcp.async_save(self._state(step), storage_writer=writer, process_group=self._group,
                                       async_stager=self._stager, async_checkpointer_type=AsyncCheckpointerType.PROCESS,
                                       planner=dcp.DefaultSavePlanner(enable_plan_caching=True))

    def _state(self, step):
        return {"model": self._model.state_dict(), "optimizer": self._optimizer.state_dict(), "step": step}

    def _complete(self):
        return sorted(os.path.dirname(file) for file in glob.glob(f"{self._folder}/*/.metadata"))
