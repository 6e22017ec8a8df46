"""Decides which classes a load may rebuild from their attributes, although the program has not allowed them.

A load does not call such a class. But the program calls it if it is the factory of a loaded defaultdict, and both the
load and the program may call methods of a rebuilt object, whose attributes the snapshot has chosen. So the classes of
installed packages count only if they hold data.
"""
from __future__ import annotations

import collections
import dataclasses
import enum
import inspect
import sys
import sysconfig
import types
from collections.abc import Collection
from typing import Any

import torch

# These packages are not the program's own even if they run from a clone of their repository.
FRAMEWORKS = {"transformers", "accelerate", "deepspeed", "datasets", "lightning", "lightning_fabric",
              "pytorch_lightning", "ddlaunch"}
_STANDARD_LIBRARY = sysconfig.get_path("stdlib")
# The classes in these modules and packages are rebuilt, and their __setstate__() is called. It only sets attributes.
_DATA_MODULES = (
    "torch.nn.modules", "torch.optim", "torch.amp", "torch.cuda.amp", "torch.distributed.device_mesh",
    "torch.distributed.tensor.placement_types", "torchmetrics", "omegaconf", "transformers.configuration_utils",
    "transformers.generation.configuration_utils", "transformers.tokenization_utils_base",
    "deepspeed.runtime.fp16.loss_scaler", "megatron.core.rerun_state_machine", "pydantic.main",
    "lightning.pytorch.trainer.connectors.logger_connector.result",
    "pytorch_lightning.trainer.connectors.logger_connector.result")
# These modules generate a __setstate__() for the classes with slots that they decorate.
_DECORATORS = ("dataclasses", "attr._make")
# A pickle creates an object of a subclass of these containers by calling the subclass.
_CALLED_CONTAINERS = (collections.OrderedDict, collections.defaultdict, collections.Counter, collections.deque, set,
                      frozenset)
_CONTAINERS = (*_CALLED_CONTAINERS, dict, list, tuple)
_BASES = {*_CONTAINERS, object, int, float, complex, str, bytes, types.SimpleNamespace}


def package_of(kind: type) -> str:
    return str(kind.__module__).partition(".")[0]


def is_installed(kind: type) -> bool:
    path = getattr(sys.modules.get(kind.__module__), "__file__", None)
    return not path or "-packages/" in path or path.startswith(_STANDARD_LIBRARY)


def is_data_module(module: str) -> bool:
    return any(f"{module}.".startswith(f"{one}.") for one in _DATA_MODULES)


def built_in_base(kind: type) -> Any:
    """Returns the nearest of Python's containers and atoms from which `kind` derives, or else `object`."""
    return next(base for base in kind.__mro__ if base in _BASES)


def can_rebuild(kind: Any, own_packages: Collection[str]) -> bool:
    """Returns whether objects of `kind` may be rebuilt. `own_packages` are installed packages that are the program."""
    if not isinstance(kind, type) or hasattr(kind, "__del__"):
        return False
    if issubclass(kind, (enum.Enum, torch.Tensor)):
        return True
    if _has_own_way_to_load(kind):
        return False
    return _is_own(kind, own_packages) or _holds_data(kind)


def can_rebuild_from_call(kind: type) -> bool:
    """Returns whether a pickle's call of the class `kind` can be answered without running its constructor."""
    if issubclass(kind, enum.Enum):
        return True
    base = built_in_base(kind)
    # The arguments in the pickle of a dataclass, such as a ModelOutput, only repeat its attributes.
    return base in _CALLED_CONTAINERS and (kind.__reduce__ is base.__reduce__ or dataclasses.is_dataclass(kind))


def is_written_in_c(kind: type) -> bool:
    bases = [base for base in kind.__mro__ if base not in _BASES]
    return any(isinstance(vars(base).get("__new__"), types.BuiltinFunctionType) for base in bases)


def _has_own_way_to_load(kind: type) -> bool:
    """Returns whether an object of `kind` would be incomplete unless code of its class runs while it is loaded."""
    if is_written_in_c(kind):
        return True
    setter = inspect.getattr_static(kind, "__setstate__", None)
    module = str(getattr(setter, "__module__", ""))
    return setter is not None and not is_data_module(module) and module not in _DECORATORS


def _is_own(kind: type, own_packages: Collection[str]) -> bool:
    package = package_of(kind)
    if package in (*FRAMEWORKS, "torch", "numpy"):
        return False
    main_package = str(getattr(sys.modules.get("__main__"), "__package__", "")).partition(".")[0]
    return not is_installed(kind) or package in ("__main__", main_package, *own_packages)


def _holds_data(kind: type) -> bool:
    """Returns whether a class of an installed package is one that trainings keep their data or state in."""
    if is_data_module(kind.__module__):
        return True
    base = built_in_base(kind)
    if base is tuple and hasattr(kind, "_fields"):
        return True
    # These two have many classes that run the text in an attribute, such as the modules of torch.fx.
    if package_of(kind) == "torch" or is_in_standard_library(kind):
        return kind in (collections.UserDict, collections.UserList)
    if hasattr(kind, "state_dict") and hasattr(kind, "load_state_dict"):
        return True
    if any("__call__" in vars(one) for one in kind.__mro__):
        return False
    if dataclasses.is_dataclass(kind) or any(is_data_module(one.__module__) for one in kind.__mro__):
        return True
    # A container that looks up its items by itself may import them, as transformers' tables of models do.
    return base in _CONTAINERS and getattr(kind, "__getitem__", None) is getattr(base, "__getitem__", None)


def is_in_standard_library(kind: type) -> bool:
    path = getattr(sys.modules.get(kind.__module__), "__file__", None)
    return not path or (path.startswith(_STANDARD_LIBRARY) and "-packages/" not in path)
