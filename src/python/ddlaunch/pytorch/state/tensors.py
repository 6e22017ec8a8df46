"""Helpers that inspect a tensor's device and memory layout, make dense copies, and save a model's training flags."""
from __future__ import annotations

import functools
import sys
from collections.abc import Iterable, Sequence
from typing import Any

import torch

from .copy_errors import warn_on_this_rank

# The device types whose memory the C library can copy. On ROCm, "cuda" means an AMD GPU, which it cannot read.
ADDRESSABLE = ("cpu",) if torch.version.hip else ("cpu", "cuda")
PLAIN_TYPES = (torch.Tensor, torch.nn.Parameter)


def get_modes(model: torch.nn.Module) -> tuple[list[Any], list[bool]]:
    """Returns two lists that state_dict() lacks: each module's `training` flag, and each parameter's `requires_grad`.

    If the model has batch norms, the last item of the first list is a list of their `track_running_stats` flags.
    """
    modules = list(model.modules())
    training: list[Any] = [one.training for one in modules]
    if norms := _norms_in(modules):
        training.append([one.track_running_stats for one in norms])
    return training, [one.requires_grad for one in _parameters_in(model, modules)]


def _parameters_in(model: torch.nn.Module, modules: list[torch.nn.Module]) -> Iterable[Any]:
    """Returns the same parameters as model.parameters(), but takes them from the list `modules` if possible.

    That is faster, since model.parameters() would walk the module tree again and format each name.
    """
    for name in ("parameters", "named_parameters"):
        if getattr(getattr(model, name), "__func__", None) is not getattr(torch.nn.Module, name):
            return list(model.parameters())
    return {id(one): one for module in modules for one in module._parameters.values() if one is not None}.values()


def _norms_in(modules: Iterable[Any]) -> list[Any]:
    return [one for one in modules if "track_running_stats" in vars(one)]


def set_tracking(model: torch.nn.Module, training: list[Any]) -> list[bool]:
    """Restores `track_running_stats` of the batch norms from `training`, which is the first list from get_modes().

    Returns the rest of that list, which holds the modules' `training` flags.
    """
    if not (training and isinstance(training[-1], list)):
        return training
    norms = _norms_in(model.modules())
    for number, norm in enumerate(norms if len(norms) == len(training[-1]) else ()):
        norm.track_running_stats = training[-1][number]
    return training[:-1]


def set_modes(model: torch.nn.Module, training: list[bool], requires_grad: list[bool]) -> None:
    for module, flag in zip(model.modules(), set_tracking(model, training)):  # noqa: B905 (strict needs Python 3.10)
        module.training = flag
    for parameter, flag in zip(model.parameters(), requires_grad):  # noqa: B905
        parameter.requires_grad = flag


def is_dtensor(value: Any) -> bool:
    return isinstance(value, getattr(sys.modules.get("torch.distributed.tensor"), "DTensor", ()))


def fills_its_memory(tensor: torch.Tensor) -> bool:
    """Whether the tensor is exactly one block of memory that the library can copy."""
    return is_strided(tensor) and is_addressable(tensor) and span_of(tensor) == tensor.numel()


def is_strided(tensor: torch.Tensor) -> bool:
    return tensor.layout == torch.strided and not (tensor.is_quantized or tensor.is_meta or tensor.is_nested)


def is_addressable(tensor: torch.Tensor) -> bool:
    """Whether the library can read the tensor's values from its memory."""
    is_reachable = tensor.is_cpu or (tensor.is_cuda and "cuda" in ADDRESSABLE)
    return is_reachable and not (tensor.is_conj() or tensor.is_neg())


@functools.lru_cache
def device_type(device: torch.device) -> str:
    """Returns device.type from a cache. PyTorch builds the string anew each time, which is slow for many tensors."""
    return str(device.type)


def collects_gradients(value: Any) -> bool:
    """Whether `value` is a leaf tensor that requires gradients, so that a load must set requires_grad again.

    A computed tensor, such as a sum of losses, is loaded without requires_grad, because `+=` on it would then fail.
    """
    return bool(getattr(value, "requires_grad", False) and value.is_leaf)


def gpu_index(*devices: Any) -> int:
    """Returns the index of the first CUDA device among `devices`, or that of the current device if there is none."""
    index = next((one.index for one in devices if one and one.type == "cuda"), None)
    return int(torch.cuda.current_device() if index is None else index)


