"""Lets a Training continue the snapshots of resumable(), which releases 0.3.0 to 0.6.0 had.

That function wrapped a program's loop. Its snapshots differ from those of a Training in three ways:

- The objects have no names from the program. They are named after their kind, as in model, model_2 and StepLR.
- The loop's variables are stored under their names in the source code, such as `best` or `self.global_step`.
- A snapshot was taken after a batch was fetched and before it was used, so it contains that batch.

The Training's own snapshots have the current format, so this module is needed only until the first of them.
"""
from __future__ import annotations

import collections
import contextlib
import copy
import glob
import os
import re
import reprlib
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader

from ..._collectives import all_reduce
from ..._lines import quoted_names, say, some_names, warn
from ..._pieces import Misfit, agree_on_fit
from ..._snapshots import Fact, Snapshot, Snapshots, identity_text, is_debugging
from ..data.batches import Batches
from ..data.loader import Loader
from ..data.position import Position, index_of
from ..data.seeding import Seeding
from ..fields import Fields
from ..state import NamedState
from ..state.holder import Holder
from ..state.objects import Generator
from ..state.records import read_records
from ..traits import is_array
from .release_0_3 import loops, records
from .release_0_3.payload import digest
from .release_0_3.positions import loop_position

# Matches the files of snapshots without a table of named tensors, and captures the step and the key.
_FILE_OF_RELEASE_0_3 = re.compile(r"run\d+-gen\d+-step(\d+)-of\d+-[0-7]-([0-9a-f]+)-")
# Release 0.3.0 ended an identity with the loop's form: over epochs, over one loader, or over steps.
_FORMS = ("True False", "False True", "True True")


def saved_values(state: NamedState, snapshot: Snapshot, rank: int) -> Any:
    """Works like NamedState.own_values(), but also reads a snapshot of release 0.3.0."""
    return state.own_values(snapshot, rank) if snapshot.has_pieces else loops.read_values(state, snapshot)


class LoopSearch:
    """Tells the library which trainings of resumable() a Training may continue. Construct it before the resume.

    The library finds them by their records. Release 0.3.0 wrote none, so its trainings need their old identity.
    """

    def __init__(self, snapshots: Snapshots, directory: str, identity: str | None, state: NamedState,
                 objects: dict[str, Any]) -> None:
        self._snapshots, self._directory = snapshots, directory
        self._offered: records.LoopRecord | None = None
        snapshots._describe(Fact.CONTINUES_RESUMABLE, "")
        self._choice = os.environ.get("DDLAUNCH_RESUME", "auto")
        self._steps = _steps_without_record(directory) if os.environ.get("RANK", "0") == "0" else {}
        self._likeliest: list[records.LoopRecord] = []  # These trainings have snapshots, and resemble this one most.
        if not self._steps:
            return
        old_objects = loops.LoopObjects(state, objects)
        models = [f"{old_objects.describe(_world_size())} {form}" for form in _FORMS]
        if identity is not None:
            for model in models:
                snapshots._describe(Fact.LEGACY_IDENTITY, identity_text(f"{identity} {model}"))
            return
        found = records.of_loops(directory, models, old_objects.values)
        self._likeliest = [one for one in found if one.likeness == found[0].likeness and one.key in self._steps]
        self._offered = self._choose(found)
        if self._offered:
            snapshots._describe(Fact.LEGACY_IDENTITY, self._offered.record.identity)

    def on_resumed(self, has_snapshot: bool) -> None:
        if self._offered and self._snapshots._choose().is_of_release_0_3:
            self._offered.record.remove()
            self._likeliest = [one for one in self._likeliest if one is not self._offered]
        # A launch with --resume=latest that has found another snapshot may have meant this one too.
        if self._likeliest and (not has_snapshot or self._choice == "latest"):
            self._warn_of_unused(max(self._steps[self._likeliest[0].key]))
        elif self._steps and not has_snapshot:
            self._warn_of_unused(max(map(max, self._steps.values())))

    def _choose(self, found: list[records.LoopRecord]) -> records.LoopRecord | None:
        if self._choice.isdigit():
            return next((one for one in found if int(self._choice) in self._steps.get(one.key, ())), None)
        if self._choice == "latest" and self._likeliest:
            best = self._likeliest[0]
            return None if records.has_later_training(self._directory, best) else best
        return None

    def _warn_of_unused(self, step: int) -> None:
        warn(f"not using the snapshot of step {step} that release 0.3.0 has left in {self._directory}; to continue "
             f"from it, give Training the objects and the identity that resumable() had, and pass --resume={step}")


