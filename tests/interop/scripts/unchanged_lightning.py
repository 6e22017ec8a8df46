"""Lightning in a script that knows of no launcher, and saves no checkpoint.

unchanged_state.py describes the arguments. The argument `pytorch_lightning` selects that package.
"""
import os
import sys

import step_log
import torch
from torch import nn
from unchanged_state import SETUP, TOKENS, WIDTH, Texts, note

if "pytorch_lightning" in sys.argv:
    import pytorch_lightning as pl
else:
    import lightning.pytorch as pl

RANKS, PER_NODE = int(os.environ["WORLD_SIZE"]), int(os.environ["LOCAL_WORLD_SIZE"])


class Model(pl.LightningModule):
    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Embedding(TOKENS, WIDTH), nn.Dropout(0.1), nn.Linear(WIDTH, WIDTH), nn.Tanh(),
                                    nn.Linear(WIDTH, TOKENS))

    def configure_model(self):
        if SETUP == "fsdp2":
            from torch.distributed.fsdp import fully_shard
            for module in (self.layers[2], self.layers):
                fully_shard(module, mesh=self.device_mesh["data_parallel"])

    def configure_optimizers(self):
        optimizer = torch.optim.AdamW(self.parameters())
        return [optimizer], [{"scheduler": torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.99), "interval": "step"}]

    def on_fit_start(self):
        torch.manual_seed(self.global_rank)

    def training_step(self, batch, index):
        return nn.functional.cross_entropy(self.layers(batch["input_ids"].flatten()), batch["labels"].flatten())

    def on_train_batch_start(self, batch, index):
        if index % 2 == 0:
            note(self.global_step + 1, self, self.trainer.optimizers[0])

    def on_train_end(self):
        note("end", self, self.trainer.optimizers[0])


pl.seed_everything(0)
strategy = SETUP if SETUP == "ddp" else pl.strategies.ModelParallelStrategy(RANKS, tensor_parallel_size=1)
trainer = pl.Trainer(
    accelerator="cpu", devices=PER_NODE, num_nodes=RANKS // PER_NODE, strategy=strategy, max_steps=step_log.STEPS,
    accumulate_grad_batches=2, default_root_dir="out", enable_checkpointing=False, logger=False,
    enable_progress_bar=False, enable_model_summary=False)
trainer.fit(Model(), torch.utils.data.DataLoader(Texts(), 2, shuffle=True))
