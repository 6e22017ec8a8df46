"""Keeps its state in memory every ten steps, and saves it to disk before a planned stop."""
import ddlaunch

checkpoints = ddlaunch.Checkpoints(ddlaunch.World.from_environment(), "planned")
newest = checkpoints.load()
for step in range(newest.step if newest else 0, 100):
    if ddlaunch.checkpoint_requested(step) is not None:
        checkpoints.save(step, b"state")
    elif step % 10 == 0:
        checkpoints.keep(step, b"state")
