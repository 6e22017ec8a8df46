"""Adds up 100 numbers. Rank 1 fails halfway, and no number may be lost or repeated."""
import ddlaunch


def train(current):
    world = current.world
    checkpoints = ddlaunch.Checkpoints(current, "checkpoints")
    sampler = ddlaunch.Sampler(100, 10)
    total = 0
    if newest := checkpoints.load():
        total = int(bytes(newest.data))
        sampler.seek(newest.step)
    ddlaunch.expect_heartbeats(60)
    while sampler.epoch < 1:
        ddlaunch.heartbeat()
        if (world.rank, world.restart_count, sampler.position) == (1, 0, 50):
            raise OSError("cannot read the batch")
        total += ddlaunch.all_reduce(sum(sampler.indices(world)), "sum")
        sampler.advance()
        checkpoints.save(sampler.position, str(total).encode())
    if world.rank == 0:
        print(f"total {total}, restarts: {world.restart_count}")


ddlaunch.run_elastic(train)
