"""Lightning with snapshots. trainer_cases.py describes the arguments."""
import multiprocessing
import os
from pathlib import Path

import ddlaunch
import lightning_callbacks
import step_log
import torch
import torchmetrics
from lightning_strategies import lightning, sharded
from trainer_cases import CASE, WORLD_SIZE, Net, Samples, Stream, reach, samples

MixedPrecision = getattr(lightning.plugins, "MixedPrecision", None) or lightning.plugins.MixedPrecisionPlugin


class Counting:
    """A loader that keeps its own position."""

    def __init__(self):
        self.served = 0

    def __len__(self):
        return 9

    def __iter__(self):
        for _ in range(self.served % 9, 9):
            self.served += 1
            yield torch.utils.data.default_collate([Samples()[self.served + step_log.RANK]])

    def state_dict(self):
        return {"served": self.served}

    def load_state_dict(self, state):
        self.served = state["served"]


def network():
    if "adapters" not in CASE:
        return Net()
    import peft
    return peft.get_peft_model(Net(), peft.LoraConfig(r=2, target_modules=["layers.0", "layers.2"], lora_dropout=0.1))


class Model(lightning.LightningModule):
    def __init__(self, lr):
        super().__init__()
        self.save_hyperparameters()
        self.net = None if "configure" in CASE else network()
        self.mean = torchmetrics.MeanMetric() if "logged" in CASE else None
        self.automatic_optimization = "manual" not in CASE
        self.register_buffer("begun", torch.zeros(()))
        self.transfers, self.history = 0, []

    def configure_model(self):
        if self.net is None:
            self.net = network()
        if CASE.get("strategy") == "fsdp2":
            from torch.distributed.fsdp import fully_shard
            for part in (self.net.layers[2], self.net):
                fully_shard(part, mesh=self.device_mesh["data_parallel"])

    def train_dataloader(self):
        if "stateful" in CASE:
            return Counting()
        count = samples() + self.current_epoch * WORLD_SIZE * ("growing" in CASE)
        loader = torch.utils.data.DataLoader(
            Stream() if "stream" in CASE else Samples(count), 2, shuffle="stream" not in CASE,
            num_workers=2 * ("workers" in CASE), persistent_workers="persistent" in CASE,
            generator=torch.Generator().manual_seed(5) if "generator" in CASE else None)
        return [loader, loader] if "unsupported" in CASE else loader

    def val_dataloader(self):
        return torch.utils.data.DataLoader(Samples(4), 2, num_workers=int("validators" in CASE),
                                           persistent_workers="validators" in CASE)

    def on_train_epoch_start(self):
        self.begun += 1
        if "tuning" in CASE:
            self.lr_schedulers().step()

    def on_train_epoch_end(self):
        if "tuning" in CASE and self.current_epoch == 0:
            self.net.begin_fine_tuning()

    def on_after_batch_transfer(self, batch, dataloader_idx):
        if "counting" in CASE:
            self.transfers += self.trainer.training
        return batch

    def training_step(self, batch, index):
        loss = self.net(**batch)["loss"]
        if "counting" in CASE:
            self.history.append(loss.item())
            assert self.transfers == len(self.history) == self.trainer.fit_loop.total_batch_idx + 1
        if "logged" in CASE:
            self.mean(loss.detach())
            self.log("metric", self.mean, on_step=False, on_epoch=True)
            self.log("mean", loss, on_step=False, on_epoch=True, sync_dist=True)
        if "alternating" in CASE:  # each optimiser steps with the gradients of two batches
            self.manual_backward(loss)
            self.optimizers()[index % 2].step()
            self.optimizers()[index % 2].zero_grad()
        elif not self.automatic_optimization:
            self.optimizers().zero_grad()
            self.manual_backward(loss)
            self.optimizers().step()
        return loss

    def validation_step(self, batch, index):
        self.log("loss", self.net(**batch)["loss"], sync_dist=True)
        reach(f"evaluation{self.global_step}")

    def configure_optimizers(self):
        if "alternating" in CASE:
            return [torch.optim.AdamW(part.parameters()) for part in (self.net.layers[:2], self.net.layers[2:])]
        optimizer = torch.optim.AdamW([one for one in self.parameters() if one.requires_grad], self.hparams.lr)
        if "tuning" in CASE:
            return [optimizer], [torch.optim.lr_scheduler.LambdaLR(optimizer, lambda count: 0.9**count)]
        if "epochs" in CASE:
            scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, factor=0.9, patience=0, threshold=0.9)
            return [optimizer], [{"scheduler": scheduler, "monitor": "loss"}]
        return [optimizer], [{"scheduler": torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.99), "interval": "step"}]


def tensors_of(model):
    """This rank's share of the parameters, and the buffers. FSDP2's parameters are whole after a validation."""
    if CASE.get("strategy") == "fsdp2":
        return model.state_dict().values()
    parameters = [one for _, one in sorted(model.named_parameters())]
    return [getattr(one, "ds_tensor", one) for one in (*parameters, *model.buffers())]


