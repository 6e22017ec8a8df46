#!/usr/bin/python3
"""The manual's `train.py`: appends RANK/WORLD_SIZE to the file `ranks`; under Ray, a line for each node."""
import os

if "RAY_ADDRESS" in os.environ:
    import ray

    ray.init()
    size = len(ray.nodes())
    ranks = range(size)
elif "HOROVOD_CONTROLLER" in os.environ:
    ranks, size = [os.environ["HOROVOD_RANK"]], os.environ["HOROVOD_SIZE"]
else:
    ranks, size = [os.environ["RANK"]], os.environ["WORLD_SIZE"]

with open("ranks", "a", encoding="ascii") as file:
    file.writelines(f"{rank}/{size}\n" for rank in ranks)
