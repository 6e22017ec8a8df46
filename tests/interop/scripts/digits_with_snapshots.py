"""examples/digits/train_elastic.py with Snapshots in place of Training. It also runs on PyTorch 1.13.

It needs examples/digits in PYTHONPATH.
"""
from datetime import timedelta
from functools import partial

import ddlaunch
import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel
from train_ddp import (
    load_checkpoint,
    load_dataset,
    make_network,
    parse_arguments,
    report_epoch,
    report_result,
    train_epoch,
)

arguments = parse_arguments()
data, held_out = load_dataset(arguments.data)


def resume(snapshots, network, optimizer):
    """Loads the state from a snapshot, or else from rank 0's file. Returns the number of completed epochs."""
    if newest := snapshots.resume():
        state = [newest.step, *torch.load(newest.replicated.open())]
    else:
        epoch = load_checkpoint(arguments.checkpoint, network, optimizer)
        state = [epoch, network.state_dict(), optimizer.state_dict()]
        dist.broadcast_object_list(state, src=0)
    network.load_state_dict(state[1])
    optimizer.load_state_dict(state[2])
    snapshots.mark_loaded()
    return state[0]


def train(current):
    rank, size = current.world.rank, current.world.world_size
    dist.init_process_group("gloo", timeout=timedelta(seconds=arguments.timeout))
    network = make_network()
    optimizer = torch.optim.SGD(network.parameters(), lr=arguments.rate, momentum=arguments.momentum)
    snapshots = ddlaunch.Snapshots("snapshots", current)
    done = resume(snapshots, network, optimizer)
    model, total = DistributedDataParallel(network), torch.zeros(())
    for epoch in range(done + 1, arguments.epochs + 1):
        loss = train_epoch(arguments, model, optimizer, *data, epoch, rank, size, total)
        if rank == 0:
            report_epoch(arguments, epoch, loss, network, optimizer)
        # The snapshot counts only when all ranks have taken it, so rank 0 has reported its epoch.
        snapshots.take_replicated(epoch, partial(torch.save, (network.state_dict(), optimizer.state_dict())))
        snapshots.wait()
    if rank == 0:
        report_result(network, *held_out, size)
    dist.barrier()
    dist.destroy_process_group()


ddlaunch.run_elastic(train)
