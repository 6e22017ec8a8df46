"""Knows which parameters DDP should keep equal on which ranks, and the likely cause if they differ.

It installs no hook on a model, since a hook would be compiled, copied and pickled with the model.
"""
from __future__ import annotations

import contextlib
import enum
import functools
import os
import weakref
from collections.abc import Iterator
from typing import Any

import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from ..._ddp_wrappers import wrapped
from .model import wrappers_of

# These communication hooks of PyTorch give all ranks the same gradients in each step. Any other hook may not.
_AVERAGING_HOOKS = {"allreduce_hook", "fp16_compress_hook", "bf16_compress_hook", "powerSGD_hook",
                    "batched_powerSGD_hook", "BuiltinCommHookType"}
# The wrappers that have made a forward pass under no_sync() since the last update.
_called_without_sync: weakref.WeakSet[Any] = weakref.WeakSet()


class Cause(enum.IntEnum):
    """Mirrors the C enum ddl_drift_cause."""

    EXCUSED, UNKNOWN, BYPASS, UNFROZEN = range(4)


class _Wrapper:
    def __init__(self, ddp: Any) -> None:
        self.ddp, self.source = ddp, dist.get_global_rank(ddp.process_group, 0)
        self.frozen = {id(one) for one in ddp.module.parameters() if not one.requires_grad}

    def has_skipped_averaging(self) -> bool:
        # The last forward pass has cleared this flag if it ran under no_sync(), but also if it ran under no_grad().
        was_local = not self.ddp.require_forward_param_sync and self.ddp in _called_without_sync
        return was_local or not self.ddp.require_backward_grad_sync

    def cause(self) -> Cause:
        facts = self.ddp._get_ddp_logging_data()
        if facts.get("comm_hook", "allreduce_hook").partition(".")[0] not in _AVERAGING_HOOKS:
            return Cause.EXCUSED
        # DDP counts an iteration only once it has averaged gradients.
        return Cause.UNKNOWN if facts.get("iteration") else Cause.BYPASS


class Replicas:
    """Knows the DDP wrappers around the weights with the ids `weights`, even those that are not among `models`."""

    def __init__(self, models: list[Any], weights: set[int]) -> None:
        # Whether an optimizer has made an update under no_sync(), as in local SGD. The replicas then differ by design.
        self.has_local_updates = self._may_have_local_updates = False
        self._by_parameter: dict[int, _Wrapper] = {}
        # The parameters whose wrapper the program has dropped, by their ids.
        self._unwrapped: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        found = [(one.module, one) for model in models for one in wrappers_of(model)
                 if isinstance(one, DistributedDataParallel)]
        others = [(module, ddp()) for module, (ddp, has_all_ranks) in wrapped.items()
                  if has_all_ranks or ddp() is not None]
        for module, ddp in {**dict(others), **dict(found)}.items() if _spans_the_job() else ():
            ignored = getattr(ddp, "parameters_to_ignore", getattr(module, "_ddp_params_and_buffers_to_ignore", ()))
            averaged = {id(one): one for key, one in module.named_parameters() if key not in ignored}
            if ddp is None:
                self._unwrapped.update(averaged)
                continue
            # The wrapper of an earlier round may have outlived its process group.
            with contextlib.suppress(AttributeError, RuntimeError, ValueError):
                self._by_parameter.update(dict.fromkeys(averaged.keys() & weights, _Wrapper(ddp)))
                _note_calls_of_no_sync()
        self._wrappers = set(self._by_parameter.values())

    def on_update(self) -> None:
        """Call this after an optimizer's update."""
        self._may_have_local_updates = False
        for wrapper in self._wrappers:
            self.has_local_updates |= wrapper.has_skipped_averaging()
            _called_without_sync.discard(wrapper.ddp)

    def on_step_without_update(self) -> None:
        """Call this after a step in which no hook saw an update. It may have made one, as in compiled code."""
        self._may_have_local_updates |= any(one.has_skipped_averaging() for one in self._wrappers)

    def roles(self, parameters: list[Any]) -> list[tuple[int, Cause]]:
        """Returns for each parameter the rank whose copy it should equal, or -1, and why it may not."""
        are_local = self.has_local_updates or self._may_have_local_updates
        causes = {one: Cause.EXCUSED if are_local else one.cause() for one in self._wrappers}
        roles = []
        for parameter in parameters:
            wrapper = self._by_parameter.get(id(parameter))
            if wrapper is None and id(parameter) in self._unwrapped and parameter.requires_grad:
                roles.append((0, Cause.BYPASS))
            elif wrapper is None or causes[wrapper] is Cause.EXCUSED or not parameter.requires_grad:
                roles.append((-1, Cause.EXCUSED))
            else:
                roles.append((wrapper.source, Cause.UNFROZEN if id(parameter) in wrapper.frozen else causes[wrapper]))
        return roles


def _spans_the_job() -> bool:
    """Whether the job has several ranks, and PyTorch numbers them as ddlaunch does."""
    rank, size = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))
    has_group = size > 1 and dist.is_available() and dist.is_initialized()
    return bool(has_group and (dist.get_rank(), dist.get_world_size()) == (rank, size))


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _note_calls_of_no_sync() -> None:
    plain = DistributedDataParallel.no_sync

    @contextlib.contextmanager
    @functools.wraps(plain)
    def no_sync(self: Any) -> Iterator[None]:
        # DDP treats 0 like False. So if the flag is False afterwards, a forward pass has run under no_sync().
        self.require_forward_param_sync = self.require_forward_param_sync or 0
        with plain(self):
            yield
        if self.require_forward_param_sync is False:
            _called_without_sync.add(self)

    DistributedDataParallel.no_sync = no_sync
