"""Writes a program's objects into a snapshot, and loads them from it."""
