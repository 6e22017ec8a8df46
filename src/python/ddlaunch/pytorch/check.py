"""Shows a training's tensors to the library, which checks that a resume repeats what the steps did to them.

<ddlaunch/detail/check.h> has the contract. Whatever cannot be read becomes a doubt, and never an error of the program.
"""
from __future__ import annotations

import array
import contextlib
import ctypes
import enum
import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._library import library
from .._lines import warn
from .._snapshots import Snapshots, _check
from .data import random_state
from .data.fingerprint import Fingerprint
from .state import NamedState, live
from .state.flattening import FlatState
from .state.holder import Holder
from .state.records import type_name
from .state.tensors import await_work

CHECKED_STEPS = 2  # the check compares this many steps after a snapshot
_MAX_INPUTS = 4  # this many tensors of a batch are observed
_MAX_RATES = 4


class Point(enum.IntEnum):
    """As ddl_check_point."""

    RESUME, SNAPSHOT, UPDATE, STEP = range(4)


def learning_rates(optimizers: Iterable[Any]) -> list[float]:
    """The first distinct ones."""
    groups = [group for optimizer in optimizers for group in getattr(optimizer, "param_groups", ())]
    return list(dict.fromkeys(float(group["lr"]) for group in groups if group.get("lr") is not None))[:_MAX_RATES]


def configured_rates(optimizers: Iterable[Any]) -> list[float]:
    """The learning rates that the optimizers were made with. Loading a state does not change them."""
    rates = [getattr(optimizer, "defaults", {}).get("lr") for optimizer in optimizers]
    return [rate for rate in rates if isinstance(rate, (int, float))]


def warn_of_overruled_rates(saved: list[float] | None, configured: list[float]) -> None:
    """Says nothing if the number of optimizers has changed, since the rates then cannot be paired."""
    if saved and len(saved) == len(configured) and saved != configured:
        warn(f"the program now sets the learning rate {_listed(configured)}, but the snapshot's optimiser has "
             f"{_listed(saved)} and keeps it; to change the rate, set it in the optimiser's param_groups in each step")


