"""Detects changes in the modules that a loop has not passed to its Training, such as a moving average of the weights.

It compares samples of their values, since a write through `.data` does not change a tensor's version counter. Reading
values waits for the GPU, so it happens only at snapshots, and in a few steps after each search for modules.

A module that equals a named model at each comparison is a mere copy, and is not reported. It is reported once it lags
behind that model, because values alone cannot tell a harmless copy for evaluations from a target network or a copy of
the best weights.
"""
from __future__ import annotations

import contextlib
import dataclasses
import random
import sys
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import torch
import torch.fx

from ..data.instances import instances_of
from ..state.tensors import as_plain, has_own_memory, local_of, span_of
from . import certainty

# The samples are compared when this many steps have passed since the last search for modules.
_STEPS_TO_COMPARE = (1, 2, 4, 8, 16)
_MAX_TENSORS = 256  # About this many tensors are sampled in total, divided among the modules.
# This many of each module's last tensors are always sampled, since a model often trains only its head.
_LAST_TENSORS = 4
_SAMPLE_SIZE = 256


@dataclasses.dataclass
class _Sample:
    """Some values of a layer's tensor. The tensor is looked up each time, because the program may replace it."""

    outermost: weakref.ref[Any]
    layer: weakref.ref[Any]
    key: str
    form: Any = None
    values: bytes = b""
    # Whether the tensor has changed, but only to the values that a named model had at the same time.
    is_copy: bool = False
    earlier: bytes = b""  # The values of the sample before this one.
    version: int = 0  # The tensor's version counter when it was sampled.
    writes: int = 0  # How far that counter has advanced since the sample before.

    def tensor(self) -> Any:
        return getattr(self.layer(), self.key, None)

    def module(self) -> Any:
        """Returns the module to report: the outermost one, or the layer if that was a short-lived wrapper."""
        return self.layer() if (outermost := self.outermost()) is None else outermost

    def renew(self) -> bool:
        """Takes a new sample, and returns whether the values have changed.

        A change of dtype or shape does not count, as from a cast, a growing cache or FSDP's all-gather. A tensor with
        `is_copy` always counts as changed, so that it is compared with the named model again, which may have moved on.
        """
        # The layer may have been freed, or its tensor may be an uninitialized lazy parameter.
        with contextlib.suppress(Exception):
            whole = self.tensor()
            tensor = local_of(whole)
            if values := _values_of(tensor, tensor.dtype):
                form = (tensor.dtype, tensor.shape, tensor.stride())
                has_changed = form == self.form and (self.is_copy or values != self.values)
                self.form, self.earlier, self.values = form, self.values, values
                version = 0 if whole.is_inference() else whole._version
                self.writes, self.version = version - self.version, version
                return has_changed
        return False

    def builds_on_itself(self, named: set[bytes]) -> bool:
        """Returns whether the last change has certainly started from the weight's own values, as a training's does.

        `named` has samples of the named models. Buffers never count, since a teacher's statistics may have no effect.
        """
        weight = self.tensor()
        if not isinstance(weight, torch.nn.Parameter) or not weight.is_floating_point():
            return False
        alike = [one for one in named if len(one) == len(self.values)]
        old, new, *others = (torch.frombuffer(bytearray(one), dtype=self.form[0]).double()
                             for one in (self.earlier, self.values, *alike))
        # A weight that is reset before its update is written to twice.
        is_updated_once = weight.requires_grad and self.writes == 1
        return certainty.is_average(old, new, others) or (
            is_updated_once and certainty.is_trained_apart(old, new, others))


