"""Shows a training's weights to the library, which checks that they stay finite and that replicas stay equal.

<ddlaunch/detail/check.h> documents the calls. Buffers and other state are no weights: they may hold a mask or a metric.
If the weights cannot be read, the program gets a warning and no exception.
"""
from __future__ import annotations

import enum
import os
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch
from torch.nn.parameter import is_lazy

from ..._library import RawWatchedTensor, library
from ..._snapshots import Snapshots
from . import live
from .copy_errors import warn_on_this_rank
from .deepspeed_engine import Engine
from .flattening import FlatState
from .holder import Holder, Section
from .model import Model
from .objects import BareTensor, Stateful
from .optimizer import Optimizer
from .overlap import sums_on_gpu
from .records import type_name
from .replicas import Cause, Replicas
from .tensors import is_addressable, is_capturing_a_graph, is_dtensor, local_of

_COMPARED_OF_OPTIMIZER = 16  # A snapshot compares samples of about this many tensors of an optimizer's state.


class Occasion(enum.IntEnum):
    """Mirrors the C enum ddl_weights_occasion."""

    START, LOOK, SNAPSHOT, END = range(4)


class Fact(enum.IntEnum):
    """Mirrors the C enum ddl_weights_fact."""

    ARE_APART, WANT_REPEAT, FOUND_LAST_FINITE = range(3)


def holds(snapshots: Snapshots, fact: Fact) -> bool:
    return bool(library.ddl_weights_holds(snapshots._handle, fact))


class Weights:
    """Lists the weights of the named objects anew for each occasion, except frozen ones that snapshots omit."""

    def __init__(self, snapshots: Snapshots, holders: list[Holder], is_left_out: Callable[[str], bool]) -> None:
        self._snapshots, self._is_left_out = snapshots, is_left_out
        # A weight takes its name from the first object that has it. So a replica has the same name on all ranks.
        self._holders = sorted(holders, key=lambda holder: not holder.replicated)
        self._has_other_ranks = int(os.environ.get("WORLD_SIZE", "1")) > 1
        self._has_started = False
        self.replicas = self._find_replicas()

    def on_model_replaced(self) -> None:
        earlier, self.replicas = self.replicas, self._find_replicas()
        self.replicas.has_local_updates = earlier.has_local_updates

    def _find_replicas(self) -> Replicas:
        models = [one.outermost for one in self._holders if isinstance(one, Model)]
        return Replicas(models, {id(one) for holder in self._holders for _, one in _weights_of(holder)})

    def between_steps(self, has_seen_update: bool) -> None:
        if not self._has_started:
            self._has_started = True
            self.show(Occasion.START)
        elif not has_seen_update:
            self.replicas.on_step_without_update()

    def show(self, occasion: Occasion, states: Sequence[FlatState] = ()) -> None:
        """Lets the library read the weights. For a snapshot, `states` is what it has captured."""
        if not self._snapshots.enabled:
            return
        rows: list[RawWatchedTensor] = []
        tensors: list[torch.Tensor] = []  # This list keeps temporary copies alive until the library has read them.
        is_comparable = False
        try:
            if not is_capturing_a_graph():
                self._list(occasion, rows, tensors)
                if occasion is Occasion.SNAPSHOT:
                    self._add_snapshot(states, rows, tensors)
                is_comparable = True
        except Exception as error:
            warn_on_this_rank(f"the weights could not be checked: {str(error).partition(os.linesep)[0] or repr(error)}")
        table = (RawWatchedTensor * len(rows))(*rows)
        library.ddl_weights_read(self._snapshots._handle, occasion, table, len(rows), is_comparable)

    def _list(self, occasion: Occasion, rows: list[RawWatchedTensor], tensors: list[torch.Tensor]) -> None:
        named: dict[int, tuple[str, Any]] = {}
        for holder in self._holders:
            for name, weight in _weights_of(holder):
                if not self._is_left_out(name) and not is_lazy(weight):
                    named.setdefault(id(weight), (name, weight))
        if not named:  # A program without parameters updates its tensors or arrays by hand.
            bare = [one for one in self._holders if isinstance(one, BareTensor) and one.value.ndim]
            named = {id(one.value): (one.name, one.value) for one in bare}
        engines = [one for one in self._holders if isinstance(one, Engine) and self._has_other_ranks]
        of_engines = {id(one) for engine in engines for one in engine.copies() if one.requires_grad}
        roles = self.replicas.roles([weight for _, weight in named.values()])
        for (name, weight), role in zip(named.values(), roles):  # noqa: B905 (strict needs Python 3.10)
            source, cause = (0, Cause.UNKNOWN) if id(weight) in of_engines else role
            for part, tensor in live.readable([(name, _at_start(weight) if occasion is Occasion.START else weight)]):
                rows.append(_row(part, tensor, is_weight=True, source=source, cause=cause))
                tensors.append(tensor)

    def _add_snapshot(self, states: Sequence[FlatState], rows: list[RawWatchedTensor],
                      tensors: list[torch.Tensor]) -> None:
        """Adds how the snapshot stores each weight, the sums of the replicas, and some of the optimizers' state."""
        pieces, once = {}, set()
        for state in states:
            pieces.update({block.local.data_ptr(): block.name for block in state.holder.blocks})
            for leaf in state.leaves.values():
                if self._has_other_ranks and leaf.entry in state.holder.replicated and not is_dtensor(leaf.value):
                    once.add(leaf.name)
                if pieces.get(leaf.local.data_ptr()) not in once:
                    pieces[leaf.local.data_ptr()] = leaf.name
        for number, row in enumerate(rows):
            piece = pieces.get(tensors[number].data_ptr(), row.name.decode())
            row.piece, row.is_stored_once = piece.encode(errors="replace"), piece in once
            row.source = 0 if piece in once else row.source
        compared = [number for number, row in enumerate(rows) if row.source >= 0]
        for index, total in enumerate(sums_on_gpu([tensors[number] for number in compared])):
            rows[compared[index]].device_sum = total
        for state in (one for one in states if isinstance(one.holder, Optimizer)):
            moments = [(name, leaf.local) for name, leaf in state.leaves.items() if name in once and leaf.local.dim()]
            for name, tensor in live.readable(moments[::len(moments) // _COMPARED_OF_OPTIMIZER | 1]):
                rows.append(_row(name, tensor, source=0, is_stored_once=True))
                tensors.append(tensor)


def _weights_of(holder: Holder) -> Iterator[tuple[str, Any]]:
    if isinstance(holder, BareTensor) and (holder.is_trained or isinstance(holder.value, torch.nn.Parameter)):
        yield holder.name, holder.value
    elif isinstance(holder, Stateful) and holder.section is not Section.VARYING:
        members = live.values_in(holder.name, holder.value)
        yield from ((name, one) for name, one in members if isinstance(one, torch.nn.Parameter))
    else:
        weights = holder.loose if isinstance(holder, Optimizer) else holder.weights()
        yield from ((holder.name_of(key), one) for key, one in weights.items())


def _at_start(weight: Any) -> Any:
    """Returns the weight, or its extremes if the library cannot read it. Those show any NaN or infinity in it."""
    local = local_of(weight)
    if isinstance(local, torch.Tensor) and not is_addressable(local) and local.is_floating_point() and local.numel():
        return torch.stack(torch.aminmax(local.detach()))
    return weight


def _row(name: str, tensor: torch.Tensor, **role: int) -> RawWatchedTensor:
    encoded, size = name.encode(errors="replace"), tensor.numel() * tensor.element_size()
    return RawWatchedTensor(encoded, type_name(tensor.dtype).encode(), encoded, tensor.data_ptr(), size, **role)
