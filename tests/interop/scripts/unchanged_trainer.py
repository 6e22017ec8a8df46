"""Hugging Face's Trainer in a script that knows of no launcher, and saves no checkpoint.

unchanged_state.py describes the arguments. Further ones are `lora` and `bf16`.
"""
import gc
import sys

import cpu_sharding
import step_log
import torch
import transformers
from unchanged_state import SETUP, TOKENS, WIDTH, Texts, note


class Watch(transformers.TrainerCallback):
    def on_step_begin(self, args, state, control, **_):
        note(state.global_step + 1, model, trainer.optimizer)


def sharding():
    if SETUP == "ddp":
        return {"use_cpu": True, "ddp_backend": "gloo", "ddp_find_unused_parameters": False}
    # ZeRO-3 would keep a whole copy of all parameters of so small a model.
    more = {"stage3_param_persistence_threshold": 20} if SETUP == "zero3" else {}
    return cpu_sharding.arguments(SETUP, "bf16" if "bf16" in sys.argv else "fp32", **more)


settings = transformers.TrainingArguments(
    "out", **sharding(), max_steps=step_log.STEPS, learning_rate=0.001, optim="adamw_torch",
    per_device_train_batch_size=2, gradient_accumulation_steps=2, save_strategy="no", report_to=[], disable_tqdm=True)
gc.freeze()  # DeepSpeed collects garbage many times at its start
transformers.set_seed(0)
model = transformers.LlamaForCausalLM(transformers.LlamaConfig(
    vocab_size=TOKENS, hidden_size=WIDTH, intermediate_size=WIDTH, num_hidden_layers=1, num_attention_heads=2,
    head_dim=8, attention_dropout=0.1))
if "lora" in sys.argv:
    import peft
    model = peft.get_peft_model(model, peft.LoraConfig(task_type="CAUSAL_LM", lora_dropout=0.1))
trainer = transformers.Trainer(model, settings, train_dataset=Texts(), callbacks=[Watch()])
transformers.set_seed(step_log.RANK)  # Trainer gives all ranks one seed
trainer.train()
note("end", model, trainer.optimizer)
torch.distributed.barrier()
torch.distributed.destroy_process_group()
