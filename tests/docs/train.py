#!/usr/bin/python3
"""The manual's `train.py`: prints its rank, and appends RANK/WORLD_SIZE to the file `ranks`.

Under Ray, it appends a line for each node.
"""
import os
import socket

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
os.write(1, f"rank {ranks[0]} of {size} on {socket.gethostname()}\n".encode())
