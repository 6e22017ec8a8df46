"""A fine-tuning with Hugging Face's Trainer that knows nothing of ddlaunch. Its large size has 16 GB of state."""
import marks  # isort: skip  (It notes the start, before the slow imports.)

import argparse
import os

import torch
import torch.distributed as dist
from transformers import LlamaConfig, LlamaForCausalLM, Trainer, TrainerCallback, TrainingArguments, set_seed

# The layers, the width, the inner width, the length of a text, and the vocabulary.
SIZES = {"tiny": (2, 64, 128, 32, 512), "small": (2, 512, 1024, 256, 8192), "large": (23, 2048, 5632, 2048, 32000)}

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--size", choices=SIZES, default="small")
parser.add_argument("--base", default="base", help="the folder of the pretrained model, which is made if it is missing")
parser.add_argument("--lora", action="store_true")
parser.add_argument("--fp16", action="store_true")
parser.add_argument("--async-save", action="store_true", help="save and resume with PyTorch's async_save")
parser.add_argument("--kill", action="store_true", help="die after a snapshot, and end soon after the resume")
args = parser.parse_args()
layers, width, inner_width, length, vocabulary = SIZES["tiny" if marks.IS_ON_CPU else args.size]
if args.lora:
    import peft
if args.async_save:
    from async_save import AsyncSave
marks.mark("imported")


class Texts(torch.utils.data.Dataset):
    def __len__(self):
        return 100_000

    def __getitem__(self, index):
        text = (torch.randint(1, 8, (length,)).cumsum(0) + index).remainder(vocabulary)
        return {"input_ids": text, "labels": text}


class Marks(TrainerCallback):
    def on_train_begin(self, settings, state, control, **_):
        marks.mark_loaded(state.global_step, model)

    def on_step_end(self, settings, state, control, **_):
        marks.mark_step(state.global_step)
        if args.kill and marks.stage_a_kill():
            control.should_training_stop = True


class AsyncSaveWithMarks(Marks):
    """Restores only the model, the optimiser and the step, which is less work than a whole resume."""

    def on_train_begin(self, settings, state, control, optimizer, **_):
        self.peer = AsyncSave(model, getattr(optimizer, "optimizer", optimizer))
        state.global_step = self.peer.load()
        super().on_train_begin(settings, state, control)

    def on_pre_optimizer_step(self, settings, state, control, **_):
        self.peer.before_update()

    def on_step_end(self, settings, state, control, **_):
        super().on_step_end(settings, state, control)
        self.peer.after_step(state.global_step)


def make_base(device):
    config = LlamaConfig(num_hidden_layers=layers, hidden_size=width, intermediate_size=inner_width,
                         num_attention_heads=width // 64, vocab_size=vocabulary)
    with device:
        LlamaForCausalLM(config).bfloat16().save_pretrained(f"{args.base}.new")
    os.rename(f"{args.base}.new", args.base)


device = marks.make_context()
is_on_gpu = not marks.IS_ON_CPU
settings = TrainingArguments("out", max_steps=10_000, per_device_train_batch_size=8, learning_rate=1e-4,
                             bf16=is_on_gpu and not args.fp16, fp16=is_on_gpu and args.fp16, use_cpu=not is_on_gpu,
                             save_strategy="no", report_to=[], disable_tqdm=True, ddp_find_unused_parameters=False)
if dist.is_initialized():
    dist.all_reduce(torch.zeros(1, device=device))
marks.mark("group")

if not os.path.exists(args.base):
    make_base(device)
set_seed(1)
model = LlamaForCausalLM.from_pretrained(args.base, dtype=torch.bfloat16 if args.lora and is_on_gpu else torch.float32)
if args.lora:
    model = peft.get_peft_model(model, peft.LoraConfig(r=16, lora_dropout=0.05, target_modules="all-linear",
                                                       task_type="CAUSAL_LM"))
callback = AsyncSaveWithMarks() if args.async_save else Marks()
trainer = Trainer(model=model, args=settings, train_dataset=Texts(), callbacks=[callback])
marks.wait_for_gpu()
marks.mark("built", state_bytes=12 * sum(weight.numel() for weight in model.parameters() if weight.requires_grad))
trainer.train()
