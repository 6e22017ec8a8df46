"""Checks before the first step whether snapshots support a Megatron job. A check that fails raises Unsupported."""
from __future__ import annotations

import os
import re
import sys
from typing import Any

import megatron.core
from megatron.core import num_microbatches_calculator
from megatron.core.dist_checkpointing import tensor_aware_state_dict
from megatron.core.optimizer import distrib_optimizer

from ... import needed_names
from ...private_names import require
from ...state import megatron as optimizers
from ...state.holder import Unsupported
from ...state.tensors import PLAIN_TYPES
from .settings import setting

RELEASES = ("0.17", "0.18", "0.19", "0.20", "0.21")
_ALLOW_PICKLES = "NVTE_ALLOW_UNSAFE_PICKLE_EXTRA_STATE"
_OPTIMIZERS = ("DistributedOptimizer", "Float16OptimizerWithFloat16Params", "FP32Optimizer")
# With these arguments, Megatron's local checkpoints lack some state, or it runs a different loop.
_UNSUPPORTED_ARGUMENTS = ("use_megatron_fsdp", "use_torch_fsdp2", "use_legacy_models", "moe_use_upcycling",
                          "perform_rl_step", "inprocess_restart", "skip_train", "freeze_all_layers", "dataloader_save",
                          "ckpt_convert_format", "optimizer_cuda_graph", "logits_save_dir",
                          "dist_ckpt_optim_fully_reshardable")


def check_release(module: Any) -> None:
    version = megatron.core.__version__
    if ".".join(version.split(".")[:2]) not in RELEASES:
        raise Unsupported(f"megatron-core {version}, but only {RELEASES[0]} to {RELEASES[-1]}")
    if missing := needed_names.find_missing(needed_names.STATE):
        raise Unsupported(missing)
    require(module, "setup_model_and_optimizer", "load_checkpoint", "train", "checkpoint_and_decide_exit",
            "save_checkpoint_and_time")
    require(num_microbatches_calculator, "_GLOBAL_NUM_MICROBATCHES_CALCULATOR")
    require(tensor_aware_state_dict, "MCoreTensorAwareStateDict.from_state_dict")
    require(distrib_optimizer, "HAVE_APEX_OR_TE")


def missing_arguments() -> list[str]:
    """Returns the arguments that Megatron needs for local checkpoints and that the script has not given."""
    is_given = {"--save DIR": setting("save"),
                "--load DIR": setting("load") or setting("pretrained_checkpoint"),
                "--non-persistent-ckpt-type local": setting("non_persistent_ckpt_type") == "local",
                "--non-persistent-local-ckpt-dir DIR": setting("non_persistent_local_ckpt_dir")}
    return [argument for argument, value in is_given.items() if not value]


def check_arguments() -> None:
    for name in _UNSUPPORTED_ARGUMENTS:
        if setting(name):
            raise Unsupported(f"Megatron with --{name.replace('_', '-')}")
    if setting("optimizer") != "adam":
        raise Unsupported(f"Megatron with --optimizer {setting('optimizer')}")
    if setting("ckpt_format") != "torch_dist":
        raise Unsupported(f"Megatron with --ckpt-format {setting('ckpt_format')}")
    if "://" in setting("save"):
        raise Unsupported("Megatron's checkpoints in an object store")
    if setting("fp8") and setting("fp8_recipe") == "delayed" and _refuses_pickled_state():
        raise Unsupported("FP8 with delayed scaling, whose state Transformer Engine loads only if you set "
                          f"{_ALLOW_PICKLES}=1; Megatron's own checkpoints need that too")


def _refuses_pickled_state() -> bool:
    """Returns whether Transformer Engine would refuse to load its FP8 scales, which it saves as a pickle.

    From release 2.18 on, it loads the pickle only if the user allows that with an environment variable.
    """
    version = getattr(sys.modules.get("transformer_engine"), "__version__", "")
    release = tuple(map(int, re.findall(r"\d+", version)[:2]))
    is_older = bool(release) and release < (2, 18)
    return not is_older and os.environ.get(_ALLOW_PICKLES) != "1"


def check_objects(chunks: list[Any], optimizer: Any) -> None:
    # These settings are checked only now, because building the model may set them.
    if setting("modelopt_enabled") or setting("transformations"):
        raise Unsupported("Megatron with ModelOpt")
    for chunk in chunks:
        for name, parameter in chunk.named_parameters():
            if type(parameter) not in PLAIN_TYPES:
                raise Unsupported(f"Megatron's weights of the type {type(parameter).__name__}, such as {name}")
    for member in optimizers.members_of(optimizer):
        if type(member).__name__ not in _OPTIMIZERS:
            raise Unsupported(f"Megatron's {type(member).__name__}")
    if feature := optimizers.find_unsupported_feature(optimizer):
        raise Unsupported(f"Megatron's optimiser with {feature}")
    if not distrib_optimizer.HAVE_APEX_OR_TE:  # Megatron cannot load the sharded state of PyTorch's own Adam
        raise Unsupported("Megatron without Transformer Engine or Apex")
