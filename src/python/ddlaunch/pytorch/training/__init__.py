"""Training, with which a program names its state, and the core that resumable() shares with it."""
