"""Lightning; see history_calls.py. Only a named call knows of ddlaunch."""
import os

import lightning.pytorch as pl
import torch
from history_calls import BATCH, EPOCHS, RANKS, main

PER_NODE = int(os.environ["LOCAL_WORLD_SIZE"])


class Module(pl.LightningModule):
    def __init__(self, net, rate):
        super().__init__()
        self.save_hyperparameters("rate")
        self.net = net

    def configure_optimizers(self):
        return torch.optim.AdamW(self.parameters(), self.hparams.rate)

    def training_step(self, batch, index):
        loss = self.net(**batch)["loss"]
        self.log("loss", loss)
        return loss


def train(call, net):
    class Journal(pl.Callback):
        def on_train_batch_end(self, trainer, *batch):
            call.reach(trainer.global_step)

    callbacks, saves = [Journal()], call.kind == "saves"
    if call.kind == "early":
        callbacks.append(pl.callbacks.EarlyStopping("loss", min_delta=100, patience=1))
    if saves:
        callbacks.append(pl.callbacks.ModelCheckpoint(call.output, save_last=True))
    trainer = pl.Trainer(
        accelerator="cpu", devices=PER_NODE, num_nodes=RANKS // PER_NODE, strategy="ddp" if RANKS > 1 else "auto",
        max_epochs=EPOCHS, default_root_dir=call.output, callbacks=callbacks, enable_checkpointing=saves, logger=False,
        enable_progress_bar=False, enable_model_summary=False)
    module, loader = Module(net, call.rate), torch.utils.data.DataLoader(call.data(), BATCH, shuffle=call.is_random)
    if call.identity:
        import ddlaunch
        ddlaunch.fit(trainer, module, loader, identity=call.identity)
    else:
        trainer.fit(module, loader, ckpt_path="last" if saves else None)
    return trainer.callback_metrics["loss"]


main(train)
