"""Saves and loads a torch.optim.Optimizer. Its state is saved under the parameters' names instead of their indices."""
from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from typing import Any

import torch

from ..._pieces import Misfit
from .holder import LAYOUT, Holder, InPlace, Section, is_a
from .model import Model

_ODD_KEYS = "(odd keys)"  # the key under which a saved state has the result of _odd_keys()


def parameters_of(optimizer: Any) -> Iterator[Any]:
    return (parameter for group in optimizer.param_groups for parameter in group["params"])


def unwrapped(optimizer: Any, *attributes: str) -> Any:
    """Returns the optimizer inside the wrappers of Accelerate and Fabric, which have no state of their own.

    Other wrappers may have state, such as subclasses of Accelerate's. They are unwrapped only if they hold an optimizer
    in one of the `attributes`: ZeroRedundancyOptimizer has it in "optim", and most others in "optimizer"."""
    is_of_fabric = any(kind.__name__ == "_FabricOptimizer" for kind in type(optimizer).__mro__)
    if is_of_fabric or type(optimizer).__module__ == "accelerate.optimizer":
        return unwrapped(optimizer.optimizer, *attributes)
    for name in attributes:
        inner = getattr(optimizer, name, None)
        if isinstance(inner, torch.optim.Optimizer) and inner is not optimizer:
            return unwrapped(inner, *attributes)
    return optimizer


