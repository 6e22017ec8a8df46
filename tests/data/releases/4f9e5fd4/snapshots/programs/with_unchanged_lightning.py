import lightning
import torch
import toy


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = toy.Net()
        self.total = torch.tensor(0)  # snapshots keep the tensors in a module's attributes

    def training_step(self, batch, index):
        return self.net(**batch)["loss"]

    def on_train_batch_end(self, *_):
        self.total += self.global_step
        toy.note(self.global_step, self.net, self.total.item())

    def configure_optimizers(self):
        optimizer, scheduler = toy.make_optimizers(self)
        return [optimizer], [{"scheduler": scheduler, "interval": "step"}]


trainer = lightning.Trainer(accelerator="cpu", devices=1, precision="64-true", max_steps=toy.STEPS, logger=False,
                            enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False)
trainer.fit(Model(), toy.make_loader())
