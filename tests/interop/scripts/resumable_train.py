"""A small training for harness/resumed.py. Its argument is ddp, fsdp, or zero and a stage."""
import os
import random
import sys

import ddlaunch
import numpy
import ordered_gathers
import step_log
import torch
import torch.distributed as dist
from ddlaunch import enumerate
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler

STEPS_PER_EPOCH, MICRO_BATCHES, BATCH_SIZE = 6, 2, 4


class Noisy(torch.utils.data.Dataset):
    def __len__(self):
        return STEPS_PER_EPOCH * MICRO_BATCHES * BATCH_SIZE * dist.get_world_size()

    def __getitem__(self, index):
        return torch.arange(8.0).mul(index).sin() + torch.rand(8) * random.random() * numpy.random.rand()


def resumable(steps, *state, loader=None):
    if step_log.IS_REFERENCE:
        return steps if loader is None else ((epoch, loader) for epoch in steps)
    return ddlaunch.resumable(steps, *state, loader=loader, **step_log.OPTIONS)


def make_model(width=288):
    """At this width, the square layers and their shards are copied while the next step computes."""
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(8, width), nn.BatchNorm1d(width), nn.Dropout(0.3), nn.Linear(width, width),
                          nn.Linear(width, width), nn.Linear(width, 8))
    model[3].weight.requires_grad = False
    for seed in (torch.manual_seed, random.seed, numpy.random.seed):
        seed(1 + step_log.RANK)
    return model


def make_loader():
    return DataLoader(Noisy(), BATCH_SIZE, sampler=DistributedSampler(Noisy()))


def ddp():
    model = nn.parallel.DistributedDataParallel(make_model())
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.9)
    scaler = torch.amp.GradScaler("cpu", growth_interval=5)
    loader, step, best = make_loader(), 0, 1e9
    epochs = range(step_log.STEPS // STEPS_PER_EPOCH)
    for epoch, batches in resumable(epochs, model, optimizer, scheduler, scaler, loader=loader):
        batches.sampler.set_epoch(epoch)
        model.train()
        for index, batch in enumerate(batches):
            scaler.scale((model(batch) - batch).square().mean()).backward()
            if (index + 1) % MICRO_BATCHES == 0:
                scaler.step(optimizer)
                scaler.update()
                optimizer.zero_grad()
                step += 1
                step_log.note(step, index, best, scaler.get_scale(), *model.state_dict().values())
        model.eval()
        with torch.no_grad():
            best = min(best, model(torch.rand(4, 8)).square().mean().item())
        scheduler.step()
    step_log.note("end", best, *model.state_dict().values())


def fsdp():
    from torch.distributed.fsdp import fully_shard
    model = make_model()
    for module in (model[0], model[4], model):
        fully_shard(module)
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, step_log.STEPS)
    for step in resumable(range(step_log.STEPS), model, optimizer, scheduler):
        for _ in range(MICRO_BATCHES):
            batch = torch.rand(BATCH_SIZE, 8)
            (model(batch) - batch).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        step_log.note(step + 1, *model.state_dict().values())
    step_log.note("end", *model.state_dict().values())


def make_engine(stage):
    import deepspeed
    deepspeed.ops.__compatible_ops__["deepspeed_shm_comm"] = False  # compiling it would take a minute
    ordered_gathers.install()
    model = make_model(width=16).to(torch.bfloat16 if stage == 2 else torch.float32)
    config = {"train_micro_batch_size_per_gpu": BATCH_SIZE, "gradient_accumulation_steps": MICRO_BATCHES,
              "bf16": {"enabled": stage == 2}, "scheduler": {"type": "WarmupLR", "params": {"warmup_max_lr": 0.01}},
              "zero_optimization": {"stage": stage, "reduce_bucket_size": 1000, "allgather_bucket_size": 1000,
                                    "stage3_param_persistence_threshold": 20}}
    optimizer = torch.optim.AdamW([one for one in model.parameters() if one.requires_grad])
    return deepspeed.initialize(model=model, optimizer=optimizer, config=config)[0]


def zero(stage):
    engine = make_engine(stage)
    model = engine.module
    for epoch, batches in resumable(range(step_log.STEPS // STEPS_PER_EPOCH), engine, loader=make_loader()):
        batches.sampler.set_epoch(epoch)
        for index, batch in enumerate(batches):
            inputs = batch.bfloat16() if stage == 2 else batch
            loss = (engine(inputs) - inputs).square().mean()
            engine.backward(loss)
            engine.step()
            if (index + 1) % MICRO_BATCHES == 0:
                step_log.note(engine.global_steps, loss, *shards(model))
        if epoch == 0:
            model[1].eval()
    step_log.note("end", *shards(model))


def shards(model):
    return [getattr(one, "ds_tensor", one) for one in (*model.parameters(), *model.buffers())]


if __name__ == "__main__":
    os.environ.update(DS_ACCELERATOR="cpu")
    dist.init_process_group("gloo")
    {"ddp": ddp, "fsdp": fsdp}.get(sys.argv[1], lambda: zero(int(sys.argv[1][-1])))()
    dist.destroy_process_group()
