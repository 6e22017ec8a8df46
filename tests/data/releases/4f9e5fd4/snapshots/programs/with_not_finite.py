"""With STOP_IN_STEP, the weights become NaN before the failure, so the snapshot is marked as the last finite one."""
import math
import os
import time

import ddlaunch
import toy

net = toy.Net()
optimizer, scheduler = toy.make_optimizers(net)

training = ddlaunch.Training("snapshots", model=net, optimizer=optimizer, scheduler=scheduler)
STOP = int(os.environ.pop("STOP_IN_STEP", 0))  # toy.note() would fail too early
for step in range(training.step + 1, toy.STEPS + 1):
    net(toy.SAMPLES[step % len(toy.SAMPLES)]["inputs"][None])["loss"].backward()
    optimizer.step()
    optimizer.zero_grad()
    scheduler.step()
    toy.note(step, net)
    if STOP and step in (STOP - 1, STOP + 3, STOP + 4):
        time.sleep(3)
    if STOP and step == STOP + 3:
        net.weight.data.fill_(math.nan)
    if STOP and step == STOP + 4:
        os._exit(3)
    training.step_done()
training.finish()