def span_of(tensor: torch.Tensor) -> int:
    """Returns how many elements of storage lie from the tensor's first element to its last, including any gaps."""
    if tensor.is_contiguous():
        return int(tensor.numel())
    return 1 + sum((size - 1) * tensor.stride(axis) for axis, size in enumerate(tensor.shape))


def local_of(value: Any) -> Any:
    """Returns this rank's shard if `value` is a DTensor, and otherwise `value` itself.

    It reads a private attribute, because DTensor.to_local() is much slower.
    """
    return value if type(value) in PLAIN_TYPES or not is_dtensor(value) else value._local_tensor


def has_own_memory(tensor: torch.Tensor) -> bool:
    """Whether the tensor stores its values in strided memory, unlike a sparse tensor or a wrapper subclass."""
    is_wrapper = type(tensor).__torch_dispatch__ is not torch.Tensor.__torch_dispatch__
    return not is_wrapper and is_strided(tensor)


def as_plain(tensor: torch.Tensor) -> torch.Tensor:
    """Returns a detached torch.Tensor that shares the tensor's memory, but has none of a subclass's behaviour."""
    return (tensor if type(tensor) in PLAIN_TYPES else tensor.as_subclass(torch.Tensor)).detach()


def is_dense(tensor: torch.Tensor) -> bool:
    """Whether the library can copy the tensor as one block of memory, without gaps or repeated elements."""
    return is_addressable(tensor) and _is_one_block(tensor)


def _is_one_block(tensor: torch.Tensor) -> bool:
    return bool(tensor.is_contiguous() or as_plain(tensor).permute(order_of(tensor)).is_contiguous())


def is_capturing_a_graph() -> bool:
    return bool(torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing())


def await_work(device: torch.device | None) -> None:
    """Waits for the work on all streams of a CUDA device. Does nothing for other devices, or during a graph capture.

    The C library waits like this before its copies, but PyTorch's own copies wait only for the current stream.
    """
    if device and device.type == "cuda" and not is_capturing_a_graph():
        torch.cuda.synchronize(device)


def as_dense(tensor: torch.Tensor) -> torch.Tensor:
    """Returns the tensor itself if the library can copy it as one block, and otherwise a contiguous copy."""
    if is_dense(tensor):
        return tensor
    await_work(tensor.device)
    copy = _contiguous(as_plain(tensor))
    return copy if is_addressable(copy) else copy.cpu()


def as_summable(tensor: torch.Tensor) -> torch.Tensor:
    """Returns a dense tensor for PyTorch's kernels to sum. Unlike as_dense(), it leaves a ROCm tensor on its GPU."""
    plain = as_plain(tensor)
    if not plain.is_cuda:
        return as_dense(plain)
    await_work(plain.device)
    return plain if _is_one_block(plain) and not (plain.is_conj() or plain.is_neg()) else _contiguous(plain)


def _contiguous(tensor: torch.Tensor) -> torch.Tensor:
    """Returns a contiguous form of the tensor. If the GPU has no memory for that copy, it is made on the host.

    The tensor is then transferred with the gaps between its elements, because cpu() on the tensor itself would first
    make a contiguous copy on the GPU.
    """
    try:
        return tensor.resolve_conj().resolve_neg().contiguous()
    except torch.cuda.OutOfMemoryError:
        with_gaps = tensor.as_strided((span_of(tensor),), (1,)).cpu()
        warn_on_this_rank("the GPU has no room for a contiguous copy of a tensor, so that is made on the host")
        return with_gaps.as_strided(tensor.shape, tensor.stride()).contiguous()


def order_of(tensor: torch.Tensor) -> list[int]:
    """Returns the tensor's axes in their order in memory, from the largest stride to the smallest."""
    axes = range(tensor.dim())
    return list(axes) if tensor.is_contiguous() else sorted(axes, key=lambda axis: -tensor.stride(axis))


def strides_of(shape: Sequence[int], order: Sequence[int]) -> tuple[int, ...]:
    strides, step = [0] * len(shape), 1
    for axis in reversed(order):
        strides[axis] = step
        step *= max(shape[axis], 1)
    return tuple(strides)


def shape_of(parameter: Any) -> tuple[int, ...] | None:
    """Returns a parameter's full shape, even if DeepSpeed has partitioned it, or None for a lazy parameter."""
    return None if torch.nn.parameter.is_lazy(parameter) else tuple(getattr(parameter, "ds_shape", parameter.shape))


def dtype_name(dtype: torch.dtype) -> str:
    return str(dtype).partition(".")[2]
