"""Has a mistake: it does not name its optimiser."""
import ddlaunch
import probe
import torch


def main():
    torch.manual_seed(0)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.Adam(model.parameters(), lr=0.1)
    training = ddlaunch.Training("snapshots", model=model)
    for index in range(training.step, 12):
        model(torch.randn(2, 4)).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        probe.step(index + 1)
        training.step_done()
    training.finish()
    probe.result(*model.parameters())


if __name__ == "__main__":
    main()
