"""Describes the state that a resume would overwrite, as the program has built it.

The repeated steps cannot show what a changed variable does to that state. So unlike the traits, these texts leave out
nothing that may vary, apart from global generators that the program has not seeded.
"""
from __future__ import annotations

import hashlib
import pickle
import re
import sys
from typing import Any

import torch

from .. import _program_files
from .data import random_state
from .data.loader import Loader
from .state import NamedState
from .traits import of_each_tensor, of_settings

_SEEDS_PYTHON = re.compile(r"random\.seed(?<![\w.]random\.seed)|from random import|import random as")
_MAX_USUAL_SEED = 1 << 32  # PyTorch's own seed is almost always larger


def of_named_state(state: NamedState, loaders: list[Any]) -> str:
    """Call it before NamedState.attach()."""
    tensors = [leaf.local for one in state.first_states for leaf in one.leaves.values()]
    pickles = [data for one in state.first_states for data in one.pickles.values()]
    return of_each_tensor(tensors) + _digest(pickles) + _of_loaders(loaders) + of_global_generators()


def of_trainer(model: torch.nn.Module, optimizers: list[Any], schedulers: list[Any], loaders: list[Any]) -> str:
    groups = [group for one in optimizers for group in getattr(one, "param_groups", ())]
    settings = of_settings(*groups, *(getattr(one, "__dict__", None) for one in schedulers))
    seed = min(torch.initial_seed(), _MAX_USUAL_SEED)
    return f"{of_each_tensor([*model.parameters(), *model.buffers()])} {settings} {seed} {_of_loaders(loaders)}"


def of_global_generators() -> str:
    """Python's generator keeps no sign of its seed. Libraries that seed it also seed PyTorch."""
    sources = list(map(_program_files.source_of, _program_files.own_modules().values()))
    numpy_generator = getattr(getattr(sys.modules.get("numpy.random.mtrand"), "_rand", None), "_bit_generator", None)
    is_seeded = {"python": any(map(_SEEDS_PYTHON.search, sources)),
                 "numpy": getattr(numpy_generator, "_seed_seq", None) is None}  # numpy.random.seed() clears it
    seeds_torch = torch.initial_seed() < _MAX_USUAL_SEED or any("torch.manual_seed" in one for one in sources)
    return _digest([state for kind, state in random_state.capture().items() if is_seeded.get(kind, seeds_torch)])


def _of_loaders(loaders: list[Any]) -> str:
    states: list[Any] = []
    for loader in map(Loader, loaders):
        states += loader.generators.capture().values()
        states += [of_settings(getattr(part, "__dict__", {}).get("seed")) for part in loader.parts.values()]
        states.append(None if loader.sampler is None else loader.sampler.state_dict())
    return _digest(states)


def _digest(states: list[Any]) -> str:
    plain = [one.tolist() if isinstance(one, torch.Tensor) else one for one in states]
    return hashlib.sha256(pickle.dumps(plain, protocol=4)).hexdigest()
