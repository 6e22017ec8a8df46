"""A program that calls a trainer several times in one folder, and notes what each call leaves.

Arguments: FRAMEWORK [PLACE…]. Rank 0 is killed once at each place, which is CALL.STEP, CALL.saved or CALL.end.
"""
import csv
import importlib
import json
import os
import random
import signal
import sys
from pathlib import Path

import numpy
import torch

FRAMEWORK, *KILLS = sys.argv[1:]
RANK, WORLD_SIZE = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
# "again" uses the trainer before it, "early" the framework's early stopping, and the next two the program's own.
CALLS = ("plain", "again", "early", "patient", "sudden", "last")
generator = torch.Generator().manual_seed(1)
present = {}


def reach(place):
    name = f"{present['call']}.{place}"
    if RANK == 0 and name in KILLS and not os.path.exists(name):
        Path(name).touch()
        os.kill(os.getpid(), signal.SIGKILL)


def on_step(owner, step):
    """Returns whether to stop. No snapshot has the count, which starts anew after a restart."""
    present["steps"] += 1
    reach(step)
    if present["call"] in ("patient", "sudden"):
        owner.seen = [*getattr(owner, "seen", ()), step]
    return present["steps"] == {"patient": 8, "sudden": 7}.get(present["call"])


def make_layers():
    return torch.nn.Sequential(torch.nn.Dropout(0.2), torch.nn.Linear(4, 1))


def make_rows(seed):
    return [{"x": row} for row in torch.randn(8 * WORLD_SIZE, 4, generator=torch.Generator().manual_seed(seed))]


def loss_of(layers, x):
    return (layers(x) - random.random() - numpy.random.rand()).square().mean()


def trainer_calls():
    import transformers

    class Net(torch.nn.Module):
        def __init__(self):
            super().__init__()
            self.layers, self.config = make_layers(), transformers.BertConfig()

        def forward(self, x, return_loss=True):
            self.config.problem_type = "regression"
            return {"loss": loss_of(self.layers, x)}

    class Watch(transformers.TrainerCallback):
        ends = 0

        def on_step_end(self, args, state, control, **_):
            control.should_training_stop |= on_step(self, state.global_step)

        def on_save(self, args, state, control, **_):
            if state.global_step == state.max_steps:
                reach("saved")

        def on_train_end(self, args, state, control, model, **_):
            self.ends += 1
            model.layers[1].bias.data += torch.rand(())

    for seed, call in enumerate(CALLS):
        if call != "again":
            arguments = transformers.TrainingArguments(
                "out", use_cpu=True, ddp_backend="gloo" if WORLD_SIZE > 1 else None, report_to=[], disable_tqdm=True,
                max_steps=12, learning_rate=0.05, per_device_train_batch_size=2, logging_steps=3, eval_strategy="steps",
                eval_steps=4, save_steps=4, save_total_limit=1, load_best_model_at_end=call != "sudden")
            watch, stoppers = Watch(), [transformers.EarlyStoppingCallback(1, 1e9)] * (call == "early")
            trainer = transformers.Trainer(Net(), arguments, train_dataset=make_rows(seed), eval_dataset=make_rows(9),
                                           callbacks=[watch, *stoppers])
        else:
            # Calls that differ only in their initial weights would both start again after a fault.
            trainer.train_dataset = make_rows(seed)
        present.update(call=call, steps=0)
        output, state = trainer.train(), trainer.state
        history = [{name: one for name, one in entry.items() if not name.endswith(("time", "second"))}
                   for entry in state.log_history]
        yield trainer.model, {
            "times": output.metrics, "output": output[:2], "history": history, "attributes": vars(watch),
            "best": (state.best_metric, state.best_model_checkpoint), "epoch": state.epoch,
            "patience": [one.early_stopping_patience_counter for one in stoppers],
            "config": trainer.model.config.problem_type}


def lightning_module(lightning):
    class Net(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.layers, self.ends = make_layers(), []

        def configure_optimizers(self):
            return torch.optim.Adam(self.parameters(), 0.05)

        def training_step(self, batch, _):
            self.log("loss", loss := loss_of(self.layers, batch["x"]), prog_bar=True, on_epoch=True, sync_dist=True)
            return loss

        def validation_step(self, batch, _):
            self.log("score", loss_of(self.layers, batch["x"]), sync_dist=True)

        def on_train_start(self):
            self.batches = self.trainer.num_training_batches

        def on_train_batch_end(self, *_):
            self.trainer.should_stop |= on_step(self, self.global_step)

        def on_train_end(self):
            reach("saved")
            self.ends.append(self.global_step)

    return Net()


def lightning_calls():
    lightning = importlib.import_module(os.environ.get("LIGHTNING_PACKAGE", "lightning.pytorch"))
    builtin = lightning.callbacks

    class Fold(lightning.LightningDataModule):
        def setup(self, stage):
            self.rows = make_rows(self.number)

        def train_dataloader(self):
            return torch.utils.data.DataLoader(self.rows, 2, shuffle=True, generator=generator)

        def val_dataloader(self):
            return torch.utils.data.DataLoader(make_rows(9), 4)

    data = Fold()
    for data.number, call in enumerate(CALLS):
        if call != "again":
            model, stoppers = lightning_module(lightning), [builtin.EarlyStopping("score", 1e9, 1)] * (call == "early")
            saver = builtin.ModelCheckpoint("out", monitor="step", mode="max", save_last=True)
            trainer = lightning.Trainer(
                accelerator="cpu", devices=WORLD_SIZE, enable_progress_bar=False, enable_model_summary=False,
                logger=lightning.loggers.CSVLogger("logs", version=None if call == "early" else call), max_epochs=0,
                log_every_n_steps=1, callbacks=[saver, builtin.LearningRateMonitor("epoch"), *stoppers])
        trainer.fit_loop.max_epochs += 3
        present.update(call=call, steps=0)
        trainer.fit(model, data)
        lines = Path(trainer.logger.log_dir, "metrics.csv").read_text().splitlines() if RANK == 0 else []
        yield model, {
            "metrics": (trainer.callback_metrics, trainer.logged_metrics, trainer.progress_bar_metrics),
            "rows": list(csv.DictReader(lines)), "callbacks": [one.state_dict() for one in (saver, *stoppers)],
            "counters": (trainer.global_step, trainer.current_epoch, trainer.should_stop, trainer.num_val_batches),
            "attributes": (model.ends, model.batches, model.training, trainer.ckpt_path, vars(model).get("seen"))}


def main():
    for seed in (random.seed, numpy.random.seed, torch.manual_seed):
        seed(RANK)
    for model, left in trainer_calls() if FRAMEWORK == "trainer" else lightning_calls():
        left["random"] = random.random(), numpy.random.rand(), torch.rand(()), torch.rand((), generator=generator)
        if WORLD_SIZE > 1:
            torch.distributed.barrier()
        if present["call"] == "last":
            left["files"] = sorted(set(os.listdir("out")) - {"_snapshots"})
        line = json.dumps({**present, **left, "weights": model.state_dict()}, default=torch.Tensor.tolist)
        with open(f"left.{RANK}", "a") as file:
            print(line.replace(os.getcwd(), ""), file=file)
        reach("end")


main()
