"""A script without a seed. Its draws differ in each training, so it notes whether they equal the first ones."""
import random

import ddlaunch
import numpy
import torch
import toy

torch.distributed.init_process_group("gloo")
drawn = [random.getrandbits(30), int(numpy.random.randint(1 << 30)), int(numpy.random.default_rng().integers(1 << 30)),
         int(torch.randint(1 << 30, ()))]
net = torch.nn.Linear(2, 1, bias=False, dtype=torch.float64)  # toy.Net() would seed the generators
torch.nn.init.zeros_(net.weight)
net.register_buffer("seen", torch.zeros(0))
optimizer, scheduler = toy.make_optimizers(net)
first = torch.zeros(len(drawn), dtype=torch.int64)

training = ddlaunch.Training("snapshots", model=net, optimizer=optimizer, scheduler=scheduler, first=first)
for step in range(training.step, toy.STEPS):
    if step == 0:
        first += torch.tensor(drawn)
    net(toy.SAMPLES[step % len(toy.SAMPLES)]["inputs"]).sum().backward()
    optimizer.step()
    optimizer.zero_grad()
    scheduler.step()
    toy.note(step + 1, net, *(first == torch.tensor(drawn)).tolist())
    training.step_done()
training.finish()
torch.distributed.destroy_process_group()