class LoopSnapshot:
    """Loads a snapshot of resumable() into the `objects` of a Training. `saved` is the result of saved_values().

    `values` has what a Training would have stored in place of `saved`.
    """

    def __init__(self, snapshot: Snapshot, saved: dict[str, Any], state: NamedState, objects: dict[str, Any],
                 rank: int, free_name: Callable[[str], str]) -> None:
        self._snapshot, self._state, self._objects, self._rank = snapshot, state, objects, rank
        self._free_name = free_name
        self._is_new_rank, self._position = rank >= snapshot.world_size, saved["position"]
        # Releases up to 0.4.0 did not mark the last snapshot. In a loop over steps, `number` is always the step.
        is_past_data = not self._position["data"] and 0 < self._position["number"] != snapshot.step
        self._is_finished = saved.get("is_finished", is_past_data)
        self._records = read_records(snapshot, 0 if self._is_new_rank else rank) if snapshot.has_pieces else {}
        self._stored_names = {_first_part(name) for name in self._records} - {""}
        self._batches_name = self._find_batches()
        self._old_names = self._find_old_names()
        self._variables = _merged(saved["variables"])
        self._differing = self._find_differing()
        self._places = self._find_places()
        assigned = set(self._places.values())
        if isinstance(self._variables.get("step"), int) and self._variables["step"] == snapshot.step:
            assigned.add("step")  # It comes back as Training.step.
        self._unnamed = sorted(self._variables.keys() - assigned)
        doubts = list(saved.get("unnamed", ()))
        if lost := [*self._unnamed, *saved.get("lost", ())]:
            doubts.append(f"the snapshot does not bring back {some_names(lost)}")
        self.values = {**saved, "step": snapshot.step, "optimizer_steps": snapshot.step, "unnamed": doubts,
                       "is_finished": self._is_finished, "sees_steps": bool(state.optimizers)}
        # These functions load the state once more. Call them when the loop's pass continues.
        self.restorers: list[Callable[[], None]] = []
        self._allows_new = False

    @property
    def still_needs_other_ranks(self) -> bool:
        """Whether `restorers` will read the parts of other ranks, which they serve only until mark_loaded()."""
        return bool(self.restorers) and self._snapshot.world_size != _world_size()

    def can_be_checked(self) -> bool:
        """Whether the check of a resume will find its earlier samples, which are stored under the tensors' names.

        All ranks must call this method, since they check together or not at all.
        """
        is_renamed = any(map(self._has_renamed_tensors, self._state.holders))
        return not is_debugging() and not all_reduce(int(is_renamed), "max")

    def load(self, snapshots: Snapshots, allows_new: bool) -> None:
        """Raises Error on all ranks, and changes nothing, if an object or the loader's position would be lost."""
        found, misfit = {}, None
        try:
            self._check_that_all_is_named()
            if not self._snapshot.has_pieces:
                found = loops.LoopObjects(self._state, self._objects).read(self._snapshot)
        except Misfit as error:
            misfit = str(error)
        agree_on_fit(snapshots, misfit)
        self._announce()
        self._allows_new = allows_new
        if self._snapshot.has_pieces:
            with self._under_old_names():
                self._state.load(self._snapshot, allows_new=allows_new)
        else:
            loops.load(found, self._snapshot, self._rank)
        self._assign_variables()
        if self._batches_name:
            self._place_batches(self._objects[self._batches_name])

    def _find_batches(self) -> str | None:
        """Returns the name of the Batches that stands for the loop's loader, or None if there is none."""
        has_loader = self._position["data"] or (self._is_finished and "Batches" not in self._stored_names)
        names = [name for name, value in self._objects.items() if isinstance(value, Batches)]
        return names[0] if names and has_loader else None

    def _find_old_names(self) -> dict[str, str]:
        """Returns the name that resumable() would have given to each named object."""
        names = {}
        counts: collections.Counter[str] = collections.Counter()
        for name, value in self._objects.items():
            is_plain_value = isinstance(value, Fields) and value.state_dict().keys() == {name}
            if name == self._batches_name or is_plain_value:
                continue
            kind = type(value).__name__
            if isinstance(value, torch.nn.Module):
                kind = "model"
            elif isinstance(value, torch.optim.Optimizer):
                kind = "optimizer"
            counts[kind] += 1
            names[name] = kind if counts[kind] == 1 else f"{kind}_{counts[kind]}"
        return names

    def _find_differing(self) -> list[str]:
        """If the job has grown, returns the variables in which this rank's values differ from the last rank's.

        A new rank has read the values of rank 0, and takes only the others.
        """
        snapshot = self._snapshot
        if snapshot.world_size >= _world_size() or not snapshot.has_pieces:
            return []
        last = _merged(self._state.own_values(snapshot, snapshot.world_size - 1)["variables"])
        return [name for name, one in self._variables.items() if digest(one) != digest(last.get(name, one))]

    def _find_places(self) -> dict[tuple[str, str], str]:
        """Returns the variable for each (name, field) of the named state. The field is the name, except in Fields."""
        places = {}
        for name, owner in self._objects.items():
            for field in owner.state_dict() if isinstance(owner, Fields) else [name]:
                of_owner = [one for one in self._variables if _owner_and_field(one, self._free_name) == (name, field)]
                candidates = (*sorted(of_owner, key=len), field, f"self.{field}")
                variable = next((one for one in candidates if one in self._variables), None)
                if variable and (isinstance(owner, Fields) or _can_hold(owner, self._variables[variable])):
                    places[name, field] = variable
        return places

    def _stored_name_of(self, holder: Holder) -> str:
        """Returns the holder's name in the snapshot. If the snapshot lacks the object, no record has that name."""
        name = _first_part(holder.name)
        old = self._old_names.get(name)
        if old not in self._stored_names:
            old = f"{name} (new)" if name in self._stored_names else name
        return f"{old}{holder.name[len(name):]}"

    def _has_renamed_tensors(self, holder: Holder) -> bool:
        name = self._stored_name_of(holder)
        has_tensors = name in self._records and any(self._records[name].tensors.values())
        return has_tensors and name != holder.name and not isinstance(holder, Generator)

    def _check_that_all_is_named(self) -> None:
        if self._position["data"] and not self._batches_name:
            raise Misfit("resumable() has stored a position in the data; give Training the same loader, as "
                         "data=ddlaunch.Batches(loader)")
        unused = self._stored_names - set(self._old_names.values())
        if unused and not self._is_new_rank:
            raise Misfit(f"resumable() has stored {quoted_names(sorted(unused))}; give Training all objects that "
                         "resumable() was given, in the same order")

    def _announce(self) -> None:
        place = f", and batches.epoch is {self._position['number']}" if self._batches_name else ""
        say(f"continuing the loop that resumable() has stored: training.step is {self._snapshot.step}{place}")
        if self._unnamed:
            values = ", ".join(f"`{name}` = {reprlib.repr(self._variables[name])}" for name in self._unnamed)
            keywords = ", ".join(_keyword_for(one, self._free_name) for one in self._unnamed)
            warn(f"the loop's variables {values} are not restored; to keep them, give Training {keywords}")
        if self._differing:
            warn(f"new ranks begin with the initial values of {some_names(self._differing)}, which differed by rank")
        if self._position["passes"] > 1:
            warn(f"the snapshot is from pass {self._position['passes']} over the loader within its epoch, but Batches "
                 "counts each pass as an epoch, so the loop may repeat passes")

    @contextlib.contextmanager
    def _under_old_names(self) -> Iterator[None]:
        """Makes the named state look like that of resumable() in the `with` block: without variables and loader."""
        state, holders, seeding = self._state, self._state.holders, self._state._seeding
        left_out = {name for name, _ in self._places if self._old_names.get(name) not in self._stored_names}
        names = {one: one.name for one in holders if _first_part(one.name) not in {*left_out, self._batches_name}}
        for holder in names:
            _rename(holder, self._stored_name_of(holder))
        state.holders = list(names)
        state._seeding = Seeding({one.name: one.value for one in names if isinstance(one, Generator)}, self._rank)
        try:
            yield
        finally:
            state.holders, state._seeding = holders, seeding
            for holder, name in names.items():
                _rename(holder, name)

    def _assign_variables(self) -> None:
        for (name, field), variable in self._places.items():
            if self._is_new_rank and variable in self._differing:
                continue
            owner, saved = self._objects[name], copy.deepcopy(self._variables[variable])
            if not isinstance(owner, Fields):
                _refill(owner, saved)
            elif isinstance(saved, (list, dict)) and _can_hold(owner.state_dict()[field], saved):
                _refill(owner.state_dict()[field], saved)
            else:
                owner.load_state_dict({field: saved})

    def _place_batches(self, batches: Batches) -> None:
        saved = self._position["data"]
        if not saved:
            batches.epoch = self._position["number"]
            return
        position: Position = saved["after"].copy() if "after" in saved else loop_position(Loader(batches.loader), saved)
        position["batch"] -= 1
        position["fetched"] = [saved["item"]]
        state = {"epoch": self._position["number"], "is_in_pass": True, "position": position, "looks": 0}
        if self._snapshot.world_size == _world_size():
            batches.load_state_dict(state)
        else:
            batches.load_resized(state)
        if index_of(position) == 0:
            self.restorers = [self._undo_top_of_epoch]

    def _undo_top_of_epoch(self) -> None:
        """Loads the snapshot again, except for loaders and random generators, which have been taken care of.

        The code at the top of the epoch had run before the snapshot. At the epoch's first batch it runs again even if
        the loop guards it with `if batches.index == 0:`, so a scheduler or an average of the weights would advance
        twice. Reading the snapshot again needs no memory for a copy of the state.
        """
        holders = [one for one in self._state.holders
                   if not isinstance(one, Generator) and not isinstance(one.value, (Batches, DataLoader))]
        if self._snapshot.has_pieces:
            with self._under_old_names():
                self._state.load_again(self._snapshot, {one.name for one in holders}, self._allows_new)
        else:
            found = loops.LoopObjects(self._state, self._objects).read(self._snapshot)
            loops.load({one: entries for one, entries in found.items() if one in holders}, self._snapshot, self._rank)
        self._assign_variables()


