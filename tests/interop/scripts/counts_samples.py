"""Counts how often each sample is trained on, behind a DataLoader that prefetches. Rank 0 is killed once."""
import os
import signal

import ddlaunch
import torch

world = ddlaunch.World.from_environment()
store = world.connect_store().prefixed(f"attempt {world.restart_count}")
checkpoints, sampler, counts = ddlaunch.Checkpoints(world, "saved"), ddlaunch.Sampler(41, 8), torch.zeros(41)
if newest := checkpoints.load():
    counts = torch.load(newest.open())
    sampler.seek(newest.step)
loader = torch.utils.data.DataLoader(range(41), batch_sampler=sampler.batches(world), num_workers=1, collate_fn=bytes)
while sampler.epoch < 2:
    for batch in loader:
        store.set(f"{sampler.position}/{world.rank}", batch)
        for rank in range(world.world_size):
            counts[list(store.get(f"{sampler.position}/{rank}"))] += 1
        sampler.advance()
        if world.rank == 0 and not newest and sampler.position == 24:
            os.kill(os.getpid(), signal.SIGKILL)
        checkpoints.save(sampler.position, lambda file: torch.save(counts, file))
os.write(1, f"from {newest.step}: {counts.unique().tolist()}\n".encode())