class Optimizer(Holder):
    """Saves and loads an optimizer's state, keyed by the names that the models give to its parameters.

    The models must be captured first, since they supply the names. The state counts as equal on all ranks only for
    PyTorch's own optimizers. The LAYOUT entry lists the parameter names of each group. A state_dict() that does not
    have PyTorch's usual form is saved as a single entry, without LAYOUT.
    """

    kind = "an optimizer"
    section = Section.TRAINED
    is_trained = True

    def __init__(self, name: str, optimizer: Any, models: list[Model]) -> None:
        super().__init__(name, unwrapped(optimizer))
        self.outermost, self._models = optimizer, models
        self.is_of_pytorch = type(self.value).__module__.startswith("torch.optim.")
        # All parameters of the models and of the optimizer at the last capture, by name.
        self._parameters: dict[str, Any] = {}
        self._groups: list[list[str]] = []
        # The optimizer's parameters that no other holder saves. Each is saved here, under a key such as "#3".
        self.loose: dict[str, Any] = {}
        self.saved_names: set[str] = set()  # During a load, this holds the parameter names that the snapshot uses.

    def parameters(self) -> list[Any]:
        return list(parameters_of(self.value))

    def follow(self, value: Any) -> bool:
        def build_of(optimizer: Any) -> Any:
            groups = getattr(optimizer, "param_groups", ())
            return type(unwrapped(optimizer)), [[one.shape for one in group["params"]] for group in groups]

        if type(self) is not Optimizer or build_of(value) != build_of(self.outermost):
            return False
        self.value, self.outermost = unwrapped(value), value
        return True

    def capture(self) -> dict[str, Any]:
        self._name_parameters()
        return {**self._capture_state(), **self.loose}

    def _capture_state(self) -> dict[str, Any]:
        state = self.value.state_dict()
        names = [name for group in self._groups for name in group]
        if not _is_numbered(state, len(names)):
            return {"": state}
        by_name = {names[key]: one for key, one in state["state"].items()}
        settings = [{**group, "params": None} for group in state["param_groups"]]
        odd = {} if self.is_of_pytorch else _odd_keys(self.value, self.parameters(), state)
        return {**state, "state": by_name, "param_groups": settings, LAYOUT: self._groups, **odd}

    def find_new(self, _keys: Collection[str], _live: dict[str, Any], layout: Any) -> Collection[str]:
        """Returns the names of the parameters that are in the optimizer's groups now, but not in the snapshot.

        Returns nothing if both the new and the saved parameters include some that have only a number such as "#3",
        since those could be mixed up.
        """
        saved = {name for group in layout or () for name in group}
        new = {name for group in self._groups for name in group} - saved
        is_ambiguous = all(any(name.startswith("#") for name in names) for names in (saved, new))
        return () if layout is None or is_ambiguous else new

    def check(self, _keys: Collection[str], _live: dict[str, Any], layout: list[list[str]] | None) -> None:
        if layout is None:
            return
        if len(self._groups) > len(layout):
            raise Misfit(f"`{self.name}` has {len(self._groups)} parameter groups, but {len(layout)} in the snapshot")
        for number, saved in enumerate(layout):
            is_present = number < len(self._groups)
            odd = set(saved) ^ set(self._groups[number]) if is_present else set(saved) - self._parameters.keys()
            if odd := odd.difference(self.new):
                where = "the snapshot" if min(odd) in saved else "the program"
                raise Misfit(f"group {number} of `{self.name}` has the parameter `{min(odd)}` only in {where}")

    def load(self, entries: dict[str, Any]) -> None:
        for key, parameter in self.loose.items():
            # Plain tensors were loaded in place already, but a tensor subclass that wraps others must be copied.
            if entries.get(key, parameter) is not parameter:
                parameter.detach().copy_(entries[key])
        self._load_state({key: one for key, one in entries.items() if key not in self.loose})

    def _load_state(self, entries: dict[str, Any]) -> None:
        if LAYOUT not in entries:
            self.value.load_state_dict(entries[""])
            return
        state = dict(entries)
        self._add_groups(state.pop(LAYOUT)[len(self._groups):])
        numbers = {name: number for number, name in enumerate(name for group in self._groups for name in group)}
        state["state"] = {numbers[name]: one for name, one in entries["state"].items()}
        state["param_groups"] = [{**group, "params": [numbers[name] for name in self._groups[number]]}
                                 for number, group in enumerate(entries["param_groups"])]
        if self.new:
            self._keep_new_parameters(state, {numbers[name] for name in self.new})
        load_without_copies(self.value, state)

    def _keep_new_parameters(self, state: dict[str, Any], numbers: set[int]) -> None:
        """Adds the current state of the new parameters, whose indices are `numbers`, to the `state` being loaded.

        Some optimizers, such as Adagrad, create a parameter's state in their constructor, and would fail without it.
        """
        present = self.value.state_dict()
        state["state"].update({number: one for number, one in present["state"].items() if number in numbers})
        for number, group in enumerate(present["param_groups"]):
            if "param_names" in group:
                state["param_groups"][number]["param_names"] = group["param_names"]

    def in_place(self, key: str) -> InPlace:
        return InPlace.ALWAYS if key in self.loose else InPlace.IF_IT_FITS

    def parameter_of(self, name: str) -> Any:
        path = name[len(self.name_of("state.")):]
        while path and path not in self._parameters:
            path = path.rpartition(".")[0]
        return self._parameters.get(path)

    def _name_parameters(self) -> None:
        names: dict[int, str] = {}
        self._parameters, replicated = {}, set()
        main = self._main_model()
        for model in sorted(self._models, key=lambda one: one is not main):
            for key, parameter in model.parameters.items():
                name = key if model is main else model.name_of(key)
                # The name is taken if another model has the same name as a layer of the main model.
                if name in self._parameters:
                    name += " (new)"
                self._parameters[names.setdefault(id(parameter), name)] = parameter
                if key in model.replicated:
                    replicated.add(id(parameter))
        parameters = self.parameters()
        for number, parameter in enumerate(parameters):
            if id(parameter) not in names:
                names[id(parameter)] = f"#{number}"
                self._parameters[f"#{number}"] = parameter
        self._groups = [[names[id(one)] for one in group["params"]] for group in self.value.param_groups]
        self.replicated = ("state",) if self.is_of_pytorch and replicated.issuperset(map(id, parameters)) else ()

    def _main_model(self) -> Model | None:
        """Returns the main model, whose parameters are named without the model's name as a prefix, or None.

        The main model is one that contains all of the optimizer's named parameters. So the names stay the same even if
        only some ranks have a further model. During a load, the choice that best matches the snapshot's names wins,
        since the program or an older release may have chosen another main model when it saved.
        """
        own = set(map(id, self.parameters()))
        shares = {model: len(own.intersection(map(id, model.parameters.values()))) for model in self._models}
        named = len(own.intersection(id(one) for model in self._models for one in model.parameters.values()))
        complete = [model for model in self._models if shares[model] == named]
        main = max(complete, key=lambda model: bool(model.replicated), default=None)

        def matches(candidate: Model | None) -> int:
            names = (key if model is candidate else model.name_of(key) for model in self._models
                     for key, one in model.parameters.items() if id(one) in own)
            return len(self.saved_names.intersection(names))

        return max([main, None, *self._models], key=matches) if self.saved_names else main

    def _add_groups(self, groups: list[list[str]]) -> None:
        """Adds the saved parameter groups that the program had added with add_param_group() during the training."""
        for names in groups:
            parameters = [self._parameters[name] for name in names]
            has_names = "param_names" in self.value.param_groups[0]
            named = [(name, self._parameters[name]) for name in names]
            self.value.add_param_group({"params": named if has_names else parameters})
            _ignore_repeated_group(self.value, parameters)
        self._groups = self._groups + groups