def _steps_without_record(directory: str) -> dict[int, set[int]]:
    """Returns, by their trainings' keys, the steps of release 0.3.0's snapshots that no later release has continued."""
    folder = glob.escape(directory)
    steps: dict[int, set[int]] = {}
    for path in glob.glob(os.path.join(folder, "run*")):
        match = _FILE_OF_RELEASE_0_3.match(os.path.basename(path))
        if match and not glob.glob(os.path.join(folder, f"training-{match[2]:0>16}.*")):
            steps.setdefault(int(match[2], 16), set()).add(int(match[1]))
    return steps


def _owner_and_field(variable: str, free_name: Callable[[str], str]) -> tuple[str, str]:
    """Splits a variable such as `self.stats.best` into a keyword for its owner, which may be "", and its field."""
    owner, field = f".{variable}".split(".")[-2:]
    return free_name(owner), field


def _keyword_for(variable: str, free_name: Callable[[str], str]) -> str:
    """Returns the argument of Training that brings back `variable`."""
    name, field = _owner_and_field(variable, free_name)
    if name:
        return f'{name}=ddlaunch.Fields({variable.rpartition(".")[0]}, "{field}")'
    if free_name(field) != field:
        return f'{free_name(field)}=ddlaunch.Fields(a dict or object that holds it, "{field}")'
    return f"{field}={field}"


