"""Training under DDP, with values whose pickles call each function of ddlaunch.pytorch.state.rebuilding."""
import types

import ddlaunch
import numpy
import tensor_types
import torch
import toy
from torch.distributed.tensor import DTensor, Replicate

torch.distributed.init_process_group("gloo")
net = toy.Net()
net.frozen = torch.nn.Parameter(torch.arange(4.0), requires_grad=False)
model = torch.nn.parallel.DistributedDataParallel(net)
optimizer, scheduler = toy.make_optimizers(model)
batches = ddlaunch.Batches(toy.make_loader())
generator = torch.Generator().manual_seed(toy.RANK)
reader = types.SimpleNamespace(position=0)
mesh = torch.distributed.init_device_mesh("cpu", (2,))
values = {"array": numpy.arange(2), "scalar": numpy.int32(0), "types": [], "sparse": torch.eye(2).to_sparse(),
          "subclass": torch.ones(1).as_subclass(tensor_types.Subclass), "texts": numpy.array(["a"]),
          "wrapper": DTensor.from_local(tensor_types.Wrapper(torch.ones(1)), mesh, [Replicate()])}

training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, scheduler=scheduler, data=batches,
                             generator=generator, reader=ddlaunch.Fields(reader, "position"), values=values, total=0,
                             frozen_weights="check")
for _ in range(batches.epoch, toy.EPOCHS):
    for batch in batches:
        drawn = int(torch.randint(16, (), generator=generator))
        model(batch["inputs"] + drawn)["loss"].backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        training.total += drawn
        reader.position += 1 + toy.RANK
        values["scalar"] += drawn
        values["types"].append(torch.int8)
        values["texts"] = numpy.append(values["texts"], str(drawn))
        wrapped = values["wrapper"].to_local().inner.mul_(2)
        for name in ("array", "sparse", "subclass"):
            values[name] = values[name] * 2
        toy.note(training.step + 1, net, training.total, reader.position, values["scalar"],
                 values["types"].count(torch.int8), values["array"].tolist(), values["sparse"].to_dense().tolist(),
                 values["subclass"].item(), type(values["subclass"]).__name__, wrapped.item(), *values["texts"])
        training.step_done()
training.finish()
torch.distributed.destroy_process_group()
