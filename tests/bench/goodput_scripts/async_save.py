"""Trainer with PyTorch's async_save, and a stager that reuses its memory. Trainer has no public hook for that."""
import shutil

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint.staging import DefaultStager, StagingOptions
from training import OUTPUT, START_TIMEOUT, TIMEOUT, checkpoints, make_trainer, moments
from transformers import Trainer


def remove_old(saving):
    if dist.get_rank() == 0 and not saving.exception():
        for folder in checkpoints()[2:]:
            shutil.rmtree(folder, ignore_errors=True)


class AsyncTrainer(Trainer):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.group = dist.new_group(timeout=START_TIMEOUT)  # its collectives run beside the training's
        self.stager = DefaultStager(StagingOptions(False, False, False, False))
        self.saving = None

    def whole_state(self):
        return {"model": self.model.state_dict(), "scheduler": self.lr_scheduler.state_dict(),
                "optimizer": {name: self.optimizer.state[weights] for name, weights in self.model.named_parameters()}}

    def _save_checkpoint(self, model, trial):
        if self.saving:
            self.saving.result()
        dist.set_timeout(TIMEOUT, self.group)
        folder = OUTPUT / f"checkpoint-{self.state.global_step}"
        self._save_rng_state(folder)
        if self.args.should_save:
            self.state.save_to_json(folder / "trainer_state.json")
        self.saving = dcp.async_save(self.whole_state(), checkpoint_id=folder, process_group=self.group,
                                     async_stager=self.stager)
        self.saving.add_done_callback(remove_old)

    def _load_from_checkpoint(self, resume_from_checkpoint, model=None):
        """The weights are loaded with the optimiser."""

    def _load_optimizer_and_scheduler(self, checkpoint):
        for weights in self.model.parameters():
            self.optimizer.state[weights].update(moments(weights, torch.empty_like))
        state = self.whole_state()
        dcp.load(state, checkpoint_id=checkpoint, process_group=self.group)
        self.lr_scheduler.load_state_dict(state["scheduler"])


torch.serialization.set_crc32_options(False)
trainer = make_trainer(AsyncTrainer)
trainer.train(resume_from_checkpoint=next((str(path) for path in checkpoints() if (path / ".metadata").exists()), None))
