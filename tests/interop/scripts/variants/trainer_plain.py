"""A script for Hugging Face's Trainer, with dropout."""
import probe
import torch
import transformers


class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.Dropout(0.2))

    def forward(self, inputs):
        return {"loss": self.layers(inputs).square().mean()}


class Progress(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **kwargs):
        probe.step(state.global_step)


transformers.set_seed(0)
net = Net()
samples = [{"inputs": row} for row in torch.randn(24, 4)]
settings = transformers.TrainingArguments("output", use_cpu=True, report_to=[], disable_tqdm=True, save_strategy="no",
                                          max_steps=12, per_device_train_batch_size=2, learning_rate=0.1)
transformers.Trainer(net, settings, train_dataset=samples, callbacks=[Progress()]).train()
probe.result(*net.parameters())
