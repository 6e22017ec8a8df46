"""Hugging Face's Trainer; see history_calls.py. Only a named call knows of ddlaunch."""
import os

from history_calls import BATCH, EPOCHS, main
from transformers import EarlyStoppingCallback, Trainer, TrainerCallback, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint


def train(call, net):
    class Journal(TrainerCallback):
        def on_step_end(self, args, state, control, **objects):
            call.reach(state.global_step)

    stops_early = call.kind == "early"
    arguments = TrainingArguments(
        call.output, learning_rate=call.rate, num_train_epochs=EPOCHS, per_device_train_batch_size=BATCH, use_cpu=True,
        save_strategy="no" if call.kind == "plain" else "epoch", eval_strategy="epoch" if stops_early else "no",
        load_best_model_at_end=stops_early, ddp_find_unused_parameters=False, report_to=[], disable_tqdm=True)
    trainer = Trainer(net, arguments, train_dataset=call.data(), eval_dataset=call.data(), callbacks=[Journal()])
    if stops_early:
        trainer.add_callback(EarlyStoppingCallback(1, early_stopping_threshold=100))
    if call.identity:
        import ddlaunch
        return ddlaunch.train(trainer, identity=call.identity).training_loss
    has_output = call.kind == "saves" and os.path.isdir(call.output)
    return trainer.train(get_last_checkpoint(call.output) if has_output else None).training_loss


main(train)
