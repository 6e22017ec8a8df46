"""Takes snapshots of a program's named objects, and loads them at any world size."""
from __future__ import annotations

import contextlib
import functools
import gc
import os
import time
import weakref
from collections.abc import Callable, Collection, Iterator, MutableMapping
from typing import Any

import torch

from ..._collectives import all_reduce, broadcast
from ..._library import library
from ..._lines import quoted_names, some_names, warn, warn_once
from ..._pieces import Misfit, agree_on_fit, explain_fixed_size, load_pieces, use_pieces
from ..._snapshots import Snapshot, Snapshots, is_debugging
from ..data.seeding import Seeding
from .copy_errors import CopyFailed
from .deepspeed_engine import Engine
from .discovery import assign_loose_parameters, find_holders, mark_trained
from .flattening import FlatState
from .frozen import FrozenWeights, without_gradients
from .holder import LAYOUT, FirstTensor, Holder
from .inspection import Inspection
from .loader import RecordLoad
from .model import Model
from .objects import CallerValues, Container, Generator
from .optimizer import Optimizer, parameters_of
from .overlap import Overlap
from .permits import Permits
from .records import ObjectRecord, read_records
from .resizing import Entry, Resized, Resizing
from .size_check import SizeCheck, cause_in
from .targets import Targets, empty_like
from .tensors import await_work, shape_of
from .unpickling import unpickle
from .weights import Fact, Occasion, Weights, holds
from .writer import Rules, StateWriter

# The key under which a snapshot stores DummySteps.idle of each holder, next to the caller's values from take().
_IDLE = "idle"
_world_sizes: set[int] = set()  # the world sizes at which this process has trained


