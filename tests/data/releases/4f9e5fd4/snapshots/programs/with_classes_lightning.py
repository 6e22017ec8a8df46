import dataclasses

import lightning
import own_classes
import torch
import toy


@dataclasses.dataclass
class Settings:
    factor: int


@dataclasses.dataclass
class Total:
    value: torch.Tensor


class Summaries(lightning.Callback):
    def __init__(self):
        self.summary = None

    def on_train_batch_end(self, trainer, *_):
        self.summary = own_classes.summary_after(trainer.global_step, self.summary)

    def state_dict(self):
        return {"summary": self.summary}

    def load_state_dict(self, state):
        self.summary = state["summary"]


class Model(lightning.LightningModule):
    def __init__(self, settings):
        super().__init__()
        self.save_hyperparameters()
        self.net = toy.Net()
        self.meter = None

    def training_step(self, batch, index):
        return self.net(**batch)["loss"]

    def on_train_batch_end(self, *_):
        self.meter = self.meter or own_classes.Meter()
        self.meter.add(self.global_step)
        earlier = totals[-1].value if totals else torch.tensor(0)
        totals.append(Total(earlier + self.hparams.settings.factor * self.global_step))
        toy.note(self.global_step, self.net, self.meter.summary, summaries.summary, totals[-1].value.item())

    def on_save_checkpoint(self, checkpoint):
        checkpoint["totals"] = list(totals)

    def on_load_checkpoint(self, checkpoint):
        totals[:] = checkpoint["totals"]

    def configure_optimizers(self):
        optimizer, scheduler = toy.make_optimizers(self)
        return [optimizer], [{"scheduler": scheduler, "interval": "step"}]


totals, summaries = [], Summaries()
trainer = lightning.Trainer(accelerator="cpu", devices=1, precision="64-true", max_steps=toy.STEPS, logger=False,
                            enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False,
                            callbacks=[summaries])
trainer.fit(Model(Settings(3)), toy.make_loader())