class Watch(lightning.Callback):
    def __init__(self):
        self.epochs, self.evaluations = [], 0

    def state_dict(self):
        return {"epochs": self.epochs, "evaluations": self.evaluations}

    def load_state_dict(self, state):
        vars(self).update(state)

    def on_train_epoch_start(self, *_):
        self.epochs.append(len(self.epochs))

    def on_validation_end(self, trainer, model):
        self.evaluations += not trainer.sanity_checking

    def on_train_batch_start(self, trainer, *_):
        self.before = trainer.global_step

    def on_train_batch_end(self, trainer, model, outputs, batch, index):
        if trainer.global_step > self.before:
            step_log.note(trainer.global_step, *tensors_of(model), trainer.precision_plugin.state_dict(),
                          *map(trainer.callback_metrics.get, ("metric", "mean")),
                          trainer.fit_loop.total_batch_idx, trainer.fit_loop.epoch_loop._batches_that_stepped,
                          trainer.optimizers[0].param_groups[0]["lr"], trainer.current_epoch, index, self.epochs,
                          self.evaluations, os.path.basename(saver.best_model_path), len(saver.best_k_models))
            reach(f"step{trainer.global_step}")
            trainer.should_stop |= str(trainer.global_step) == CASE.get("stop")

    def on_train_epoch_end(self, trainer, model):
        reach(f"epoch{trainer.global_step}")


class Files(lightning.plugins.TorchCheckpointIO):
    def save_checkpoint(self, checkpoint, path, storage_options=None):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        Path(path).write_bytes(b"half")
        reach(f"save{checkpoint['global_step']}")
        super().save_checkpoint(checkpoint, path)
        with open("saves", "a") as saves:
            print(checkpoint["global_step"], file=saves)
        reach(f"saved{checkpoint['global_step']}")


class PatientDDP(lightning.strategies.DDPStrategy):
    def setup_distributed(self):
        self._timeout *= 2
        super().setup_distributed()


def strategy():
    if "strategy" in CASE:
        return sharded(CASE["strategy"], WORLD_SIZE)
    kind = PatientDDP if "subclass" in CASE else lightning.strategies.DDPStrategy
    return kind(broadcast_buffers=False, find_unused_parameters="tuning" in CASE) if WORLD_SIZE > 1 else "auto"


def main():
    global saver
    lightning.seed_everything(step_log.RANK, workers=True)
    os.environ["PL_GLOBAL_SEED"] = "0"  # of the DistributedSampler
    saver = lightning.callbacks.ModelCheckpoint(monitor="step", mode="max", save_top_k=2, enable_version_counter=False)
    Path("saves").touch()
    per_node = int(os.environ.get("LOCAL_WORLD_SIZE", "1"))
    limit = {"max_epochs": step_log.STEPS // 5} if "epochs" in CASE else {
        "max_steps": step_log.STEPS, "val_check_interval": 8}
    scaler = torch.amp.GradScaler("cpu", 4.0, growth_interval=3)
    plugins = [Files(), *[MixedPrecision("16-mixed", "cpu", scaler)] * ("scaler" in CASE)]
    trainer = lightning.Trainer(
        accelerator="cpu", devices=per_node, num_nodes=WORLD_SIZE // per_node, **limit, plugins=plugins,
        strategy=strategy(), precision=CASE.get("precision"), enable_model_summary=False,
        accumulate_grad_batches=int(CASE.get("accumulation", 1 if "manual" in CASE else 2)),
        enable_progress_bar="bar" in CASE, limit_train_batches=9 if "limited" in CASE else None,
        reload_dataloaders_every_n_epochs=int("growing" in CASE),
        logger=lightning.loggers.CSVLogger(".", "logs", 0) if "csv" in CASE else None,
        callbacks=[Watch(), saver, *lightning_callbacks.chosen()])
    model = Model(float(CASE.get("lr", 0.01)))
    if "trials" in CASE:
        lightning.Trainer(accelerator="cpu", fast_dev_run=True).fit(model)
        lightning.tuner.Tuner(trainer).lr_find(model, num_training=3, update_attr=False)
    if "validated" in CASE:
        trainer.validate(model, verbose=False)
    earlier = set(multiprocessing.active_children())
    if step_log.IS_REFERENCE or "reference" in CASE:
        trainer.fit(model, ckpt_path=CASE.get("resume"))
    else:
        ddlaunch.fit(trainer, model, ckpt_path=CASE.get("resume"), **step_log.OPTIONS)
    assert earlier.issuperset(multiprocessing.active_children()), "the loader's workers outlive the training"
    reach("end")
    step_log.note("end", trainer.global_step, *tensors_of(model))


if __name__ == "__main__":
    main()
