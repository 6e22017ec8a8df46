"""Lets Hugging Face's Trainer shard over Gloo ranks on the CPU.

    arguments = transformers.TrainingArguments("out", **cpu_sharding.arguments("zero3", "bf16"))

Do not pass use_cpu. The patches only stand in for the hardware; all sharding is the frameworks' own code.
"""
import os
import sys

import accelerate
import ordered_gathers
import torch
import transformers.training_args

SHARDINGS = ("fsdp1", "fsdp2", "zero1", "zero2", "zero3")


def arguments(sharding, precision="fp32", **settings):
    """Applies the patches that `sharding` needs, and returns its keywords for TrainingArguments.

    The settings go into `fsdp_config` or `zero_optimization`. On the CPU, only DeepSpeed honours "fp16"."""
    for name in list(os.environ):  # an earlier Trainer of this process leaves its choices there
        if name.startswith(("ACCELERATE_USE_", "ACCELERATE_MIXED_", "FSDP_")):
            del os.environ[name]
    take_ranks_for_gpus()
    keywords = {"dataloader_pin_memory": False, "bf16": precision == "bf16", "fp16": precision == "fp16"}
    if precision == "bf16":
        transformers.training_args.is_torch_bf16_gpu_available = lambda: True
    number = int(sharding[-1])
    if sharding.startswith("zero"):
        prepare_deepspeed()
        return {**keywords, "deepspeed": deepspeed_config(number, settings)}
    if settings.get("cpu_offload"):
        torch.Tensor.pin_memory = lambda tensor, *_, **__: tensor  # pinning needs a GPU's driver
        torch.cpu.Stream.synchronize = lambda _: None  # FSDP1 waits for its gradients' copy to the host
    return {**keywords, "fsdp": "full_shard auto_wrap",
            "fsdp_config": {"version": number, "sync_module_states": False, **settings}}


def take_ranks_for_gpus():
    """Accelerate shards only on accelerators."""
    os.environ["ACCELERATE_TORCH_DEVICE"] = "cpu"
    accelerate.PartialState._prepare_backend = lambda *_, **__: ("gloo", accelerate.DistributedType.MULTI_GPU)


def prepare_deepspeed():
    os.environ["DS_ACCELERATOR"] = "cpu"
    os.environ.setdefault("LOCAL_SIZE", os.environ.get("LOCAL_WORLD_SIZE", "1"))  # or older releases run numactl
    import deepspeed
    sys.modules["deepspeed.comm.torch"].build_shm_op = lambda: None  # it would compile an optional allreduce
    deepspeed.get_accelerator().is_fp16_supported = lambda: True  # PyTorch emulates it on any processor
    ordered_gathers.install()


def deepspeed_config(stage, settings):
    """The default buckets take gigabytes, and DeepSpeed's own optimiser for offloading has to be compiled."""
    return {"train_micro_batch_size_per_gpu": "auto", "gradient_accumulation_steps": "auto",
            "gradient_clipping": "auto", "bf16": {"enabled": "auto"}, "fp16": {"enabled": "auto"},
            "zero_force_ds_cpu_optimizer": False,
            "zero_optimization": {"stage": stage, "reduce_bucket_size": 100_000, **settings}}
