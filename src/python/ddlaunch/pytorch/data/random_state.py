"""Saves and restores the state of random generators as plain values, and reseeds them for ranks that join a job.

The global generators are those of Python and NumPy, PyTorch's for the CPU and for an accelerator, and the named random
states that Megatron keeps for model parallelism.
"""
from __future__ import annotations

import contextlib
import ctypes
import hashlib
import importlib
import random
import struct
import sys
import zlib
from collections.abc import Iterator
from typing import Any

import torch

_ACCELERATORS = ("cuda", "xpu")


def capture(device: torch.device | None = None) -> dict[str, Any]:
    """Returns the states of all global generators. It neither imports a library nor initialises a device.

    `device` is the training's device. Pass it if that may differ from the current device.
    """
    state = {"python": get_state(random), "torch": torch.get_rng_state()}
    if numpy_random := sys.modules.get("numpy.random"):
        state["numpy"] = get_state(numpy_random)
    for kind in _accelerators_in_use():
        state[kind] = getattr(torch, kind).get_rng_state(_device_of(kind, device))
    for name, stream in _megatron_streams().items():
        state[f"megatron.{name}"] = stream if isinstance(stream, torch.Tensor) else stream.get_state()
    return state


def checksum(states: dict[str, Any]) -> str:
    """Returns a checksum of generators' states, as capture() returns them."""
    total = 0
    for state in states.values():
        is_tensor = isinstance(state, torch.Tensor)
        data = ctypes.string_at(state.data_ptr(), state.numel()) if is_tensor else repr(state).encode()
        total = zlib.crc32(data, total)
    return str(total)


def restore(state: dict[str, Any], device: torch.device | None = None) -> None:
    set_state(random, state["python"])
    torch.set_rng_state(state["torch"])
    if "numpy" in state:
        set_state(importlib.import_module("numpy.random"), state["numpy"])
    for kind in _ACCELERATORS:
        if kind in state:
            getattr(torch, kind).set_rng_state(state[kind], _device_of(kind, device))
    streams = _megatron_streams()
    for name, stream in streams.items():
        saved = state.get(f"megatron.{name}")
        if saved is not None and isinstance(stream, torch.Tensor):
            streams[name] = saved
        elif saved is not None:
            stream.set_state(saved)


@contextlib.contextmanager
def preserved(device: torch.device | None = None) -> Iterator[None]:
    """Restores the global generators after the `with` block, which undoes the block's random draws."""
    state = capture(device)
    try:
        yield
    finally:
        restore(state, device)


def global_generators(device: torch.device | None = None) -> dict[str, Any]:
    """Returns the generators whose states capture() saves, under the same keys, except for Megatron's."""
    generators = {"python": random, "torch": torch.default_generator, "numpy": sys.modules.get("numpy.random")}
    for kind in _accelerators_in_use():
        module, index = getattr(torch, kind), _device_of(kind, device).index
        generators[kind] = module.default_generators[module.current_device() if index is None else index]
    return {name: one for name, one in generators.items() if one is not None}


def branch_generator(generator: Any, step: int, stream: int) -> None:
    """Reseeds a generator with a seed that is derived from its present state, `step` and the number `stream`.

    Including the step keeps a rank that joins for a second time from repeating its random numbers. `stream` is added to
    the hash rather than hashed, because PyTorch's CPU generator uses only 32 bits of a seed, in which the hashes of two
    streams could collide.
    """
    seed = digest(get_state(generator), step) + stream
    if isinstance(generator, torch.Generator):
        generator.manual_seed(seed)
    elif hasattr(generator, "getstate"):
        generator.seed(seed)
    else:
        kind = getattr(sys.modules["numpy.random"], get_state(generator)["bit_generator"])
        set_state(generator, kind(seed).state)


def digest(state: Any, salt: int | str = 0) -> int:
    text = repr((state.tolist() if isinstance(state, torch.Tensor) else state, salt))
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:7], "little")


def is_generator(value: Any) -> bool:
    kinds: tuple[type, ...] = (torch.Generator, random.Random)
    if numpy_random := sys.modules.get("numpy.random"):
        kinds += (numpy_random.Generator, numpy_random.RandomState)
    return issubclass(type(value), kinds) and not isinstance(value, random.SystemRandom)


def get_state(generator: Any) -> Any:
    """Returns the state of a PyTorch, Python or NumPy generator. Arrays become bytes, which are faster to save."""
    if isinstance(generator, torch.Generator):
        return generator.get_state()
    if hasattr(generator, "getstate"):
        version, words, gauss = generator.getstate()
        return version, struct.pack(f"<{len(words)}I", *words), gauss
    if hasattr(generator, "get_state"):
        return _without_arrays(generator.get_state(legacy=False))
    return _without_arrays(generator.bit_generator.state)


def set_state(generator: Any, state: Any) -> None:
    """Restores a result of get_state(). It also accepts the generator's native format, which old snapshots use."""
    if isinstance(generator, torch.Generator):
        generator.set_state(state)
    elif hasattr(generator, "setstate"):
        version, words, gauss = state
        if isinstance(words, bytes):
            words = struct.unpack(f"<{len(words) // 4}I", words)
        generator.setstate((version, words, gauss))
    elif hasattr(generator, "set_state"):
        generator.set_state(_with_arrays(state))
    else:
        generator.bit_generator.state = _with_arrays(state)


def _without_arrays(state: Any) -> Any:
    if isinstance(state, dict):
        return {key: _without_arrays(value) for key, value in state.items()}
    return (state.tobytes(), state.dtype.str) if isinstance(state, sys.modules["numpy"].ndarray) else state


def _with_arrays(state: Any) -> Any:
    if isinstance(state, dict):
        return {key: _with_arrays(value) for key, value in state.items()}
    return sys.modules["numpy"].frombuffer(*state).copy() if isinstance(state, tuple) else state


def _megatron_streams() -> dict[str, Any]:
    """Returns Megatron's own dict of random states for dropout, or {} if there is none.

    Each value is a generator's state tensor or, with CUDA graphs, a generator.
    """
    module = sys.modules.get("megatron.core.tensor_parallel.random")
    # Megatron raises AssertionError if the program has not seeded these states yet.
    with contextlib.suppress(AssertionError):
        return getattr(module, "get_all_rng_states", dict)() or {}
    return {}


def _accelerators_in_use() -> list[str]:
    known = [kind for kind in _ACCELERATORS if hasattr(torch, kind)]
    return [kind for kind in known if getattr(torch, kind).is_initialized()]


def _device_of(kind: str, device: torch.device | None) -> torch.device:
    return device if device and device.type == kind else torch.device(kind)
