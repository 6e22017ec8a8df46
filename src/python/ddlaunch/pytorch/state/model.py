"""Defines the holders that save and load a torch.nn.Module: Model, and FlatModel for FullyShardedDataParallel."""
from __future__ import annotations

import collections
import functools
import inspect
import weakref
from collections.abc import Collection
from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel
from torch.nn.parameter import is_lazy

from ..._pieces import Misfit
from .buckets import BucketOrder
from .checksums import memory_checksum
from .holder import LAYOUT, Holder, InPlace, Section, Unsupported, is_a
from .tensors import get_modes, set_modes, set_tracking

_WRAPPED_MODULES = {"OptimizedModule": "_orig_mod", "_FabricModule": "_forward_module"}
# Maps each DDP wrapper to the names of the weights that were frozen when the wrapper was first seen. The names are not
# kept in the Model holder, because that is recreated when the program replaces an optimizer.
_first_frozen: weakref.WeakKeyDictionary[Any, list[str]] = weakref.WeakKeyDictionary()


def wrappers_of(model: Any) -> list[Any]:
    """Returns a list of the model's wrappers, such as DDP, from the outermost inwards, followed by the bare model."""
    is_ddp = isinstance(model, DistributedDataParallel)
    is_ddp = is_ddp or is_a(model, "megatron.core.distributed", "DistributedDataParallel")
    attribute = "module" if is_ddp else _WRAPPED_MODULES.get(type(model).__name__)
    return [model, *wrappers_of(getattr(model, attribute))] if attribute else [model]


def state_with_parameters(model: Any) -> Any:
    """Returns the model's state_dict(), if possible with the Parameter objects themselves instead of detached views."""
    return model.state_dict(keep_vars=True) if _accepts(model.state_dict, "keep_vars") else model.state_dict()


def has_flat_parameters(model: Any) -> bool:
    return any(map(_is_fsdp, model.modules()))


def _is_fsdp(module: Any) -> bool:
    return is_a(module, "torch.distributed.fsdp", "FullyShardedDataParallel")


