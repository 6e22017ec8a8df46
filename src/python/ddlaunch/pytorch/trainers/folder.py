"""Where a trainer's snapshots lie: in out/_snapshots, or in .out.snapshots while the output folder `out` is empty.

Many scripts refuse an output folder that has files but no checkpoint. Once it has content, the snapshots move in. A
link takes their place, because the agents write to one path for the whole launch. Needs no framework.

The empty folder has the sticky bit, so that one which was removed and created again does not get the old snapshots.
"""
from __future__ import annotations

import atexit
import contextlib
import errno
import os
import shutil
import stat
from collections.abc import Iterator
from pathlib import Path

from ..._collectives import barrier, broadcast
from ..._lines import warn, warn_once
from ..._snapshots import is_debugging

INSIDE = "_snapshots"  # Trainer uploads no name that begins with an underscore
_DISK_FAULTS = (errno.EIO, errno.ENOSPC, errno.EDQUOT, errno.ETIMEDOUT, errno.ENOTCONN)


class Folder:
    """Chooses `path`, the directory to open. All ranks create it together. A `directory` is used as it is.

    `name` is the same wherever the files are."""

    def __init__(self, output: str, directory: str | os.PathLike | None, timeout: float) -> None:
        output = broadcast(os.fspath(output), 0)  # a folder that is named by the time may differ between ranks
        self.path = os.fspath(directory or os.path.join(output, INSIDE))
        self.name = os.path.abspath(self.path)
        self._places: _Places | None = None  # only a node's first rank moves files
        self._steps = 0
        if not directory:
            self._choose(output, timeout)

    def _choose(self, output: str, timeout: float) -> None:
        """Rank 0 goes first, so that the others find a shared disk ready. Nodes with a disk each follow its choice."""
        is_lead, beside = os.environ.get("RANK", "0") == "0", _path_beside(output)
        places = _Places(Path(os.path.realpath(output)))
        if is_lead and not is_debugging():
            places.prepare(needs_link=False)
        is_beside = broadcast(is_lead and places.has_path_beside(), 0, timeout)
        if os.environ.get("LOCAL_RANK", "0") == "0" and not is_debugging():
            if not is_lead and (is_beside or places.has_path_beside()):
                places.prepare(needs_link=is_beside)
            self._places = places
            atexit.register(self.settle)  # a script may save its model only after the training
        barrier(timeout)
        if places.has_path_beside():
            self.path = os.fspath(beside)

    def on_step(self, has_saved: bool) -> None:
        """Tries the move after each checkpoint and at steps 1, 2, 4, 8 and so on, since the disk may be slow."""
        self._steps += 1
        if has_saved or self._steps & (self._steps - 1) == 0:
            self.settle()

    def settle(self) -> None:
        """Moves the snapshots into the output folder if that has content by now."""
        with _warning_of_faults():
            if self._places and self._places.move_in():
                self._places = None


def places_of(output: str, directory: str | os.PathLike | None) -> list[str | os.PathLike]:
    """Where a Folder with these arguments may have snapshots. It touches no file."""
    return [directory] if directory else [os.path.join(output, INSIDE), _path_beside(output)]


@contextlib.contextmanager
def _warning_of_faults() -> Iterator[None]:
    """Suppresses any OSError. Those without a warning mean that another node was faster, or that no move is allowed."""
    try:
        yield
    except OSError as error:
        if error.errno in _DISK_FAULTS:
            warn_once(f"cannot find or move their folder: {error}")


def _path_beside(output: str | Path) -> Path:
    """Keeps a relative path if it can, since the nodes may have different working directories."""
    path = Path(output)
    if path.name in ("", "..") or os.path.islink(path):
        path = Path(os.path.realpath(path))
    return path.parent / f".{path.name}.snapshots"


class _Places:
    """The two places on one node's disk."""

    def __init__(self, output: Path) -> None:
        self._output, self._inside, self._beside = output, output / INSIDE, _path_beside(output)

    def has_path_beside(self) -> bool:
        """Loading a snapshot can run code, so what a stranger has put into a shared parent does not count."""
        with _warning_of_faults():
            return self._beside.lstat().st_uid in (os.geteuid(), self._output.stat().st_uid)
        return False

    def prepare(self, needs_link: bool) -> None:
        with _warning_of_faults():  # the snapshots then stay where they are
            self._output.mkdir(parents=True, exist_ok=True)
            is_empty = self._is_empty()
            if self.has_path_beside() and self._was_output_removed():
                self._set_aside()
                needs_link = True  # the script itself may have removed it, while the agents still write there
            if os.path.lexists(self._beside):
                self.move_in()
            elif is_empty:
                self._create_beside()
            elif needs_link:
                self._inside.mkdir(exist_ok=True)
                self._link()

    def move_in(self) -> bool:
        """Returns False while the snapshots have to stay beside the output folder."""
        if not self.has_path_beside() or self._beside.is_symlink():
            return True
        if self._is_empty():
            return False
        try:
            self._beside.rename(self._inside)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                raise
            for file in self._beside.iterdir():  # an agent has written during a move, or an older release has run
                file.rename(self._inside / file.name)
            self._beside.rmdir()
        self._link()
        self._output.chmod(self._output.stat().st_mode & ~stat.S_ISVTX)
        return True

    def _is_empty(self) -> bool:
        with os.scandir(self._output) as entries:
            return next(entries, None) is None

    def _was_output_removed(self) -> bool:
        """chmod clears the sticky bit too, but leaves the folder older than its snapshots."""
        if self._beside.is_symlink():
            return not self._beside.exists()
        output = self._output.stat()
        is_untouched = self._is_empty() and output.st_mtime_ns < self._beside.stat().st_mtime_ns
        return not (output.st_mode & stat.S_ISVTX or is_untouched)

    def _set_aside(self) -> None:
        """A copy of the project may also lose an empty folder or its mode, so the last snapshots are not removed."""
        if self._beside.is_symlink():
            self._beside.unlink()
        elif any(name.startswith("run") for name in os.listdir(self._beside)):
            old = self._beside.with_name(self._beside.name + ".old")
            shutil.rmtree(old, ignore_errors=True)
            self._beside.rename(old)
            warn(f"{self._output} seems to have been removed, so a new launch starts anew; its snapshots are now in "
                 f"{old}, and --resume=STEP goes on from them if you move that folder to {self._inside}")
        else:
            shutil.rmtree(self._beside)

    def _create_beside(self) -> None:
        """The folder is made inside and moved out. That fails wherever it could not move back, as at a mount point."""
        mode = self._output.stat().st_mode
        if mode & stat.S_ISVTX and mode & (stat.S_IWGRP | stat.S_IWOTH):  # a shared folder needs its sticky bit
            return
        self._output.chmod(mode | stat.S_ISVTX)
        try:
            if self._output.stat().st_mode & stat.S_ISVTX:  # some file systems ignore modes
                self._inside.mkdir(mode & 0o777)
                self._inside.rename(self._beside)
        except FileExistsError:
            pass  # another job is doing the same
        except OSError:
            self._output.chmod(mode)
            self._inside.rmdir()

    def _link(self) -> None:
        self._beside.symlink_to(Path(self._output.name, INSIDE))
