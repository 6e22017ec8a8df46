"""Implements the loop behind resumable(). It decides where a resumed loop continues, and when to take a snapshot."""
from __future__ import annotations

import atexit
import collections
import functools
import itertools
import sys
from collections.abc import Iterable, Iterator
from typing import Any, NoReturn

import torch

from ...._lines import warn_once
from ...._snapshots import Fact, identity_text
from ...data.skipping import StandIn, serve_accelerate
from ...refusal import refuse
from ...state import Unsupported, has_state
from ...training.session import MAX_ITERATIONS_WITHOUT_STEP, Options, Resume, Session, say_that_snapshots_stay
from ..release_0_3 import records
from ..release_0_3.payload import digest
from ..release_0_3.state import LoopState
from .loop_pass import LoopPass, fixed_size_cause
from .lost import LostVariables
from .progress import Progress
from .source import Statement
from .steps import StepCounter

_EARLY_SNAPSHOTS = 16


def _refuse(reason: str) -> NoReturn:
    refuse("resumable()", reason)


def _named(objects: tuple[Any, ...]) -> dict[str, Any]:
    """Returns the objects in a dict, under names made from their types, such as model, model_2, optimizer or StepLR."""
    if not objects or not hasattr(torch.optim.Optimizer, "register_step_post_hook"):
        _refuse("it needs PyTorch 2.0 or later, and the model and the optimizer as arguments")
    named = {}
    counts: collections.Counter[str] = collections.Counter()
    for value in objects:
        kind = type(value).__name__
        if isinstance(value, torch.nn.Module):
            kind = "model"
        elif isinstance(value, torch.optim.Optimizer):
            kind = "optimizer"
        elif isinstance(value, torch.utils.data.DataLoader) and not has_state(value):
            _refuse(f"a {kind} has no state_dict() and load_state_dict(); give it as loader=")
        counts[kind] += 1
        if value is not None:
            named[kind if counts[kind] == 1 else f"{kind}_{counts[kind]}"] = value
    return named


class _Loader(StandIn):
    """The proxy for the program's loader that resumable() yields. Iterating over it lets the Loop take snapshots."""

    def __init__(self, loader: Any, loop: Loop, skipped: int = 0) -> None:
        vars(self).update(_loader=loader, _loop=loop, _skipped=skipped)
        serve_accelerate()

    def skip_first_batches(self, count: int) -> _Loader:
        return _Loader(self._loader, self._loop, self._skipped + count)

    def __iter__(self) -> Iterator[Any]:
        return self._loop.batches(self._skipped)

    def __len__(self) -> int:
        return len(self._loader) - self._skipped

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("_loader"), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._loader, name, value)


