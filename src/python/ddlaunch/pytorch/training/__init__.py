"""Implements ddlaunch.Training, to which a program passes the state to save."""
