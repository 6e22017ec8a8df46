"""The loop behind resumable(): where it continues, and when it takes a snapshot."""
from __future__ import annotations

import atexit
import functools
import itertools
import os
import sys
from collections.abc import Iterable, Iterator
from typing import Any

import torch

from ..._identity import open_training
from ..._lines import quoted_names, say, warn, warn_once
from ..._snapshots import Fact, Snapshot, identity_text
from .. import release_0_3
from ..check import ResumeCheck, configured_rates, warn_of_overruled_rates
from ..data import random_state
from ..data.loop_pass import LoopPass
from ..refusal import refuse
from ..state.holders import State
from ..state.overlap import Overlap
from ..state.payload import read_state
from ..step_watch import StepWatch
from .progress import Progress
from .source import Statement

_MAX_ITEMS_WITHOUT_STEP = 2000  # far more than any gradient accumulation
_EARLY_SNAPSHOTS = 16


def _say_that_snapshots_stay(directory: str) -> None:
    """A break and sys.exit() may mean the end of the training, or only the end of this job's time."""
    if not hasattr(sys, "last_value"):  # after an exception the job's report says more
        say(f"the loop was left before its end, so its snapshots stay in {directory}, and the same command goes on "
            "from them; --resume=never starts anew")


class _Loader:
    """Stands in for the program's loader."""

    def __init__(self, loader: Any, loop: Loop) -> None:
        vars(self).update(_loader=loader, _loop=loop)

    def __iter__(self) -> Iterator[Any]:
        return self._loop.batches()

    def __len__(self) -> int:
        return len(self._loader)

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("_loader"), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._loader, name, value)


