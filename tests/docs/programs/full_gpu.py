"""Rank 1 fails with the error that PyTorch raises for a full GPU."""
import os


class OutOfMemoryError(RuntimeError):
    __module__ = "torch"


if os.environ["RANK"] == "1":
    raise OutOfMemoryError("CUDA out of memory. Tried to allocate 2.00 GiB.")
