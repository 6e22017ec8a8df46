"""Training under FSDP2, with an identity. All ranks read the same data, so the world size changes no result."""
import ddlaunch
import torch
import toy
from torch.distributed.fsdp import fully_shard

torch.distributed.init_process_group("gloo")
mesh = torch.distributed.init_device_mesh("cpu", (torch.distributed.get_world_size(),))
net = fully_shard(toy.Net(), mesh=mesh)
optimizer, scheduler = toy.make_optimizers(net)

training = ddlaunch.Training("snapshots", identity="sharded toy", model=net, optimizer=optimizer, scheduler=scheduler)
for step in range(training.step, toy.STEPS):
    net(toy.SAMPLES[step % len(toy.SAMPLES)]["inputs"][None])["loss"].backward()
    optimizer.step()
    optimizer.zero_grad()
    scheduler.step()
    toy.note(step + 1, net)
    training.step_done()
training.finish()
torch.distributed.destroy_process_group()