class Loop:
    """Its position is a `number` (a step or an epoch), the `passes` over the loader in that epoch, and the `data`'s."""

    def __init__(self, steps: Iterable[Any], objects: tuple[Any, ...], loader: Any) -> None:
        self._steps, self._loader = steps, loader
        self._rank, self._world_size = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
        self._state = State(objects, self._world_size)
        self._is_numbered = isinstance(getattr(steps, "iterable", steps), (range, itertools.count))  # also in tqdm
        if loader is not None and not self._is_numbered:
            refuse("with loader=, the epochs must be a range or an itertools.count")
        self._statements: list[Statement] = []  # the outer loop's, and the inner loop's while that runs
        self._pending: Snapshot | None = None   # until the loop has reached its position
        self._saved: dict[str, Any] = {}        # that position
        self._number = self._passes = self._items_without_step = 0
        self._step = -1  # the last at which a snapshot could be taken
        self._taken = 0  # the number of snapshots that this process has taken
        self._lost: list[str] = []  # the loop's variables that snapshots do not bring back
        # The ids of the loops' `self` objects, whose attributes are compared one by one.
        self._owner_ids: set[int] = set()
        self._legacy: release_0_3.Record | None = None

    def run(self, directory: str | os.PathLike, identity: str | None, **options: Any) -> Iterator[Any]:
        self._statements = [self._consumer() or refuse("its result must be used by a for statement")]
        if not self._is_numbered and self._statements[0].is_in_a_loop():
            refuse("it is called inside another loop; wrap that one, and give the batches as loader=")
        self._open(os.fspath(directory), identity, options)
        try:
            yield from self._numbers() if self._is_numbered else self._items()
            self._passes, self._number = 0, self._number + 1
            self._check.conclude()
            if self._snapshots.enabled and self._step >= 0:
                self._take(max(self._step + 1, self._step_now()), None, is_last=True)
            self._snapshots.finish()
        except GeneratorExit:
            if self._taken:
                atexit.register(_say_that_snapshots_stay, os.fspath(directory))
            raise
        finally:
            self._overlap.close()
            self._watch.cancel()
            self._state.call_after_steps(None)
            self._statements, Progress.may_skip = [], False
            del self._state, self._watch  # the program may want to free its model

    def _open(self, directory: str, identity: str | None, options: dict[str, float]) -> None:
        state = self._state
        model = f"{state.describe()} {self._is_numbered} {self._loader is None}"
        self._snapshots = open_training(directory, identity, model, any_world_size=state.fits_any_world_size, **options)
        atexit.register(self._snapshots.close)  # keeps it alive, so that the last snapshot is completed
        if identity is not None:
            self._snapshots._describe(Fact.LEGACY_IDENTITY, identity_text(f"{identity} {model}"))
        elif self._rank == 0:
            self._legacy = release_0_3.find(directory, lambda: release_0_3.loop_request(model, state.held_values()))
        if self._legacy:
            self._snapshots._describe(Fact.LEGACY_IDENTITY, self._legacy.identity)
        self._check = ResumeCheck(self._snapshots, self._rank, self._world_size)
        self._overlap = Overlap(self._snapshots)
        if not state.has_engine:  # DeepSpeed moves and rewrites its parameters outside the optimizer's step
            self._overlap.watch(state.models, state.optimizers)
        has_step_hooks = state.call_after_steps(lambda: self._watch.on_optimizer_step())  # noqa: PLW0108 (made below)
        self._watch = StepWatch(self._check, self._snapshots, state.models, state.optimizers, has_step_hooks)

    def batches(self) -> Iterator[Any]:
        """One pass over the loader. Evaluations and looks at a first batch are no part of the position."""
        statement = self._statements and torch.is_grad_enabled() and self._consumer()
        if not statement:
            yield from self._loader
            return
        self._passes += 1
        self._statements.append(statement)
        try:
            is_earlier = self._pending and self._passes < self._saved["passes"]
            yield from self._loader if is_earlier else self._pass(self._loader)
        finally:
            del self._statements[1:]

    def _numbers(self) -> Iterator[Any]:
        numbers = iter(self._steps)
        for first in itertools.islice(numbers, 1):
            self._resume(max(first, 0) if self._loader is None else self._state.steps, first)
            for number in itertools.chain([first], numbers):
                if self._pending and number < self._saved["number"]:
                    Progress.skipped += 1
                else:
                    self._number, self._passes = number, 0
                    yield from self._one_step() if self._loader is None else self._one_epoch()
            self._restore()  # a snapshot of the end

    def _one_step(self) -> Iterator[int]:
        self._restore()
        self._offer(lambda: None)
        yield self._number

    def _one_epoch(self) -> Iterator[tuple[int, _Loader]]:
        """The code before the inner loop runs again. It must see the trained state, but must not change it twice."""
        self._restore(for_good=not self._saved.get("data"))
        yield self._number, _Loader(self._loader, self)
        if self._pending:
            refuse(f"the snapshot is from the middle of epoch {self._number}, but the loop has not gone there")
        if not self._passes:
            warn_once("an epoch got no snapshots: a for statement must read the loader that resumable() yields")

    def _items(self) -> Iterator[Any]:
        self._resume(self._state.steps, 0)
        if self._pending and not self._saved["data"]:  # a snapshot of the end
            self._restore()
        else:
            yield from self._pass(self._steps)

    def _pass(self, data: Iterable[Any]) -> Iterator[Any]:
        position = LoopPass(data, self._state.device)
        if self._pending:
            items = position.resume(self._saved["data"], self._pending.world_size, self._world_size)
            Progress.skipped += position.index
            if position.mismatch:
                self._check.on_replay_mismatch(position.mismatch, is_lasting=position.has_workers)
        else:
            items = position.begin()
        self._restore()
        for item in items:
            self._offer(functools.partial(position.capture, item))
            yield item

    def _resume(self, at_least: int, first: int) -> None:
        snapshot = self._snapshots.resume(at_least)
        if self._legacy and self._snapshots._choose().is_of_release_0_3:
            self._legacy.remove()
        if snapshot:
            own = read_state(snapshot.own, self._state.device)
            self._state.steps = snapshot.step
            if own["position"]["number"] >= first:
                self._pending, self._saved = snapshot, own["position"]
                self._check.on_resume(snapshot, own.get("lost", ()))
                if snapshot.world_size == self._world_size:  # a script may adapt its rate to the world size
                    warn_of_overruled_rates(own.get("rates"), configured_rates(self._state.optimizers))
            else:
                say(f"the program's own checkpoint of epoch {first} is newer than the snapshot, and stands")

    def _restore(self, for_good: bool = True) -> None:
        snapshot, device = self._pending, self._state.device
        if snapshot:
            own = read_state(snapshot.own, device)
            self._state.load(read_state(snapshot.replicated, device), own["state"])
            self._state.steps = snapshot.step
            for statement, variables in zip(self._statements, own["variables"]):  # noqa: B905 (either may be longer)
                statement.assign(variables)
            if self._rank < snapshot.world_size:  # a further rank would repeat another's random numbers
                random_state.restore(own["random"], device)
            self._snapshots.mark_loaded()
        if for_good:
            self._pending, self._saved, Progress.may_skip = None, {}, False

    def _step_now(self) -> int:
        return max(self._number, 0) if self._is_numbered and self._loader is None else self._state.steps

    def _offer(self, data_position: Any) -> None:
        if (self._state.has_ended_a_step() or self._step < 0) and self._step_now() > self._step:
            self._step, self._items_without_step = self._step_now(), 0
            self._overlap.settle()
            self._check.begin_step()
            if self._snapshots.due(self._step):
                self._take(self._step, data_position())
            if self._looks_for_lost_variables():
                for statement in self._statements:
                    statement.note_objects(self._restored_ids)
            self._watch.begin()
        else:
            self._items_without_step += 1
            if self._items_without_step == _MAX_ITEMS_WITHOUT_STEP:
                warn_once("no snapshots are taken: no iteration ends with a step that uses up all gradients")

    def _take(self, step: int, data_position: Any, is_last: bool = False) -> None:
        if self._looks_for_lost_variables() or is_last:
            self._name_lost_variables()
        self._taken += 1
        if self._state.optimizers and not is_last:
            self._snapshots._delay_stop()
        with self._overlap.taking(step, at_once=is_last) as writer:
            replicated, own = self._state.capture()
            self._overlap.write(writer.replicated, replicated)
            self._overlap.write(writer.own, {
                "state": own, "random": random_state.capture(self._state.device),
                "variables": [statement.variables(is_last) for statement in self._statements],
                "lost": self._lost, "rates": configured_rates(self._state.optimizers),
                "position": {"number": self._number, "passes": self._passes, "data": data_position}})
        self._check.on_snapshot()

    def _name_lost_variables(self) -> None:
        """Most objects that change in place are meters, which do not affect the training. So they get no warning."""
        restored = self._restored_ids()
        for statement in self._statements:
            for name in statement.left_out(self._state.lacks, restored):
                if name not in self._lost:
                    self._lost.append(name)
                    warn(f"the loop changes `{name}`, which a snapshot does not bring back")
            if changed := [name for name in statement.changed_in_place(restored) if name not in self._lost]:
                self._lost += changed
                say(f"the loop changes {quoted_names(changed)} in place, which a snapshot does not bring back")

    def _looks_for_lost_variables(self) -> bool:
        """Whether the next snapshot searches for them. That takes about 1 ms, so later ones do it at powers of two."""
        return self._rank == 0 and (self._taken < _EARLY_SNAPSHOTS or self._taken & (self._taken - 1) == 0)

    def _restored_ids(self) -> set[int]:
        data = [self._steps, self._loader]
        data += [getattr(one, name, None) for one in data for name in ("dataset", "sampler", "batch_sampler")]
        self._owner_ids.update(id(statement.owner()) for statement in self._statements)
        return self._state.restored_ids() | set(map(id, data)) | self._owner_ids

    def _consumer(self) -> Statement | None:
        statement = Statement.that_iterates(sys._getframe(1))
        if statement and not statement.has_source:
            warn_once(f"the source of the loop at {statement.place} was edited or cannot be read, so snapshots do not "
                      "bring back its variables, such as counters")
        if statement and (name := statement.counter()):
            remedy = "add `from ddlaunch import enumerate` there" if name == "enumerate" else "move it into the loader"
            refuse(f"{name}() at {statement.place} would count from 0 after a resume; {remedy}")
        return statement