class Model(Holder):
    """Saves and loads a torch.nn.Module. Each key of its state_dict() is a separate entry.

    Each rank saves its own buffers even under DDP, because DDP makes them equal only at the start of a forward pass.
    """

    kind = "a model"
    section = Section.TRAINED

    def __init__(self, name: str, model: Any, world_size: int) -> None:
        *wrappers, inner = wrappers_of(model)
        super().__init__(name, inner)
        if any(hasattr(one, "ds_id") for one in inner.parameters()):
            raise Unsupported(f"`{name}` is partitioned by DeepSpeed; give its engine")
        self.outermost = model
        self._ddp: Any = next((one for one in wrappers if isinstance(one, DistributedDataParallel)), None)
        self._buckets: Any = self._ddp and BucketOrder(self._ddp)
        is_in_ddp = self._ddp and self._ddp.process_group.size() == world_size and not self._ddp.parameters_to_ignore
        self._is_copy = world_size == 1 or bool(is_in_ddp)
        self._has_own_frozen_weights = False
        # DDP does not reduce the gradients of weights that are unfrozen later, so each rank trains its own.
        frozen = [key for key, one in inner.named_parameters() if not one.requires_grad]
        self._unreduced = _first_frozen.setdefault(self._ddp, frozen) if is_in_ddp else []
        self._quantized = {key: one for key, one in inner.named_parameters() if hasattr(one, "quant_state")}
        self._scale_prefixes = tuple(f"{key}." for key in self._quantized)
        self.parameters: dict[str, Any] = {}  # the parameters at the last capture, by key
        self._buffers: set[str] = set()  # The state_dict() keys of the buffers, as found before a load.
        self._metadata, self._world_size = None, world_size

    def follow(self, value: Any) -> bool:
        if type(self) is not Model or _build_of(value) != _build_of(self.outermost):
            return False
        kept = self.permits, self.first_tensors, self.is_trained
        Model.__init__(self, self.name, value, self._world_size)
        self.permits, self.first_tensors, self.is_trained = kept
        self.parameters = {key: one for key, one in self.value.named_parameters() if not is_lazy(one)}
        return True

    def capture(self) -> dict[str, Any]:
        state = state_with_parameters(self.value)
        self._metadata = getattr(state, "_metadata", None)
        entries = {key: one for key, one in state.items() if not is_lazy(one)}
        self.parameters = {key: one for key, one in state.items() if isinstance(one, torch.nn.Parameter)}
        if not self.parameters:  # The model overrides state_dict(), and returns detached tensors.
            self.parameters = {key: one for key, one in self.value.named_parameters() if key in entries}
        unfrozen = {key for key in self._unreduced if getattr(self.parameters.get(key), "requires_grad", False)}
        self.replicated = self.parameters.keys() - unfrozen if self._is_copy else ()
        # DDP broadcasts frozen weights only once, so they are merely assumed to stay equal on all ranks.
        self.assumed = {key for key in self.replicated if not self.parameters[key].requires_grad}
        if self._has_own_frozen_weights:
            self.stop_assuming()
        for key, parameter in self._quantized.items():
            # bitsandbytes cannot load a 4-bit layer's scales, so they are filled in place. Its state_dict() exposes all
            # of their tensors except the offset, which is added here.
            if getattr(parameter.quant_state, "nested", False):
                entries[f"{key}.nested_offset"] = parameter.quant_state.offset
        ddp = self._ddp and (self._buckets.order, bool(self._ddp.require_forward_param_sync))
        entries[LAYOUT] = (*get_modes(self.value), ddp)
        return entries

    def capture_before_training(self) -> dict[str, Any]:
        entries = self.capture()
        buffers = set(map(id, self.value.buffers()))
        self._buffers = {key for key, one in entries.items() if id(one) in buffers}
        return entries

    def steady_tensors(self) -> dict[str, Any]:
        return self.parameters

    def find_new(self, keys: Collection[str], live: dict[str, Any], _layout: Any) -> Collection[str]:
        return (live.keys() & {*self.parameters, *self._buffers}) - set(keys)

    def check(self, keys: Collection[str], live: dict[str, Any], _layout: Any) -> None:
        for key in live:
            if key not in keys and key not in self.new and self.in_place(key) is InPlace.ALWAYS:
                raise Misfit(f"the snapshot has no `{self.name_of(key)}`")
        for key in keys:
            if key not in live and not self._has_own_loading(key) and not self._is_unset_buffer(key):
                raise Misfit(f"the snapshot has `{self.name_of(key)}`, which the program lacks")

    def prepare(self, layout: Any) -> None:
        """Restores the order of DDP's gradient buckets by replaying a backward pass.

        An optimizer in DDP's communication hook makes a step during the replay. The load then overwrites its effects.
        """
        if self._ddp and layout[2]:
            self._buckets.replay(layout[2][0])

    def load(self, entries: dict[str, Any]) -> None:
        """Calls the model's load_state_dict(), and restores the `training` and `requires_grad` flags.

        Most tensors have already been loaded in place. load_state_dict() loads the others, and runs the model's hooks.
        """
        state: Any = collections.OrderedDict(entries)
        state._metadata = self._metadata
        training, requires_grad, ddp = state.pop(LAYOUT)
        if self._ddp and ddp:
            self._ddp.require_forward_param_sync = ddp[1]
        for key in filter(self._is_unset_buffer, state.keys() - self.parameters.keys()):
            setattr(self._owner(key), key.rpartition(".")[2], state[key])
        options = {"strict": False} if _accepts(self.value.load_state_dict, "strict") else {}
        result = self.value.load_state_dict(state, **options)
        if refused := getattr(result, "unexpected_keys", None):
            self._note_lost_tensors({key: entries.get(key) for key in refused})
        if self.new:
            self._set_old_modes(training, requires_grad, state.keys() - self.new)
        else:
            set_modes(self.value, training, requires_grad)

    def _set_old_modes(self, training: list[bool], requires_grad: list[bool], old_keys: Collection[str]) -> None:
        """Restores the `training` and `requires_grad` flags in a model that has gained parameters or buffers.

        The flags are saved by position, so the modules and parameters that the snapshot lacks must be skipped.
        """
        modules, training = dict(self.value.named_modules()), set_tracking(self.value, training)
        if len(modules) != len(training):
            added = tuple(_prefixes_of(self.new) - _prefixes_of(old_keys))
            modules = {path: one for path, one in modules.items() if not f"{path}.".startswith(added)}
        new_ids = {id(self.parameters.get(key)) for key in self.new}
        parameters = [one for one in self.value.parameters() if id(one) not in new_ids]
        for members, name, flags in ((list(modules.values()), "training", training),
                                     (parameters, "requires_grad", requires_grad)):
            if len(members) == len(flags):  # If the counts differ, the flags stay as the program has set them.
                for number, member in enumerate(members):
                    setattr(member, name, flags[number])

    def in_place(self, key: str) -> InPlace:
        if key in self.parameters or (key in self._buffers and not self._has_own_loading(key)):
            return InPlace.ALWAYS
        return InPlace.IF_NEVER_REPLACED if key.endswith("_extra_state") else InPlace.IF_IT_FITS

    def follows_rank_0(self, key: str) -> bool:
        is_broadcast = self._is_copy and getattr(self._ddp, "broadcast_buffers", True)
        is_scale = self._is_copy and key.startswith(self._scale_prefixes)
        return key == LAYOUT or (is_broadcast and key in self._buffers) or is_scale

    def must_be_equal(self, key: str) -> bool:
        return self.is_trained and key in self.parameters

    def stop_assuming(self) -> None:
        self.replicated = set(self.replicated) - set(self.assumed)
        self.assumed, self._has_own_frozen_weights = (), True

    def stop_being_copy(self) -> None:
        self._is_copy = False

    def _note_lost_tensors(self, refused: dict[str, Any]) -> None:
        """Describes the lost state in `loss` if load_state_dict() rejected a tensor that differs from the model's."""
        present = self.capture()
        for key, saved in refused.items():
            now = present.get(key)
            are_two_tensors = type(saved) is type(now) is torch.Tensor and saved is not now
            if are_two_tensors and memory_checksum(saved) != memory_checksum(now):
                self.loss = f"`{self.name_of(key)}` is not what it was, and the model's load_state_dict() refuses it"
                return

    def _owner(self, key: str) -> Any:
        try:
            return functools.reduce(getattr, key.split(".")[:-1], self.value)
        except AttributeError:
            return None

    def _is_unset_buffer(self, key: str) -> bool:
        buffers, name = getattr(self._owner(key), "_buffers", {}), key.rpartition(".")[2]
        return name in buffers and buffers[name] is None

    def _has_own_loading(self, key: str) -> bool:
        """Whether the module that owns `key` is lazy, or is loaded by code from outside torch.nn.

        Such a module may change its tensors to fit the loaded state, as lazy modules and quantization observers do.
        """
        owner = self._owner(key)
        if not isinstance(owner, torch.nn.Module):
            return False
        methods = [owner._load_from_state_dict, self.value.load_state_dict]
        is_custom = any(not getattr(one, "__module__", "").startswith("torch.nn.") for one in methods)
        return is_custom or isinstance(owner, torch.nn.modules.lazy.LazyModuleMixin)


