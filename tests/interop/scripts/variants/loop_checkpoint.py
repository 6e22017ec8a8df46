"""Saves its own checkpoint every third step, and loads it if there is one."""
import os

import ddlaunch
import probe
import torch


def restore(model, optimizer):
    if not os.path.exists("last.pt"):
        return 0
    saved = torch.load("last.pt")
    model.load_state_dict(saved["model"])
    optimizer.load_state_dict(saved["optimizer"])
    return saved["step"]


def main():
    torch.manual_seed(0)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.Adam(model.parameters(), lr=0.1)
    training = ddlaunch.Training("snapshots", step=restore(model, optimizer), model=model, optimizer=optimizer)
    for done in range(training.step + 1, 13):
        model(torch.randn(2, 4)).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        probe.step(done)
        if done % 3 == 0:
            torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "step": done}, "last.pt")
        training.step_done()
    training.finish()
    probe.result(*model.parameters())


if __name__ == "__main__":
    main()
