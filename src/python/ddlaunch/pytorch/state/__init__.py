"""Saves a program's named objects, such as models and optimizers, in snapshots, and loads them again.

README.md in this folder explains the design and its terms.
"""
from .holder import Unsupported, is_a
from .named import NamedState
from .objects import get_state, has_state, set_state

__all__ = ["NamedState", "Unsupported", "get_state", "has_state", "is_a", "set_state"]
