"""The data of unchanged_trainer.py and unchanged_lightning.py, and what they note of each step.

Their first argument is the set-up: ddp, fsdp2, or zero and a stage. With the argument `whole` they note joined tensors,
which are equal at each world size.
"""
import random
import sys

import numpy
import step_log
import torch

SETUP = sys.argv[1]
TOKENS = 33  # an odd number makes uneven shards
WIDTH = 16 if SETUP.startswith("zero") else 384  # wide layers are copied while the next step computes


class Texts(torch.utils.data.Dataset):
    """Two ranks get nine batches of two each. Each sample draws from all three random generators."""

    def __len__(self):
        return 36

    def __getitem__(self, index):
        tokens = (torch.arange(4) * index + torch.randint(2, (4,)) + random.randrange(2) + numpy.random.randint(2))
        return {"input_ids": tokens % TOKENS, "labels": tokens % TOKENS}


def local(tensor):
    return tensor.to_local() if hasattr(tensor, "to_local") else getattr(tensor, "ds_tensor", tensor)


def check_sharding(model, optimizer):
    """A framework may fall back to DDP without a word where it finds no GPU."""
    trained = [one for one in model.parameters() if one.requires_grad]
    whole = sum(getattr(one, "ds_numel", one.numel()) for one in trained)
    weights = sum(local(one).numel() for one in trained)
    moments = sum(local(state["exp_avg"]).numel() for state in optimizer.state.values() if state)
    ranks = torch.distributed.get_world_size()
    assert ranks > 1
    assert round(whole / weights) == (ranks if SETUP in ("fsdp2", "zero3") else 1), (whole, weights)
    assert round(whole / moments) == (1 if SETUP == "ddp" else ranks), (whole, moments)


def note(step, model, optimizer):
    """Notes the weights, DeepSpeed's master weights, the optimiser's state and the learning rates."""
    while hasattr(optimizer, "optimizer"):
        optimizer = optimizer.optimizer
    if step != 1:  # the optimiser makes its state in the first step
        check_sharding(model, optimizer)
    # ZeRO-3 leaves the groups empty between its steps, and keeps its master weights only as the keys of the state.
    optimized = [one for group in optimizer.param_groups for one in group["params"]] or list(optimizer.state)
    tensors = [*model.parameters(), *optimized]
    for parameter in optimized:
        tensors += [value for _, value in sorted(optimizer.state.get(parameter, {}).items())]
    if "whole" in sys.argv:
        tensors = [one.full_tensor() if hasattr(one, "full_tensor") else one for one in tensors]
    step_log.note(step, *map(local, tensors), [group["lr"] for group in optimizer.param_groups])