def _merged(statements: list[dict[str, Any]]) -> dict[str, Any]:
    """Merges the variables of the outer and the inner for statement, which may have been in different functions."""
    merged = dict(statements[-1])
    for name, value in statements[0].items():
        is_another = len(statements) > 1 and name in merged and digest(value) != digest(merged[name])
        merged[f"outer_{name}" if is_another else name] = value
    return merged


def _world_size() -> int:
    return int(os.environ.get("WORLD_SIZE", "1"))


def _first_part(name: str) -> str:
    return name.partition(".")[0]


def _rename(holder: Holder, name: str) -> None:
    holder.first_tensors = {name + key[len(holder.name):]: one for key, one in holder.first_tensors.items()}
    holder.name = name


def _can_hold(live: Any, saved: Any) -> bool:
    """Whether _refill() can put the saved value into `live`. Sets and deques were stored as lists."""
    if is_array(live):
        return is_array(saved) and (live.shape, live.dtype) == (saved.shape, saved.dtype)
    if isinstance(live, dict):
        return isinstance(saved, dict)
    return isinstance(live, (list, set, collections.deque)) and isinstance(saved, (list, tuple))


def _refill(live: Any, saved: Any) -> None:
    if is_array(live):
        live[...] = saved
    elif isinstance(live, (dict, set)):
        live.clear()
        live.update(saved)
    else:
        live.clear()
        live.extend(saved)
