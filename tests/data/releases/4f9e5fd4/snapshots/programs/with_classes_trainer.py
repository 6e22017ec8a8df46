import dataclasses

import own_classes
import toy
import transformers


@dataclasses.dataclass
class LogEntry:
    step: int


class Notes(transformers.TrainerCallback):
    def __init__(self):
        self.meter = None
        self.phases = []

    def on_step_end(self, args, state, control, **_):
        self.meter = self.meter or own_classes.Meter()
        self.meter.add(state.global_step)
        self.phases.append(self.meter.summary.phase)
        state.log_history.append({"entry": LogEntry(state.global_step)})
        logged = sum(one["entry"].step for one in state.log_history if "entry" in one)
        toy.note(state.global_step, net, self.meter.summary, "".join(one.value[0] for one in self.phases), logged)


net = toy.Net()
settings = transformers.TrainingArguments(
    "output", use_cpu=True, report_to=[], disable_tqdm=True, save_strategy="no", max_steps=toy.STEPS, max_grad_norm=0,
    per_device_train_batch_size=toy.BATCH_SIZE)
trainer = transformers.Trainer(net, settings, train_dataset=toy.SAMPLES, optimizers=toy.make_optimizers(net),
                               callbacks=[Notes()])
trainer.train()
