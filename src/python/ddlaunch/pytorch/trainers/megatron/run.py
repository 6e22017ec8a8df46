"""Runs one call of Megatron's pretrain() with snapshots.

A snapshot is a Megatron local checkpoint, which Megatron's own code saves and loads through manager.py. This module
chooses the steps. It offers a snapshot after each step, once Megatron has evaluated and saved its own checkpoint.

It offers none after the final step, or after a step at which the batch size changes. In both cases Megatron is about to
write a checkpoint, and a resume from such a snapshot would skip that write.
"""
from __future__ import annotations

import contextlib
import functools
import gc
import sys
from collections.abc import Callable
from typing import Any

import torch
from megatron.core.dist_checkpointing import tensor_aware_state_dict

from ...._collectives import all_reduce
from ...._library import Error
from ...._lines import warn, warn_once
from ...data import random_state
from ...refusal import refuse_or_warn
from ...state.holder import Unsupported
from ..dispatch import find_absent_ranks
from ..start import ARRIVAL_SECONDS
from ..training import TrainerSession, agreed, decline, replaced, wrapped
from . import batch_size, checkpoints, setups
from .manager import Manager, ShardedState
from .settings import overridden, run_config, setting

Function = Callable[..., Any]
# The key of the local checkpoint manager in Megatron's `checkpointing_context` dict.
_MANAGER = "local_checkpoint_manager"
# These values override the script's checkpoint settings while Megatron saves or loads a snapshot.
_SNAPSHOT_SETTINGS = {"async_save": False, "no_save_optim": False, "no_save_rng": False}


