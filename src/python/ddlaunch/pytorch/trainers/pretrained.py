"""Chooses the large frozen weights that a restarted script loads again, so that snapshots need only their checksums.

Only weights that the trainer's own checkpoints lack are chosen: those of a PEFT base and of a reference model. One that
differs from its pretrained model's files is not chosen. Sharded and quantised weights cannot be compared with files.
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

_MIN_ELEMENTS = 1 << 18  # smaller weights, such as norms and new heads, cost little to keep


def reloaded_weights(states: list[FlatState], side_models: Collection[str]) -> list[str]:
    """Returns names of leaves. `side_models` names the models beside the trained one, such as a reference model."""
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
            with contextlib.suppress(Exception):  # if a model or its files cannot be examined, its weights are kept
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
    # PEFT's checkpoints have the embeddings if tokens were added, or if an adapter wraps them.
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
    """The unread tensors in a folder or in the hub's local cache, by shape. Loading may have changed their names."""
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
    """Compares the first row first. The script may have loaded the weight in half precision, and widened it."""
    def is_equal_as(dtype: torch.dtype, rows: slice) -> bool:
        return bool(torch.equal(weight.detach()[rows].cpu(), stored[rows].to(dtype).to(weight.dtype)))

    types = {weight.dtype, torch.bfloat16, torch.float16}
    return any(is_equal_as(dtype, slice(1)) and is_equal_as(dtype, slice(None)) for dtype in types)
