"""Has a mistake: after a resume, its loop counts from 0 again."""
import ddlaunch
import probe
import torch

torch.manual_seed(0)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.Adam(model.parameters(), lr=0.1)

training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
for index in range(10):
    model(torch.randn(2, 4)).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
    probe.step(index + 1)
    training.step_done()
training.finish()
probe.result(*model.parameters())
