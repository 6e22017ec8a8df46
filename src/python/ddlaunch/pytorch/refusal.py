"""Ends a job whose set-up snapshots cannot serve."""
from typing import NoReturn

from .._library import Error
from .._report import do_not_retry


def refuse(caller: str, reason: str) -> NoReturn:
    """A restart would meet the same set-up."""
    do_not_retry(f"{caller}: {reason}")
    raise Error(f"{caller}: {reason}") from None
