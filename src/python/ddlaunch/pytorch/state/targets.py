"""Chooses the memory that each saved tensor is loaded into: the program's own tensor if possible, or else a new one."""
from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any

import torch

from ..._pieces import Kind, Misfit
from .flattening import FlatState, Leaf
from .holder import Holder, InPlace
from .rebuilding import torch_constant
from .records import SavedTensor
from .shards import Box, box_in, box_of, distribution_of, placements_in, wrap_shard
from .tensors import device_type, dtype_name, gpu_index, is_dense, is_dtensor, local_of, strides_of


@dataclasses.dataclass
class Target:
    value: Any  # The tensor or array that the loaded state will contain.
    # The memory to fill. It is None if the tensor already has its values, or is filled under another name.
    local: torch.Tensor | None
    box: Box | None = None


class Targets:
    """Chooses the destination of each tensor in one load. It may raise Misfit, and changes no tensor."""

    def __init__(self, states: list[FlatState], device: torch.device | None, frozen: dict[str, int]) -> None:
        self._device, self._frozen = device, frozen
        self._chosen: dict[str, Target] = {}
        # Maps each destination address to the name of the tensor that is loaded there.
        self._users: dict[int, str] = {}
        self._dummies = {one for state in states for one in state.holder.dummy_steps.tensor_ids()}
        values = [leaf.value for state in states for leaf in state.leaves.values()]
        values += [one for state in states for one in state.wrapping_dtensors.values()]
        self._meshes = {id(one.device_mesh): one.device_mesh for one in values if is_dtensor(one)}

    def choose(self, saved: SavedTensor, state: FlatState) -> Target:
        holder, leaf = state.holder, state.leaves.get(saved.name)
        _check_first_shape(saved, holder)
        is_bound = leaf is not None and holder.in_place(saved.entry) is InPlace.ALWAYS
        if leaf and is_bound and (difference := _difference(saved, leaf)):
            raise Misfit(difference)
        twin = self._chosen.get(saved.same_as or "")
        if saved.checksum is not None:
            target = self._check_frozen(saved, leaf)
        elif twin and not (leaf and is_bound):
            target = Target(twin.value, None)
        elif leaf and (is_bound or self._may_reuse(saved, leaf, holder)):
            target = self._reuse(saved, leaf, state)
        else:
            target = self._allocate(saved, leaf.value if leaf else holder.parameter_of(saved.name))
        self._chosen[saved.name] = target
        return target

    def wrap(self, name: str, local: torch.Tensor, distribution: dict[str, Any], like: Any) -> Any:
        """Wraps a loaded shard in a DTensor with the saved placements. The mesh must have the same shape as before."""
        return wrap_shard(local, *self.saved_placing(name, distribution, like), distribution["shape"])

    def saved_placing(self, name: str, distribution: dict[str, Any], like: Any) -> tuple[Any, Any]:
        """Returns the mesh and the placements for wrap(), or raises Misfit."""
        mesh, placements = self._mesh_for(name, distribution, like), placements_in(distribution)
        if list(mesh.shape) != distribution["mesh"] or placements is None:
            raise Misfit(_needs_its_mesh(name, distribution))
        return mesh, placements

    def _check_frozen(self, saved: SavedTensor, leaf: Leaf | None) -> Target:
        if leaf is None or saved.name not in self._frozen:
            raise Misfit(f"the snapshot has only a checksum of `{saved.name}`, which the program no longer checks as a "
                         "frozen weight")
        if self._frozen[saved.name] != saved.checksum:
            raise Misfit(f"the frozen weight `{saved.name}` has other values than before, and the snapshot has only "
                         "their checksum; the program must load or seed it as it did then")
        self._users.setdefault(leaf.local.data_ptr(), saved.name)
        return Target(leaf.value, None)

    def _may_reuse(self, saved: SavedTensor, leaf: Leaf, holder: Holder) -> bool:
        if _difference(saved, leaf):
            return False
        if saved.was_never_replaced and holder.has_first_memory(leaf.name, leaf.local):
            return True
        is_free = leaf.local.data_ptr() not in self._users and is_dense(leaf.local)
        is_alike = device_type(leaf.local.device) == saved.device
        is_wanted = holder.in_place(saved.entry) is InPlace.IF_IT_FITS or saved.form == "parameter"
        return is_free and is_alike and (is_wanted or id(leaf.value) in self._dummies)

    def _reuse(self, saved: SavedTensor, leaf: Leaf, state: FlatState) -> Target:
        user = self._users.setdefault(leaf.local.data_ptr(), saved.name)
        if user != saved.name and self._chosen[user].value is leaf.value:
            if user in state.leaves and saved.form == "parameter" and not saved.same_as:
                raise Misfit(f"`{saved.name}` is tied to `{user}` in the program, but not in the snapshot")
            if saved.same_as or saved.form == "parameter":
                return Target(leaf.value, None)
        is_shard = is_dtensor(leaf.value) and saved.kind != Kind.OWN
        return Target(leaf.value, leaf.local, box_of(leaf.value) if is_shard else None)

    def _allocate(self, saved: SavedTensor, like: Any) -> Target:
        """Creates a new tensor or array for the saved values.

        `like` supplies the device and the mesh. It is the program's tensor of the same name, or the parameter that the
        saved tensor belongs to, or None.
        """
        placing = self._placing(saved, like)
        box = box_in(saved.shape, *placing) if placing else None
        if placing and not box:
            raise Misfit(_is_no_box(saved.name))
        local = empty_like(saved, box.shape if box else saved.shape, self._device_for(saved, like))
        value = local.detach()
        if placing:
            value = wrap_shard(value, *placing, saved.shape, strides_of(saved.shape, saved.order))
        elif saved.distribution and saved.kind == Kind.OWN:
            value = self.wrap(saved.name, value, saved.distribution, like)
        if saved.form == "array":
            return Target(value.numpy(), local)
        if saved.form == "parameter":
            return Target(torch.nn.Parameter(value, saved.requires_grad), local, box)
        return Target(value.requires_grad_() if saved.requires_grad else value, local, box)

    def _placing(self, saved: SavedTensor, like: Any) -> tuple[Any, Any] | None:
        """Returns the mesh and the placements with which a new tensor is sharded from the saved one.

        Returns None if this rank loads the saved tensor whole.
        """
        if saved.kind == Kind.OWN:
            return None
        if is_dtensor(like) and list(like.shape) == saved.shape and saved.follows_its_parameter:
            return like.device_mesh, like.placements
        if not saved.distribution or (like is not None and not is_dtensor(like) and saved.follows_its_parameter):
            return None
        mesh, placements = self._mesh_for(saved.name, saved.distribution, like), placements_in(saved.distribution)
        if placements is None or mesh.ndim != len(placements):
            raise Misfit(_needs_its_mesh(saved.name, saved.distribution))
        return mesh, placements

    def _mesh_for(self, name: str, distribution: dict[str, Any], like: Any) -> Any:
        if is_dtensor(like):
            return like.device_mesh
        meshes = {mesh for mesh in self._meshes.values() if list(mesh.mesh_dim_names or ()) == distribution["axes"]}
        if len(meshes) != 1:
            raise Misfit(f"nothing tells on which mesh `{name}` lies; make that tensor before the training begins")
        return meshes.pop()

    def _device_for(self, saved: SavedTensor, like: Any) -> torch.device:
        kind, _, offset = saved.device.partition(":")
        if kind == "cuda" and not torch.cuda.is_available():
            return torch.device("cpu")
        if offset:
            return torch.device(kind, (gpu_index(self._device) + int(offset)) % torch.cuda.device_count())
        beside = local_of(like).device if isinstance(like, torch.Tensor) else None
        for device in (beside, self._device):
            if device and device_type(device) == saved.device:
                return device
        return torch.device(kind)


