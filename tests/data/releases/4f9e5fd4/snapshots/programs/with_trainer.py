import ddlaunch
import toy
import transformers


class Notes(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **_):
        toy.note(state.global_step, net)


net = toy.Net()
settings = transformers.TrainingArguments(
    ".", use_cpu=True, report_to=[], disable_tqdm=True, save_strategy="no", max_steps=toy.STEPS, max_grad_norm=0,
    per_device_train_batch_size=toy.BATCH_SIZE)
trainer = transformers.Trainer(net, settings, train_dataset=toy.SAMPLES, optimizers=toy.make_optimizers(net),
                               callbacks=[Notes()])
ddlaunch.train(trainer, stall_budget=0.5)
