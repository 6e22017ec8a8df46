"""A resume checks itself: the two steps after a snapshot must see what they saw before the fault or stop.

Each rank observes the model's inputs and the learning rates in those steps, and its agent keeps that beside the
snapshot. Unlike a loss, these do not depend on deterministic kernels. They show a lost position in the data, lost
random state and a lost schedule.
"""
from __future__ import annotations

import contextlib
import enum
import itertools
import json
import math
import operator
import zlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import torch

from .._collectives import all_reduce
from .._library import Error, library
from .._lines import quoted_names, warn
from .._report import do_not_retry
from .._snapshots import Snapshot, Snapshots

_CHECKED_STEPS = 2
_MAX_TENSORS = 4  # the number of a step's input tensors that are sampled
_MAX_RATES = 4
_SAMPLE_SIZE = 64  # the number of elements that are read from each tensor
_WEIGHTS = [math.cos(index * index) for index in range(_SAMPLE_SIZE)]  # so that the elements' order counts
# An input may be another model's output, whose last digits vary on a GPU. Both are relative to the elements' size.
_ROUNDING, _COARSE_ROUNDING = 1e-6, 1e-3


class Verdict(enum.IntEnum):
    """As ddl_resume_check."""

    UNCHECKED, EXACT, DIFFERED = range(3)


