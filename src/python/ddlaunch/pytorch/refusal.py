"""Ends a job whose configuration does not work with snapshots, or has its workers restarted.

The C library decides when a job is ended, so that all languages follow the same rule (docs/reference/resumes.md). These
functions work whether or not a training is open, and this module does not import PyTorch.
"""
from __future__ import annotations

import functools
import os
from typing import NoReturn

from .._library import Error, library
from .._report import do_not_retry
from .._snapshots import _check


def refuse(caller: str, reason: str) -> NoReturn:
    """Raises Error, and tells the agent not to restart the job, since a restart would fail for the same reason."""
    do_not_retry(f"{caller}: {reason}")
    raise Error(f"{caller}: {reason}") from None


def is_inexact_allowed() -> bool:
    """Returns whether the user has passed --allow-inexact."""
    return bool(library.ddl_is_inexact_allowed())


def refuse_or_warn(what: str, remedy: str, on_any_rank: bool = False) -> None:
    """Reports a set-up that certainly could not resume.

    In the launch's first steps, this ends the job with exit code 67 and raises Error. Later, or under --allow-inexact,
    it warns once. Only rank 0 prints the warning, unless `on_any_rank` is set.

        refuse_or_warn("the module `average` is not named, so a resume loses its state", "pass it to Training")
    """
    if library.ddl_refuses_set_up():
        _check(library.ddl_refuse_as_inexact(what.encode(errors="replace"), remedy.encode(errors="replace")))
    if on_any_rank or os.environ.get("RANK", "0") == "0":
        _warn_once(f"{what}; {remedy}" if remedy else what)


def restart_once(purpose: str, why: str) -> None:
    """Has all workers of the job restarted, without using up a restart, and waits until this process is ended.

    It returns if there is no agent, or if this launch has already restarted for the same `purpose`.

        restart_once("seed", "the workers start again with the training's seed")
    """
    _check(library.ddl_restart_once(purpose.encode(), why.encode(errors="replace")))


@functools.lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def _warn_once(line: str) -> None:
    library.ddl_tell_user(True, f"snapshots: {line}".encode(errors="replace"))
