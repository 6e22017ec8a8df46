"""ddlaunch's worker library for Python: a process's place in its job, the job's store, and training that outlives the
death of a peer. Needs nothing but the standard library; docs/library/python.md is the overview.

Times are in seconds. The library raises Error or its subclass Timeout, and ValueError or TypeError for a wrong
argument. Without a launcher, a program runs as a single rank. `__version__` names the release.
"""
# These modules watch the program.
from . import _ddp_wrappers, _interrupt, _program_files, _program_variables, _seed, _uncaught  # noqa: F401
from ._collectives import all_gather, all_reduce, barrier, broadcast
from ._elastic import Round, run_elastic
from ._library import Error, Timeout, version
from ._library import installed_prefix as _installed_prefix
from ._progress import expect_heartbeats, heartbeat, section
from ._report import checkpoint_requested, do_not_retry, exclude_this_node, report_error
from ._sampler import Sampler
from ._snapshots import Snapshot, Snapshots
from ._state import Checkpoint, Checkpoints
from ._world import Store, World
from .pytorch.fields import Fields
from .pytorch.trainers.entry import fit, train
from .pytorch.training.entry import Training

__all__ = [
    "Checkpoint", "Checkpoints", "Error", "Fields", "Round", "Sampler", "Snapshot", "Snapshots", "Store", "Timeout",
    "Training", "World", "all_gather", "all_reduce", "barrier", "broadcast", "checkpoint_requested", "do_not_retry",
    "exclude_this_node", "expect_heartbeats", "fit", "heartbeat", "report_error", "run_elastic", "section", "train",
    "version",
]
__version__ = version()
cmake_prefix_path = _installed_prefix()  # for CMAKE_PREFIX_PATH, and after `pip install` for PKG_CONFIG_PATH too


def __getattr__(name: str) -> type:
    """These classes need PyTorch. So they are imported at their first use, and are not in __all__."""
    if name == "Batches":
        from .pytorch.data.batches import Batches
        return Batches
    if name == "PersistentWorkers":
        from .pytorch.data.persistent import PersistentWorkers
        return PersistentWorkers
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
