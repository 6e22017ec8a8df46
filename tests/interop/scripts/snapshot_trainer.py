"""Hugging Face's Trainer with snapshots. trainer_cases.py describes the arguments."""
import os
from pathlib import Path

import ddlaunch
import step_log
import torch
import transformers
from trainer_cases import CASE, WORLD_SIZE, Net, Samples, Stream, reach
from transformers import Trainer, TrainingArguments
from transformers.trainer_callback import ExportableState

sums = {"steps": torch.zeros(()), "epochs": 0}


class Sums(transformers.TrainerCallback):
    """Keeps its state in a global variable, which only its state_dict() can bring back."""

    def state_dict(self):
        return sums

    def load_state_dict(self, state):
        sums.update(state)

    def on_epoch_begin(self, *_, **__):
        sums["epochs"] += 1

    def on_step_begin(self, *_, **__):
        sums["steps"] += 1


class Watch(transformers.TrainerCallback, ExportableState):
    def __init__(self):
        self.epochs, self.evaluations = [], 0

    def state(self):
        return {"args": {}, "attributes": vars(self).copy()}

    def on_epoch_begin(self, *_, **__):
        self.epochs.append(len(self.epochs))

    def on_evaluate(self, args, state, control, **_):
        self.evaluations += 1
        reach(f"evaluation{state.global_step}")

    def on_step_end(self, args, state, control, **_):
        step_log.note(state.global_step, *self.everything())
        if "tuning" in CASE and state.global_step == 2:
            trainer.model.begin_fine_tuning()
        reach(f"step{state.global_step}")
        control.should_training_stop |= str(state.global_step) == CASE.get("stop")

    def on_save(self, args, state, control, **_):
        if step_log.RANK == 0:
            with open("saves", "a") as saves:
                print(state.global_step, file=saves)
        reach(f"saved{state.global_step}")

    def everything(self):
        return [*trainer.model.state_dict().values(), trainer.lr_scheduler.get_last_lr(), trainer.state.best_metric,
                trainer.state.best_model_checkpoint, self.epochs, self.evaluations, *sums.values()]


def save_or_die(state, path, *args, save=torch.save, **kwargs):
    save(state, path, *args, **kwargs)
    if str(path).endswith("optimizer.pt"):
        whole = Path(path).read_bytes()
        os.truncate(path, len(whole) // 2)
        reach(f"save{trainer.state.global_step}")
        Path(path).write_bytes(whole)


def make_model():
    model = Net()
    if "adapters" in CASE:
        model.layers[2].requires_grad_(False)
        model.peft_config = {"default": "what PEFT's models have"}
    return model


torch.save = save_or_die


def main():
    global trainer
    transformers.set_seed(step_log.RANK if "stream" not in CASE else 0)
    strategy = "epoch" if "epochs" in CASE else "steps"
    settings = TrainingArguments(
        "out", use_cpu=True, ddp_backend="gloo" if WORLD_SIZE > 1 else None, report_to=[],
        disable_tqdm=True, max_steps=step_log.STEPS, learning_rate=float(CASE.get("lr", 0.01)), logging_steps=4,
        per_device_train_batch_size=2, gradient_accumulation_steps=int(CASE.get("accumulation", 2)),
        eval_strategy=strategy, eval_steps=4, eval_on_start=True, save_strategy=strategy,
        save_steps=4, save_total_limit=2, load_best_model_at_end=True, ddp_broadcast_buffers=False,
        label_names=["labels"], lr_scheduler_type="reduce_lr_on_plateau" if "epochs" in CASE else "linear",
        dataloader_num_workers=2 * ("workers" in CASE), ddp_find_unused_parameters="tuning" in CASE,
        auto_find_batch_size="unsupported" in CASE)
    watch = Watch()
    callbacks = [watch, transformers.EarlyStoppingCallback(2, 1e9)] if "early" in CASE else [watch]
    callbacks += [Sums()] * ("sums" in CASE)
    trainer = Trainer(make_model(), settings, train_dataset=Stream() if "stream" in CASE else Samples(),
                      eval_dataset=Samples(4), callbacks=callbacks)
    if "scaler" in CASE:  # Trainer makes one only for a GPU
        trainer.accelerator.scaler = torch.amp.GradScaler("cpu", 4.0, growth_interval=3)
    torch.manual_seed(step_log.RANK)  # Trainer gives all ranks one seed
    resume = {"": True}.get(CASE.get("resume"), CASE.get("resume"))
    if step_log.IS_REFERENCE or "reference" in CASE:
        result = trainer.train(resume)
    else:
        result = ddlaunch.train(trainer, resume, **step_log.OPTIONS)
    reach("end")
    step_log.note("end", result.global_step, *trainer.model.parameters())


if __name__ == "__main__":
    main()
    if torch.distributed.is_initialized():
        torch.distributed.destroy_process_group()
