"""Builds texts that describe a training's initial state, as the program has built it before any snapshot is loaded.

The library compares these texts between launches, to learn whether a changed environment variable affects the training.
Unlike the texts of traits.py, these include values that may vary between runs. Only unseeded global generators are left
out.
"""
from __future__ import annotations

import hashlib
import pickle
import sys
from typing import Any

import torch

from .. import _program_files, _seed
from .data import random_state
from .data.loader import Loader
from .state import NamedState
from .traits import of_each_tensor, of_settings

# A seed below this limit was probably set by the program. PyTorch's random default seed is almost always larger.
_MAX_USUAL_SEED = 1 << 32


def of_named_state(state: NamedState, loaders: list[Any]) -> str:
    """Describes the initial state of the named objects, the loaders and the global random generators.

    Call it before NamedState.attach(), which discards the initial states.
    """
    tensors = [leaf.local for one in state.first_states for leaf in one.leaves.values()]
    pickles = [data for one in state.first_states for data in one.pickles.values()]
    return of_each_tensor(tensors) + _digest(pickles) + _of_loaders(loaders) + of_global_generators()


def of_global_generators() -> str:
    """Returns a digest of the states of those global random generators that the program appears to have seeded.

    Python's generator does not reveal whether it was seeded, so the program's source is searched for such a call. A
    library that seeds Python's generator also seeds PyTorch's, where the seed is visible.
    """
    sources = list(map(_program_files.source_of, _program_files.own_modules().values()))
    numpy_generator = getattr(getattr(sys.modules.get("numpy.random.mtrand"), "_rand", None), "_bit_generator", None)
    is_seeded = {"python": any(map(_seed.SEEDS_PYTHON.search, sources)),
                 # numpy.random.seed() sets _seed_seq to None.
                 "numpy": getattr(numpy_generator, "_seed_seq", None) is None}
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
