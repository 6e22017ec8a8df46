"""Keeps a training's position in its data, and its random state."""
