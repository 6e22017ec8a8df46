"""The loop behind resumable(): where it continues, and when its Session takes a snapshot."""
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
    """Names the objects after their kind: model, model_2, optimizer, StepLR."""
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
    """Stands in for the program's loader."""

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
    """Its position is a `number` (a step or an epoch), the `passes` over the loader in that epoch, and the `data`'s."""

    def __init__(self, steps: Iterable[Any], objects: tuple[Any, ...], loader: Any) -> None:
        self._steps, self._loader = steps, loader
        named = _named(objects)
        try:
            self._state = LoopState(named)
        except Unsupported as error:
            _refuse(str(error))
        if any(engine.pipeline_parallelism for engine in self._state.engines):  # it fetches batches inside its steps
            _refuse("DeepSpeed with a pipeline is not supported; use ddlaunch.Training")
        self._names = sorted(named)
        self._is_numbered = isinstance(getattr(steps, "iterable", steps), (range, itertools.count))  # also in tqdm
        if loader is not None and not self._is_numbered:
            _refuse("with loader=, the epochs must be a range or an itertools.count")
        self._statements: list[Statement] = []  # the outer loop's, and the inner loop's while that runs
        self._pending: Resume | None = None      # the snapshot to resume, until the loop has reached its position
        self._saved: dict[str, Any] = {}        # the loop's position in that snapshot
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
            if has_finished:  # a forked child runs no exit handlers
                self._snapshots.close()
            self._statements, Progress.may_skip = [], False
            del self._state, self._session, self._counter, self._lost  # the program may want to free its model

    def _open(self, options: Options) -> None:
        state, form = self._state, f"{self._is_numbered} {self._loader is None}"
        data = self._loader if self._is_numbered else self._steps
        if data is not None:
            state.fixed_size_cause = state.fixed_size_cause or fixed_size_cause(data)
        self._session = Session(state, options, f"{state.describe()} {self._names} {form}", [data])
        self._snapshots, self._check = self._session.snapshots, self._session.check
        atexit.register(self._snapshots.close)  # keeps it alive, so that the last snapshot is completed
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
        """One pass over the loader. Evaluations and looks at a first batch are no part of the position."""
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
            _refuse(f"the snapshot is from the middle of epoch {self._number}, but the loop has not gone there")
        if not self._passes:
            warn_once("an epoch got no snapshots: a for statement must read the loader that resumable() yields")

    def _items(self) -> Iterator[Any]:
        self._resume(self._counter.steps, 0)
        if self._pending and not self._saved["data"]:  # a snapshot of the end
            self._restore()
        else:
            yield from self._pass(self._steps)

    def _pass(self, data: Iterable[Any], skipped: int = 0) -> Iterator[Any]:
        position = LoopPass(data, self._state.device)
        if self._pending:
            if self._pending.is_new_rank:  # its loader's workers need seeds of their own too
                self._session.load_random_state(self._pending)
            items = position.resume(self._saved["data"], self._pending.snapshot.world_size, self._session.world_size)
            Progress.skipped += position.index - skipped
            if position.mismatch:
                # Without workers, loading the random state may mend it. The first batch is saved, so the second tells.
                self._check.doubt(position.mismatch, steps=0 if position.has_workers else 2)
        else:
            items = position.begin(skipped)
        self._restore()
        for item in items:
            self._offer(functools.partial(position.capture, item))
            yield item

    def _resume(self, checkpoint_step: int, first: int) -> None:
        if first > 1:  # a loop may count its epochs from 1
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
            if for_good or start.snapshot.world_size == self._session.world_size:  # or the next load needs the peers
                self._snapshots.mark_loaded()
        if for_good:
            self._pending, self._saved, Progress.may_skip = None, {}, False

    def _assign_variables(self, start: Resume) -> None:
        """Assigns the saved variables in the frames of the program's loops.

        They are read anew for each load, since the program may have changed the last ones in place. A new rank gets
        those of rank 0, but keeps its own value where rank 0 and the last old rank differed."""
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
        """Whether the next snapshot searches for them. That takes about 1 ms, so later ones do it at powers of two."""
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
