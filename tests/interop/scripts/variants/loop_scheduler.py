"""Has a scheduler, and keeps its snapshots in a folder that a flag names."""
import argparse

import ddlaunch
import probe
import torch

parser = argparse.ArgumentParser()
parser.add_argument("--results")
options = parser.parse_args()
torch.manual_seed(0)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.9)
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 3, 0.5)

training = ddlaunch.Training(options.results, model=model, optimizer=optimizer, scheduler=scheduler)
for index in range(training.step, 12):
    model(torch.randn(2, 4)).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
    scheduler.step()
    probe.step(index + 1)
    training.step_done()
training.finish()
probe.result(*model.parameters())
