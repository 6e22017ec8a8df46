"""Calls broadcast, all_gather, all_reduce and barrier once each."""
import ddlaunch

rank = ddlaunch.World.from_environment().rank
settings = ddlaunch.broadcast({"seed": 42} if rank == 0 else None, 0)
names = ddlaunch.all_gather(f"worker{rank}")
total = ddlaunch.all_reduce(rank + 0.5, "sum")
ddlaunch.barrier(timeout=60)
if rank == 1:
    print(settings, names, total)
