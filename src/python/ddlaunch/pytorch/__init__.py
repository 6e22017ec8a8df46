"""Snapshots of PyTorch trainings. Importing this package does not import PyTorch."""
