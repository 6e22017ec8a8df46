"""Passes a training's tensors to the library's resume check.

That check compares the first steps after a resume with the same steps of the run that took the snapshot.
<ddlaunch/detail/check.h> documents the calls. If a value cannot be read, the program gets no exception. The failure is
recorded as a "doubt", which is a reason why the resume cannot be reported as exact.
"""
from __future__ import annotations

import array
import contextlib
import ctypes
import enum
import itertools
import os
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._library import library, unsigned
from .._lines import warn
from .._snapshots import Snapshots, _check
from .data import random_state
from .data.fingerprint import Fingerprint
from .run_setup import describe_setup
from .state import NamedState, live
from .state.flattening import FlatState
from .state.holder import Holder
from .state.records import type_name
from .state.tensors import await_work
from .state.weights import Occasion

CHECKED_STEPS = 2  # The check compares this many steps after a snapshot.
_MAX_INPUTS = 4  # The check compares at most this many tensors of each batch.
_MAX_RATES = 4


class Point(enum.IntEnum):
    """The moments in a training at which the library may read the tensors. Mirrors the C enum ddl_check_point."""

    RESUME, SNAPSHOT, UPDATE, STEP = range(4)


def learning_rates(optimizers: Iterable[Any]) -> list[float]:
    """Returns the distinct learning rates of the optimizers' parameter groups, but at most _MAX_RATES of them."""
    groups = [group for optimizer in optimizers for group in getattr(optimizer, "param_groups", ())]
    return list(dict.fromkeys(float(group["lr"]) for group in groups if group.get("lr") is not None))[:_MAX_RATES]


def configured_rates(optimizers: Iterable[Any]) -> list[float]:
    """Returns the learning rates that the optimizers were constructed with. Loading a state does not change them."""
    rates = [getattr(optimizer, "defaults", {}).get("lr") for optimizer in optimizers]
    return [rate for rate in rates if isinstance(rate, (int, float))]


def warn_of_overruled_rates(saved: list[float] | None, configured: list[float]) -> None:
    """Warns if the program now configures other learning rates than the saved ones, since the snapshot's rates win.

    There is no warning if the number of optimizers has changed, because the rates then cannot be paired.
    """
    if saved and len(saved) == len(configured) and saved != configured:
        warn(f"the program now sets the learning rate {_listed(configured)}, but the snapshot's optimiser has "
             f"{_listed(saved)} and keeps it; to change the rate, set it in the optimiser's param_groups in each step")


