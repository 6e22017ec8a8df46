"""Decides what a snapshot's pickles may refer to. The rule is the same for Training and for all trainers.

An allowed class or function may be called with any arguments. Any other class can at most have its objects rebuilt, as
classes.py decides. Permits.refusal() applies the rule before a load and when a snapshot is taken, so that the user
hears of a problem early. unpickling.py enforces the rule, and does not rely on that check.
"""
from __future__ import annotations

import contextlib
import enum
import importlib
import inspect
import io
import pickle
import sys
from collections.abc import Collection, Iterable
from typing import Any

import torch

from ..._library import library
from . import classes, rebuilding
from .inspection import GETATTR, Global, Inspection
from .rebuilding import Refused
from .substitutes import SUBSTITUTES

ALLOWING = "torch.serialization.add_safe_globals() allows it"
_LOGGED_VALUES = "trainer.connectors.logger_connector.result"
_PLAIN_BY_MODULE = {
    "builtins": "bool bytearray bytes complex dict float frozenset int list object range set slice str tuple Ellipsis "
                "max min sum",
    "_io": "BytesIO",
    "argparse": "Namespace",
    "array": "array _array_reconstructor",
    "collections": "Counter OrderedDict defaultdict deque",
    "datetime": "date datetime time timedelta timezone",
    "decimal": "Decimal",
    "fractions": "Fraction",
    "functools": "partial",
    "pathlib": "Path PosixPath PurePosixPath",
    "pathlib._local": "Path PosixPath PurePosixPath",
    "random": "Random",
    "re": "_compile",
    "types": "SimpleNamespace",
    "typing": "Any Dict List Optional Tuple Union",
    "uuid": "UUID",
    "numpy.random._pickle": "__bit_generator_ctor __generator_ctor __randomstate_ctor",
    "numpy.random._mt19937": "MT19937",
    "numpy.random._pcg64": "PCG64 PCG64DXSM",
    "numpy.random._philox": "Philox",
    "numpy.random._sfc64": "SFC64",
    "numpy.random.bit_generator": "SeedSequence __pyx_unpickle_SeedSequence",
    "torch": "Size Tensor device",
    "torch._C": "Generator _VariableFunctionsClass",
    "torch._utils": "_rebuild_parameter _rebuild_parameter_with_state _rebuild_qtensor _rebuild_sparse_tensor "
                    "_rebuild_tensor_v2 _rebuild_tensor_v3 _rebuild_meta_tensor_no_storage _rebuild_nested_tensor "
                    "_rebuild_device_tensor_from_cpu_tensor _rebuild_wrapper_subclass",
    "torch.nn.parameter": "Parameter",
    "torch.optim.swa_utils": "SWALR._cosine_anneal SWALR._linear_anneal",
    "torch.serialization": "_get_layout",
    "torch.storage": "UntypedStorage",
    "torch.torch_version": "TorchVersion",
    "torchmetrics.metric": "jit_distributed_available",
    "torchmetrics.utilities.data": "dim_zero_cat dim_zero_max dim_zero_mean dim_zero_min dim_zero_sum",
    "torchmetrics.utilities.distributed": "gather_all_tensors",
    f"lightning.pytorch.{_LOGGED_VALUES}": "_Sync.no_op",
    f"pytorch_lightning.{_LOGGED_VALUES}": "_Sync.no_op",
    rebuilding.__name__: "tensor distributed serialized wrapper subclass torch_constant numpy_dtype numpy_array "
                         "numpy_scalar",
}
_PLAIN = {f"{module}.{name}" for module, names in _PLAIN_BY_MODULE.items() for name in names.split()}
_PLAIN |= {*SUBSTITUTES, str(GETATTR)}
# The public functions that these modules define only compute with tensors.
_MATH_MODULES = ("torch.nn.functional", "torch.nn.init", "torch._C._nn")
# A pickle holds a function such as torch.mean as a method. `reduce` is the method of a Lightning strategy that a logged
# value refers to, and the others are those of PyTorch's schedulers.
_PLAIN_METHODS = {"max", "mean", "min", "relu", "sigmoid", "sum", "tanh", "reduce", "_annealing_cos",
                  "_annealing_linear", "_exp_range_scale_fn", "_triangular2_scale_fn", "_triangular_scale_fn"}