@contextlib.contextmanager
def _without_garbage_collection() -> Iterator[None]:
    """Disables the garbage collector in the `with` block.

    A snapshot creates several short-lived objects for each tensor, which would trigger slow full collections.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


class NamedState:
    """Saves and loads the state of a dict of named objects.

    All ranks call attach(), take() and load() together.

        state = NamedState({"model": model, "optimizer": optimizer})
        snapshots = Snapshots(directory, any_world_size=state.fixed_size_cause is None)
        state.attach(snapshots)
        if snapshot := snapshots.resume():
            state.load(snapshot)
        ...
        state.settle()
        if state.is_due(step):
            state.take(step)

    With `frozen` set to "keep", frozen weights are saved like all others. With "check", only their checksums are saved
    while they stay unchanged. `frozen` may also be a function that chooses the tensors to save as checksums.
    `permits` says what a load allows besides the classes and functions in each object's initial state.
    """

    def __init__(self, objects: dict[str, Any], frozen: str | Callable[[list[FlatState]], Collection[str]] = "keep",
                 permits: Permits | None = None) -> None:
        if not callable(frozen) and frozen not in ("keep", "check"):
            raise ValueError(f'the choice for frozen weights must be "keep" or "check", not {frozen!r}')
        self._choose_checked = without_gradients if frozen == "check" else frozen
        self._rank, self._world_size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
        _world_sizes.add(self._world_size)
        self.holders = find_holders(objects, self._world_size)
        self._own = CallerValues()
        self._own.permits = permits or Permits.of_program(holder.value for holder in self.holders)
        self._has_mentioned_new_state = self.do_copies_differ = False
        # These caches hold each snapshot's records and resizing decisions, in case the same snapshot is loaded again.
        self._records: MutableMapping[Snapshot, dict[int, dict[str, ObjectRecord]]] = weakref.WeakKeyDictionary()
        self._resizings: MutableMapping[Snapshot, Resized] = weakref.WeakKeyDictionary()

        assign_loose_parameters(self._inspect())
        states = self._inspect()
        mark_trained(self.holders)
        for state in states:
            _note_first_state(state, self._own.permits)
        self.fixed_size_cause = cause_in(states)
        engines = [one for one in self.holders if isinstance(one, Engine)]
        self.engines = [one.value for one in engines if one.is_trained]
        self.models = [one.outermost for one in self.holders if isinstance(one, Model)]
        self.models += [one.value for one in engines]
        self.optimizers = [one.outermost for one in self.holders if isinstance(one, Optimizer)]
        self.optimizers += [engine.optimizer for engine in self.engines]
        inner_optimizers = [one for holder in self.holders for one in holder.inner_optimizers]
        self.optimizers += inner_optimizers
        self._seeding = Seeding({one.name: one.value for one in self.holders if isinstance(one, Generator)}, self._rank)
        self.generators = list(self._seeding.generators.values())
        tensors = [leaf.local for state in states for leaf in state.leaves.values()]
        tensors += [one for optimizer in inner_optimizers for one in parameters_of(optimizer)]
        self.device = next((one.device for one in tensors if one.device.type != "cpu"), None)

    def describe(self) -> str:
        """Returns a text with the names, shapes and dtypes of the models' parameters.

        The text does not depend on the world size.
        """
        facts: dict[str, Any] = {}
        for holder in self.holders:
            if isinstance(holder, (Model, Engine)):
                named = holder.parameters.items() if isinstance(holder, Model) else holder.value.named_parameters()
                facts[holder.name] = [(key, shape_of(one), one.dtype) for key, one in named]
        return repr(sorted(facts.items()))

    def attach(self, snapshots: Snapshots) -> None:
        """Binds the state to `snapshots`, and installs the optimizer hooks. Call it before Snapshots.resume()."""
        self._snapshots, self._overlap = snapshots, Overlap(snapshots)
        self._writer = StateWriter(self._overlap)
        use_pieces(snapshots)
        states, ranks = (self._inspect(), self._world_size) if snapshots.enabled or is_debugging() else ([], 1)
        checked = self._choose_checked(states) if callable(self._choose_checked) else ()
        self._frozen = FrozenWeights(states, checked, ranks)
        self.weights = Weights(snapshots, self.holders, self._frozen.is_left_out)
        self._size_check = SizeCheck(states, self.fixed_size_cause, self._rank, ranks if snapshots.enabled else 1)
        self._pass_on_cause()
        self._overlap.watch(self._steady_tensors, self.optimizers)

    def follow(self, name: str, value: Any) -> bool:
        """Saves `value` in place of the object `name` from now on. Returns False if its state does not fit."""
        holder = next((one for one in self.holders if one.name == name), None)
        earlier = getattr(holder, "outermost", None)
        if holder is None or not holder.follow(value):
            return False
        for objects in (self.models, self.optimizers):
            objects[:] = [value if one is earlier else one for one in objects]
        if isinstance(holder, Model):
            self.weights.on_model_replaced()
        if isinstance(holder, Optimizer):
            self._overlap.close()
            self._overlap.watch(self._steady_tensors, self.optimizers)
        return True

    def trains_copies(self, optimizer: Any) -> bool:
        """Whether the optimizer updates a replicated parameter, which snapshots save only once for all ranks."""
        models = [one for one in self.holders if isinstance(one, Model)]
        copies = {id(model.parameters[key]) for model in models for key in model.replicated}
        return self._world_size > 1 and not copies.isdisjoint(map(id, parameters_of(optimizer)))

    def keep_copies_apart(self) -> None:
        """Makes each rank save its own copy of the DDP models from now on, instead of one copy for all ranks.

        All ranks must call this method once their weights or their optimizer updates are found to differ.
        """
        if not self.do_copies_differ:
            self.do_copies_differ = True
            self._size_check.compare_again()
        for holder in self.holders:
            holder.stop_being_copy()

    def settle(self) -> None:
        """Waits for the last snapshot's background copy. Call it before each is_due()."""
        self._overlap.settle()

    def is_due(self, step: int) -> bool:
        """Returns Snapshots.due(step). If a snapshot is due, it first waits for the queued GPU kernels.

        That wait is excluded from the snapshot's measured cost. Otherwise the snapshot's first read from the GPU, such
        as that of a fused optimizer's step count, would wait for the kernels and make the snapshot look slow.
        """
        if not self._snapshots.due(step):
            return False
        began = time.monotonic_ns()
        with contextlib.suppress(RuntimeError):  # if the GPU has failed, taking the snapshot will say so
            await_work(self.device)
        library.ddl_snapshots_exclude_wait(self._snapshots._handle, time.monotonic_ns() - began)
        return True

    @_without_garbage_collection()
    def take(self, step: int, own: Callable[[], dict[str, Any]] = dict, at_once: bool = False,
             on_captured: Callable[[list[FlatState]], dict[str, Any]] | None = None) -> None:
        """Takes a snapshot of the named objects, and of the extra values that the function `own` returns.

        If `own` raises, the snapshot fails. With `at_once`, all data is copied before this call returns. `on_captured`
        is called with the captured states, and returns more values to save. If a tensor cannot be copied, the snapshot
        fails and the library prints a warning, but no exception is raised.
        """
        for holder in self.holders:
            if isinstance(holder, Container):
                holder.follow_replacements(self.holders)
        # If the replicas were just found to differ, this snapshot replaces a discarded one and may be the job's first.
        # So it is copied immediately, as a first snapshot is, because a background copy can fail its checks.
        is_replacement = holds(self._snapshots, Fact.ARE_APART) and not self.do_copies_differ
        with contextlib.suppress(CopyFailed), self._overlap.taking(step, at_once or is_replacement) as writer:
            if holds(self._snapshots, Fact.ARE_APART):
                self.keep_copies_apart()
            try:
                values = own()  # `own` runs first, since it may change the named objects
            finally:  # The checks below are collective calls, so a rank must make them even if its `own` has raised.
                states = [_flatten(one, one.capture) for one in self.holders if not one.is_optional or one.value]
                self._size_check.before_snapshot(states)
                if self._size_check.cause != self.fixed_size_cause:
                    self._pass_on_cause()
                smallest_mesh = self._world_size if self.fixed_size_cause else 1
                rules = Rules(self._frozen.left_out(states), smallest_mesh, self.device)
            if on_captured:
                values = {**values, **on_captured(states)}
            self.weights.show(Occasion.SNAPSHOT, states)
            idle = {one.name: one.dummy_steps.idle for one in self.holders if one.dummy_steps.idle}
            states.append(FlatState(self._own, {"": values, _IDLE: idle}))
            self._writer.write(writer, states, rules)
            for state in states:
                _warn_of_what_will_not_load(state)
        if holds(self._snapshots, Fact.WANT_REPEAT):
            self.take(step, own, at_once, on_captured)

    def own_values(self, snapshot: Snapshot, rank: int | None = None) -> Any:
        """Returns the values that the `own` function of take() supplied on `rank`, which defaults to this rank.

        Returns None if that rank did not exist when the snapshot was taken.
        """
        owner = self._rank if rank is None else rank
        return self._read_values(snapshot, owner) if owner < snapshot.world_size else None

    def read_tensor(self, snapshot: Snapshot, name: str, key: str) -> torch.Tensor | None:
        """Reads the entry `key` of the object `name` into host memory. Returns None unless it is a saved tensor."""
        record = self._records_to_load(snapshot).get(name)
        if not record or record.pickles.get(key) != b"":  # an entry that is a single tensor has an empty pickle
            return None
        saved = record.tensors[key][0]
        if saved.checksum is not None:  # the snapshot has only a checksum of this frozen tensor
            return None
        tensor = empty_like(saved, saved.shape, "cpu")
        if tensor.numel():
            load_pieces(snapshot, record.owner, [saved.piece(None, saved.order)], [tensor.data_ptr()])
        return tensor

    def accept_other_frozen_weights(self, snapshot: Snapshot) -> list[str]:
        """Lets load() succeed although frozen weights differ from their checksums in the snapshot.

        Returns the names of those weights. They keep their current values.
        """
        records = self._records_to_load(snapshot)
        tensors = (one for record in records.values() for some in record.tensors.values() for one in some)
        return self._frozen.accept({one.name: one.checksum for one in tensors if one.checksum is not None})

    def load(self, snapshot: Snapshot, only: Collection[str] | None = None, allows_new: bool = False) -> None:
        """Loads the snapshot into the named objects. If `only` is given, only the objects with those names are loaded.

        Raises Error on all ranks, and changes nothing, if the snapshot does not match the state of some rank. With
        `allows_new`, objects, parameters and buffers that the snapshot lacks keep their values, and a warning lists
        them.
        """
        self._load(snapshot, only, allows_new, functools.partial(agree_on_fit, self._snapshots))

    def load_again(self, snapshot: Snapshot, only: Collection[str], allows_new: bool) -> None:
        """Repeats an earlier load() without asking the other ranks. Raises Misfit if the state no longer fits."""
        self._load(snapshot, only, allows_new, _raise_misfit)

    def close(self) -> None:
        self._overlap.close()

    def _load(self, snapshot: Snapshot, only: Collection[str] | None, allows_new: bool,
              judge_fit: Callable[[str | None], None]) -> None:
        loads, new, misfit = [], [], None
        try:
            new = self._new_holders(snapshot) if allows_new else []
            self._set_saved_names(self._records_to_load(snapshot))
            loads = [one for one in self._plan(snapshot, new, allows_new) if only is None or one.holder.name in only]
        except Misfit as error:
            misfit = str(error)
        try:
            judge_fit(misfit)
            if allows_new and not self._has_mentioned_new_state:
                self._mention_new_state(new)
            _prepare(loads)
            # Each load is popped from the list, so that the old tensors that it has replaced are freed right away.
            while loads:
                self._carry_out(loads.pop(0), snapshot)
        finally:
            self._set_saved_names({})
            for holder in self.holders:
                holder.dummy_steps.made.clear()

    def _inspect(self, is_loading: bool = False) -> list[FlatState]:
        return [_flatten(holder, holder.capture_before_training, is_loading) for holder in self.holders]

    def _steady_tensors(self) -> list[tuple[str, Any]]:
        return [named for holder in self.holders for named in holder.steady_tensors().items()]

    def _pass_on_cause(self) -> None:
        self.fixed_size_cause = self._size_check.cause
        if self.fixed_size_cause:
            explain_fixed_size(self._snapshots, self.fixed_size_cause)

    def _records_of(self, snapshot: Snapshot, owner: int) -> dict[str, ObjectRecord]:
        if not snapshot.has_pieces:
            raise Misfit("it does not list its objects, and loading it could run code")
        known = self._records.setdefault(snapshot, {})
        records = known.get(owner) or read_records(snapshot, owner)
        if owner in (0, self._rank):
            known[owner] = records
        return records

    def _records_to_load(self, snapshot: Snapshot) -> dict[str, ObjectRecord]:
        """Returns this rank's saved records, or those of rank 0 if this rank did not exist at the snapshot."""
        return self._records_of(snapshot, self._rank if self._rank < snapshot.world_size else 0)

    def _read_values(self, snapshot: Snapshot, owner: int) -> Any:
        record = self._records_of(snapshot, owner).get(self._own.name)
        if record is None:
            raise Misfit("the snapshot was not taken by a Python program")
        # Saved DTensors need a device mesh, which is looked up in the current state of the named objects.
        states = self._inspect() if any(saved.distribution for saved in record.tensors[""]) else []
        return RecordLoad(snapshot, record, FlatState(self._own, {}), Targets(states, self.device, {})).read()[""]

    def _new_holders(self, snapshot: Snapshot) -> list[Holder]:
        """Returns the holders of the objects that the snapshot lacks, and that may keep their initial state.

        A trained object is excluded if the snapshot has an unused object of the same kind. The program may only have
        renamed it, and treating it as new would discard its training.
        """
        records, names = self._records_to_load(snapshot), {holder.name for holder in self.holders}
        unused_kinds = {record.kind for name, record in records.items() if name not in names}
        absent = [holder for holder in self.holders if holder.name not in records and not holder.is_optional]
        return [holder for holder in absent if not (holder.is_trained and holder.kind in unused_kinds)]

    def _set_saved_names(self, records: dict[str, ObjectRecord]) -> None:
        for holder in self.holders:
            if isinstance(holder, Optimizer):
                record = records.get(holder.name)
                layout = record.pickles.get(LAYOUT) if record and record.kind == holder.kind else None
                groups = unpickle(layout, Permits()) if layout else ()
                holder.saved_names = {name for group in groups for name in group}

    def _mention_new_state(self, new: list[Holder]) -> None:
        names = [holder.name for holder in new]
        names += [holder.name_of(key) for holder in self.holders for key in sorted(holder.new)]
        self._has_mentioned_new_state = True
        # The ranks may have different new state, as pipeline stages do. The warning uses the highest rank that has any.
        rank = all_reduce(int(os.environ.get("RANK", "0")) if names else -1, "max")
        if rank >= 0:
            warn(f"state that the snapshot lacks keeps its initial value: {broadcast(some_names(names), rank)}")

    def _plan(self, snapshot: Snapshot, new: list[Holder], allows_new: bool) -> list[RecordLoad]:
        states, is_new = self._inspect(is_loading=True), self._rank >= snapshot.world_size
        is_resized = snapshot.world_size != self._world_size
        resized = self._resize(snapshot, states) if is_resized else Resized()
        records = {**self._records_to_load(snapshot), **resized.inherited}
        if unused := records.keys() - {holder.name for holder in (*self.holders, self._own)} - resized.elsewhere:
            warn_once(f"the snapshot has {quoted_names(sorted(unused))}, which the program no longer keeps")
        targets, loads = Targets(states, self.device, self._frozen.checksums), []
        for state in states:
            holder = state.holder
            source = self._records_of(snapshot, 0) if is_resized and holder.resizes_itself else records
            if holder.name in resized.elsewhere:
                continue
            if holder.name not in source:
                # A newly added rank may have an untrained object that rank 0, whose records it loads, did not have.
                if holder in new or holder.is_optional or (is_new and not holder.is_trained):
                    continue
                raise Misfit(f"the snapshot lacks `{holder.name}`")
            # If an object now lives on another rank, this rank has None for it in a dict. That None must be kept.
            kept = {key for key in state.entries if holder.name_of(key) in resized.elsewhere}
            if is_new and not isinstance(holder, Generator):
                kept |= {entry.key for entry in resized.own if entry.holder == holder.name}
            if "" not in kept:
                loads.append(RecordLoad(snapshot, source[holder.name], state, targets, kept, allows_new))
        return loads

    def _resize(self, snapshot: Snapshot, states: list[FlatState]) -> Resized:
        if snapshot not in self._resizings:
            records_of = functools.partial(self._records_of, snapshot)
            resizing = Resizing(snapshot, records_of, states, self._rank, self._world_size,
                                is_survivor=len(_world_sizes) > 1)
            if snapshot.world_size < self._world_size:
                self._seeding.compare()
            if resizing.misfit:
                raise Misfit(resizing.misfit)
            resizing.announce()
            self._resizings[snapshot] = resizing.result
        return self._resizings[snapshot]

    def _carry_out(self, load: RecordLoad, snapshot: Snapshot) -> None:
        holder, entries = load.holder, load.read()
        idle = self._records_to_load(snapshot)[self._own.name].pickles.get(_IDLE)
        with holder.dummy_steps.loading(unpickle(idle, Permits()).get(holder.name, []) if idle else []):
            if holder.resizes_itself and snapshot.world_size != self._world_size:
                holder.load_resized(entries)
            else:
                holder.load(entries)
        is_new = self._rank >= snapshot.world_size
        if is_new and isinstance(holder, Generator) and Entry(holder.name, "") in self._resizings[snapshot].own:
            saved_by = functools.partial(self._read_generator, snapshot)
            self._seeding.join(holder.name, snapshot.step, snapshot.world_size, saved_by)

    def _read_generator(self, snapshot: Snapshot, owner: int, name: str) -> Any:
        record, empty = self._records_of(snapshot, owner).get(name), FlatState(Generator(name, None), {})
        return record and RecordLoad(snapshot, record, empty, Targets([], None, {})).read()[""]


def _flatten(holder: Holder, capture: Callable[[], dict[str, Any]], is_loading: bool = False) -> FlatState:
    with holder.dummy_steps.undone(keeps_state=is_loading):
        return FlatState(holder, capture())


def _raise_misfit(misfit: str | None) -> None:
    if misfit:
        raise Misfit(misfit)


def _prepare(loads: list[RecordLoad]) -> None:
    for load in loads:
        load.holder.prepare(load.layout)


def _note_first_state(state: FlatState, common: Permits) -> None:
    """Records the initial tensors in the holder, and allows loads to unpickle the classes in the initial state.

    A restarted program builds the same initial state, so it will allow the same classes when it loads.
    """
    holder = state.holder
    holder.permits = Permits.union([holder.permits, common])
    for data in state.with_objects:
        holder.permits.allow(Inspection(data))
    for name, leaf in state.leaves.items():
        local = leaf.local
        holder.first_tensors[name] = FirstTensor(local.data_ptr(), leaf.value.shape, local.dtype, local.device)


def _warn_of_what_will_not_load(state: FlatState) -> None:
    for data in state.with_objects:
        state.holder.permits.warn_if_refused(state.holder.title, data)
