"""What resumable() tells ddlaunch.enumerate()."""


class Progress:
    """Of this process's one loop."""

    has_begun = False
    may_skip = False
    skipped = 0  # the items that resumed loops have left out
