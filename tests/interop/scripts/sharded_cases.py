"""Sharded set-ups of Hugging Face's Trainer, one after another. Each argument is one, such as zero3-bf16-lora.

The first round trains each without snapshots, and then with them until it breaks off. The second round resumes each.
Each rank then prints a line of JSON for each set-up, with the digests of all three runs by step.
"""
import contextlib
import gc
import json
import os
import sys
from pathlib import Path

import cpu_sharding
import ddlaunch
import peft
import step_log
import torch
import transformers
from ddlaunch._snapshots import PartWriter

RESUMED_STEP, BREAK_STEP = 3, 5
PRETRAINED = f"pretrained.{step_log.RANK}"
# The options' entries in `fsdp_config` or `zero_optimization`.
SETTINGS = {
    "flat": {"use_orig_params": False},
    "hybrid": {"reshard_after_forward": "hybrid_shard"},
    "grad_op": {"reshard_after_forward": "shard_grad_op"},
    "gathered": {"reshard_after_forward": False},
    "cpu_offload": {"cpu_offload": True},
    "recomputed": {"activation_checkpointing": True},
    "offload_optimizer": {"offload_optimizer": {"device": "cpu"}},
    "offload_param": {"offload_param": {"device": "cpu"}},
    "subgroups": {"sub_group_size": 20_000, "stage3_param_persistence_threshold": 0},
}
# The options' entries at the top of DeepSpeed's configuration.
SECTIONS = {
    "configured": {"optimizer": {"type": "AdamW", "params": {"lr": "auto", "torch_adam": True}},
                   "scheduler": {"type": "WarmupLR", "params": {"warmup_num_steps": 20}}},
    "fp32_gradients": {"data_types": {"grad_accum_dtype": "fp32"}},
    "autocast": {"torch_autocast": {"enabled": True, "dtype": "float16"}},
}
LOSS_SCALING = {"enabled": "auto", "initial_scale_power": 8, "loss_scale_window": 2, "hysteresis": 1}


class BrokenOff(Exception):
    pass


class Trainer(transformers.Trainer):
    ref_model = None

    def compute_loss(self, model, inputs, *args, **kwargs):
        result = super().compute_loss(model, inputs, *args, **kwargs)
        if not model.training:
            return result
        if self.ref_model is not None:
            with torch.no_grad():
                weight = self.ref_model(**inputs).loss
            return result * weight
        overflows = self.args.fp16 and self.state.global_step == 1
        return result * 1e30 if overflows else result


class Steps(transformers.TrainerCallback):
    """Its records belong to the class, since a snapshot would restore those of an object."""

    trainer, digests, snapshots, bytes_later, break_step = None, {}, None, 0, None

    def on_step_end(self, args, state, control, model, **_):
        optimizer = self.trainer.optimizer.optimizer
        scaler = getattr(optimizer, "torch_autocast_gradscaler", None)
        scales = [getattr(optimizer, "cur_scale", None), scaler and scaler.state_dict()]
        self.digests[state.global_step] = step_log.digest([*map(shard_of, model.parameters()), *scales])
        if self.trainer.ref_model is not None:
            shrink(self.trainer.ref_model)
        if state.global_step == self.break_step:
            self.snapshots.wait()
            raise BrokenOff
        if state.global_step <= RESUMED_STEP:
            Steps.bytes_later = 0


def shard_of(parameter):
    """Without ZeRO-3's padding, which older releases leave uninitialised."""
    if not hasattr(parameter, "ds_tensor"):
        return parameter
    return parameter.ds_tensor[:parameter.ds_numel - step_log.RANK * len(parameter.ds_tensor)]


def shrink(engine):
    import deepspeed
    with deepspeed.zero.GatheredParameters(list(engine.parameters()), modifier_rank=0):
        for parameter in engine.parameters():
            parameter.data.mul_(0.9)


def new_llama(intermediate_size, is_tied=False):
    """The odd sizes give short and padded shards."""
    return transformers.LlamaForCausalLM(transformers.LlamaConfig(
        vocab_size=1201, hidden_size=36, intermediate_size=intermediate_size, num_hidden_layers=1,
        num_attention_heads=2, attention_dropout=0.1, mlp_bias=True, use_cache=False, tie_word_embeddings=is_tied))


