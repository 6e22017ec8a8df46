"""Trains two folds in a loop and in one folder. They differ only in their data."""
import ddlaunch
import probe
import torch

torch.manual_seed(0)
samples = torch.randn(2, 12, 4)
weights = []
for fold in range(2):
    torch.manual_seed(1)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.Adam(model.parameters(), lr=0.1)
    batches = ddlaunch.Batches(torch.utils.data.DataLoader(samples[fold], shuffle=True))
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, batches=batches)
    for _ in range(batches.epoch, 1):
        for batch in batches:
            model(batch).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
            probe.step(12 * fold + training.step + 1)
            training.step_done()
    training.finish()
    weights.append(model.weight)
probe.result(*weights)
