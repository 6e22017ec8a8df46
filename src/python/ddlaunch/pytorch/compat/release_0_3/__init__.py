"""Finds and reads the snapshots of release 0.3.0. The trainers use only the names below."""
from .records import OldRecord
from .trainers import OldSnapshot, find_training

__all__ = ["OldRecord", "OldSnapshot", "find_training"]
