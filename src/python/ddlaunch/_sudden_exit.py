"""Lets a process that has finished a training report its end when it leaves through os._exit().

The library reports an ordinary exit by itself, but os._exit() runs no exit handlers. Every child that multiprocessing
has forked ends in that way, and without the report its training's snapshots would stay.
"""
from __future__ import annotations

import functools
import os
from typing import NoReturn

from ._library import library


@functools.lru_cache(maxsize=1)
def watch() -> None:
    """Wraps os._exit(). Only the first call has an effect."""
    exit_at_once = os._exit

    def report_and_exit(status: int) -> NoReturn:
        if status == 0:
            library.ddl_report_exit(0)
        exit_at_once(status)

    vars(os)["_exit"] = report_and_exit
