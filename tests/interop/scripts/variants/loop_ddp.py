"""Trains under DDP, with a sampler that gives each rank its share."""
import ddlaunch
import probe
import torch


def make_loader():
    samples = torch.randn(24, 4)
    return torch.utils.data.DataLoader(samples, batch_size=2, sampler=torch.utils.data.DistributedSampler(samples))


def main():
    torch.distributed.init_process_group("gloo")
    torch.manual_seed(0)
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(4, 1))
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.1)
    loader = make_loader()
    batches = ddlaunch.Batches(loader)
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, batches=batches)
    for number in range(batches.epoch, 2):
        loader.sampler.set_epoch(number)
        for batch in batches:
            model(batch).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
            probe.step(training.step + 1)
            training.step_done()
    training.finish()
    probe.result(torch.distributed.get_rank(), *model.parameters())
    torch.distributed.destroy_process_group()


if __name__ == "__main__":
    main()
