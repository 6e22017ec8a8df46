"""Chooses the large frozen weights that a restarted script loads again, so that snapshots need only their checksums.

Such a weight equals a tensor in the files of its pretrained model. Sharded and quantised weights cannot be compared
with files. They are chosen only if the trainer's own checkpoints lack them too.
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
        is_unsaved = is_side_model or bool(getattr(model, "peft_config", None))
        addresses = set()
        for part in _pretrained_in(model):
            frozen = [one for one in part.parameters() if is_side_model or not one.requires_grad]
            with contextlib.suppress(Exception):  # if a model or its files cannot be examined, its weights are kept
                for weight in _reloaded(part, frozen, is_unsaved):
                    addresses.add(local_of(getattr(weight, "ds_tensor", weight)).data_ptr())
        addresses.discard(0)
        names += [name for name, leaf in state.leaves.items() if leaf.local.data_ptr() in addresses]
    return names


def _pretrained_in(module: Any) -> list[Any]:
    if is_a(module, "transformers.modeling_utils", "PreTrainedModel") and module.name_or_path:
        return [module]
    return [part for child in module.children() for part in _pretrained_in(child)]


def _reloaded(model: Any, frozen: list[Any], is_unsaved: bool) -> Iterator[Any]:
    large = [one for one in frozen if math.prod(shape_of(one) or ()) >= _MIN_ELEMENTS]
    stored = _stored_tensors(model.name_or_path) if large else {}
    # Scripts draw new embeddings for added tokens, and PEFT's checkpoints then have them.
    vocabularies = {(shape_of(one.weight) or [0])[0] for one in model.modules() if isinstance(one, torch.nn.Embedding)}
    for weight in large:
        shape = shape_of(weight) or ()
        if type(weight) is torch.nn.Parameter and not hasattr(weight, "ds_id") and shape in stored:
            heartbeat()
            if any(_is_equal(weight, one) for one in stored[shape]):
                yield weight
        elif is_unsaved and shape[0] not in vocabularies:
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
