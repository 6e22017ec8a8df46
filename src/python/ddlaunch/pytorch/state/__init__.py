"""A program's named objects as the pieces of a snapshot. README.md in this folder explains the design."""
from .holder import Unsupported, is_a
from .named import NamedState
from .objects import get_state, has_state, set_state

__all__ = ["NamedState", "Unsupported", "get_state", "has_state", "is_a", "set_state"]