class FlatModel(Model):
    """Saves and loads a model under FullyShardedDataParallel (FSDP).

    It reads this rank's flat shards directly, because the model's state_dict() would gather them from all ranks.
    """

    kind = "a model with flat parameters"

    def __init__(self, name: str, model: Any, world_size: int) -> None:
        super().__init__(name, model, world_size)
        self.fixed_size_cause = "the flat parameters of FullyShardedDataParallel"
        # The flat parameters, and the parameters that FSDP does not manage, as of the last capture.
        self._weights: dict[str, Any] = {}

    def capture(self) -> dict[str, Any]:
        entries, self._weights = dict(self.value.named_buffers()), {}
        for path, module in self.value.named_modules():
            prefix = f"{path}." if path else ""
            for key, parameter in module._parameters.items():
                if _is_outside_fsdp(parameter):
                    self._weights[prefix + key] = parameter
            if _is_fsdp(module) and module._flat_param is not None:
                self._weights[f"{prefix}flat_shard"] = module._flat_param
            if type(module).get_extra_state is not torch.nn.Module.get_extra_state:
                entries[f"{prefix}_extra_state"] = module.get_extra_state()
        return {**entries, **self.steady_tensors(), LAYOUT: get_modes(self.value)}

    def steady_tensors(self) -> dict[str, Any]:
        """Returns this rank's shard of each flat parameter, and the parameters that FSDP does not manage.

        The shard is read from `_local_shard`, since the flat parameter itself points to gathered weights during a pass.
        """
        return {key: getattr(one, "_local_shard", one) for key, one in self._weights.items()}

    def in_place(self, key: str) -> InPlace:
        """Weights must be loaded in place. Buffers need not be, since mixed precision changes their dtype later."""
        return InPlace.IF_IT_FITS if key in self._buffers or key.endswith("_extra_state") else InPlace.ALWAYS

    def prepare(self, layout: Any) -> None:
        """Frees the weights that an evaluation has left gathered.

        Otherwise the next forward pass would use those stale weights instead of the loaded shards.
        """
        for module in filter(_is_fsdp, self.value.modules()):
            if hasattr(module._flat_param, "_local_shard"):
                handle = module._handle
                handle.reshard(handle.uses_sharded_strategy and not handle.needs_unshard())

    def load(self, entries: dict[str, Any]) -> None:
        for key, value in entries.items():
            if key in self._buffers:
                self.value.get_buffer(key).data = value
            elif key.endswith("_extra_state"):
                self._owner(key).set_extra_state(value)
        set_modes(self.value, *entries[LAYOUT])


def _build_of(model: Any) -> Any:
    """Returns what must be equal in two models for one's state to be loaded into the other."""
    parameters = model.named_parameters() if isinstance(model, torch.nn.Module) else ()
    return list(map(type, wrappers_of(model))), [(key, is_lazy(one) or one.shape) for key, one in parameters]


def _prefixes_of(keys: Collection[str]) -> set[str]:
    return {key[:end + 1] for key in keys for end, letter in enumerate(key) if letter == "."}


def _is_outside_fsdp(parameter: Any) -> bool:
    is_managed = getattr(parameter, "_fsdp_flattened", False) or getattr(parameter, "_is_flat_param", False)
    return isinstance(parameter, torch.nn.Parameter) and not is_managed


def _accepts(function: Any, keyword: str) -> bool:
    parameters = inspect.signature(function).parameters
    return keyword in parameters or any(one.kind is one.VAR_KEYWORD for one in parameters.values())
