"""A script for Hugging Face's Trainer that knows nothing of ddlaunch. Rank 1 is killed in the first round."""
import os
import signal
import time

import torch
import transformers


class KillOnce(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **_):
        time.sleep(0.1)
        if (state.global_step, os.environ["RANK"], os.environ["TORCHELASTIC_RESTART_COUNT"]) == (60, "1", "0"):
            os.kill(os.getpid(), signal.SIGKILL)


transformers.set_seed(0)
model = transformers.GPT2LMHeadModel(transformers.GPT2Config(n_embd=8, n_layer=1, n_head=1))
texts = [{"input_ids": tokens, "labels": tokens} for tokens in torch.randint(50, (400, 8))]
settings = transformers.TrainingArguments("out", use_cpu=True, ddp_backend="gloo", max_steps=70, report_to=[],
                                          disable_tqdm=True, save_strategy="no")
transformers.Trainer(model, settings, train_dataset=texts, callbacks=[KillOnce()]).train()
torch.distributed.barrier()
torch.distributed.destroy_process_group()
