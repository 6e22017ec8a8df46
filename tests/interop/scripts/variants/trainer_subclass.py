"""A script with a subclass of Hugging Face's Trainer, and an output folder that a flag names."""
import argparse

import probe
import torch
import transformers


class PenalizedTrainer(transformers.Trainer):
    def compute_loss(self, model, inputs, **kwargs):
        return model(inputs["input"]).square().mean() + self.penalty * self.model.weight.abs().sum()

    def training_step(self, *args, **kwargs):
        probe.step(self.state.global_step + 1)
        return super().training_step(*args, **kwargs)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--results")
    options = parser.parse_args()
    transformers.set_seed(0)
    net = torch.nn.Linear(4, 1)
    settings = transformers.TrainingArguments(options.results, use_cpu=True, report_to=[], disable_tqdm=True,
                                              save_strategy="no", max_steps=12, per_device_train_batch_size=2)
    trainer = PenalizedTrainer(net, settings, train_dataset=[{"input": row} for row in torch.randn(12, 4)])
    trainer.penalty = 0.01
    trainer.train()
    probe.result(*net.parameters())


if __name__ == "__main__":
    main()
