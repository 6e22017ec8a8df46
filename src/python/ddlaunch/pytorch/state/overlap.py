"""Copies parameters and optimiser state into a snapshot in the background, during the next forward and backward pass.

The training waits for the copy before an optimiser's step. Buffers, small tensors and all other state are copied
immediately. A program may also change parameters or optimiser state before the step. These checks keep such a change
from corrupting a snapshot:

- The first snapshot is a trial, and is copied immediately. A parameter that then changes before the next step, such as
  an embedding with max_norm, is always copied immediately from then on.
- Any access to an optimiser's `state` waits for the copy.
- If a tensor's version counter or address has changed, the snapshot fails, and that tensor is copied immediately from
  then on.
- Writes through `.data` or a raw pointer do not increment the version counter. So the library also compares the copy
  with a checksum of each tensor. For optimiser state in host memory it compares only samples, since a checksum there
  costs almost as much as the copy.
- If the checksums cannot be computed, all later snapshots are copied immediately.
"""
from __future__ import annotations

import contextlib
import dataclasses
import functools
import itertools
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import torch

from ..._library import Error
from ..._snapshots import PartWriter, Snapshots, SnapshotWriter
from .copy_errors import CopyFailed, copying, warn_on_this_rank
from .guard import StateGuard
from .optimizer import unwrapped
from .tensors import PLAIN_TYPES, fills_its_memory, is_capturing_a_graph, local_of

# A smaller tensor is copied immediately, since checking it for changes costs more than copying it.
_MIN_BYTES = 64 * 1024
_WORD_BYTES = 8
_is_compiling = getattr(getattr(torch, "compiler", None), "is_compiling", lambda: False)


@dataclasses.dataclass
class _Watched:
    """Records a tensor's address and version counter at a snapshot, so that a later change can be detected.

    It keeps no view of the tensor, so that the program can still free the tensor's memory.
    """

    # The key is the parameter's id with the name of an optimiser state such as "exp_avg", or with "" for the parameter.
    key: tuple[int, str]
    tensor: torch.Tensor
    memory: tuple[int, int]  # The address and the size in bytes of the tensor's data.
    version: int

    def is_untouched(self) -> bool:
        return self.tensor._version == self.version and local_of(self.tensor).data_ptr() == self.memory[0]

    def needs_sum(self) -> bool:
        return not self.key[1] or self.tensor.is_cuda


