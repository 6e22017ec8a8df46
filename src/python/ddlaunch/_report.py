"""What a worker knows better than its launcher, and the other way round; <ddlaunch/report.hpp> and checkpoint.hpp."""
import ctypes

from ._library import OK, library

_left = ctypes.c_int64()  # one thread asks


def _text(what):
    """Also of an exception, or of a text that is no UTF-8."""
    return str(what).encode("utf-8", "replace")


def checkpoint_requested(step):
    """Before each step, on all ranks: None, or the seconds until the workers are ended, when all of them have to write
    a checkpoint before this very step. The next call says that it is written.

    A checkpoint is requested at SIGTERM, `stop` and `drain`, with 5/6 of --shutdown-timeout to write it. It is also
    requested near Slurm's time limit, and before the job grows with --scale-up=at-checkpoint. A program that saves on
    its own schedule can admit waiting nodes with Round.checkpoint_written() on one rank.
    """
    return max(_left.value, 1) / 1000 if library.ddl_checkpoint_requested(step, _left) else None


def report_error(message, details=None):
    """Why this process fails, for the launcher's report. False: no launcher asks, so it went to stderr."""
    return library.ddl_report_error(_text(message), _text(details) if details else None) == OK


def exclude_this_node(why):
    """This machine takes no further part in the job. False: no agent of ddlaunch was reached.

    The node leaves as if it were lost, and is barred for as long as the same coordinator runs.
    """
    return library.ddl_exclude_this_node(_text(why)) == OK


def do_not_retry(why):
    """The whole job ends now: another try would fail in the same way. False: no agent of ddlaunch was reached."""
    return library.ddl_do_not_retry(_text(why)) == OK