def summarize_inputs(inputs: Any) -> dict[str, list[Any]]:
    """For the first tensors, by name: the shape, two sums over a sample of the elements, and their tolerance."""
    summary = {}
    for name, tensor in itertools.islice(_tensors_in(inputs), _MAX_TENSORS):
        elements = tensor.numel()
        stride = (elements // _SAMPLE_SIZE) | 1  # odd, so that it does not keep to one column
        count = min(_SAMPLE_SIZE, (elements + stride - 1) // stride)
        view = tensor.contiguous().as_strided((count,), (stride,))  # one operation costs less than a slice
        sample = (view.contiguous() if view.is_cuda else view).tolist()  # gathers it on the device, for one plain copy
        size, weighted = sum(map(abs, sample)), sum(map(operator.mul, sample, _WEIGHTS))
        is_coarse = tensor.device.type != "cpu" or tensor.element_size() < 4
        rounding = (_COARSE_ROUNDING if is_coarse else _ROUNDING) if tensor.is_floating_point() else 1e-12
        summary[name[1:41]] = [list(tensor.shape)[:8], size, weighted, rounding]
    return summary


def summarize_texts(inputs: Any) -> dict[str, list[Any]]:
    """The same form for the first texts of a batch, such as prompts, with a checksum in place of the shape."""
    texts = ((name, one) for name, one in _leaves_in(inputs, "") if isinstance(one, str))
    return {name[1:41]: [[zlib.crc32(text.encode(errors="replace"))], 0, 0, 0]
            for name, text in itertools.islice(texts, _MAX_TENSORS)}


def learning_rates(optimizers: Iterable[Any]) -> list[float]:
    """The first distinct ones."""
    groups = [group for optimizer in optimizers for group in getattr(optimizer, "param_groups", ())]
    return list(dict.fromkeys(float(group["lr"]) for group in groups if group.get("lr") is not None))[:_MAX_RATES]


def configured_rates(optimizers: Iterable[Any]) -> list[float]:
    """The learning rates that the optimizers were made with. Loading a state does not change them."""
    rates = [getattr(optimizer, "defaults", {}).get("lr") for optimizer in optimizers]
    return [rate for rate in rates if isinstance(rate, (int, float))]


def warn_of_overruled_rates(saved: list[float] | None, configured: list[float]) -> None:
    if saved is not None and saved != configured:
        warn(f"the program now sets the learning rate {_listed(configured)}, but the snapshot's optimiser has "
             f"{_listed(saved)} and keeps it; to change the rate, set it in the optimiser's param_groups in each step")


class ResumeCheck:
    """All ranks call begin_step() before the same steps, and then observe() if the step `is_watched`."""

    def __init__(self, snapshots: Snapshots, rank: int, world_size: int) -> None:
        self._snapshots, self._rank, self._world_size = snapshots, rank, world_size
        self._since_snapshot = _CHECKED_STEPS  # the present step's number among those after the last snapshot
        self._since_resume = _CHECKED_STEPS  # the present step's number among those after the resume
        self._resumed_step: int | None = None  # the resumed snapshot's step; None once the verdict is given
        self._expected: dict[int, dict[str, Any]] = {}  # the earlier observations, by step after the snapshot
        self._obstacle = "the steps after its snapshot were not observed before the fault or stop"
        self._has_compared_inputs = False
        self._differing: set[str] = set()
        self._doubt = ""  # names a replayed batch that has changed; comparing the second step's inputs clears it
        self._lost: list[str] = []

    def on_resume(self, snapshot: Snapshot, lost: Iterable[str] = ()) -> None:
        """`lost` names the program's variables that the snapshot does not bring back."""
        self._resumed_step, self._since_resume, self._lost = snapshot.step, -1, list(lost)
        if snapshot.world_size != self._world_size:
            self._obstacle = f"the world size was {snapshot.world_size} and is {self._world_size}"
            return
        for line in library.ddl_snapshots_observed(self._snapshots._handle).splitlines():
            with contextlib.suppress(ValueError, TypeError, KeyError):  # a file that was cut short
                observation = json.loads(line)
                self._expected.setdefault(observation["step"], observation)

    def on_replay_mismatch(self, what: str, is_lasting: bool) -> None:
        """The first step cannot show this, since its batch is in the snapshot.

        It lasts in a loader's workers. In this process it may end when the snapshot's random state is loaded."""
        if is_lasting:
            self._note_differences({"inputs": what}, "in the loader's workers")
        else:
            self._doubt = what

    def begin_step(self) -> None:
        self._since_snapshot += 1
        self._since_resume += 1
        if self._since_resume == _CHECKED_STEPS:
            self.conclude()

    def on_snapshot(self) -> None:
        """It is being taken, before the present step."""
        self._since_snapshot = 0

    @property
    def is_watched(self) -> bool:
        return self._since_snapshot < _CHECKED_STEPS or self._since_resume in self._expected

    @property
    def wants_inputs(self) -> bool:
        return self._since_snapshot < _CHECKED_STEPS or bool(self._expected.get(self._since_resume, {}).get("inputs"))

    def observe(self, inputs: dict[str, list[Any]], rates: list[float], random: int | None = None) -> None:
        """`random` is a checksum of the random state from which the model has drawn."""
        if self._since_snapshot < _CHECKED_STEPS:
            line = json.dumps({"step": self._since_snapshot, "inputs": inputs, "rates": rates, "random": random})
            library.ddl_snapshots_observe(self._snapshots._handle, line.encode())
        if expected := self._expected.get(self._since_resume):
            self._compare(expected, inputs, rates, random)

    def conclude(self) -> None:
        """Gives the verdict, unless that is done. All ranks call it at the end of a training."""
        if self._resumed_step is None:
            return
        own = [self._rank + 1 if what in self._differing else 0 for what in ("inputs", "rates")]
        own += [int(self._has_compared_inputs), int(bool(self._doubt))]
        try:
            inputs_rank, rates_rank, has_compared, has_doubt = all_reduce(own, "max")
        except Error as error:
            inputs_rank = rates_rank = has_compared = has_doubt = 0
            self._obstacle = str(error)
        if self._rank == 0 and not self._differing:  # a difference of its own is reported already
            if inputs_rank or rates_rank:
                what = "the model's inputs" if inputs_rank else "the learning rates"
                rank = (inputs_rank or rates_rank) - 1
                self._report_difference(f"{what} on rank {rank} differ from those recorded earlier")
            elif has_doubt:
                warn(f"{self._doubt or 'a batch is not what it was'} before the restart: the data may have state that "
                     "no snapshot holds")
                self._report(Verdict.UNCHECKED, "could not be checked: its second step was not observed earlier")
            elif has_compared:
                self._report(Verdict.EXACT, "was exact: the model's inputs and the learning rates are as before")
            else:
                self._report(Verdict.UNCHECKED, f"could not be checked: {self._obstacle}")
        self._resumed_step, self._expected = None, {}

    def _compare(self, expected: dict[str, Any], inputs: dict[str, list[Any]], rates: list[float],
                 random: int | None) -> None:
        differences = {}
        if random is not None and expected.get("random") not in (None, random):
            differences["inputs"] = ("the model draws other random numbers (make the Training just before the loop, "
                                     "and wrap its loader in ddlaunch.Batches)")
        if inputs and expected["inputs"]:
            self._has_compared_inputs = True
            if self._since_resume > 0:
                self._doubt = ""
            names = [name for name, before in expected["inputs"].items() if not _is_same(before, inputs.get(name))]
            if names:
                differences["inputs"] = f"the model's input `{names[0]}` is not what it was"
        else:
            self._obstacle = "the learning rates are as before, but the model's inputs could not be seen"
        if len(rates) != len(expected["rates"]) or not all(map(_is_close, rates, expected["rates"])):
            differences["rates"] = f"the learning rate is {_listed(rates)} and was {_listed(expected['rates'])}"
        self._note_differences(differences, f"in its {('first', 'second')[self._since_resume]} step")

    def _note_differences(self, differences: dict[str, str], where: str) -> None:
        is_first = bool(differences) and not self._differing
        self._differing.update(differences)
        if is_first and (self._rank == 0 or library.ddl_is_launch_strict()):
            self._report_difference(f"{where} on rank {self._rank}, {', and '.join(differences.values())}")

    def _report_difference(self, what: str) -> None:
        line = self._report(Verdict.DIFFERED, f"differs from the run before it: {what}; the program has state that no "
                                              "snapshot holds, or has changed")
        if library.ddl_is_launch_strict():
            do_not_retry(f"--strict: {line}")
            raise Error(f"--strict: {line}")

    def _report(self, verdict: Verdict, predicate: str) -> str:
        line = f"the resume from step {self._resumed_step} {predicate}"
        if self._lost:
            line += f"; not brought back: {quoted_names(self._lost)}"
        library.ddl_snapshots_report_check(self._snapshots._handle, verdict, line.encode(errors="replace"))
        return line


def _tensors_in(inputs: Any) -> Iterator[tuple[str, torch.Tensor]]:
    """Subclasses are left out: reading a distributed tensor would be a collective."""
    for name, value in _leaves_in(inputs, ""):
        if type(value) is torch.Tensor:
            is_plain = value.layout == torch.strided and not (value.is_nested or value.is_meta or value.is_quantized)
            if is_plain and not value.is_complex() and value.device.type != "xla":
                yield name, value


def _leaves_in(value: Any, name: str, depth: int = 4) -> Iterator[tuple[str, Any]]:
    if depth and isinstance(value, (Mapping, list, tuple)):
        items = value.items() if isinstance(value, Mapping) else enumerate(value)
        for key, item in itertools.islice(items, 4 * _MAX_TENSORS):
            yield from _leaves_in(item, f"{name}.{key}", depth - 1)
    else:
        yield name, value


def _is_close(one: float, other: float, tolerance: float = 0) -> bool:
    return math.isclose(one, other, rel_tol=1e-9, abs_tol=tolerance) or (math.isnan(one) and math.isnan(other))


def _is_same(before: list[Any], now: list[Any] | None) -> bool:
    shape, size, weighted, rounding = before
    tolerance = rounding * size if math.isfinite(size) else 0
    if now is None or now[0] != shape:
        return False
    return _is_close(now[1], size, tolerance) and _is_close(now[2], weighted, tolerance)


def _listed(rates: list[float]) -> str:
    return ", ".join(f"{rate:.9g}" for rate in rates)
