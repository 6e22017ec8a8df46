"""Leaves its loop once the loss has not fallen for some steps. It takes that number of steps from a variable."""
import math
import os

import ddlaunch
import probe
import torch


def main():
    patience = int(os.getenv("PATIENCE", "3"))
    torch.manual_seed(0)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, lowest=math.inf, stale=0)
    while not training.finished:
        loss = model(torch.randn(2, 4)).square().mean()
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        training.stale = 0 if loss.item() < training.lowest - 0.01 else training.stale + 1
        training.lowest = min(training.lowest, loss.item())
        probe.step(training.step + 1)
        if training.stale == patience:
            break
        training.step_done()
    training.finish()
    probe.result(training.step, training.lowest, *model.parameters())


if __name__ == "__main__":
    main()