class ResumeCheck:
    """Reports a training's steps and tensors to the library, which checks that a resume repeats the original steps.

    All ranks construct it before the resume. They call between_steps() before the first step and after each step, and
    conclude() at the end. At the verdict, those calls may restart the job, or end it and raise Error.
    """

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots
        # Returns a digest of the current batch, which can help to explain why a repeated step differs.
        self.batch_digest: Callable[[], str] = str
        self._state: Any = None
        self._holders: list[Holder] = []
        self._attributes: set[str] = set()  # the result of live.saved_attributes() at the last snapshot
        # The tensor list that the library was last given, as pairs of an object's name and its tensors' names.
        self._listed: list[tuple[str, list[str]]] = []
        self._dtypes: list[Any] = []  # The dtypes of the tensors in _listed, in the same order.
        self._next_point: Point | None = None  # The point that the next between_steps() reports to the library.
        self._is_concluded = self._has_observed = False
        self._is_in_first_steps = True  # Whether the library still counts the launch's first steps.
        # The number of further steps that the library may want to sample. Steps are not reported while it is 0.
        self._steps_left = 0
        self._updates = 0  # The number of optimizer updates so far in the current step.
        # The fewest optimizer updates that any step has had. The update with this number is treated as a step's last.
        # It is 0 until a step with an update has been seen.
        self._last_update = 0
        self._steps_to_verdict = 0
        if os.environ.get("RANK", "0") == "0" and snapshots.enabled:
            describe_setup(snapshots)

    @property
    def awaits_verdict(self) -> bool:
        """Whether the steps after a resume are being repeated. A snapshot would keep a second resume from them."""
        return self._steps_to_verdict > 0 and not self._is_concluded

    def on_own_checkpoint(self, step: int) -> None:
        """Reports, before the resume, the step of the checkpoint from which the program could go on by itself."""
        library.ddl_check_own_checkpoint(self._snapshots._handle, unsigned("the step", step))

    def on_step(self, step: int) -> None:
        """Reports that `step` steps are done. Call it in every step."""
        if library.ddl_check_step(self._snapshots._handle, step) and self._state:
            self._state.weights.show(Occasion.LOOK)

    def set_loop(self, has_own_position: bool, may_count_from_zero: bool) -> None:
        library.ddl_check_loop(self._snapshots._handle, has_own_position, may_count_from_zero)

    def on_loop_end(self, step: int, steps_into_epoch: int, has_restarted_counter: bool) -> None:
        _check(library.ddl_check_loop_end(self._snapshots._handle, step, steps_into_epoch, has_restarted_counter))

    def on_step_after_finish(self) -> None:
        _check(library.ddl_check_step_after_finish(self._snapshots._handle))

    def refuse_position(self, what: str, remedy: str) -> None:
        """Ends the job if the training has a snapshot. Without one, or under --allow-inexact, it only warns."""
        _check(library.ddl_check_wrong_position(self._snapshots._handle, _encoded(what), _encoded(remedy)))

    def watch(self, state: NamedState | None, holders: list[Holder]) -> None:
        self._state, self._holders = state, holders

    def on_resume(self, saved: dict[str, Any]) -> None:
        """Prepares the check of a resume, which begins at the next between_steps().

        `saved` contains the values that on_snapshot() returned when the snapshot was taken.
        """
        self._next_point = Point.RESUME
        attributes, self._last_update, doubts = saved.get("(check)", ((), 0, ()))
        self._attributes = set(attributes)
        self._state.weights.replicas.has_local_updates |= saved.get("(local updates)", False)
        for clause in doubts:
            self.doubt(clause)

    def doubt(self, clause: str) -> None:
        """Records `clause` as a reason why the resume cannot be reported as exact."""
        library.ddl_check_doubt(self._snapshots._handle, _encoded(clause))

    def lose(self, clause: str) -> None:
        """Records that the resume has certainly lost state that the training changes, such as a module or a loader.

        The verdict then ends the job, unless the user allows the loss.
        """
        library.ddl_check_loss(self._snapshots._handle, _encoded(clause))

    def suggest_cause(self, clause: str) -> None:
        """Records `clause` as a likely cause, to be printed if the repeated steps differ from the original run.

        It is not printed if some state is already known to be lost.
        """
        library.ddl_check_suggest_cause(self._snapshots._handle, _encoded(clause))

    def between_steps(self) -> None:
        point, self._next_point = self._next_point, Point.STEP
        updates, self._updates = self._updates, 0
        if self._state:
            self._state.weights.between_steps(has_seen_update=updates > 0)
        if point is Point.RESUME:
            for clause in self._losses():
                self.doubt(clause)
            self._steps_left = self._steps_to_verdict = CHECKED_STEPS
            self._reach(point)
        elif point is Point.STEP:
            self._is_in_first_steps = self._is_in_first_steps and bool(library.ddl_count_first_step())
            self._steps_to_verdict = max(self._steps_to_verdict - 1, 0)
            self._last_update = min(updates, self._last_update or updates)
            if self._steps_left:
                self._observe_step()
                self._reach(point)
                self._steps_left -= 1
                # on_update() normally allows a delayed stop, but this step may have skipped its optimizer update.
                self._snapshots._allow_stop()
        self._has_observed = False

    def delay_stop(self) -> None:
        """Postpones a planned stop from the next snapshot until the following optimizer update.

        The resumed run then has an update to compare its own with.
        """
        if self._last_update:
            self._steps_left = CHECKED_STEPS
            self._snapshots._delay_stop()

    def on_snapshot(self, states: list[FlatState]) -> dict[str, Any]:
        """Reports that a snapshot of `states` is being taken. The caller must save the returned dict in it."""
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
        return {"(check)": (sorted(self._attributes), self._last_update, doubts),
                "(local updates)": self._state.weights.replicas.has_local_updates}

    def on_update(self) -> None:
        """Counts an optimizer update. Call it after each optimizer.step().

        A planned stop that delay_stop() has postponed happens in this call, before the program logs the step.
        """
        self._updates += 1
        self._state.weights.replicas.on_update()
        if not self._steps_left:
            return
        self._observe_step()
        if self._updates == self._last_update:
            if self._wants(Point.UPDATE):
                self._reach(Point.UPDATE)
            self._snapshots._allow_stop()

    def observe_inputs(self, inputs: Any) -> None:
        """Passes a step's input batch to the check. Call it before the step.

        The check can then detect that a resumed run gets another batch, even if no step's results can be compared.
        """
        if inputs is None or not self._wants(Point.STEP):
            return
        with self._reading():
            found = dict(itertools.islice(live.readable(live.values_in("", inputs)), _MAX_INPUTS))
            for name, one in sorted(found.items()):
                self._observe(f"the input `{name[1:]}`", type_name(one.dtype), one.data_ptr(), _bytes_of(one))
            if not found:  # The batch has no tensors, for example because it consists of text prompts.
                self._observe_text("the batch", "U8", Fingerprint(inputs).digest())
        self._observe_step()

    def conclude(self) -> None:
        """Has the library report the check's result, unless it already has. No further steps are reported to it."""
        if self._next_point is Point.RESUME:
            self.between_steps()
        self._snapshots._allow_stop()
        self._is_concluded = True
        if self._state:
            self._state.weights.show(Occasion.END)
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
            # Wait for the step's GPU kernels before the clock starts, so that they do not count as the check's cost.
            with self._reading():
                await_work(self._state and self._state.device)
            began = time.monotonic_ns()
            with self._reading():
                # This list keeps any temporary copies of tensors alive until the library has read them.
                objects = list(live.live_tensors(self._holders, self._attributes))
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
            # Every three consecutive strings form one C struct ddl_checked_tensor.
            table = (ctypes.c_char_p * len(texts))(*texts)
            _check(library.ddl_check_set_tensors(self._snapshots._handle, table, len(dtypes)))
            self._listed, self._dtypes = listed, dtypes

    def _observe_step(self) -> None:
        had_observed, self._has_observed = self._has_observed, True
        if had_observed or not self._wants(Point.STEP):
            return
        with self._reading():
            self._observe_text("the learning rate", "TEXT", _listed(learning_rates(self._state.optimizers)))
            self._observe_text("the batch", "HINT", self.batch_digest())
            generators = random_state.capture(self._state.device)
            self._observe_text("the random state", "HINT", random_state.checksum(generators))
            # A resume is not called exact if PyTorch's generators have changed. Python's and NumPy's generators are
            # left out here, because libraries also use them outside the training, as for the delay before a retry.
            of_pytorch = {name: one for name, one in generators.items() if name not in ("python", "numpy")}
            self._observe_text("PyTorch's random state", "LATENT", random_state.checksum(of_pytorch))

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