# These functions may get a class that can only be rebuilt, as the argument at this position. They do not call it.
CLASS_ARGUMENTS = {f"{rebuilding.__name__}.wrapper": 0, f"{rebuilding.__name__}.subclass": 0, str(GETATTR): 0,
                   "torch._tensor._rebuild_from_type_v2": 1, "collections.defaultdict": 0}
_MAX_SAMPLE_BYTES = 4 << 20
_warnings: set[str] = set()


class Permits:
    """Says what the pickles of one object may refer to.

    Allowed are the names in _PLAIN, the safe globals of torch.serialization, and what allow() has been shown.
    """

    def __init__(self, allows_anything: bool = False) -> None:
        self.allows_anything = allows_anything
        self._known: set[Global] = set()
        self._methods: set[str] = set()
        self._own_packages: set[str] = set()
        # The modules that the program had imported when it could have begun to load, or None if that was not noted.
        self._early_modules: Collection[str] | None = None

    @staticmethod
    def union(several: Iterable[Permits]) -> Permits:
        joined = Permits()
        for one in several:
            joined.allows_anything |= one.allows_anything
            joined._known |= one._known
            joined._methods |= one._methods
            joined._own_packages |= one._own_packages
            joined._early_modules = joined._early_modules or one._early_modules
        return joined

    @staticmethod
    def of_program(owners: Iterable[Any], samples: Iterable[Any] = ()) -> Permits:
        """Returns the permits of a program that is about to load.

        The packages of the objects in `owners` count as the program's own. Whatever `samples` hold is allowed.
        """
        permits = Permits()
        permits._own_packages = {classes.package_of(type(one)) for one in owners if _is_from_package(type(one))}
        permits._early_modules = set(sys.modules)
        for sample in samples:
            file = _SmallFile()
            with contextlib.suppress(Exception):  # What cannot be pickled will not be in a snapshot either.
                _SamplePickler(file, protocol=4).dump(sample)
                permits.allow(Inspection(file.getvalue()))
        return permits

    def allow(self, content: Inspection) -> None:
        """Allows what `content` needs. It must come from the running program, and never from a snapshot.

        A class whose objects can be rebuilt is not allowed, since a snapshot could then call its constructor.
        """
        kept = content.names_kept_as_values(CLASS_ARGUMENTS)
        for name, calls in content.calls.items():
            if name in kept or not self._can_rebuild_as_pickled(_find_imported(name), calls):
                self._known.add(name)
        self._methods |= {name for _, name in content.members()}

    def allows(self, name: Global) -> bool:
        is_listed = self.allows_anything or str(name) in _PLAIN or name in self._known
        return is_listed or _is_math(name) or _is_constant(name) or str(name) in _safe_globals()

    def allows_member(self, owner: Any, name: str) -> bool:
        """Returns whether a pickle may look up the method `name` in `owner`, or the member `name` of an enum."""
        if isinstance(owner, enum.EnumMeta) and name in owner.__members__:
            return True
        is_listed = self.allows_anything or name in _PLAIN_METHODS or name in self._methods
        return is_listed or name in _safe_methods()

    def can_rebuild(self, kind: Any) -> bool:
        return classes.can_rebuild(kind, self._own_packages)

    def find(self, name: Global) -> Any:
        """Returns what `name` stands for, or None if the program lacks it.

        An import runs code, so a module that the program has not imported is searched only if it is allowed.
        """
        if self.allows(name) or (classes.is_data_module(name.module) and "__" not in name.module):
            with contextlib.suppress(ImportError):
                importlib.import_module(name.module)
        if not self.allows(name):
            return _find_imported(name)
        found: Any = sys.modules.get(name.module)
        for part in name.name.split("."):
            found = getattr(found, part, None)
        return found

    def refusal(self, content: Inspection, is_saving: bool = False) -> str | None:
        """Returns why a pickle with this content cannot be loaded, as the end of a sentence, or None if it can."""
        rebuilt = set()
        for name, calls in content.calls.items():
            found = self.find(name)
            if self.allows(name):
                if found is None and str(name) not in SUBSTITUTES:
                    return f"needs {name}, which the program lacks"
            elif name.module not in sys.modules or (is_saving and self._is_imported_late(name.module)):
                return f"needs {name}, whose module the program has not imported before the training"
            elif name.name.partition(".")[0] not in vars(sys.modules[name.module]):
                return f"needs {name}, which the program lacks"
            elif not self._can_rebuild_as_pickled(found, calls):
                return would_call(name)
            else:
                rebuilt.add(name)
        if kept := rebuilt and rebuilt & content.names_kept_as_values(CLASS_ARGUMENTS):
            return would_call(min(kept, key=str))
        for owner, member in content.members():
            if not self.allows_member(owner and self.find(owner), member):
                return would_call(f"the method {member}()")
        return None

    def check(self, what: str, content: Inspection) -> None:
        """Raises Refused if the pickle of `what` cannot be loaded."""
        if reason := self.refusal(content):
            raise Refused(f"loading {what} {reason}")

    def warn_if_refused(self, what: str, data: bytes) -> None:
        """Warns once if `data`, the pickle of `what` that a snapshot is about to save, could not be loaded.

        Any rank may warn, since the ranks' states may differ.
        """
        reason = None if self.allows_anything else self.refusal(Inspection(data), is_saving=True)
        if reason and (line := f"snapshots: a resume will be refused, since loading {what} {reason}") not in _warnings:
            _warnings.add(line)
            library.ddl_tell_user(True, line.encode(errors="replace"))

    def _can_rebuild_as_pickled(self, kind: Any, calls: list[Any]) -> bool:
        return self.can_rebuild(kind) and (not calls or classes.can_rebuild_from_call(kind))

    def _is_imported_late(self, module: str) -> bool:
        is_late = self._early_modules is not None and module not in self._early_modules
        return is_late and not classes.is_data_module(module)


