"""Reads the formats in which earlier releases have stored snapshots. Users may still have such files, so this stays.

resumable_loops     continues the snapshots of resumable(), which releases 0.3.0 to 0.6.0 had, in a Training
release_0_3         finds and reads the snapshots of release 0.3.0, which have no table of named tensors
release_0_5         reads a trainer's attributes as releases up to 0.5.0 stored them

The rest of the package uses only the names that are exported here. Three small differences are handled where the
current format is read: a generator's state in random_state.set_state(), the padding of DeepSpeed's shards in the class
Engine, and the names of parameters in Optimizer._main_model().
"""
from .release_0_3.records import OldRecord
from .release_0_3.trainers import OldSnapshot, find_training
from .release_0_5 import attribute_records
from .resumable_loops import LoopSearch, LoopSnapshot, saved_values

__all__ = ["LoopSearch", "LoopSnapshot", "OldRecord", "OldSnapshot", "attribute_records", "find_training",
           "saved_values"]