class Overlap:
    """Takes snapshots whose large tensors are copied in the background while the training goes on.

    Call settle() before each Snapshots.due(), and close() at the end.

        with overlap.taking(step) as writer:
            overlap.write_memory(writer.own, blocks)
    """

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots, self._pid = snapshots, os.getpid()
        self._lock = threading.RLock()  # autograd's threads and signal handlers may use an optimiser too
        self._named_weights: Callable[[], Iterable[tuple[str, Any]]] = list
        self._hooks: list[Any] = []
        self._stepping: dict[int, Any] = {}  # The optimisers whose step() has called _before_step(), by id.
        # The keys of the tensors that changed outside an optimiser's step. They are never copied in the background.
        self._changing: set[tuple[int, str]] = set()
        # True once an optimiser's step has run under torch.compile. Compiled code cannot wait for a background copy.
        self._is_step_compiled = False
        self._have_sums_failed = False
        self._has_had_trial = False
        # The parameters and their checksums at the first snapshot. The next step compares them to find early changes.
        self._trial: list[tuple[_Watched, int]] = []
        # While a snapshot is written, this holds the tensors that may be copied in the background, by (address, size).
        self._candidates: dict[tuple[int, int], _Watched] = {}
        self._copying: list[_Watched] = []
        self._guards: list[StateGuard] = []

    def watch(self, named_weights: Callable[[], Iterable[tuple[str, Any]]], optimizers: list[Any]) -> None:
        """Hooks the optimizers' steps to allow background copies. Before this call, all state is copied immediately.

        `named_weights` returns the parameters with their names, or the shards and master weights that snapshots save in
        place of the parameters.
        """
        self._named_weights = named_weights
        for optimizer in optimizers:
            innermost = unwrapped(optimizer, "optimizer", "optim")
            # An optimizer wrapper that has not called Optimizer.__init__() cannot register hooks.
            with contextlib.suppress(AttributeError):
                self._hooks.append(innermost.register_step_pre_hook(self._before_step))

    @contextlib.contextmanager
    def taking(self, step: int, at_once: bool = False) -> Iterator[SnapshotWriter]:
        """Takes a snapshot like Snapshots.taking(). With `at_once`, all data is copied before the `with` block ends."""
        self.settle()
        may_overlap = bool(self._hooks) and not (at_once or self._is_step_compiled or self._have_sums_failed)
        try:
            with self._snapshots.taking(step) as writer:
                if may_overlap and self._has_had_trial and self._stepping:
                    self._candidates = {one.memory: one for one in self._watched(self._weights_and_states())}
                yield writer
        finally:
            self._candidates = {}
        # Without checksums a change would go unnoticed, so the copy must finish before the program continues.
        if self._have_sums_failed:
            self.settle()
        elif self._copying:
            self._guards = [StateGuard(optimizer, self.settle) for optimizer in self._stepping.values()]
        elif may_overlap and not self._has_had_trial:
            parameters = self._watched(self._weights())
            self._trial = list(zip(parameters, self._sums(parameters)))  # noqa: B905 (strict needs Python 3.10)
            self._has_had_trial = True

    def has_work_in(self, part: PartWriter) -> bool:
        """Whether this rank writes the given part of the snapshot, or helps another rank to copy it."""
        return part.is_wanted or bool(self._candidates)

    def write_memory(self, part: PartWriter, blocks: Sequence[tuple[int, int]]) -> None:
        """Appends memory blocks, given as (address, size) pairs, to `part`.

        Blocks that belong to the tensors in _candidates are copied in the background, and all others immediately.
        """
        summed: list[_Watched] = []
        places = []
        for is_candidate, group in itertools.groupby(self._rejoined(blocks), self._candidates.__contains__):
            run, offset = list(group), part.tell()
            if not is_candidate:
                part.write_memory(run)
                continue
            part.write_memory_async(run)
            for address, size in run:
                watched = self._candidates[address, size]
                self._copying.append(watched)
                if part.is_wanted and watched.needs_sum():
                    summed.append(watched)
                    places.append((offset, size))
                offset += size
        if summed:  # The writes above have waited for all streams of the device, so the checksums see the final values.
            part._expect_sums([(*place, total) for place, total in zip(places, self._sums(summed))])  # noqa: B905

    def settle(self) -> None:
        """Waits for the background copy and confirms its snapshot. If a tensor has changed, the snapshot fails."""
        if not (self._copying or self._trial) or os.getpid() != self._pid:
            return
        with self._lock:
            while self._guards:
                self._guards.pop().remove()
            # While a CUDA graph is being captured the device cannot be read. Captured kernels do not run yet, so they
            # cannot change a tensor either.
            if not is_capturing_a_graph():
                self._end_trial()
                self._end_copy()

    def close(self) -> None:
        self._trial = []
        # An error here must not hide an exception with which the program may be exiting.
        with contextlib.suppress(Error):
            self.settle()
        while self._hooks:
            self._hooks.pop().remove()
        self._named_weights, self._stepping = list, {}

    def _rejoined(self, blocks: Sequence[tuple[int, int]]) -> list[tuple[int, int]]:
        """Merges adjacent blocks that together form one tensor in _candidates, such as the halves of a gated layer.

        Other adjacent blocks stay separate, because they may lie in two allocations, and CUDA refuses a copy that spans
        two allocations.
        """
        sizes = dict(self._candidates.keys())  # each watched tensor's size, by its address
        joined, first = [], 0
        while first < len(blocks):
            address, size = blocks[first]
            whole, end = sizes.get(address, size), first + 1
            while size < whole and end < len(blocks) and blocks[end][0] == address + size:
                size += blocks[end][1]
                end += 1
            joined.append((address, whole) if size == whole else blocks[first])
            first = end if size == whole else first + 1
        return joined

    def _before_step(self, optimizer: Any, arguments: tuple[Any, ...], keywords: dict[str, Any]) -> Any:
        """The hook before an optimizer's step, which waits for the background copy before any tensor changes.

        If one of PyTorch's own optimizers is given a closure, the wait comes after the closure. Those optimizers call
        it before they change anything, and Lightning runs the whole forward and backward pass in it.
        """
        if _is_compiling():
            self._is_step_compiled = True
            return None
        if "state" in vars(optimizer):
            self._stepping[id(optimizer)] = optimizer
        closure = arguments[1] if len(arguments) == 2 else keywords.get("closure")
        if (self._copying or self._trial) and closure and type(optimizer).__module__.startswith("torch.optim."):
            return arguments[:1], {**keywords, "closure": functools.partial(self._settle_after, closure)}
        self.settle()
        return None

    def _settle_after(self, closure: Callable[[], Any]) -> Any:
        loss = closure()
        self.settle()
        return loss

    def _weights(self) -> dict[tuple[int, str], Any]:
        return {(id(one), ""): one for _, one in self._named_weights()}

    def _weights_and_states(self) -> dict[tuple[int, str], Any]:
        tensors = self._weights()
        for optimizer in self._stepping.values():
            for parameter, state in optimizer.state.items():
                for name, value in state.items() if isinstance(state, dict) else ():
                    if (id(value), "") not in tensors:
                        tensors[id(parameter), name] = value
        return tensors

    def _watched(self, tensors: dict[tuple[int, str], Any]) -> list[_Watched]:
        watched = []
        for key, tensor in tensors.items():
            memory = _memory_of(tensor)
            if memory and key not in self._changing:
                watched.append(_Watched(key, tensor, memory, tensor._version))
        return watched

    def _sums(self, watched: list[_Watched]) -> list[int]:
        """Returns the sum of each tensor, or an empty list once PyTorch has failed to compute a sum."""
        if watched and not self._have_sums_failed:
            try:
                with copying(watched[0].tensor.device):
                    return _sums_of(watched)
            except CopyFailed as error:
                self._have_sums_failed = True
                warn_on_this_rank(f"copies cannot be checked, and no longer overlap the training: {error}")
        return []

    def _end_trial(self) -> None:
        trial, self._trial = self._trial, []
        for watched, total in trial:
            if not watched.is_untouched() or self._sums([watched]) != [total]:
                self._changing.add(watched.key)

    def _end_copy(self) -> None:
        changed = [one.key for one in self._copying if not one.is_untouched()]
        self._changing.update(changed)
        try:
            if changed:
                self._snapshots.abandon(f"{self._describe(changed[0])} changed before the optimiser's step, and is "
                                        "copied at once from now on")
            elif self._copying:
                self._snapshots.wait_copied()
        finally:
            self._copying = []

    def _describe(self, key: tuple[int, str]) -> str:
        names = {id(one): f"`{name}`" for name, one in self._named_weights()}
        parameter = names.get(key[0], "a parameter")
        return f"the optimiser's `{key[1]}` of {parameter}" if key[1] else parameter


