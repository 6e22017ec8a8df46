"""Ends a job whose configuration does not work with snapshots."""
from typing import NoReturn

from .._library import Error
from .._report import do_not_retry


def refuse(caller: str, reason: str) -> NoReturn:
    """Raises Error, and tells the agent not to restart the job, since a restart would fail for the same reason."""
    do_not_retry(f"{caller}: {reason}")
    raise Error(f"{caller}: {reason}") from None
