"""A script for Lightning that shuffles its data with Python's generator, and gives it no seed.

The result is exact, and is the same for any order that has each sample once.
"""
import random

import lightning
import probe
import torch


class Counter(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.counts = torch.nn.Parameter(torch.zeros(12))

    def training_step(self, batch):
        probe.step(self.global_step + 1)
        return (self.counts * batch).sum()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.5)


samples = list(torch.eye(12))
random.shuffle(samples)
module = Counter()
trainer = lightning.Trainer(accelerator="cpu", max_epochs=1, logger=False, enable_checkpointing=False,
                            enable_progress_bar=False, enable_model_summary=False)
trainer.fit(module, torch.utils.data.DataLoader(samples))
probe.result(module.counts)
