"""Snapshots for an unchanged job of torchtitan 0.4.0. Other releases build their checkpointer in other ways.

Put this folder into PYTHONPATH, and add `--override titan_snapshots.snapshots` to a job that has a checkpointer.
Options for ddlaunch.Training follow as JSON: --override 'titan_snapshots.snapshots={"directory": "/data/run1"}'.
"""
import dataclasses

import ddlaunch
from torchtitan.components.checkpointer import CheckpointManager
from torchtitan.config import derive, override


class Averages:
    """Wraps torchtitan's EMA. That is an Optimizer that never steps, and snapshots must not wait for its step."""

    def __init__(self, ema):
        self.state_dict, self.load_state_dict = ema.state_dict, ema.load_state_dict
        self.tensors = [state for part in ema.optimizers for state in part.state.values()]  # checked after a resume


class CheckpointsAndSnapshots(CheckpointManager):
    """torchtitan calls load() before its loop, and save() after each step."""

    @dataclasses.dataclass(kw_only=True, slots=True)
    class Config(CheckpointManager.Config):
        snapshot_options: dict = dataclasses.field(default_factory=dict)

    def __init__(self, config, *, model_parts, optimizers, ema, **others):
        super().__init__(config, model_parts=model_parts, optimizers=optimizers, ema=ema, **others)
        self._options, self._training = config.snapshot_options, None
        # Training needs the modules and optimizers themselves to copy them in the background.
        self._named = {**self.states, "model": model_parts, "optimizer": optimizers.optimizers}
        if ema is not None:
            self._named["ema"] = Averages(ema)
        self.states["dataloader"].fixed_size_cause = "the position of torchtitan's loader"

    def load(self, step=-1):
        """Loads torchtitan's own checkpoint, and then a snapshot unless that checkpoint is far ahead."""
        has_loaded = super().load(step)
        checkpoint_step = self.states["train_state"].state_dict()["step"]
        self._training = ddlaunch.Training(step=checkpoint_step, **self._options, **self._named)
        return has_loaded or self._training.step > 0

    def save(self, curr_step, last_step=False):
        has_saved = super().save(curr_step, last_step)
        if self._training:  # a job that only makes a seed checkpoint does not call load()
            self._training.step_done()
            if last_step:
                self._training.finish()
        return has_saved


@override(target=CheckpointManager.Config, exact=True, description="snapshots by ddlaunch")
def snapshots(config, directory="snapshots", **options):
    return derive(config, CheckpointsAndSnapshots.Config, snapshot_options={"directory": directory, **options})
