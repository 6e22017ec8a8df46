"""A script for Lightning on two ranks, with a data module and hyperparameters."""
import lightning
import probe
import torch


class Samples(lightning.LightningDataModule):
    def __init__(self, count):
        super().__init__()
        self.rows = torch.randn(count, 4)

    def train_dataloader(self):
        return torch.utils.data.DataLoader(self.rows, batch_size=2, shuffle=True)


class Regression(lightning.LightningModule):
    def __init__(self, rate):
        super().__init__()
        self.save_hyperparameters()
        self.layer = torch.nn.Linear(4, 1)

    def training_step(self, batch):
        probe.step(self.global_step + 1)
        return self.layer(batch).square().mean()

    def configure_optimizers(self):
        return torch.optim.AdamW(self.parameters(), *self.hparams.values())


if __name__ == "__main__":
    lightning.seed_everything(0)
    module = Regression(0.1)
    trainer = lightning.Trainer(accelerator="cpu", devices=2, strategy="ddp", max_epochs=2, logger=False,
                                enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False)
    trainer.fit(module, Samples(24))
    probe.result(trainer.global_rank, *module.parameters())
