"""A holder gets and sets the state of one named object, and says what is known about that state."""
from __future__ import annotations

import dataclasses
import enum
from collections.abc import Collection
from typing import Any

import torch

from ..data.loader import is_a
from .dummy_steps import DummySteps
from .unpickling import Permits

__all__ = ["LAYOUT", "Block", "FirstTensor", "Holder", "InPlace", "Section", "Unsupported", "is_a"]

LAYOUT = "(layout)"  # the key of an entry without tensors that says how the others are arranged


class Unsupported(TypeError):
    """Snapshots cannot hold this object."""


class InPlace(enum.Enum):
    """When a saved tensor is loaded into the program's tensor of the same name, and not into a new one."""

    ALWAYS = enum.auto()  # another shape or type is a misfit
    IF_IT_FITS = enum.auto()
    # Only if the program had never replaced the tensor. Otherwise the initial one may alias, say, the data set.
    IF_NEVER_REPLACED = enum.auto()


class Section(enum.IntEnum):
    """The sections of a part's table. One is made anew only when its own tensors change their names or shapes."""

    TRAINED, OBJECTS, VARYING, RECORDS = range(4)


@dataclasses.dataclass
class FirstTensor:
    """A tensor as the program had it before any load or step."""

    address: int
    shape: torch.Size
    dtype: torch.dtype
    device: torch.device


@dataclasses.dataclass
class Block:
    """A rank's box of a tensor that a framework shards by itself. A rank may have several blocks of one name."""

    name: str
    local: torch.Tensor
    global_shape: tuple[int, ...]
    offsets: tuple[int, ...]


class Holder:
    """The base class of the adapters that capture and load one kind of object.

    A state is a dict of entries. At another world size, each entry goes to new ranks as a whole or not at all."""

    kind = "an object"  # snapshots hold this text, so that no state is loaded into another kind of holder
    section = Section.OBJECTS
    is_trained = False  # a training cannot go on if a rank's state is lost, or if a new rank gets none
    resizes_itself = False  # at another world size, each rank gives old rank 0's state to load_resized()
    is_inspected = True  # capture() has no side effects, so it is also called at the start and before a load

    def __init__(self, name: str, value: Any) -> None:
        self.name, self.value = name, value
        self.fixed_size_cause: str | None = None
        self.replicated: Collection[str] = ()  # the last capture's entries whose tensors are equal on all ranks
        self.assumed: Collection[str] = ()  # those of them that nothing keeps equal, so that the ranks compare them
        self.loss = ""  # says what a resume is known not to bring back, for its verdict
        self.permits = Permits()
        self.dummy_steps = DummySteps()
        self.first_tensors: dict[str, FirstTensor] = {}
        self.new: Collection[str] = ()  # during a load that allows new state: what find_new() has returned
        # A snapshot saves these beside the entries, and a load fills them. They are in no record, so their boxes may
        # differ between the two.
        self.blocks: list[Block] = []
        self.inner_optimizers: list[Any] = []  # the optimizers of torch.optim inside another package's object

    def name_of(self, key: str) -> str:
        return f"{self.name}.{key}" if key else self.name

    def has_first_memory(self, name: str, local: torch.Tensor) -> bool:
        first = self.first_tensors.get(name)
        return first is not None and first.address == local.data_ptr()

    def capture(self) -> dict[str, Any]:
        """Returns the entries, without copying tensors."""
        raise NotImplementedError

    def capture_before_training(self) -> dict[str, Any]:
        return self.capture() if self.is_inspected else {}

    def steady_tensors(self) -> dict[str, Any]:
        """The tensors that usually change only in an optimizer's step, and so may be copied in the background.

        The keys name them in messages."""
        return {}

    def trained_tensors(self) -> dict[str, Any]:
        """The tensors that the check of a resume watches, for an object that live.py cannot look into."""
        return {}

    def find_new(self, _keys: Collection[str], _live: dict[str, Any], _layout: Any) -> Collection[str]:
        """What the snapshot lacks, and a load could leave as it is. The arguments are those of check()."""
        return ()

    def check(self, keys: Collection[str], live: dict[str, Any], layout: Any) -> None:
        """Raises Misfit if the saved entries with these keys cannot be loaded. `layout` is the entry LAYOUT."""

    def prepare(self, layout: Any) -> None:
        """Does the part of a load that may disturb state. It is called when all fits, before any object is loaded."""

    def load(self, entries: dict[str, Any]) -> None:
        raise NotImplementedError

    def load_resized(self, entries: dict[str, Any]) -> None:
        raise NotImplementedError

    def in_place(self, _key: str) -> InPlace:
        return InPlace.IF_NEVER_REPLACED

    def follows_rank_0(self, key: str) -> bool:
        """Whether a new rank takes old rank 0's entry even if the old ranks differ."""
        return key == LAYOUT

    def must_be_equal(self, _key: str) -> bool:
        """Whether the world size can change only if the entry is sharded, or equal on all ranks."""
        return self.is_trained

    def may_be_weight(self, _dtype: str, _dimensions: int, _is_trainable: bool) -> bool:
        """Whether new ranks need an entry with such a tensor, although it is not known to be trained.

        A tensor is trainable if it collects gradients or is distributed."""
        return False

    def stop_assuming(self) -> None:
        """The entries in `assumed` differ between ranks, and are own state from now on."""

    def parameter_of(self, _name: str) -> Any:
        """The parameter whose device and mesh a new tensor of that name gets, or None."""
        return None