class ModuleWatch:
    """Finds the modules outside the saved state whose tensors change during the training.

    `models` are the models that snapshots save. `find_held` is a slow function that returns every object inside the
    saved state, by id.
    """

    def __init__(self, models: list[Any], find_held: Callable[[], dict[int, Any]]) -> None:
        self._models, self._find_held = models, find_held
        self._samples: list[_Sample] = []
        self._reported: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        self._classes: set[type] = set()
        # The lowest total reference count of the module classes in `_classes` since the last search.
        self._references = -1
        self._searches = self._searched_step = self._step = 0
        self._named_at_search: set[bytes] = set()  # Samples of the named models, taken at the last search.

    def after_step(self, step: int) -> list[tuple[Any, bool]]:
        """Returns what find_changed() does, if a comparison is due. `step` is 1 after this process's first step.

        It searches for modules again if the reference counts of the module classes have grown: each instance refers to
        its class, so that reveals a new copy of a model. A search takes up to a tenth of a second, so only one more
        search is allowed each time that the number of steps doubles.
        """
        references, self._step = self._count_references(), step
        searches = self._searches < step.bit_length() and references > self._references
        self._references = min(self._references, references)
        changed = self.find_changed() if searches or step - self._searched_step in _STEPS_TO_COMPARE else []
        if searches:
            self._searches, self._searched_step = self._searches + 1, step
            with contextlib.suppress(Exception):  # Any module in the process may raise when it is inspected.
                self._search()
            self._references = self._count_references()
        return changed

    def find_changed(self) -> list[tuple[Any, bool]]:
        """Returns the outermost module for each unnamed tensor that has changed since the last comparison.

        Each comes with whether it certainly carries state from step to step.
        """
        changed = [one for one in self._samples if one.renew()]
        named = self._named_values({one.form[:2] for one in changed}) if changed else set()
        for one in changed:
            one.is_copy = one.values in named
        changed = [one for one in changed if not one.is_copy]
        if not changed:
            return []
        # Look at the saved state again, since the program may have added a module to it since the search.
        held = self._find_held()
        addresses = {_address_of(local_of(one)) for one in held.values() if issubclass(type(one), torch.Tensor)}
        lost = [one for one in changed if _address_of(local_of(one.tensor())) not in addresses]
        settled = set(map(id, changed)) | {id(one.outermost) for one in lost}
        self._samples = [one for one in self._samples if settled.isdisjoint((id(one), id(one.outermost)))]
        modules = {id(one.module()): one.module() for one in lost}
        self._reported.update(modules)
        # Only a single step tells how a module changes. One that has the model's earlier weights is a copy.
        telling = [one for one in lost if self._step == self._searched_step + 1]
        telling = [one for one in telling if one.values not in self._named_at_search]
        telling = [one for one in telling if one.builds_on_itself(named)]
        certain = {id(one.module()) for one in telling if not certainty.has_named_copy(one.tensor(), held.values())}
        return [(module, key in certain) for key, module in modules.items()]

    def _named_values(self, forms: set[tuple[Any, Any]]) -> set[bytes]:
        """Returns samples of the named models' tensors, for each (dtype, shape) in `forms` whose shape they have."""
        found = set()
        for tensor in [one for model in self._models for one in (*model.parameters(), *model.buffers())]:
            with contextlib.suppress(Exception):  # The tensor may be an uninitialized lazy parameter.
                local = local_of(tensor)
                found |= {_values_of(local, dtype) for dtype, shape in forms if shape == local.shape}
        return found

    def _count_references(self) -> int:
        return sum(map(sys.getrefcount, self._classes))

    def _search(self) -> None:
        modules = [one for one in instances_of(torch.nn.Module) if "_modules" in vars(one)]
        self._classes = set(map(type, modules))
        inner_ids = {id(child) for one in modules for child in torch.nn.Module.children(one)}
        seen_ids = {id(layer) for model in (*self._models, *self._reported.values()) for layer in model.modules()}
        groups = [list(_samples_in(one, seen_ids)) for one in modules if id(one) not in inner_ids]
        held = self._find_held() if any(groups) else {}
        groups = [[one for one in group if id(one.tensor()) not in held] for group in groups]
        groups = [one for one in groups if one][:_MAX_TENSORS]
        self._samples = [one for one in self._samples if one.is_copy]
        for group in groups:
            others = group[:-_LAST_TENSORS]
            self._samples += group[-_LAST_TENSORS:]
            self._samples += random.Random(0).sample(others, min(len(others), _MAX_TENSORS // len(groups)))
        for sample in self._samples:
            sample.renew()
        forms = {one.form[:2] for one in self._samples if one.form}
        self._named_at_search = self._named_values(forms) if forms else set()


def _samples_in(outermost: Any, seen_ids: set[int]) -> Iterator[_Sample]:
    """Yields a _Sample for each parameter and persistent buffer in the layers of `outermost`.

    It skips metrics and the layers in `seen_ids`, and adds the layers that it visits to `seen_ids`.
    """
    reference = weakref.ref(outermost)
    for layer in torch.nn.Module.modules(outermost):
        is_metric = callable(getattr(type(layer), "reset", None)) and next(layer.parameters(), None) is None
        # torch.compile registers other objects' tensors in its GraphModules, so those have no state of their own.
        is_graph = isinstance(layer, torch.fx.GraphModule)
        if id(layer) in seen_ids or is_metric or is_graph:
            continue
        seen_ids.add(id(layer))
        for key, tensor in [*layer._parameters.items(), *layer._buffers.items()]:
            if tensor is not None and key not in layer._non_persistent_buffers_set:
                yield _Sample(reference, weakref.ref(layer), key)


def _values_of(tensor: Any, dtype: Any) -> bytes:
    """Returns an evenly spaced sample of the tensor's values as `dtype`, or b"" if they cannot be read cheaply."""
    if not _address_of(tensor) or span_of(tensor) != tensor.numel():
        return b""
    flat = as_plain(tensor).as_strided((tensor.numel(),), (1,))
    return bytes(flat[::(len(flat) // _SAMPLE_SIZE) | 1].to(dtype, copy=True).view(torch.uint8).tolist())


def _address_of(tensor: Any) -> int:
    """Returns the address of the tensor's storage, or 0 if FSDP has freed it or it cannot be read cheaply."""
    with contextlib.suppress(Exception):
        if has_own_memory(tensor) and tensor.device.type != "xla" and tensor.untyped_storage().size():
            return int(tensor.untyped_storage().data_ptr())
    return 0
