"""Redistributes a sharded checkpoint among another number of ranks."""
import ddlaunch

world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, "sharded")
count = checkpoints.load_shards()
state = b"".join(checkpoints.read_shard(index).data for index in range(count)) or b"abcdef"
size = len(state) // world.world_size
own = state[world.rank * size:][:size]
checkpoints.save_shard(1, own)
if world.rank == 1:
    print(f"found {count} shards, saved {own}")
