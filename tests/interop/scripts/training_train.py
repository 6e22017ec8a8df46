"""Small trainings for harness/resumed.py. The argument is ddp, fsdp, uneven, accelerate, or zero and a stage."""
import math
import os
import random
import sys

import ddlaunch
import numpy
import ordered_gathers
import step_log
import torch
import torch.distributed as dist
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler

STEPS_PER_EPOCH, MICRO_BATCHES, BATCH_SIZE = 6, 2, 4
EPOCHS = step_log.STEPS // STEPS_PER_EPOCH


class Noisy(torch.utils.data.Dataset):
    def __len__(self):
        return STEPS_PER_EPOCH * MICRO_BATCHES * BATCH_SIZE * dist.get_world_size()

    def __getitem__(self, index):
        return torch.arange(8.0).mul(index).sin() + torch.rand(8) * random.random() * numpy.random.rand()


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


def shards(model):
    return [getattr(one, "ds_tensor", one) for one in (*model.parameters(), *model.buffers())]


def ddp():
    model = torch.nn.parallel.DistributedDataParallel(make_model())
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.9)
    scaler = torch.amp.GradScaler("cpu", growth_interval=5)
    batches = ddlaunch.Batches(make_loader())
    training = ddlaunch.Training(model=model, optimizer=optimizer, scheduler=scheduler, scaler=scaler, data=batches,
                                 best=math.inf, **step_log.OPTIONS)
    for epoch in range(batches.epoch, EPOCHS):
        batches.sampler.set_epoch(epoch)
        model.train()
        for index, batch in enumerate(batches, batches.index):
            scaler.scale((model(batch) - batch).square().mean()).backward()
            if (index + 1) % MICRO_BATCHES == 0:
                scaler.step(optimizer)
                scaler.update()
                optimizer.zero_grad()
                step_log.note(training.step + 1, index, training.best, scaler.get_scale(), *shards(model))
                training.step_done()
        model.eval()
        with torch.no_grad():
            training.best = min(training.best, model(torch.rand(4, 8)).square().mean().item())
        scheduler.step()
    training.finish()
    step_log.note("end", training.best, *shards(model))


def fsdp():
    from torch.distributed.fsdp import fully_shard
    model = make_model()
    for module in (model[0], model[4], model):
        fully_shard(module)
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, step_log.STEPS)
    training = ddlaunch.Training(model=model, optimizer=optimizer, scheduler=scheduler, **step_log.OPTIONS)
    for step in range(training.step, step_log.STEPS):
        for _ in range(MICRO_BATCHES):
            batch = torch.rand(BATCH_SIZE, 8)
            (model(batch) - batch).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        step_log.note(step + 1, *model.state_dict().values())
        training.step_done()
    training.finish()
    step_log.note("end", *model.state_dict().values())


def uneven():
    """A second optimizer steps rarely, and only rank 0 reads the validation data. So the ranks vote on snapshots."""
    model, scale = torch.nn.parallel.DistributedDataParallel(make_model()), torch.nn.Parameter(torch.ones(1))
    fast, slow = torch.optim.AdamW(model.parameters(), 0.01), torch.optim.SGD([scale], 0.01)
    validation = ddlaunch.Batches(DataLoader(range(3)))
    training = ddlaunch.Training(model=model, fast=fast, slow=slow, validation=validation, **step_log.OPTIONS)
    samples = validation.endless() if step_log.RANK == 0 else iter(())
    for step in range(training.step, step_log.STEPS):
        model(torch.rand(4, 8) * scale).square().mean().backward()
        for optimizer in (fast, slow) if step % 4 == 3 else (fast,):
            optimizer.step()
            optimizer.zero_grad()
        step_log.note(step + 1, int(next(samples, 0)), scale.item(), *shards(model))
        training.step_done()
    training.finish()
    step_log.note("end", *shards(model))


def accelerate():
    """As is usual with Accelerate, the loop does not tell micro-batches from steps."""
    from accelerate import Accelerator
    accelerator = Accelerator(cpu=True, gradient_accumulation_steps=MICRO_BATCHES)
    model = make_model()
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.99)
    loader = DataLoader(Noisy(), BATCH_SIZE, shuffle=True)
    model, optimizer, scheduler, loader = accelerator.prepare(model, optimizer, scheduler, loader)
    batches = ddlaunch.Batches(loader)
    training = ddlaunch.Training(model=model, optimizer=optimizer, scheduler=scheduler, accelerator=accelerator,
                                 data=batches, updates=0, **step_log.OPTIONS)
    for _ in range(batches.epoch, EPOCHS):
        for batch in batches:
            with accelerator.accumulate(model):
                accelerator.backward((model(batch) - batch).square().mean())
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
            if accelerator.sync_gradients:
                training.updates += 1
                step_log.note(training.updates, training.step, *shards(model))
            training.step_done()
    training.finish()
    step_log.note("end", *shards(model))


def zero(stage):
    engine = make_engine(stage)
    batches = ddlaunch.Batches(make_loader())
    training = ddlaunch.Training(engine=engine, data=batches, **step_log.OPTIONS)
    for epoch in range(batches.epoch, EPOCHS):
        batches.sampler.set_epoch(epoch)
        for index, batch in enumerate(batches, batches.index):
            inputs = batch.bfloat16() if stage == 2 else batch
            loss = (engine(inputs) - inputs).square().mean()
            engine.backward(loss)
            engine.step()
            if (index + 1) % MICRO_BATCHES == 0:
                step_log.note(engine.global_steps, training.step, loss, *shards(engine))
            training.step_done()
        if epoch == 0:
            engine.module[1].eval()
    training.finish()
    step_log.note("end", *shards(engine))


if __name__ == "__main__":
    os.environ.update(DS_ACCELERATOR="cpu")
    dist.init_process_group("gloo")
    kinds = {"ddp": ddp, "fsdp": fsdp, "uneven": uneven, "accelerate": accelerate}
    kinds.get(sys.argv[1], lambda: zero(int(sys.argv[1][-1])))()
    dist.destroy_process_group()
