"""A training whose state, once loaded by pickle's own rules, makes the folder `marker`.

The arguments are the framework and the place of that state. DDLAUNCH_TEST_ACTION says "publish" to save the state and
fail, "read" to train on, or "trust" to allow the call first.
"""
import os
import sys
import time

import torch

FRAMEWORK, PLACE = sys.argv[1:]
ACTION = os.environ["DDLAUNCH_TEST_ACTION"]  # An argument, a file or another variable would make it another training.
STEPS, FAILING_STEP = 12, 8
begun = []


class Marker:
    def __reduce__(self):
        return os.makedirs, ("marker", 0o777, True)


def after_step(step):
    if not begun:
        print("first step", step)
        begun.append(step)
    if ACTION == "publish":
        time.sleep(0.2)
        if step == FAILING_STEP:
            sys.exit(3)


def with_trainer():
    import transformers

    class Net(torch.nn.Linear):
        def forward(self, x):
            return {"loss": super().forward(x).square().mean()}

    class Notes(transformers.TrainerCallback):
        def on_step_end(self, args, state, control, **_):
            if ACTION == "publish":
                state.log_history.append({"note": Marker()})
            after_step(state.global_step)

    settings = transformers.TrainingArguments("out", max_steps=STEPS, use_cpu=True, report_to=[],
                                              save_strategy="no", disable_tqdm=True)
    transformers.Trainer(Net(1, 1), settings, train_dataset=[{"x": [1.0]}] * 64, callbacks=[Notes()]).train()


def with_lightning():
    import lightning

    class Model(lightning.LightningModule):
        def __init__(self, activation):
            super().__init__()
            self.save_hyperparameters()
            self.net = torch.nn.Linear(1, 1)

        def training_step(self, batch, _index):
            loss = self.net(batch).square().mean()
            self.log("loss", loss, on_epoch=True, sync_dist=True)
            return loss

        def on_train_batch_end(self, *_):
            after_step(self.global_step)

        def on_save_checkpoint(self, checkpoint):
            checkpoint["note"] = Marker() if ACTION == "publish" else None

        def on_load_checkpoint(self, checkpoint):
            pass

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), 0.1)

    has_checkpoints = PLACE == "checkpoint"
    savers = [lightning.pytorch.callbacks.ModelCheckpoint("out", every_n_train_steps=2)] if has_checkpoints else []
    trainer = lightning.Trainer(accelerator="cpu", max_steps=STEPS, logger=False, enable_progress_bar=False,
                                default_root_dir="out", enable_checkpointing=has_checkpoints, callbacks=savers)
    trainer.fit(Model(torch.nn.ReLU), torch.utils.data.DataLoader(torch.ones(64, 1)), weights_only=False)


if ACTION == "trust":
    torch.serialization.add_safe_globals([os.makedirs])
{"trainer": with_trainer, "lightning": with_lightning}[FRAMEWORK]()