class Run:
    """Adds snapshots to one call of pretrain() by wrapping functions of megatron.training.training.

    Each wrapper receives the original function as its argument `plain`.
    """

    def __init__(self, module: Any) -> None:
        self._module, self._until_end = module, contextlib.ExitStack()
        self._training: TrainerSession | None = None
        # The state of the random generators right after a snapshot was loaded.
        self._random_state: dict[str, Any] | None = None
        # Whether all ranks' optimizers have created their state. A snapshot taken before that could not be loaded.
        self._has_moments = False
        self._saved_step = 0  # the step of the last checkpoint that Megatron has begun to write
        self._described_config = None  # the cached result of the run config's to_dict()

    def pretrain(self, plain: Callable[[], Any]) -> Any:
        with self._until_end:
            self._until_end.enter_context(wrapped(self._module, "setup_model_and_optimizer", self._set_up))
            result = plain()
            if self._training:
                self._training.finish()
            return result

    def _set_up(self, plain: Function, *args: Any, **named: Any) -> Any:
        """Wraps setup_model_and_optimizer(), by which time the arguments are parsed and the process group exists."""
        self._interval = setting("non_persistent_save_interval")
        if getattr((named.get("checkpointing_context") or {}).get(_MANAGER), "is_stand_in", False):
            self._until_end.enter_context(overridden(non_persistent_save_interval=None))
        has_sections = setting("enable_ft_package")
        if missing := setups.missing_arguments():
            missing += [] if has_sections else ["--enable-ft-package"]
            refuse_or_warn("snapshots need Megatron's local checkpoints", f"give Megatron {' '.join(missing)}")
            return plain(*args, **named)
        if not _is_supported(setups.check_arguments):
            return plain(*args, **named)
        if not has_sections:
            warn_once("Megatron reports its sections only if you give it --enable-ft-package")
        with wrapped(self._module, "load_checkpoint", self._load):
            return plain(*args, **named)

    def _load(self, plain: Function, chunks: list[Any], optimizer: Any, scheduler: Any, **named: Any) -> Any:
        load = functools.partial(plain, chunks, optimizer, scheduler, **named)
        if not _is_supported(lambda: setups.check_objects(chunks, optimizer)):
            return load()
        call = checkpoints.describe(chunks)
        training = self._until_end.enter_context(contextlib.closing(TrainerSession(call, None)))
        self._holder = ShardedState(chunks, optimizer)
        if not training.attach({self._holder.name: self._holder}, [None]):
            return load()
        self._training, self._manager, self._device = training, Manager(training, self._holder), call.device
        self._until_end.enter_context(wrapped(self._module, "train", self._train))

        if training.has_snapshot:
            loaded = self._load_snapshot(training, load)
        elif training.is_continued and not call.wants_newest:
            with checkpoints.resuming_from(call.output, no_load_optim=setting("no_save_optim"),
                                           no_load_rng=setting("no_save_rng")):
                loaded = load()
        else:
            loaded = load()
        training.mark_loaded()
        return loaded

    def _load_snapshot(self, training: TrainerSession, load: Function) -> Any:
        """Has Megatron load the snapshot. --load points at the snapshots, so that Megatron finds no other checkpoint.
        """
        with checkpoints.resuming_from(training.directory, **_SNAPSHOT_SETTINGS):
            loaded = load(checkpointing_context={_MANAGER: self._manager})
        self._random_state = random_state.capture(self._device)
        self._saved_step = training.values["saved_step"]
        if checkpoints.newest_step(setting("save")) < self._saved_step:
            warn(f"Megatron's checkpoint of step {self._saved_step} was not completed, and is not written again")
            self._saved_step = 0
        return loaded

    def _train(self, plain: Function, *args: Any, **named: Any) -> Any:
        assert self._training
        # Opening the DataLoader has drawn a random number since the load. Restore the random state to undo that draw.
        if self._random_state:
            random_state.restore(self._random_state, self._device)
        self._training.between_steps()
        after_step = functools.partial(self._after_step, self._training)
        with wrapped(self._module, "checkpoint_and_decide_exit", after_step):
            result = plain(*args, **named)
        self._training.check.conclude()
        return result

    def _after_step(self, training: TrainerSession, plain: Function, *args: Any, **named: Any) -> bool:
        """Wraps checkpoint_and_decide_exit(), and offers a snapshot after it.

        Returns whether Megatron is to exit, as for --exit-interval. In that case Megatron has saved a checkpoint.
        """
        _chunks, _optimizer, _scheduler, step, *_ = args
        # Megatron must not save at --non-persistent-save-interval itself. offer() below takes a snapshot instead.
        with overridden(non_persistent_save_interval=None):
            exits = bool(plain(*args, **named))
        saves_later = step >= setting("train_iters") or batch_size.is_about_to_change()
        if exits or saves_later or _is_multiple(step, setting("save_interval")):
            self._saved_step = step
        if saves_later or not self._all_have_moments():
            training.between_steps()
            return exits
        is_forced = step == self._saved_step or _is_multiple(step, self._interval)
        training.offer(step, None, functools.partial(self._save, *args), force=is_forced, delays_stop=not exits)
        self._holder.blocks, self._manager.values = [], {}
        return exits

    def _save(self, chunks: list[Any], optimizer: Any, scheduler: Any, step: int, operations: float, _context: Any,
              batches: Any) -> dict[str, Any]:
        """Has Megatron save a local checkpoint through Manager, and returns the state that is not in sharded tensors.
        """
        with contextlib.ExitStack() as stack:
            stack.enter_context(overridden(**_SNAPSHOT_SETTINGS))
            stack.enter_context(replaced(tensor_aware_state_dict, "MCoreTensorAwareStateDict", Manager))
            # Megatron's hook for Weights & Biases would upload a checkpoint's files, which a snapshot does not have.
            if wandb_utils := sys.modules.get("megatron.training.wandb_utils"):
                stack.enter_context(replaced(wandb_utils, "on_save_checkpoint_success", lambda *_, **__: None))
            # Up to release 0.19, Megatron frees memory before it saves. That takes seconds and slows the next step.
            stack.enter_context(replaced(torch.cuda, "empty_cache", lambda: None))
            stack.enter_context(replaced(gc, "collect", lambda *_, **__: 0))
            if config := run_config():
                stack.enter_context(wrapped(config, "to_dict", self._describe_config))
            try:
                self._module.save_checkpoint_and_time(step, chunks, optimizer, scheduler, operations,
                                                      {_MANAGER: self._manager}, non_persistent_ckpt=True,
                                                      train_data_iterator=batches)
            # The training cannot go on, since the other ranks may be waiting for this one inside the save.
            except Exception as error:
                raise Error(f"Megatron has failed to save a local checkpoint for a snapshot: {error!r}") from error
        return {**self._manager.values, "saved_step": self._saved_step}

    def _describe_config(self, plain: Function, **named: Any) -> Any:
        """Wraps the run config's to_dict() and caches its result. Each save calls it, and it is slow but constant."""
        self._described_config = self._described_config or plain(**named)
        return self._described_config

    def _all_have_moments(self) -> bool:
        """Returns whether the optimizers of all ranks have state, which they create in their first update.

        That can take several steps with float16, since Megatron skips updates until it has found a working loss scale.
        """
        if not self._has_moments:
            optimizers = self._holder.inner_optimizers
            lacks_moments = any(group["params"] and not one.state for one in optimizers for group in one.param_groups)
            self._has_moments = not all_reduce(int(lacks_moments), "max", ARRIVAL_SECONDS)
        return self._has_moments


def _is_supported(check: Callable[[], None]) -> bool:
    """Runs `check` and returns whether it has passed on all ranks. If not, it declines with the reason.

    All ranks must call this function.
    """
    reason = None
    try:
        check()
    except Unsupported as error:
        reason = str(error)
    except Exception as error:  # A fork of Megatron may lack any name that the check uses.
        reason = f"this use or version of Megatron: {error!r}"
    if reason := find_absent_ranks() or agreed(reason):
        decline(reason, is_required=False)
    return not reason


def _is_multiple(step: int, interval: int | None) -> bool:
    return interval is not None and interval > 0 and step % interval == 0
