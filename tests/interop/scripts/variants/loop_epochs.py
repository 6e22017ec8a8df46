"""Trains for some epochs on a shuffled loader, with a rate from a flag."""
import argparse

import ddlaunch
import probe
import torch


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rate", type=float)
    options = parser.parse_args()
    torch.manual_seed(0)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.AdamW(model.parameters(), lr=options.rate)
    batches = ddlaunch.Batches(torch.utils.data.DataLoader(torch.randn(12, 4), batch_size=2, shuffle=True))
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, batches=batches)
    for _ in range(batches.epoch, 2):
        for batch in batches:
            model(batch).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
            probe.step(training.step + 1)
            training.step_done()
    training.finish()
    probe.result(*model.parameters())


if __name__ == "__main__":
    main()