class ResumeCheck:
    """All ranks call between_steps() before the first step and after each one, and conclude() at the end."""

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots
        self.batch_digest: Callable[[], str] = str  # describes the present batch, to explain a difference
        self._state: Any = None
        self._holders: list[Holder] = []
        self._attributes: set[str] = set()  # the result of live.saved_attributes() at the last snapshot
        self._listed: list[tuple[str, list[str]]] = []  # the library's list: each object with its tensors' names
        self._dtypes: list[Any] = []  # the types of those tensors
        self._next_point: Point | None = None  # between_steps() reports this point
        self._is_concluded = self._has_observed = False
        self._steps_left = 0  # the library may sample this many more steps; it hears of no others
        self._updates = 0  # the optimizers have made this many updates in the present step
        # The update of this number counts as a step's last, since no step has had fewer. 0: none can be expected.
        self._last_update = 0

    def watch(self, state: NamedState | None, holders: list[Holder]) -> None:
        self._state, self._holders = state, holders

    def on_resume(self, saved: dict[str, Any]) -> None:
        """`saved` has what on_snapshot() returned. The check begins at the next between_steps()."""
        self._next_point = Point.RESUME
        attributes, self._last_update, doubts = saved.get("(check)", ((), 0, ()))
        self._attributes = set(attributes)
        for clause in doubts:
            self.doubt(clause)

    def doubt(self, clause: str, steps: int = 0) -> None:
        """Keeps the resume from being called exact, unless `steps` is above 0 and that many steps agree."""
        library.ddl_check_doubt(self._snapshots._handle, _encoded(clause), steps)

    def suggest_cause(self, clause: str) -> None:
        """The verdict shows the clause only if the resume differs, and no state is known to be lost."""
        library.ddl_check_suggest_cause(self._snapshots._handle, _encoded(clause))

    def between_steps(self) -> None:
        point, self._next_point = self._next_point, Point.STEP
        updates, self._updates = self._updates, 0
        if point is Point.RESUME:
            for clause in self._losses():
                self.doubt(clause)
            self._steps_left = CHECKED_STEPS
            self._reach(point)
        elif point is Point.STEP:
            self._last_update = min(updates, self._last_update or updates)
            if self._steps_left:
                self._observe_step()
                self._reach(point)
                self._steps_left -= 1
                self._snapshots._allow_stop()  # the step may have skipped its update
        self._has_observed = False

    def delay_stop(self) -> None:
        """Lets a planned stop after the next snapshot wait for an update, so that its resume can be checked."""
        if self._last_update:
            self._steps_left = CHECKED_STEPS
            self._snapshots._delay_stop()

    def on_snapshot(self, states: list[FlatState]) -> dict[str, Any]:
        """Call it while a snapshot of `states` is being taken. That must hold the result."""
        self._attributes, doubts = set(), self._losses()
        for state in states:
            names = None
            with contextlib.suppress(Exception):
                names = live.saved_attributes(state)
            self._attributes.update(names or ())
            if names is None:
                doubts.append(f"only the state_dict() of `{state.holder.name}` shows its tensors")
        self._steps_left = CHECKED_STEPS
        self._reach(Point.SNAPSHOT)
        return {"(check)": (sorted(self._attributes), self._last_update, doubts)}

    def on_update(self) -> None:
        """Call it after each step of an optimizer. A planned stop comes here, before the program logs the step."""
        self._updates += 1
        if not self._steps_left:
            return
        self._observe_step()
        if self._updates == self._last_update:
            if self._wants(Point.UPDATE):
                self._reach(Point.UPDATE)
            self._snapshots._allow_stop()

    def observe_inputs(self, inputs: Any) -> None:
        """Another batch is a difference, even if no step can be compared. Call it before the step."""
        if inputs is None or not self._wants(Point.STEP):
            return
        with self._reading():
            found = dict(itertools.islice(live.readable(live.values_in("", inputs)), _MAX_INPUTS))
            for name, one in sorted(found.items()):
                self._observe(f"the input `{name[1:]}`", type_name(one.dtype), one.data_ptr(), _bytes_of(one))
            if not found:  # the batch may consist of prompts
                self._observe_text("the batch", "U8", Fingerprint(inputs).digest())
        self._observe_step()

    def conclude(self) -> None:
        """Gives the verdict, unless that is done. The library hears of no further point."""
        if self._next_point is Point.RESUME:
            self.between_steps()
        self._snapshots._allow_stop()
        self._is_concluded = True
        _check(library.ddl_check_conclude(self._snapshots._handle))

    def _losses(self) -> list[str]:
        return [holder.loss for holder in self._holders if holder.loss]

    def _wants(self, point: Point) -> bool:
        return bool(self._steps_left and library.ddl_check_wants(self._snapshots._handle, point))

    def _reach(self, point: Point) -> None:
        if self._is_concluded:
            return
        addresses = sizes = None
        if self._wants(point):
            with self._reading():  # this wait for the step's kernels must not count as the check's time
                await_work(self._state and self._state.device)
            began = time.monotonic_ns()
            with self._reading():
                objects = list(live.live_tensors(self._holders, self._attributes))  # it keeps any copies alive
                tensors = [one for _, named in objects for one in named.values()]
                self._set_tensors([(owner, list(named)) for owner, named in objects], [one.dtype for one in tensors])
                sizes = _c_numbers(map(_bytes_of, tensors))
                addresses = _c_numbers([one.data_ptr() for one in tensors])
            library.ddl_snapshots_add_check_time(self._snapshots._handle, time.monotonic_ns() - began)
        _check(library.ddl_check_reach(self._snapshots._handle, point, addresses, sizes))

    def _set_tensors(self, listed: list[tuple[str, list[str]]], dtypes: list[Any]) -> None:
        if listed != self._listed or dtypes != self._dtypes:
            kinds = map(type_name, dtypes)
            texts = [_encoded(text) for owner, names in listed for name in names for text in (owner, name, next(kinds))]
            table = (ctypes.c_char_p * len(texts))(*texts)  # three texts form a ddl_checked_tensor
            _check(library.ddl_check_set_tensors(self._snapshots._handle, table, len(dtypes)))
            self._listed, self._dtypes = listed, dtypes

    def _observe_step(self) -> None:
        had_observed, self._has_observed = self._has_observed, True
        if had_observed or not self._wants(Point.STEP):
            return
        with self._reading():
            self._observe_text("the learning rate", "TEXT", _listed(learning_rates(self._state.optimizers)))
            self._observe_text("the batch", "HINT", self.batch_digest())
            self._observe_text("the random state", "HINT", random_state.global_checksum(self._state.device))

    def _observe_text(self, name: str, kind: str, text: str) -> None:
        if text:
            self._observe(name, kind, text.encode(), len(text))

    def _observe(self, name: str, kind: str, data: bytes | int, size: int) -> None:
        _check(library.ddl_check_observe(self._snapshots._handle, _encoded(name), kind.encode(), data, size))

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.doubt(f"reading the state raised {error!r}")


def _bytes_of(tensor: Any) -> int:
    return int(tensor.numel() * tensor.element_size())


def _c_numbers(numbers: Iterable[int]) -> ctypes.Array[ctypes.c_uint64]:
    packed = array.array("Q", numbers)
    return (ctypes.c_uint64 * len(packed)).from_buffer_copy(packed)


def _encoded(text: str) -> bytes:
    return text.encode(errors="replace")


def _listed(rates: list[float]) -> str:
    return ", ".join(f"{rate:.9g}" for rate in rates)
