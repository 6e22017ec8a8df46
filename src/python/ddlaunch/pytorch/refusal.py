"""Ends a job whose set-up snapshots cannot serve."""
from typing import NoReturn

from .._library import Error
from .._report import do_not_retry


def refuse(reason: str) -> NoReturn:
    """A restart would meet the same set-up."""
    do_not_retry(f"resumable(): {reason}")
    raise Error(f"resumable(): {reason}")
