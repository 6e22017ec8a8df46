"""Trainings as in resumable_train.py, with named state. It takes ddp, uneven, accelerate, or zero and a stage."""
import math
import os
import sys

import ddlaunch
import step_log
import torch
import torch.distributed as dist
from resumable_train import (
    BATCH_SIZE,
    MICRO_BATCHES,
    STEPS_PER_EPOCH,
    Noisy,
    make_engine,
    make_loader,
    make_model,
    shards,
)
from torch.utils.data import DataLoader

EPOCHS = step_log.STEPS // STEPS_PER_EPOCH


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
    training.finish()
    step_log.note("end", *shards(engine))


if __name__ == "__main__":
    os.environ.update(DS_ACCELERATOR="cpu")
    dist.init_process_group("gloo")
    {"ddp": ddp, "uneven": uneven, "accelerate": accelerate}.get(sys.argv[1], lambda: zero(int(sys.argv[1][-1])))()
    dist.destroy_process_group()
