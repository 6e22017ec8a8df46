"""train_ddp.py with ddlaunch.Training and ddlaunch.run_elastic: when a rank dies, the others keep their processes, and
all go on from the newest snapshot. It needs PyTorch 2.0 or later.

    export PYTHONPATH=build/python
    build/ddlaunch --standalone --nproc_per_node=4 --max-restarts=3 examples/digits/train_elastic.py
"""
import math
import time
from datetime import timedelta

import ddlaunch
import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel
from train_ddp import load_checkpoint, load_dataset, make_network, parse_arguments, report_epoch, report_result

arguments = parse_arguments()
(images, labels), held_out = load_dataset(arguments.data)
steps_in_epoch = math.ceil(len(images) / arguments.batch)


def load_own_checkpoint(network, optimizer):
    """Loads the file of --checkpoint, broadcasts rank 0's state, and returns the number of completed epochs."""
    epochs = load_checkpoint(arguments.checkpoint, network, optimizer)
    state = [epochs, network.state_dict(), optimizer.state_dict()]
    dist.broadcast_object_list(state, src=0)
    network.load_state_dict(state[1])
    optimizer.load_state_dict(state[2])
    return state[0]


def train_step(model, optimizer, batch):
    """Trains on this rank's share of the batch, and returns the loss of the whole batch."""
    rank, size = dist.get_rank(), dist.get_world_size()
    share = batch[len(batch) * rank // size:len(batch) * (rank + 1) // size]
    loss = torch.nn.functional.cross_entropy(model(images[share]), labels[share], reduction="sum")
    # DDP averages the ranks' gradients; this factor makes it the average over the images of the batch.
    (loss * size / len(batch)).backward()
    optimizer.step()
    optimizer.zero_grad()
    loss = loss.detach()
    dist.all_reduce(loss)
    return loss.item()


def train_epoch(training, model, optimizer, epoch):
    """Trains what is left of the epoch, since a resume can begin in its middle."""
    batches = torch.randperm(len(images), generator=torch.Generator().manual_seed(epoch)).split(arguments.batch)
    for index in range(training.step % steps_in_epoch, steps_in_epoch):
        training.epoch_loss += train_step(model, optimizer, batches[index])
        time.sleep(arguments.step_delay_ms / 1000)
        if index == steps_in_epoch - 1:
            if dist.get_rank() == 0:
                report_epoch(arguments, epoch, training.epoch_loss / len(images), model.module, optimizer)
            training.epoch_loss = 0.0
        training.step_done()


def train(current):
    """Runs once in each round: at the start, and again after a worker was lost or the job has changed its size."""
    dist.init_process_group("gloo", timeout=timedelta(seconds=arguments.timeout))
    network = make_network()
    optimizer = torch.optim.SGD(network.parameters(), lr=arguments.rate, momentum=arguments.momentum)
    saved_epochs = load_own_checkpoint(network, optimizer)
    model = DistributedDataParallel(network)

    # Loads the newest snapshot into the named state, unless the checkpoint is far ahead.
    training = ddlaunch.Training("digits-snapshots", step=saved_epochs * steps_in_epoch,
                                 model=model, optimizer=optimizer, epoch_loss=0.0)
    if training.step > 0 and current.world.rank == 0:
        print(f"resumed from step {training.step}", flush=True)
    for epoch in range(training.step // steps_in_epoch + 1, arguments.epochs + 1):
        train_epoch(training, model, optimizer, epoch)
    training.finish()

    if current.world.rank == 0:
        report_result(network, *held_out, current.world.world_size)
    dist.barrier()
    dist.destroy_process_group()


ddlaunch.run_elastic(train)