def make_model(options):
    if "pretrained" in options:
        model = transformers.LlamaForCausalLM.from_pretrained(PRETRAINED)
    else:
        model = new_llama(17, "tied" in options)
    if "lora" in options:
        dropout = 0 if "no_dropout" in options else 0.1
        return peft.get_peft_model(model, peft.LoraConfig(task_type="CAUSAL_LM", r=3, lora_dropout=dropout))
    return model


def make_reference(sharding, precision):
    """An engine without an optimizer, as TRL makes one."""
    import deepspeed
    config = {"train_micro_batch_size_per_gpu": 2, "bf16": {"enabled": precision == "bf16"},
              "zero_optimization": {"stage": 3 if sharding == "zero3" else 0}}
    return deepspeed.initialize(model=make_model(()), config=config)[0].eval()


def entries_for(options, table):
    return {key: value for option in options for key, value in table.get(option, {}).items()}


def make_trainer(name, break_step=None):
    """It evaluates right before the snapshot from which the second round resumes."""
    sharding, precision, *options = name.split("-")
    keywords = cpu_sharding.arguments(sharding, precision, **entries_for(options, SETTINGS))
    if "deepspeed" in keywords:
        keywords["deepspeed"].update(entries_for(options, SECTIONS), fp16=LOSS_SCALING)
    if "configured" in options:
        keywords["warmup_steps"] = 20
    arguments = transformers.TrainingArguments(
        name, max_steps=step_log.STEPS, learning_rate=0.01, weight_decay=0.01, per_device_train_batch_size=2,
        gradient_accumulation_steps=2 if "accumulated" in options else 1, eval_strategy="steps",
        eval_steps=RESUMED_STEP, save_strategy="no", report_to=[], disable_tqdm=True, **keywords)
    transformers.set_seed(0)
    data = [{"input_ids": one, "labels": one} for one in torch.randint(1201, (64, 4))]
    trainer = Trainer(make_model(options), arguments, train_dataset=data, eval_dataset=data[:2], callbacks=[Steps])
    trainer.remove_callback(transformers.PrinterCallback)
    if "reference" in options:
        trainer.ref_model = make_reference(sharding, precision)
    Steps.trainer, Steps.digests, Steps.break_step = trainer, {}, break_step
    gc.freeze()  # the frameworks collect often, which takes longer than these trainings
    return trainer


def is_due(snapshots, step, due=ddlaunch.Snapshots.due):
    Steps.snapshots = snapshots
    due(snapshots, step)
    return step <= RESUMED_STEP  # the next step is on record for the check of the resume


def write_memory_async(part, buffers, write=PartWriter.write_memory_async):
    write(part, buffers)
    Steps.bytes_later += sum(size for _, size in buffers)


def first_round(name, record):
    make_trainer(name).train()
    plain = Steps.digests
    with contextlib.suppress(BrokenOff):
        ddlaunch.train(make_trainer(name, BREAK_STEP))
    record.write_text(json.dumps({"case": name, "plain": plain, "broken": Steps.digests, "later": Steps.bytes_later}))


def second_round(name, record):
    ddlaunch.train(make_trainer(name))
    os.write(1, json.dumps({**json.loads(record.read_text()), "resumed": Steps.digests}).encode() + b"\n")


def main():
    is_first = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
    ddlaunch.Snapshots.due, PartWriter.write_memory_async = is_due, write_memory_async
    if is_first:
        transformers.set_seed(0)
        new_llama(7301).save_pretrained(PRETRAINED)  # snapshots have only checksums of frozen weights of this size
    for name in sys.argv[1:]:
        print(f"begins {name}", file=sys.stderr)
        (first_round if is_first else second_round)(name, Path(f"{name}.{step_log.RANK}.record"))
    ddlaunch.barrier()
    torch.distributed.destroy_process_group()
    sys.exit(int(is_first))


main()
