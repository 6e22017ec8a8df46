import torch
import toy
import transformers


class Notes(transformers.TrainerCallback):
    def __init__(self):
        self.total = torch.tensor(0)  # snapshots keep the tensors in a callback's attributes

    def on_step_end(self, args, state, control, **_):
        self.total += state.global_step
        toy.note(state.global_step, net, self.total.item())


net = toy.Net()
settings = transformers.TrainingArguments(
    "output", use_cpu=True, report_to=[], disable_tqdm=True, save_strategy="no", max_steps=toy.STEPS, max_grad_norm=0,
    per_device_train_batch_size=toy.BATCH_SIZE)
trainer = transformers.Trainer(net, settings, train_dataset=toy.SAMPLES, optimizers=toy.make_optimizers(net),
                               callbacks=[Notes()])
trainer.train()
