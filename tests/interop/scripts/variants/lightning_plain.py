"""A script for Lightning, with a scheduler, an average in an attribute, and a rate from a flag."""
import argparse

import lightning
import probe
import torch


class Regression(lightning.LightningModule):
    def __init__(self, rate):
        super().__init__()
        self.rate = rate
        self.layer = torch.nn.Linear(4, 1)
        self.average = torch.zeros(())

    def training_step(self, batch):
        loss = self.layer(batch).square().mean()
        self.average += 0.1 * (loss.detach() - self.average)
        probe.step(self.global_step + 1)
        return loss

    def configure_optimizers(self):
        optimizer = torch.optim.Adam(self.parameters(), lr=self.rate)
        return [optimizer], [torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rate", type=float)
    lightning.seed_everything(0)
    module = Regression(parser.parse_args().rate)
    trainer = lightning.Trainer(accelerator="cpu", max_epochs=2, logger=False, enable_checkpointing=False,
                                enable_progress_bar=False, enable_model_summary=False)
    trainer.fit(module, torch.utils.data.DataLoader(torch.randn(12, 4), batch_size=2, shuffle=True))
    probe.result(module.average, *module.parameters())


if __name__ == "__main__":
    main()
