import ddlaunch
import lightning
import toy


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = toy.Net()

    def training_step(self, batch, index):
        return self.net(**batch)["loss"]

    def on_train_batch_end(self, *_):
        toy.note(self.global_step, self.net)

    def configure_optimizers(self):
        optimizer, scheduler = toy.make_optimizers(self)
        return [optimizer], [{"scheduler": scheduler, "interval": "step"}]


trainer = lightning.Trainer(accelerator="cpu", devices=1, precision="64-true", max_steps=toy.STEPS, logger=False,
                            enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False)
ddlaunch.fit(trainer, Model(), toy.make_loader(), stall_budget=0.5)
