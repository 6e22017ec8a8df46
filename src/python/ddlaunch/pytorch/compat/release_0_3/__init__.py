"""Finds and reads the snapshots that release 0.3.0 wrote. The trainer adapters use only the names exported here."""
from .records import OldRecord
from .trainers import OldSnapshot, find_training

__all__ = ["OldRecord", "OldSnapshot", "find_training"]
