"""Computes which rectangular block (a Box) of a DTensor a rank holds, and rebuilds a DTensor from a local shard."""
from __future__ import annotations

import dataclasses
import math
from collections.abc import Sequence
from typing import Any

import torch

from .tensors import has_own_memory, local_of, strides_of


@dataclasses.dataclass
class Box:
    offsets: list[int]
    shape: list[int]


def box_of(tensor: Any) -> Box | None:
    """Returns the offsets and the shape of this rank's shard within the whole DTensor.

    Returns None if the shard is not a plain rectangular block of values, or has another shape than the placements
    imply.
    """
    box, local = box_in(tensor.shape, tensor.device_mesh, tensor.placements), local_of(tensor)
    if box is None or not has_own_memory(local):
        return None
    is_empty = local.numel() == 0 and 0 in box.shape
    return box if is_empty or list(local.shape) == box.shape else None


def box_in(shape: Sequence[int], mesh: Any, placements: Sequence[Any]) -> Box | None:
    """Returns the block that these placements give to this rank, or None if they give it no single block.

    Each axis is split as torch.chunk splits it, so the last shards may be short or empty.
    """
    coordinate, cuts = mesh.get_coordinate(), _cuts_by_axis(len(shape), mesh, placements)
    if coordinate is None or cuts is None:
        return None
    box = Box([0] * len(shape), list(shape))
    for axis, mesh_axes in enumerate(cuts):
        for mesh_axis in mesh_axes:
            chunk = -(-box.shape[axis] // mesh.size(mesh_axis))
            start = min(chunk * coordinate[mesh_axis], box.shape[axis])
            box.offsets[axis] += start
            box.shape[axis] = min(chunk, box.shape[axis] - start)
    return box


def _cuts_by_axis(dimensions: int, mesh: Any, placements: Sequence[Any]) -> list[list[int]] | None:
    """Returns, for each tensor axis, the mesh axes that shard it, beginning with the one that splits it first.

    Returns None if the shards are not rectangular blocks. A _StridedShard takes a slice from each of `split_factor`
    chunks. That gives one block only if later mesh axes select a single chunk, as under FSDP2 with tensor parallelism.
    """
    cuts: list[list[int]] = [[] for _ in range(dimensions)]
    for mesh_axis, placement in reversed(list(enumerate(placements))):
        if placement.is_replicate():
            continue
        if type(placement).__name__ not in ("Shard", "_StridedShard"):
            return None
        later = cuts[placement.dim]
        chunks = [math.prod(map(mesh.size, later[:count])) for count in range(len(later) + 1)]
        factor = getattr(placement, "split_factor", 1)
        if factor not in chunks:
            return None
        later.insert(chunks.index(factor), mesh_axis)
    return cuts


def is_first_copy(tensor: Any) -> bool:
    """Whether this rank is the first among the ranks that hold replicas of the same shard of a DTensor."""
    coordinate = tensor.device_mesh.get_coordinate()
    return not any(coordinate[axis] for axis, one in enumerate(tensor.placements) if one.is_replicate())


def distribution_of(tensor: Any) -> dict[str, Any]:
    """Returns a DTensor's global shape, mesh and placements as plain values that JSON can hold."""
    mesh = tensor.device_mesh
    return {"shape": list(tensor.shape), "mesh": list(mesh.shape), "axes": list(mesh.mesh_dim_names or ()),
            "placements": [_plain_placement(one) for one in tensor.placements]}


def _plain_placement(placement: Any) -> list[Any]:
    arguments = [name for name in ("dim", "split_factor", "reduce_op") if hasattr(placement, name)]
    return [type(placement).__name__, {name: getattr(placement, name) for name in arguments}]


def placements_in(distribution: dict[str, Any]) -> list[Any] | None:
    """Rebuilds the placements that distribution_of() saved. Returns None if one has an unknown type."""
    from torch.distributed.tensor import placement_types
    placements = distribution["placements"]
    if any(kind not in ("Replicate", "Shard", "_StridedShard", "Partial") for kind, _ in placements):
        return None
    return [getattr(placement_types, kind)(**arguments) for kind, arguments in placements]


def wrap_shard(local: torch.Tensor, mesh: Any, placements: Any, shape: Sequence[int], stride: Any = None) -> Any:
    """Returns a DTensor around `local`, without copying or moving it.

    DTensor.from_local() would move a shard that is offloaded to the host onto the GPU. So it is called with a meta
    tensor, which it does not move, and only the resulting spec is used.
    """
    from torch.distributed.tensor import DTensor
    stand_in = torch.empty(local.shape, dtype=local.dtype, device="meta")
    described = DTensor.from_local(stand_in, mesh, placements, run_check=False, shape=torch.Size(shape),
                                   stride=stride or strides_of(shape, range(len(shape))))
    return DTensor(local.detach(), described._spec, requires_grad=local.requires_grad)
