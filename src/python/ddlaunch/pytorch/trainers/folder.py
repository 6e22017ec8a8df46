"""Chooses the folder for a trainer's snapshots. This module imports no training framework.

The snapshots of the output folder `out` belong in out/_snapshots. But many scripts refuse an output folder that has
files and no checkpoint. So while `out` is empty, they are kept beside it, in .out.snapshots. Once `out` has content,
they are moved in, and .out.snapshots becomes a symlink, because the agents use one path for the whole launch.
"""
from __future__ import annotations

import atexit
import contextlib
import errno
import os
from collections.abc import Iterator
from pathlib import Path

from ..._collectives import barrier, broadcast
from ..._lines import warn_once
from ..._snapshots import is_debugging

INSIDE = "_snapshots"  # Trainer does not upload files whose names begin with an underscore to the Hub.
_DISK_FAULTS = (errno.EIO, errno.ENOSPC, errno.EDQUOT, errno.ETIMEDOUT, errno.ENOTCONN)


class Folder:
    """The folder of a training's snapshots. All ranks must construct it together.

    `path` is the directory to open. If the caller gives a `directory`, that is used unchanged. `name` identifies the
    folder, and stays the same whether the snapshots are inside the output folder or beside it.
    """

    def __init__(self, output: str, directory: str | os.PathLike | None, timeout: float) -> None:
        # All ranks use rank 0's output folder, since a name with a timestamp may differ between ranks.
        output = broadcast(os.fspath(output), 0)
        self.path = os.fspath(directory or os.path.join(output, INSIDE))
        self.name = os.path.abspath(self.path)
        self._places: _Places | None = None  # This is set only on each node's local rank 0, which moves the files.
        self._steps = 0
        if not directory:
            self._choose(output, timeout)

    def _choose(self, output: str, timeout: float) -> None:
        """Decides whether the snapshots go inside or beside the output folder, and prepares that place.

        Rank 0 goes first, so that the other ranks find a shared disk already prepared. Nodes that have their own disks
        follow rank 0's choice.
        """
        is_lead, beside = os.environ.get("RANK", "0") == "0", _path_beside(output)
        places = _Places(Path(os.path.realpath(output)))
        if is_lead and not is_debugging():
            places.prepare(needs_link=False)
        is_beside = broadcast(is_lead and places.has_path_beside(), 0, timeout)
        if os.environ.get("LOCAL_RANK", "0") == "0" and not is_debugging():
            if not is_lead and (is_beside or places.has_path_beside()):
                places.prepare(needs_link=is_beside)
            self._places = places
            # A script may write nothing to the output folder until after the training, so try the move at exit too.
            atexit.register(self.settle)
        barrier(timeout)
        if places.has_path_beside():
            self.path = os.fspath(beside)

    def on_step(self, has_saved: bool) -> None:
        """Tries to move the snapshots into the output folder after a checkpoint, and at steps 1, 2, 4, 8 and so on.

        It does not try at every step, since the disk may be slow.
        """
        self._steps += 1
        if has_saved or self._steps & (self._steps - 1) == 0:
            self.settle()

    def settle(self) -> None:
        """Moves the snapshots into the output folder if that has content by now."""
        with _warning_of_faults():
            if self._places and self._places.move_in():
                self._places = None


def places_of(output: str, directory: str | os.PathLike | None) -> list[str | os.PathLike]:
    """Returns the paths at which a Folder with these arguments may have snapshots. It changes no file."""
    return [directory] if directory else [os.path.join(output, INSIDE), _path_beside(output)]


@contextlib.contextmanager
def _warning_of_faults() -> Iterator[None]:
    """Suppresses any OSError in the block, and warns if the error is a disk fault.

    The other errors mean that another node has already done the work, or that the move is not permitted.
    """
    try:
        yield
    except OSError as error:
        if error.errno in _DISK_FAULTS:
            warn_once(f"cannot find or move their folder: {error}")


def _path_beside(output: str | Path) -> Path:
    """Returns the path .NAME.snapshots beside the output folder NAME.

    A relative path stays relative if possible, since the nodes may have different working directories.
    """
    path = Path(output)
    if path.name in ("", "..") or os.path.islink(path):
        path = Path(os.path.realpath(path))
    return path.parent / f".{path.name}.snapshots"


class _Places:
    """Manages the two places for snapshots on one node's disk: inside the output folder, and beside it."""

    def __init__(self, output: Path) -> None:
        self._output, self._inside, self._beside = output, output / INSIDE, _path_beside(output)

    def has_path_beside(self) -> bool:
        """Returns whether the path beside the output folder exists and belongs to this user or to the folder's owner.

        A snapshot chooses the weights, so a path that another user has put into a shared parent folder is ignored.
        """
        with _warning_of_faults():
            return self._beside.lstat().st_uid in (os.geteuid(), self._output.stat().st_uid)
        return False

    def prepare(self, needs_link: bool) -> None:
        with _warning_of_faults():  # After an error, the snapshots stay where they are.
            self._output.mkdir(parents=True, exist_ok=True)
            is_empty = self._is_empty()
            if self.has_path_beside() and not self._beside.exists():
                self._beside.unlink()  # This link led to snapshots that were removed with the output folder.
                # The script itself may have removed the output folder during this launch. The agents then still write
                # to the path beside it, so that path must exist.
                needs_link = True
            if os.path.lexists(self._beside):
                self.move_in()
            elif is_empty:
                self._create_beside()
            elif needs_link:
                self._inside.mkdir(exist_ok=True)
                self._link()

    def move_in(self) -> bool:
        """Moves the snapshots into the output folder. Returns False if they must wait because it is still empty."""
        if not self.has_path_beside() or self._beside.is_symlink():
            return True
        if self._is_empty():
            return False
        try:
            self._beside.rename(self._inside)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                raise
            # Both folders have files: an agent wrote during a move, or an older ddlaunch used the inner folder.
            for file in self._beside.iterdir():
                file.rename(self._inside / file.name)
            self._beside.rmdir()
        self._link()
        return True

    def _is_empty(self) -> bool:
        with os.scandir(self._output) as entries:
            return next(entries, None) is None

    def _create_beside(self) -> None:
        """Creates the snapshots' folder beside the output folder, if it can be moved inside later.

        To test that, the folder is created inside and then moved out. That move fails wherever the move back would
        fail, for example if the output folder is a mount point.
        """
        try:
            self._inside.mkdir(self._output.stat().st_mode & 0o777)
            self._inside.rename(self._beside)
        except FileExistsError:
            pass  # Another job is creating the same folder.
        except OSError:
            self._inside.rmdir()

    def _link(self) -> None:
        self._beside.symlink_to(Path(self._output.name, INSIDE))
