"""Implements ddlaunch.Training, to which a program passes the state to save, and the core shared with resumable()."""
