"""Holds the global state through which resumable() tells ddlaunch.enumerate() how many items it has skipped."""


class Progress:
    """The state of the process's only resumable() loop, kept in class attributes."""

    has_begun = False
    may_skip = False
    skipped = 0  # The number of steps, epochs and batches that the resume has skipped.