class ZeroOptimizer(Optimizer):
    """Saves this rank's partition of a ZeroRedundancyOptimizer, whose own state_dict() would gather all partitions."""

    kind = "a ZeroRedundancyOptimizer"

    def __init__(self, name: str, optimizer: Any, models: list[Model]) -> None:
        super().__init__(name, optimizer, models)
        self.fixed_size_cause = "the partitions of ZeroRedundancyOptimizer"

    @staticmethod
    def holds(optimizer: Any) -> bool:
        return is_a(unwrapped(optimizer), "torch.distributed.optim", "ZeroRedundancyOptimizer")

    def find_new(self, _keys: Collection[str], _live: dict[str, Any], _layout: Any) -> Collection[str]:
        return ()  # a new parameter would change the partitions

    def _capture_state(self) -> dict[str, Any]:
        settings = [{**group, "params": None} for group in self.value.param_groups]
        return {"partition": self.value.optim.state_dict(), "param_groups": settings, LAYOUT: self._groups}

    def _load_state(self, entries: dict[str, Any]) -> None:
        self._add_groups(entries[LAYOUT][len(self._groups):])
        load_without_copies(self.value.optim, entries["partition"])
        for number, group in enumerate(self.value.param_groups):
            group.update(entries["param_groups"][number], params=group["params"])


def _is_numbered(state: Any, count: int) -> bool:
    """Whether a state_dict() has the form that torch.optim.Optimizer gives it."""
    try:
        numbers = [number for group in state["param_groups"] for number in group["params"]]
        has_names = all(isinstance(key, str) for key in state)
        return has_names and numbers == list(range(count)) and state["state"].keys() <= set(numbers)
    except (KeyError, TypeError, AttributeError):
        return False


class _Disposable(dict):
    """A state dict whose deep copy is only a shallow copy, for a state that nothing else uses.

    Some optimizers deep-copy the state in load_state_dict(), which would double the memory that it takes.
    """

    def __deepcopy__(self, _memo: Any) -> dict[str, Any]:
        return dict(self)


def _odd_keys(optimizer: Any, parameters: list[Any], state: dict[str, Any]) -> dict[str, Any]:
    """Returns an extra entry that lists the state keys, such as "exp_avg", that load_without_copies() must know.

    The entry has two sets: the keys whose dtype state_dict() has converted, and the keys whose tensor is not on its
    parameter's device. The result is empty if there are no such keys.
    """
    converted, apart = set(), set()
    for number, saved in state["state"].items():
        live = getattr(optimizer, "state", {}).get(parameters[number], {})
        for key in _common_tensors(live, saved):
            if live[key].dtype != saved[key].dtype:
                converted.add(key)
            elif live[key].device == saved[key].device != parameters[number].device:
                apart.add(key)
    return {_ODD_KEYS: (converted, apart)} if converted or apart else {}


def load_without_copies(optimizer: Any, state: dict[str, Any]) -> None:
    """Calls the optimizer's load_state_dict(), and prevents or undoes PyTorch's copies, casts and device moves.

    The optimizer thus keeps the given tensors, whose addresses a CUDA graph may have captured. Tensors that the
    optimizer's own class converts to another dtype stay converted.
    """
    converted, apart = state.pop(_ODD_KEYS, ((), ()))
    without_casts = None if converted else getattr(torch.optim, "preserve_state_dtype_on_load", None)
    with (without_casts or contextlib.nullcontext)():
        optimizer.load_state_dict(_Disposable(state))
    parameters = []
    for number, group in enumerate(optimizer.param_groups):
        parameters += group["params"]
        saved = state["param_groups"][number]
        for key in _common_tensors(group, saved):
            if group[key].dtype == saved[key].dtype and group[key].tolist() == saved[key].tolist():
                group[key] = saved[key].to(group[key].device)
    for number, saved in state["state"].items():
        loaded = optimizer.state.get(parameters[number])
        for key in _common_tensors(loaded, saved):
            is_cast = not without_casts and saved[key].dtype != loaded[key].dtype == parameters[number].dtype
            if is_cast and key not in converted:
                loaded[key] = saved[key].to(loaded[key].device)
            if key in apart:
                loaded[key] = loaded[key].to(saved[key].device)


def _common_tensors(one: Any, other: Any) -> list[Any]:
    """Returns the keys under which both dicts have a tensor."""
    if not (isinstance(one, dict) and isinstance(other, dict)):
        return []
    return [key for key in one if isinstance(one[key], torch.Tensor) and isinstance(other.get(key), torch.Tensor)]


def _ignore_repeated_group(optimizer: Any, parameters: list[Any]) -> None:
    """Patches add_param_group() to ignore a group with these parameters, which the load has already added.

    After a resume, the program runs the code at the start of the epoch again. If that code adds the group a second
    time, PyTorch would raise an error.
    """
    add, restored = optimizer.add_param_group, set(map(id, parameters))

    def add_param_group(param_group: dict[str, Any]) -> None:
        given = param_group["params"]
        members = [given] if isinstance(given, torch.Tensor) else list(given)
        if {id(one[1] if isinstance(one, tuple) else one) for one in members} != restored:
            param_group["params"] = members
            add(param_group)

    optimizer.add_param_group = add_param_group
