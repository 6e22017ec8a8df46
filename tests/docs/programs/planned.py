"""Saves its state every ten steps, and before a planned stop. Rank 1 fails once."""
import itertools
import os
import time

import ddlaunch


def say(text):
    os.write(1, f"{text}\n".encode())


world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, "planned")
newest = checkpoints.load()
if newest:
    say(f"loaded {bytes(newest.data).decode()}")
for step in itertools.count(newest.step if newest else 0):
    state = f"state {step}"
    if ddlaunch.checkpoint_requested(step) is not None:
        checkpoints.save(step, state.encode())
        say(f"saved {state}")
    elif step % 10 == 0:
        checkpoints.save(step, state.encode())
    time.sleep(0.01)
    ddlaunch.barrier()
    if world.rank == 1 and step == 25 and not newest:
        raise OSError("cannot read the batch")
    if newest and step == newest.step:
        say("the training goes on")
