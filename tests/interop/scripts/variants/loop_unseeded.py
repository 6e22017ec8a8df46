"""Shuffles its data without a seed. The result is exact, and is the same for any order that has each sample once."""
import ddlaunch
import numpy
import probe
import torch

samples = torch.eye(12)[numpy.random.permutation(12)][torch.randperm(12)]
model = torch.nn.Linear(12, 1, bias=False)
torch.nn.init.zeros_(model.weight)
optimizer = torch.optim.SGD(model.parameters(), lr=0.5)

training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
for index in range(training.step, 12):
    model(samples[index]).sum().backward()
    optimizer.step()
    optimizer.zero_grad()
    probe.step(index + 1)
    training.step_done()
training.finish()
probe.result(model.weight)