class Loop:
    """Drives the program's loop, takes snapshots between its steps, and resumes it at the saved position.

    A position has three parts: `number` is the step or epoch, `passes` counts the iterations over the loader that have
    begun in that epoch, and `data` is the position within the loader.
    """

    def __init__(self, steps: Iterable[Any], objects: tuple[Any, ...], loader: Any) -> None:
        self._steps, self._loader = steps, loader
        named = _named(objects)
        try:
            self._state = LoopState(named)
        except Unsupported as error:
            _refuse(str(error))
        # A pipeline engine fetches batches inside its own step, where this loop cannot track them.
        if any(engine.pipeline_parallelism for engine in self._state.engines):
            _refuse("DeepSpeed with a pipeline is not supported; use ddlaunch.Training")
        self._names = sorted(named)
        # A tqdm progress bar keeps the range that it wraps in its attribute `iterable`.
        self._is_numbered = isinstance(getattr(steps, "iterable", steps), (range, itertools.count))
        if loader is not None and not self._is_numbered:
            _refuse("with loader=, the epochs must be a range or an itertools.count")
        # The program's outer for statement, followed by the inner one while the inner loop runs.
        self._statements: list[Statement] = []
        self._pending: Resume | None = None      # the snapshot to resume, until the loop has reached its position
        self._saved: dict[str, Any] = {}  # The loop position that is saved in the _pending snapshot.
        self._number = self._passes = self._items_without_step = 0
        self._step = -1  # the last step at which a snapshot could be taken
        self._taken = 0  # the number of snapshots that this process has taken
        self._lost = LostVariables(self._state, objects, [steps, loader])
        self._legacy: records.OldRecord | None = None

    def run(self, options: Options) -> Iterator[Any]:
        self._statements = [self._consumer() or _refuse("its result must be used by a for statement")]
        if not self._is_numbered and self._statements[0].is_in_a_loop():
            _refuse("it is called inside another loop; wrap that one, and give the batches as loader=")
        self._open(options)
        has_finished = False
        try:
            yield from self._numbers() if self._is_numbered else self._items()
            self._passes, self._number = 0, self._number + 1
            self._check.conclude()
            if self._step >= 0 and self._session.lifecycle.wants_last_snapshot():
                self._take(max(self._step + 1, self._step_now()), None, is_last=True)
            self._snapshots.finish()
            has_finished = True
        except GeneratorExit:
            if self._taken:
                atexit.register(say_that_snapshots_stay, options.directory)
            raise
        finally:
            self._session.detach()
            self._counter.close()
            if has_finished:  # Close now instead of at exit, because a forked child process runs no exit handlers.
                self._snapshots.close()
            self._statements, Progress.may_skip = [], False
            # Drop all references to the program's objects, so that the program can free its model after the loop.
            del self._state, self._session, self._counter, self._lost

    def _open(self, options: Options) -> None:
        state, form = self._state, f"{self._is_numbered} {self._loader is None}"
        data = self._loader if self._is_numbered else self._steps
        if data is not None:
            state.fixed_size_cause = state.fixed_size_cause or fixed_size_cause(data)
        self._session = Session(state, options, f"{state.describe()} {self._names} {form}", [data])
        self._snapshots, self._check = self._session.snapshots, self._session.check
        # The exit handler keeps the Snapshots object alive, so that the last snapshot is completed.
        atexit.register(self._snapshots.close)
        self._counter = StepCounter(self._session)
        self._look_for_release_0_3(options, f"{state.describe_as_0_3()} {form}")

    def _look_for_release_0_3(self, options: Options, model: str) -> None:
        if options.identity is not None:
            self._snapshots._describe(Fact.LEGACY_IDENTITY, identity_text(f"{options.identity} {model}"))
        elif self._session.rank == 0:
            objects = self._state.values
            self._legacy = records.find(options.directory, lambda: records.loop_request(model, objects))
        if self._legacy:
            self._snapshots._describe(Fact.LEGACY_IDENTITY, self._legacy.identity)

    def batches(self, skipped: int) -> Iterator[Any]:
        """Yields the batches of one pass over the loader, without the first `skipped` batches.

        The pass is tracked for snapshots only if a for statement reads it with gradients enabled. So an evaluation, or
        a next() call that peeks at the first batch, does not change the saved position.
        """
        statement = self._statements and torch.is_grad_enabled() and self._consumer()
        if not statement:
            yield from itertools.islice(self._loader, skipped, None)
            return
        self._passes += 1
        self._statements.append(statement)
        try:
            if self._pending and self._passes < self._saved["passes"]:
                yield from itertools.islice(self._loader, skipped, None)
            else:
                yield from self._pass(self._loader, skipped)
        finally:
            del self._statements[1:]

    def _numbers(self) -> Iterator[Any]:
        numbers = iter(self._steps)
        for first in itertools.islice(numbers, 1):
            self._resume(max(first, 0) if self._loader is None else self._counter.steps, first)
            for number in itertools.chain([first], numbers):
                if self._pending and number < self._saved["number"]:
                    Progress.skipped += 1
                else:
                    self._number, self._passes = number, 0
                    yield from self._one_step() if self._loader is None else self._one_epoch()
            # If the snapshot was taken at the end of the loop, every iteration was skipped, so it is loaded here.
            self._restore()

    def _one_step(self) -> Iterator[int]:
        self._restore()
        self._offer(lambda: None)
        yield self._number

    def _one_epoch(self) -> Iterator[tuple[int, _Loader]]:
        """Yields one epoch's number and loader.

        In a resumed epoch, the program's code before the inner loop runs again. The snapshot is loaded before that
        code, so that it sees the trained state, and again at the saved batch, so that its changes do not apply twice.
        """
        self._restore(for_good=not self._saved.get("data"))
        yield self._number, _Loader(self._loader, self)
        if self._pending:
            _refuse(f"the snapshot is from the middle of epoch {self._number}, but the loop has not gone there")
        if not self._passes:
            warn_once("an epoch got no snapshots: a for statement must read the loader that resumable() yields")

    def _items(self) -> Iterator[Any]:
        self._resume(self._counter.steps, 0)
        # The snapshot was taken at the end of the loop, so no items remain.
        if self._pending and not self._saved["data"]:
            self._restore()
        else:
            yield from self._pass(self._steps)

    def _pass(self, data: Iterable[Any], skipped: int = 0) -> Iterator[Any]:
        position = LoopPass(data, self._state.device)
        if self._pending:
            # A newly added rank needs its own random state now, so that its loader's workers get distinct seeds.
            if self._pending.is_new_rank:
                self._session.load_random_state(self._pending)
            items = position.resume(self._saved["data"], self._pending.snapshot.world_size, self._session.world_size)
            Progress.skipped += position.index - skipped
            if position.mismatch:
                # The resumed data did not match the snapshot. Without loader workers, restoring the random state may
                # still correct that. The first batch comes from the snapshot, so two matching steps are needed as
                # proof.
                self._check.doubt(position.mismatch, steps=0 if position.has_workers else 2)
        else:
            items = position.begin(skipped)
        self._restore()
        for item in items:
            self._offer(functools.partial(position.capture, item))
            yield item

    def _resume(self, checkpoint_step: int, first: int) -> None:
        # A range that starts above 1 shows that the program has loaded its own checkpoint. A new run may start at 1.
        if first > 1:
            self._snapshots._describe(Fact.CHECKPOINT, "")
        start = self._session.find(checkpoint_step)
        if self._legacy and self._snapshots._choose().is_of_release_0_3:
            self._legacy.remove()
        order = self._session.start(start, first - start.values["position"]["number"] if start else 0)
        if start:
            self._counter.on_loaded(start.snapshot.step)
            if order.loads:
                self._pending, self._saved = start, start.values["position"]
            else:
                self._snapshots.mark_loaded()

    def _restore(self, for_good: bool = True) -> None:
        if start := self._pending:
            self._session.load(start)
            self._counter.on_loaded(start.snapshot.step)
            self._assign_variables(start)
            # At another world size, mark_loaded() must wait for the final load, which reads other ranks' data again.
            if for_good or start.snapshot.world_size == self._session.world_size:
                self._snapshots.mark_loaded()
        if for_good:
            self._pending, self._saved, Progress.may_skip = None, {}, False

    def _assign_variables(self, start: Resume) -> None:
        """Assigns the saved variables in the stack frames of the program's loops.

        The values are read from the snapshot for each load, since the program may have changed the previous copies in
        place. A newly added rank gets rank 0's values, but keeps its own value of any variable that differed between
        the first and the last rank of the snapshot.
        """
        snapshot = start.snapshot
        saved = self._session.read_values(snapshot)["variables"]
        others = None
        if start.is_new_rank and snapshot.has_pieces:
            others = self._state.own_values(snapshot, snapshot.world_size - 1)["variables"]
        for number, statement in enumerate(self._statements[:len(saved)]):
            variables = saved[number]
            if others:
                for name in variables.keys() & statement.variables().keys() & others[number].keys():
                    if digest(variables[name]) != digest(others[number][name]):
                        del variables[name]
            statement.assign(variables)

    def _step_now(self) -> int:
        return max(self._number, 0) if self._is_numbered and self._loader is None else self._counter.steps

    def _offer(self, data_position: Any) -> None:
        """Takes a snapshot if the loop is between two steps and one is due."""
        self._session.refuse_uneven_steps("resumable()")
        if (self._counter.has_ended_a_step() or self._step < 0) and self._step_now() > self._step:
            self._step, self._items_without_step = self._step_now(), 0
            self._session.lifecycle.on_step()
            self._session.end_step()
            if self._session.state.is_due(self._step):
                self._take(self._step, data_position())
            if self._looks_for_lost_variables():
                self._lost.note_objects(self._statements)
        else:
            self._items_without_step += 1
            if self._items_without_step == MAX_ITERATIONS_WITHOUT_STEP:
                warn_once("no snapshots are taken: no iteration ends with a step that uses up all gradients")

    def _take(self, step: int, data_position: Any, is_last: bool = False) -> None:
        if self._looks_for_lost_variables() or is_last:
            self._lost.search(self._statements, ignored_ids=self._session.unnamed.found_ids)
        self._taken += 1
        values = {"variables": [statement.variables(is_last) for statement in self._statements],
                  "position": {"number": self._number, "passes": self._passes, "data": data_position},
                  "lost": self._lost.names, "is_finished": is_last}
        self._session.take(step, values, expects_step=bool(self._state.optimizers) and not is_last)

    def _looks_for_lost_variables(self) -> bool:
        """Whether the next snapshot should search for loop variables that snapshots do not restore.

        The search takes about 1 ms, so after the first snapshots it runs only when their count is a power of two.
        """
        return self._session.rank == 0 and (self._taken < _EARLY_SNAPSHOTS or self._taken & (self._taken - 1) == 0)

    def _consumer(self) -> Statement | None:
        statement = Statement.that_iterates(sys._getframe(1))
        if statement and not statement.has_source:
            warn_once(f"the source of the loop at {statement.place} was edited or cannot be read, so snapshots do not "
                      "bring back its variables, such as counters")
        if statement and (name := statement.counter()):
            remedy = "add `from ddlaunch import enumerate` there" if name == "enumerate" else "move it into the loader"
            _refuse(f"{name}() at {statement.place} would count from 0 after a resume; {remedy}")
        return statement
