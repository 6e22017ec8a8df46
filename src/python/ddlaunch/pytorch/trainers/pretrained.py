"""Chooses the large frozen weights that a restarted script loads again, so that snapshots need only their checksums.

The candidates are the weights that the trainer's own checkpoints leave out too: those of a PEFT base model and of a
reference model. A weight that differs from the pretrained model's files is not chosen. Sharded and quantised weights
cannot be compared with the files, so they are chosen without that check, unless they are embeddings.
"""
from __future__ import annotations

import collections
import contextlib
import glob
import importlib
import math
import os
from collections.abc import Collection, Iterator
from typing import Any

import torch

from ..._progress import heartbeat
from ..state.flattening import FlatState
from ..state.holder import is_a
from ..state.model import FlatModel
from ..state.tensors import local_of, shape_of

# Smaller weights, such as norms and new heads, cost little to save, so they are always saved in full.
_MIN_ELEMENTS = 1 << 18


def reloaded_weights(states: list[FlatState], side_models: Collection[str]) -> list[str]:
    """Returns the names, as in FlatState.leaves, of the weights that a restarted script will load again.

    `side_models` names the models other than the trained one, such as a reference model.
    """
    names = []
    for state in states:
        model, is_side_model = state.holder.value, state.holder.name in side_models
        if not isinstance(model, torch.nn.Module) or isinstance(state.holder, FlatModel):
            continue
        adapters = set(getattr(model, "peft_config", None) or ())
        if not is_side_model and not adapters:
            continue
        addresses = set()
        for part in _pretrained_in(model):
            base = {name: one for name, one in part.named_parameters() if adapters.isdisjoint(name.split("."))}
            frozen = {name: one for name, one in base.items() if is_side_model or not one.requires_grad}
            # If a model or its files cannot be examined, its weights are saved in full.
            with contextlib.suppress(Exception):
                for weight in _reloaded(part, frozen):
                    addresses.add(local_of(getattr(weight, "ds_tensor", weight)).data_ptr())
        addresses.discard(0)
        names += [name for name, leaf in state.leaves.items() if leaf.local.data_ptr() in addresses]
    return names


def _pretrained_in(module: Any) -> list[Any]:
    if is_a(module, "transformers.modeling_utils", "PreTrainedModel") and module.name_or_path:
        return [module]
    return [part for child in module.children() for part in _pretrained_in(child)]


def _reloaded(model: Any, frozen: dict[str, Any]) -> Iterator[Any]:
    large = {name: one for name, one in frozen.items() if math.prod(shape_of(one) or ()) >= _MIN_ELEMENTS}
    stored = _stored_tensors(model.name_or_path) if large else {}
    # PEFT's checkpoints include the embeddings if tokens were added or if an adapter wraps them, so snapshots must save
    # them too in these cases. An embedding is recognized by its first dimension, the vocabulary size.
    vocabularies = {(shape_of(one.weight) or [0])[0] for one in model.modules() if isinstance(one, torch.nn.Embedding)}
    wrapped = [shape_of(one) or [0] for name, one in large.items() if ".base_layer." in name]
    has_wrapped_embedding = any(shape[0] in vocabularies for shape in wrapped)
    for weight in large.values():
        shape = shape_of(weight) or ()
        if has_wrapped_embedding and shape[0] in vocabularies:
            continue
        if type(weight) is torch.nn.Parameter and not hasattr(weight, "ds_id") and shape in stored:
            heartbeat()
            if any(_is_equal(weight, one) for one in stored[shape]):
                yield weight
        elif shape[0] not in vocabularies:
            yield weight


def _stored_tensors(source: str) -> dict[tuple[int, ...], list[Any]]:
    """Returns lazy handles to the tensors of a pretrained model in a folder or in the Hub's local cache.

    They are grouped by shape rather than by name, since loading a model may rename its weights.
    """
    if not os.path.isdir(source):
        config = importlib.import_module("huggingface_hub").try_to_load_from_cache(source, "config.json")
        source = os.path.dirname(config) if isinstance(config, str) else source
    tensors = collections.defaultdict(list)
    for path in glob.glob(os.path.join(glob.escape(source), "*.safetensors")):
        file = importlib.import_module("safetensors").safe_open(path, "pt")
        for tensor in map(file.get_slice, file.keys()):
            tensors[tuple(tensor.get_shape())].append(tensor)
    return tensors


def _is_equal(weight: Any, stored: Any) -> bool:
    """Returns whether `weight` equals the tensor in the file. The first row is compared first, to fail fast.

    The script may have loaded the weight in half precision and then converted it back, so that counts as equal too.
    """
    def is_equal_as(dtype: torch.dtype, rows: slice) -> bool:
        return bool(torch.equal(weight.detach()[rows].cpu(), stored[rows].to(dtype).to(weight.dtype)))

    types = {weight.dtype, torch.bfloat16, torch.float16}
    return any(is_equal_as(dtype, slice(1)) and is_equal_as(dtype, slice(None)) for dtype in types)