def _memory_of(value: Any) -> tuple[int, int] | None:
    """Returns the address and size of a tensor that can be copied in the background, or None for any other value.

    The tensor must be large enough, be one aligned block of memory, and have a version counter.
    """
    tensor = local_of(value)
    if type(tensor) not in PLAIN_TYPES:
        return None
    size = tensor.numel() * tensor.element_size()
    if size < _MIN_BYTES or tensor.is_inference() or not fills_its_memory(tensor):
        return None
    address, offset = tensor.data_ptr(), tensor.storage_offset() * tensor.element_size()
    return None if (address | offset) % _WORD_BYTES else (address, size)


def sums_on_gpu(tensors: list[torch.Tensor]) -> list[int]:
    """Returns the sum of the 64-bit words of each large tensor on a GPU, and 0 for any other tensor."""
    sums = [_sum_of_words(one.detach()) if one.is_cuda and _memory_of(one) else None for one in tensors]
    return [0 if one is None else one.item() % 2**64 for one in sums]


def _sums_of(watched: list[_Watched]) -> list[int]:
    """Returns the sum of each tensor's 64-bit words, modulo 2**64.

    All sums are queued on the device before the first result is read, so the host need not wait between them.
    """
    sums = [_sum_of_words(local_of(one.tensor).detach()) for one in watched]
    return [one.item() % 2**64 for one in sums]


def _sum_of_words(tensor: torch.Tensor) -> torch.Tensor:
    """Sums the tensor's memory as 64-bit words.

    A flat shard can have any length, so an incomplete last word is padded with zeros, as the C library pads it.
    """
    flat, per_word = tensor.as_strided((tensor.numel(),), (1,)), max(1, _WORD_BYTES // tensor.element_size())
    rest = flat.numel() % per_word
    if not rest:
        return flat.view(torch.int64).sum()
    last = flat.new_zeros(per_word)
    last[:rest] = flat[-rest:]
    return _sum_of_words(flat[:-rest]) + _sum_of_words(last)
