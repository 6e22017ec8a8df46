"""Implements resumable(), which saves and restores a training loop's position and variables automatically."""
