"""TRL's DPO with a pretrained model goes on with the same bits after a failure. Arguments are SHARDING:KIND."""
import gc
import os
import sys

import cpu_sharding
import datasets
import ddlaunch
import next_launch
import peft
import tokenizers
import torch
import transformers
import trl
from ddlaunch import _lines
from ddlaunch.pytorch.check import ResumeCheck
from ddlaunch.pytorch.state.checksums import memory_checksum
from ddlaunch.pytorch.state.tensors import local_of
from ddlaunch.pytorch.trainers import pretrained

lines, left_out = [], []
_lines._tell = lambda line, is_warning: lines.append(line)
ResumeCheck.doubt = lambda _, clause, steps=0: lines.append(clause)
ddlaunch.Snapshots.due = lambda snapshots, step, ask=ddlaunch.Snapshots.due: ask(snapshots, step) or True
pretrained._MIN_ELEMENTS = 200


def reloaded_weights(*arguments, choose=pretrained.reloaded_weights):
    left_out[:] = choose(*arguments)
    return list(left_out)


pretrained.reloaded_weights = reloaded_weights


class Failure(Exception):
    pass


class Average(transformers.TrainerCallback):
    """Averages this rank's shards, from the first step on."""

    def __init__(self, failing_step):
        self.failing_step, self.weights = failing_step, None

    def on_step_end(self, args, state, control, model, **_):
        steps.append(state.global_step)
        weights = [getattr(one, "ds_tensor", one).detach() for one in model.parameters() if one.requires_grad]
        self.weights = self.weights or [one.clone() for one in weights]
        for average, weight in zip(self.weights, weights, strict=True):
            average.lerp_(weight, 0.5)
        if state.global_step == self.failing_step:
            raise Failure


def trainer_for(sharding, kind, average):
    transformers.set_seed(0)
    arguments = trl.DPOConfig(f"{sharding}-{kind}", max_steps=5, learning_rate=0.01, per_device_train_batch_size=2,
                              sync_ref_model=kind == "following", ref_model_sync_steps=2, save_strategy="no",
                              report_to=[], disable_tqdm=True, gradient_checkpointing=False,
                              **cpu_sharding.arguments(sharding))
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({one: at for at, one in enumerate("?.abcd")}, "?"))
    words.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="?", eos_token=".")
    rows = datasets.Dataset.from_list([{"prompt": "a b", "chosen": " c a", "rejected": " d b"}] * 32)
    load = transformers.AutoModelForCausalLM.from_pretrained
    return trl.DPOTrainer(load("base"), None if kind == "lora" else load("base"), arguments, train_dataset=rows,
                          processing_class=tokenizer, callbacks=[average],
                          peft_config=peft.LoraConfig(r=2, task_type="CAUSAL_LM") if kind == "lora" else None)


def result(train, sharding, kind, failing_step=None):
    next_launch.begin()
    steps.clear()
    average = Average(failing_step)
    try:
        train(trainer_for(sharding, kind, average))
    except Failure:
        return None
    return [memory_checksum(local_of(one)) for one in average.weights]


steps = []
torch.distributed.init_process_group("gloo")
config = transformers.LlamaConfig(vocab_size=24, hidden_size=16, intermediate_size=32, num_hidden_layers=1,
                                  num_attention_heads=2)
transformers.LlamaForCausalLM(config).save_pretrained("base")
torch.distributed.barrier()
gc.freeze()
for case in sys.argv[1:]:
    sharding, kind = case.split(":")
    expected = result(lambda trainer: trainer.train(), sharding, kind)
    result(ddlaunch.train, sharding, kind, failing_step=4)
    assert result(ddlaunch.train, sharding, kind) == expected and steps == [4, 5], (case, steps, lines)
    assert not any("bring back" in line for line in lines), (case, lines)
    assert left_out or sharding == "fsdp1" or os.environ["RANK"] != "0", case
torch.distributed.destroy_process_group()
