"""The state of a process's global random generators: Python's, NumPy's, and PyTorch's on the CPU and an accelerator."""
from __future__ import annotations

import importlib
import random
import sys
from typing import Any

import torch

_ACCELERATORS = ("cuda", "xpu")


def capture(device: torch.device | None = None) -> dict[str, Any]:
    """Imports and initialises nothing. `device` is the training's, if that may not be the current one."""
    state = {"python": random.getstate(), "torch": torch.get_rng_state()}
    if numpy_random := sys.modules.get("numpy.random"):
        state["numpy"] = numpy_random.get_state(legacy=False)
    for kind in _ACCELERATORS:
        if hasattr(torch, kind) and getattr(torch, kind).is_initialized():
            state[kind] = getattr(torch, kind).get_rng_state(_device_of(kind, device))
    return state


def restore(state: dict[str, Any], device: torch.device | None = None) -> None:
    random.setstate(state["python"])
    torch.set_rng_state(state["torch"])
    if "numpy" in state:
        importlib.import_module("numpy.random").set_state(state["numpy"])
    for kind in _ACCELERATORS:
        if kind in state:
            getattr(torch, kind).set_rng_state(state[kind], _device_of(kind, device))


def _device_of(kind: str, device: torch.device | None) -> torch.device:
    return device if device and device.type == kind else torch.device(kind)