def empty_like(saved: SavedTensor, shape: Sequence[int], device: torch.device | str) -> torch.Tensor:
    return torch.empty_strided(shape, strides_of(shape, saved.order), dtype=torch_constant(saved.dtype), device=device)


def _check_first_shape(saved: SavedTensor, holder: Holder) -> None:
    """Raises Misfit if the program now creates a tensor with another shape or dtype than the saved one.

    A tensor is exempt if the earlier run had itself changed its shape or dtype before the snapshot.
    """
    first = holder.first_tensors.get(saved.name)
    if first and saved.has_first_shape and holder.in_place(saved.entry) is InPlace.IF_NEVER_REPLACED:
        difference = _other_shape(saved, first.shape, first.dtype)
        if difference:
            raise Misfit(difference)


def _other_shape(saved: SavedTensor, shape: Sequence[int], dtype: torch.dtype) -> str | None:
    whole = saved.distribution["shape"] if saved.distribution else saved.shape
    if list(shape) == whole and dtype_name(dtype) == saved.dtype:
        return None
    present = f"{dtype_name(dtype)} {list(shape)}"
    return f"`{saved.name}` is {present} in the program, but {saved.dtype} {whole} in the snapshot"


def _difference(saved: SavedTensor, leaf: Leaf) -> str | None:
    """Returns the reason why the saved tensor cannot be loaded into the program's tensor `leaf`, or None if it can."""
    if difference := _other_shape(saved, leaf.value.shape, leaf.local.dtype):
        return difference
    if saved.kind != Kind.OWN:
        return _is_no_box(saved.name) if is_dtensor(leaf.value) and not box_of(leaf.value) else None
    distribution = distribution_of(leaf.value) if is_dtensor(leaf.value) else None
    if distribution == saved.distribution and list(leaf.local.shape) == saved.shape:
        return None
    if saved.distribution:
        return _needs_its_mesh(saved.name, saved.distribution)
    return f"`{saved.name}` is distributed in the program, but each rank has its own in the snapshot"


def _needs_its_mesh(name: str, distribution: dict[str, Any]) -> str:
    return f"the shards of `{name}` load only as they were placed, on a mesh of the shape {distribution['mesh']}"


def _is_no_box(name: str) -> str:
    return f"the program's shards of `{name}` cannot be cut from those in the snapshot"
