"""A loop, Trainer or Lightning with settings in variables. It prints each step, and runs until it is stopped.

A snapshot overwrites all that SEED, DECAY and GAMMA act on, so no repeated step shows them. LOG acts on nothing.
"""
import os
import sys
import time

import ddlaunch
import torch


class Net(torch.nn.Linear):
    def forward(self, x):
        time.sleep(0.03)
        return {"loss": super().forward(torch.dropout(x, 0.5, True)).square().mean()}


def optimizer_and_scheduler():
    optimizer = torch.optim.AdamW(net.parameters())
    optimizer.param_groups[0]["weight_decay"] = float(os.getenv("DECAY", "0"))
    return optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, float(os.getenv("GAMMA", "1")))


def with_loop():
    optimizer, scheduler = optimizer_and_scheduler()
    batches = ddlaunch.Batches(torch.utils.data.DataLoader(data, 2, shuffle=True))
    training = ddlaunch.Training("out", net=net, optimizer=optimizer, scheduler=scheduler, batches=batches)
    for batch in batches:
        print("step", training.step, flush=True)
        net(**batch)["loss"].backward()
        optimizer.step()
        optimizer.zero_grad()
        training.step_done()


def with_trainer():
    import transformers

    class Trainer(transformers.Trainer):
        def create_optimizer(self, *_, **__):
            self.optimizer, self.lr_scheduler = optimizer_and_scheduler()
            return self.optimizer

        def compute_loss(self, model, inputs, **_):
            print("step", self.state.global_step, flush=True)
            return model(**inputs)["loss"]

    args = transformers.TrainingArguments("out", report_to=[], disable_tqdm=True, seed=torch.initial_seed())
    ddlaunch.train(Trainer(net, args, train_dataset=data))


def with_lightning():
    import lightning

    class Module(lightning.LightningModule):
        def training_step(self, batch):
            print("step", self.global_step, flush=True)
            return self.net(**batch)

        def configure_optimizers(self):
            return tuple([one] for one in optimizer_and_scheduler())

    module = Module()
    module.net = net
    trainer = lightning.Trainer(default_root_dir="out", logger=False, enable_progress_bar=False, max_epochs=1)
    ddlaunch.fit(trainer, module, torch.utils.data.DataLoader(data, 2, shuffle=True))


os.getenv("LOG")
torch.manual_seed(0)
net, data = Net(4, 4), [{"x": row} for row in torch.randn(4000, 4)]
torch.manual_seed(int(os.getenv("SEED", "0")))
globals()["with_" + sys.argv[1]]()
