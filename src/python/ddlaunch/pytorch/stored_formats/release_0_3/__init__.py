"""Finds and reads the snapshots that release 0.3.0 wrote."""
