"""The public class Training. PyTorch is imported only when a Training is made under ddlaunch."""
from __future__ import annotations

import enum
import importlib.util
import inspect
import numbers
import os
import weakref
from typing import Any

from ..._elastic import Round
from ..._library import Error, unsigned
from ..._snapshots import is_debugging
from ..._world import World
from .. import needed_names
from ..fallback import falls_back, has_own_ranks
from ..fields import Fields
from ..refusal import refuse


class Training:
    """Takes snapshots of a training's state, and loads the newest snapshot into that state when it is constructed.

    All ranks construct it just before their loop. Each keyword argument names one piece of state:

        training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, tokens=0)
        for step in range(training.step, steps):
            training.tokens += train_one_step()
            training.step_done()
        training.finish()

    Objects, tensors, arrays, generators, dicts and lists are loaded in place. Numbers, strings and None cannot be, so
    the program reads and assigns them as attributes, as it may any named value. The random state is restored too.

    If the program has loaded its own checkpoint, pass that checkpoint's `step`; it wins if it is far ahead. A
    restart normally recognizes the training by its arguments and files; if `identity` is given, it uses that name
    instead. With frozen_weights="check", snapshots hold only checksums of frozen parameters. Under run_elastic, `place`
    is the present Round, which is also the default. `stall_budget` and `disk_interval` mean the same as for Snapshots.
    If the program is not started by ddlaunch, the object only counts steps and holds its attributes.

    docs/reference/loops.md says what can be named, and which code runs again after a resume. These are the rarer cases:

    - If a named optimiser has parameters that belong to no other named object, they are saved with the optimiser.
    - Lists, dicts and sets inside a named dict or list are loaded in place too, unless the program has replaced them.
      A plain object in there may come back as a copy, so reach it through the dict or list.
    - An attribute of a plain object keeps the new launch's value if it is unchanged or is a reading of a clock.
    - Each tensor returns to the device that it came from. If a process uses several GPUs, name the further generators,
      such as torch.cuda.default_generators[1].
    - A model, optimiser or scheduler that is assigned must have the class and shapes of the one that it replaces.
      Otherwise make a new Training for the new stage.
    - An unnamed copy of the model gets a warning once it lags behind. Name it, or make it anew for each use.
    - torchdata's StatefulDataLoader can be named without Batches. The training then resumes only at the same world
      size.
    - A snapshot at an epoch's last batch is put off by a step, so that the code at the end of an epoch runs only once.
    - If step_done() is called for each micro-batch, it counts those, and snapshots wait for a step of any named
      optimiser.
    - If one optimiser accumulates while another makes steps, a snapshot waits until those gradients are used or set to
      None. After 128 steps it is taken with them. Gradients that FSDP and DeepSpeed hold back are not seen.
    - If the step is a replayed CUDA graph, all state is copied before step_done() returns.
    - If the program ends without finish(), the snapshots stay, and the same command resumes from them.

    With --resume=latest or --resume=STEP, an object, buffer or parameter that the snapshot lacks keeps its initial
    value. A resume still fails if a tensor has another shape or type, if a model or optimiser was renamed, or if a
    parameter group was added. Under DeepSpeed, FSDP1 and ZeroRedundancyOptimizer, a new parameter fails too. A new
    plain value in a named dict or list is lost, so give it a keyword of its own. If the program runs several trainings,
    one whose tensors do not fit starts from the beginning instead, with a warning.

    state_dict() is called at the start and at each snapshot, so leave room for any GPU memory that it allocates, as
    that of Transformer Engine's FusedAdam does. A few large arrays are saved much faster than many small ones.

    Parameters and optimiser state are copied during the next forward and backward pass, and the training waits only
    before the optimiser's step. Under DDP, a node's ranks share the copying. Buffers, small tensors, parameters with
    max_norm, and all state under a compiled optimiser are copied before step_done() returns.

    Checksums detect a write through `.data` during the copy, unless the write only reorders values. For optimiser state
    in CPU memory only a sample is checked, so change it through `optimizer.state`, which waits for the copy.
    """

    def __init__(self, directory: str | os.PathLike, place: Round | World | None = None, *, step: int | None = None,
                 identity: str | None = None, stall_budget: float | None = None, disk_interval: float = 300,
                 frozen_weights: str = "keep", **state: Any) -> None:
        _check_arguments(place, frozen_weights, state)
        directory = os.fsdecode(directory)
        self._state = state
        self._immutable = {name for name, value in state.items() if _is_immutable(value)}
        self._step = unsigned("step", step or 0)
        self._resumed = self._finished = self._is_closed = False
        self._loop = None
        if "DDLAUNCH_GENERATION" not in os.environ and not is_debugging():
            return
        if importlib.util.find_spec("torch") is None:
            refuse("Training", "it needs PyTorch; ddlaunch.Snapshots keeps arrays and bytes without it")
        if has_own_ranks():
            return
        from .loop import NamedLoop
        from .session import Options
        if falls_back(needed_names.find_missing(needed_names.STATE, needed_names.LOADERS), [directory], "Training"):
            return
        objects = {**state, **{name: Fields(state, name) for name in self._immutable}}
        options = Options(directory, identity, stall_budget, disk_interval, _free_name, place or Round._present)
        self._loop = NamedLoop(objects, frozen_weights, options)
        close = weakref.finalize(self, self._loop.close)
        if isinstance(options.place, Round):
            options.place._until_left.callback(close)
        if loaded := self._loop.start(None if step is None else self._step):
            self._step, self._resumed, self._finished = loaded.step, True, loaded.is_finished
            state.update(self._loop.replacements())

    @property
    def step(self) -> int:
        """The number of completed steps, including those before a resume."""
        if self._loop:
            self._loop.on_counter_read(is_step=True)
        return self._step

    @property
    def resumed(self) -> bool:
        """Whether the state has come from a snapshot."""
        return self._resumed

    @property
    def finished(self) -> bool:
        """Whether finish() has been called, in this process or before the restart.

        If so, a program whose loop ends with `break` must skip the loop, since its range of steps is not used up.
        """
        return self._finished

    def step_done(self) -> None:
        """Counts a step, and takes a snapshot if one is due. All ranks call it as the last statement of each step.

        The ranks wait for each other when a snapshot is due. If they do not all update in every step, they also wait in
        the two steps after it.
        """
        if self._is_closed:
            raise Error("Training: step_done() was called after finish(); make a new Training for a further loop")
        self._step += 1
        self._finished = False
        if self._loop:
            self._loop.on_step_done(self._step)

    def finish(self) -> None:
        """Marks the training as finished, and takes a last snapshot. All ranks call it right after the loop.

        The ranks wait for each other. If the job then succeeds, all snapshots are removed.
        """
        if self._loop:
            self._loop.finish(self._step)
        self._loop = None
        self._finished = self._is_closed = True

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or name not in self._state:
            raise AttributeError(f"this Training has no state named `{name}`")
        if self._loop and type(self._state[name]) is int:
            self._loop.on_counter_read(is_step=False)
        return self._state[name]

    def __setattr__(self, name: str, value: Any) -> None:
        """Assigns a named value. Raises AttributeError for another name, which snapshots would miss."""
        if name.startswith("_"):
            super().__setattr__(name, value)
        elif hasattr(Training, name):
            raise AttributeError(f"`{name}` cannot be assigned; step_done() counts, from Training(..., step=N) on")
        elif name not in self._state:
            raise AttributeError(f"no snapshot would hold `{name}`; name it first, as in Training(..., {name}=0)")
        elif value is not self._state[name]:
            self._state[name] = value
            if self._loop and name not in self._immutable:
                self._loop.on_assigned(name, value)


def _check_arguments(place: Any, frozen_weights: str, state: dict[str, Any]) -> None:
    if not isinstance(place, (Round, World, type(None))):
        raise TypeError("Training takes its state by name, as in Training(directory, model=model)")
    if frozen_weights not in ("keep", "check"):
        raise ValueError('frozen_weights must be "keep" or "check"')
    for name in state:
        if name.startswith(("_", ".")) or hasattr(Training, name):
            raise TypeError(f"Training reserves the name `{name}`; give that state another")


def _free_name(name: str) -> str:
    """Returns `name`, with a prefix if Training gives that keyword a meaning of its own, or refuses it."""
    is_parameter = name in inspect.signature(Training.__init__).parameters
    return f"own_{name}" if is_parameter or name.startswith("_") or hasattr(Training, name) else name


def _is_immutable(value: Any) -> bool:
    if isinstance(value, tuple):
        return all(map(_is_immutable, value))
    return value is None or isinstance(value, (numbers.Number, str, bytes, enum.Enum))
