"""Finds and tracks the checkpoints that Lightning itself writes. They are files, or folders for sharded strategies."""
from __future__ import annotations

import contextlib
import glob
import os
import re
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import torch

from ...state.inspection import Inspection
from ...state.unpickling import load_file
from ..own_checkpoints import OwnCheckpoint, Remarks, modified, warn_if_unreadable
from ..training import TrainerSession, wrapped


class Saves:
    """Records which checkpoints Lightning has saved since the last snapshot, since a resume will save them again."""

    def __init__(self, trainer: Any, training: TrainerSession) -> None:
        self._trainer, self._training = trainer, training
        self._repeated = set(training.notes.get("saved", ()) if training.has_snapshot else ())
        self.needs_snapshot = False

    @contextlib.contextmanager
    def followed(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            stack.enter_context(wrapped(self._trainer, "save_checkpoint", self._save))
            for callback in self._trainer.checkpoint_callbacks:
                if self._repeated and hasattr(callback, "file_exists"):
                    stack.enter_context(wrapped(callback, "file_exists", self._exists))
            # A stopped call that repeats its last steps deletes no checkpoints. A later training may have reused the
            # name of a file that this call deleted the first time.
            if self._training.stop and self._repeated:
                stack.enter_context(wrapped(self._trainer.strategy, "remove_checkpoint", lambda *_: None))
            yield

    def on_snapshot(self) -> None:
        if self.needs_snapshot:
            self._training.wait()
            self._training.note(saving=None, saved=sorted(self._repeated))
            self.needs_snapshot = False

    def _save(self, plain: Callable[..., None], filepath: Any, *args: Any, **named: Any) -> None:
        training, is_written = self._training, bool(self._training.stop) and self._is_repeated(filepath)
        self._repeated.discard(str(filepath))
        if training.is_active:
            self.needs_snapshot = True
            saved = {*training.notes.get("saved", ()), str(filepath)}
            training.note(saving=self._trainer.global_step, saved=sorted(saved))
        if not is_written:
            plain(filepath, *args, **named)

    def _exists(self, plain: Callable[..., bool], filepath: Any, *args: Any, **named: Any) -> bool:
        """Wraps ModelCheckpoint.file_exists(), so that a checkpoint that is saved again gets no "-v1" suffix."""
        return plain(filepath, *args, **named) and not self._is_repeated(filepath)

    def _is_repeated(self, path: Any) -> bool:
        """Returns whether this checkpoint had already been saved between the snapshot and the restart.

        Rank 0 decides for all ranks, since a file name may contain a metric that differs between them.
        """
        return bool(self._trainer.strategy.broadcast(str(path) in self._repeated))


def loading_with_permits(trainer: Any, training: TrainerSession) -> contextlib.AbstractContextManager[None]:
    """Returns a context in which a checkpoint that Lightning loads can call only what a snapshot could."""
    def load_checkpoint(plain: Callable[..., Any], *args: Any, **named: Any) -> Any:
        with wrapped(torch, "load", lambda load, *args, **named: load_file(load, training.permits, *args, **named)):
            return plain(*args, **named)

    return wrapped(trainer.strategy, "load_checkpoint", load_checkpoint)


def callbacks_without_folder(trainer: Any) -> list[Any]:
    """Returns the checkpoint callbacks for which the program has left the choice of a folder to Lightning.

    An earlier validate(), test() or Tuner search has made that choice already, as VERSION/checkpoints of the logger.
    """
    def is_of_this_start(folder: Any) -> bool:
        if Path(folder).name != "checkpoints" or not trainer.loggers:
            return False
        version = trainer.loggers[0].version
        # Only rank 0 is sure to have the number that the folder was named after.
        return bool(re.fullmatch(re.escape(version) if isinstance(version, str) else r"version_\d+",
                                 Path(folder).parent.name))

    savers = [one for one in trainer.checkpoint_callbacks if hasattr(one, "dirpath")]
    return [one for one in savers if one.dirpath is None or is_of_this_start(one.dirpath)]


def checkpoint_folders(trainer: Any) -> dict[str, str]:
    return {one.state_key: str(one.dirpath) for one in trainer.checkpoint_callbacks if getattr(one, "dirpath", None)}


def list_checkpoints(folders: list[str]) -> dict[str, int]:
    for folder in folders:
        warn_if_unreadable(folder)
    times = modified([path for folder in folders
                      for path in glob.glob(os.path.join(glob.escape(folder), "**", "*.ckpt"), recursive=True)])
    # Saving a sharded checkpoint again reuses its folder, so use the time of the newest file in the folder.
    for path in filter(os.path.isdir, times):
        times[path] = max(modified(glob.glob(os.path.join(glob.escape(path), "*"))).values(), default=times[path])
    return dict(sorted(times.items(), key=lambda item: -item[1]))


def inspect_checkpoint(path: str, remarks: Remarks) -> OwnCheckpoint | None:
    """Returns the checkpoint's step, or None if the checkpoint is only partly written or has only weights.

    The note "saving" holds a checkpoint's step from its save until the next snapshot has been attempted. Such a
    checkpoint is reported as not whole, so that an earlier snapshot is preferred: a checkpoint has no random state.
    """
    saving = remarks.notes.get("saving")
    file = _main_file(Path(path), may_be_mixed=saving is not None) if os.path.isdir(path) else path
    if not file or not zipfile.is_zipfile(file):
        return None
    try:
        with zipfile.ZipFile(file) as archive:
            (name,) = (one for one in archive.namelist() if one.partition("/")[2] == "data.pkl")
            checkpoint = dict(Inspection(archive.read(name)).values[0])
    # Unpickling may raise anything. Skip this checkpoint, since a snapshot or an older checkpoint may still load.
    except Exception:
        return None
    # A checkpoint without this key has only weights.
    if ("optimizer_states" if file == path else "lr_schedulers") not in checkpoint:
        return None
    if 0 < len(list(Path(path).glob("checkpoint/*optim_states.pt"))) < checkpoint.get("dp_world_size", 0):
        return None  # some ranks have not written their ZeRO shards
    return OwnCheckpoint(checkpoint["global_step"], checkpoint["global_step"] != saving)


def _main_file(folder: Path, may_be_mixed: bool) -> Path | None:
    """Returns the file with Lightning's own state in a sharded checkpoint, or None if the checkpoint is incomplete.

    Rank 0 writes DeepSpeed's `latest` or FSDP's `meta.pt` last. If another file is newer, a second save into the same
    folder was interrupted. That is checked only with `may_be_mixed`.
    """
    models = sorted(folder.glob("checkpoint/*model_states.pt"))
    last, earlier = (folder / "latest", models[:1]) if models else (folder / "meta.pt", list(folder.glob("*.distcp")))
    if not last.exists() or not all(map(zipfile.is_zipfile, folder.glob("checkpoint/*.pt"))):
        return None
    if may_be_mixed and any(one.stat().st_mtime_ns > last.stat().st_mtime_ns for one in earlier):
        return None
    return models[0] if models else last
