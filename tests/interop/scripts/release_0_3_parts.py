"""Writes a part in the format of release 0.3.0, which the package only reads."""
from typing import Any

import torch
from ddlaunch.pytorch.state.tensors import ADDRESSABLE, device_type, is_addressable, span_of
from ddlaunch.pytorch.stored_formats.release_0_3.payload import _SIZES, _Pickler


@torch.no_grad()
def write_state(part, state):
    pickler = _Pickler(state, without_memo=False)
    layout, memory = _layout(pickler.tensors)
    table = _Pickler(layout, without_memo=True).data
    part.write(_SIZES.pack(len(table), len(pickler.data)) + table + pickler.data)
    part.write_memory(memory)


def _layout(tensors: list[torch.Tensor]) -> tuple[Any, list[tuple[int, int]]]:
    """Blocks of memory and the tensors' places in them, and the blocks' addresses. Overlapping tensors share a block.

    A tensor that cannot be copied from where it lies is replaced in the list, which keeps its copy alive."""
    extents = []
    for number, tensor in enumerate(tensors):
        kind = (str(tensor.dtype).partition(".")[2], device_type(tensor.device))
        span = span_of(tensor)
        if span > tensor.numel() or not is_addressable(tensor):
            copy = tensor.detach().resolve_conj().resolve_neg().contiguous()
            copy = copy if kind[1] in ADDRESSABLE else copy.cpu()
            tensor = tensors[number] = copy.requires_grad_(tensor.requires_grad)
            span = tensor.numel()
        extents.append((kind, tensor.data_ptr(), span * tensor.element_size(), number))

    block_of: dict[int, list[Any]] = {}
    block: list[Any] = [None, 0, 0]  # kind, start, end
    for kind, start, size, number in sorted(extents):
        if size and kind == block[0] and start < block[2]:
            block[2] = max(block[2], start + size)
        elif size:
            block = [kind, start, start + size]
        block_of[number] = block if size else [kind, start, start]

    # Addresses differ between nodes, so blocks go by size and then by the order of the state. This also puts the large
    # blocks, which may be copied later, next to each other.
    distinct = {id(block_of[number]): block_of[number] for number in range(len(tensors))}
    blocks = sorted(distinct.values(), key=lambda one: one[2] - one[1])
    numbers = {id(one): number for number, one in enumerate(blocks)}
    shapes: list[Any] = [None] * len(blocks)
    views = []
    for number, tensor in enumerate(tensors):
        kind, start, end = block = block_of[number]
        shapes[numbers[id(block)]] = (*kind, (end - start) // tensor.element_size())
        offset = (tensor.data_ptr() - start) // tensor.element_size()
        views.append((numbers[id(block)], offset, tuple(tensor.shape), tensor.stride(), tensor.requires_grad))
    return (shapes, views), [(start, end - start) for _, start, end in blocks if end > start]
