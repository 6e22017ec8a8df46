"""Finds, saves and restores the state in the attributes of trainers, callbacks and other plain objects."""