def would_call(name: Global | str) -> str:
    return f"would call {name}; if you trust the snapshot, {ALLOWING}"


def _find_imported(name: Global) -> Any:
    """Looks a name up without running any code. It accepts only the name under which the value was defined."""
    found: Any = sys.modules.get(name.module)
    for part in name.name.split("."):
        found = inspect.getattr_static(found, part, None)
    found = found.__func__ if isinstance(found, staticmethod) else found
    is_named = isinstance(found, type) or inspect.isfunction(found) or inspect.isbuiltin(found)
    return found if is_named and (found.__module__, found.__qualname__) == (name.module, name.name) else None


def _is_math(name: Global) -> bool:
    is_public = name.module in _MATH_MODULES and name.name.isidentifier() and not name.name.startswith("_")
    return is_public and inspect.isroutine(_find_imported(name))


def _is_constant(name: Global) -> bool:
    return name.module == "torch" and isinstance(vars(torch).get(name.name), rebuilding.CONSTANTS)


def _is_from_package(kind: type) -> bool:
    return "-packages/" in (getattr(sys.modules.get(kind.__module__), "__file__", None) or "")


def _listed_as_safe() -> list[Any]:
    return list(getattr(torch.serialization, "get_safe_globals", list)())


def _safe_globals() -> set[str]:
    return {one[1] if isinstance(one, tuple) else str(Global.of(one)) for one in _listed_as_safe()}


def _safe_methods() -> set[str]:
    return {one.__name__ for one in _listed_as_safe() if inspect.isroutine(one) and "." in one.__qualname__}


class _SmallFile(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() > _MAX_SAMPLE_BYTES:
            raise OverflowError
        return super().write(data)


class _SamplePickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        is_array = isinstance(value, (torch.Tensor, getattr(sys.modules.get("numpy"), "ndarray", ())))
        return (int, ()) if is_array else NotImplemented
