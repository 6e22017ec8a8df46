"""Defines Holder, the base class of the adapters that get and set the state of one object, such as a model."""
from __future__ import annotations

import dataclasses
import enum
from collections.abc import Collection
from typing import Any

import torch

from ..data.loader import is_a
from .dummy_steps import DummySteps
from .permits import Permits

__all__ = ["LAYOUT", "Block", "FirstTensor", "Holder", "InPlace", "Section", "Unsupported", "is_a"]

# The key of a special entry in an object's state. It holds no tensors, and describes how the other entries are
# arranged.
LAYOUT = "(layout)"


class Unsupported(TypeError):
    """Raised for an object that snapshots cannot save."""


class InPlace(enum.Enum):
    """Says when a saved tensor is loaded into the program's tensor of the same name, instead of into a new tensor."""

    ALWAYS = enum.auto()  # The load raises Misfit if the shape or the dtype differs.
    IF_IT_FITS = enum.auto()
    # The tensor is loaded in place only if the program had not replaced it before the snapshot. Otherwise the initial
    # tensor may share memory with something that must not be overwritten, such as the data set.
    IF_NEVER_REPLACED = enum.auto()


class Section(enum.IntEnum):
    """The sections of the table that lists a snapshot's tensors.

    A section is rebuilt only when its own tensors change their names or shapes, so stable sections stay cached.
    """

    TRAINED, OBJECTS, VARYING, RECORDS = range(4)


@dataclasses.dataclass
class FirstTensor:
    """Describes a tensor as the program created it, before any load or training step."""

    address: int
    shape: torch.Size
    dtype: torch.dtype
    device: torch.device


@dataclasses.dataclass
class Block:
    """A rectangular block of a larger tensor that a framework shards by itself, without DTensor.

    A rank may hold several blocks with the same name.
    """

    name: str
    local: torch.Tensor
    global_shape: tuple[int, ...]
    offsets: tuple[int, ...]


class Holder:
    """The base class of the adapters that capture and load one kind of object.

    An object's state is a dict, whose items are called entries. When a job resumes with more ranks, a new rank gets
    each entry either completely or not at all.
    """

    kind = "an object"  # Snapshots store this text, so that a state is never loaded into another kind of holder.
    section = Section.OBJECTS
    # True if the training cannot go on when a rank's state of this object is lost, or when a new rank gets none.
    is_trained = False
    # True if the object adapts to another world size itself. Each rank then passes rank 0's saved state to
    # load_resized().
    resizes_itself = False
    # True if capture() has no side effects, so that it may also be called at the start and before a load.
    is_inspected = True
    # True if the state may have containers with a great many small arrays, as a replay buffer has. Such arrays are then
    # saved inside the pickle, since a piece for each would be slow.
    has_long_containers = False
    # True if a snapshot leaves the object out while it is empty, so that a load does not miss it.
    is_optional = False

    def __init__(self, name: str, value: Any) -> None:
        self.name, self.value = name, value
        self.fixed_size_cause: str | None = None
        # The keys of the entries in the last capture whose tensors are equal on all ranks.
        self.replicated: Collection[str] = ()
        # The keys in `replicated` that are only assumed to be equal. The ranks verify them by comparing checksums.
        self.assumed: Collection[str] = ()
        # Describes any state that a resume is known not to restore. The resume check includes this text in its report.
        self.loss = ""
        self.permits = Permits()
        self.dummy_steps = DummySteps()
        self.first_tensors: dict[str, FirstTensor] = {}
        # During a load that allows state which the snapshot lacks, this holds the result of find_new().
        self.new: Collection[str] = ()
        # Blocks of sharded tensors, which a snapshot saves in addition to the entries, and which a load fills in place.
        # They are not listed in the object's record, so a load may ask for other offsets and shapes than were saved.
        self.blocks: list[Block] = []
        # The torch.optim optimizers inside the object, if it is another package's wrapper around them.
        self.inner_optimizers: list[Any] = []

    @property
    def title(self) -> str:
        """Says what a message calls this object."""
        return f"`{self.name}`"

    def name_of(self, key: str) -> str:
        return f"{self.name}.{key}" if key else self.name

    def has_first_memory(self, name: str, local: torch.Tensor) -> bool:
        first = self.first_tensors.get(name)
        return first is not None and first.address == local.data_ptr()

    def capture(self) -> dict[str, Any]:
        """Returns the object's current state as a dict of entries, without copying tensors."""
        raise NotImplementedError

    def capture_before_training(self) -> dict[str, Any]:
        return self.capture() if self.is_inspected else {}

    def follow(self, _value: Any) -> bool:
        """Saves `value` from now on, if its state can be loaded into the present object. Returns whether it can."""
        return False

    def steady_tensors(self) -> dict[str, Any]:
        """Returns the tensors that usually change only in an optimizer's step, and so can be copied in the background.

        The keys are the names that messages use for the tensors.
        """
        return {}

    def weights(self) -> dict[str, Any]:
        """Returns the tensors that must stay finite."""
        return self.steady_tensors()

    def trained_tensors(self) -> dict[str, Any]:
        """Returns the tensors that the resume check compares, for kinds of objects that live.py cannot inspect."""
        return {}

    def find_new(self, _keys: Collection[str], _live: dict[str, Any], _layout: Any) -> Collection[str]:
        """Returns the keys of the state that the snapshot lacks, and that a load can leave at its current value.

        The arguments are the same as for check().
        """
        return ()

    def check(self, keys: Collection[str], live: dict[str, Any], layout: Any) -> None:
        """Raises Misfit if the saved entries, whose keys are `keys`, cannot be loaded into the object.

        `live` holds the object's current entries, and `layout` is the saved entry with the key LAYOUT.
        """

    def prepare(self, layout: Any) -> None:
        """Does any preparation for load() that may change state as a side effect.

        It is called after all objects have passed check(), and before any object is loaded.
        """

    def load(self, entries: dict[str, Any]) -> None:
        raise NotImplementedError

    def load_resized(self, entries: dict[str, Any]) -> None:
        raise NotImplementedError

    def in_place(self, _key: str) -> InPlace:
        return InPlace.IF_NEVER_REPLACED

    def follows_rank_0(self, key: str) -> bool:
        """Whether a newly added rank loads rank 0's saved entry `key`, even if the saved ranks' entries differ."""
        return key == LAYOUT

    def must_be_equal(self, _key: str) -> bool:
        """Whether the entry must be sharded or equal on all ranks for the snapshot to load at another world size."""
        return self.is_trained

    def may_be_weight(self, _dtype: str, _dimensions: int, _is_trainable: bool) -> bool:
        """Whether a tensor with these properties may be a trained weight, so that newly added ranks need its entry.

        This matters for objects that are not known to be trained. A tensor counts as trainable if it accumulates
        gradients or is a DTensor.
        """
        return False

    def stop_assuming(self) -> None:
        """Called when the entries in `assumed` turn out to differ between ranks. Each rank then saves its own copy."""

    def stop_being_copy(self) -> None:
        """Called when the entries in `replicated` turn out to differ between ranks."""

    def parameter_of(self, _name: str) -> Any:
        """Returns the parameter whose device and mesh a load uses when it allocates the tensor of this name, or None.
        """
        return None
