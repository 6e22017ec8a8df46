"""Trainings that kill their own rank. The argument names one. Rank 0 prints where each started, and its result."""
import json
import multiprocessing
import os
import random
import signal
import sys
from pathlib import Path

import ddlaunch
import step_log
import torch
import torch.distributed as dist
from host_kernels import HostKernels


def die_once(place):
    if "DDLAUNCH_GENERATION" in os.environ and not Path(place).exists():
        Path(place).touch()
        os.kill(os.getpid(), signal.SIGKILL)


def tell(**values):
    if step_log.RANK == 0:
        print(json.dumps(values), flush=True)


def make_state(seed):
    torch.manual_seed(seed)
    model = torch.nn.Linear(2, int(os.environ.get("DDLAUNCH_TEST_WIDTH", "3")))
    return model, torch.optim.Adam(model.parameters(), 0.1)


def folds():
    """Each fold ends by `break`. One fault is in the second fold, and one behind the last."""
    results = []
    for fold in range(3):
        model, optimizer = make_state(fold)
        training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
        tell(start=training.step)
        while not training.finished:
            model(torch.rand(2)).square().sum().backward()
            optimizer.step()
            optimizer.zero_grad()
            if (fold, training.step) == (1, 4):
                die_once("in a fold")
            if training.step == 6:
                break
            training.step_done()
        training.finish()
        results.append(step_log.digest(model.parameters()))
    die_once("after the end")
    tell(result=results)


def sole():
    model, optimizer = make_state(0)
    more = {}
    if "DDLAUNCH_TEST_NEW_STATE" in os.environ:
        model.register_buffer("count", torch.ones(1))
        more = {"best": 7}
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, identity=os.environ.get("IDENTITY"),
                                 **more)
    tell(start=training.step)
    if training.resumed:
        die_once("before the next snapshot")
    for step in range(training.step, 6):
        model(torch.rand(2)).sum().backward()
        optimizer.step()
        optimizer.zero_grad()
        if step == 4:
            die_once("in the loop")
        training.step_done()
    training.finish()


def late_draw():
    """The steps use no random numbers. A draw follows each snapshot, so a resume skips one."""
    model, optimizer = make_state(0)
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
    for step in range(training.step, 9):
        model(torch.ones(2)).square().sum().backward()
        optimizer.step()
        optimizer.zero_grad()
        if step == 4:
            die_once("in the loop")
        training.step_done()
        if os.environ["GENERATOR"] == "torch":
            torch.rand(1)
        else:
            random.random()
    training.finish()


def fold_in_a_child(fold):
    model, optimizer = make_state(0)
    batches = ddlaunch.Batches(torch.utils.data.DataLoader(torch.arange(12.0).reshape(6, 2) + fold))
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, data=batches)
    for _ in range(batches.epoch, 1):
        for batch in batches:
            if (fold, training.step) == (1, 4) and step_log.RANK == 0:
                die_once("in a child")
            model(batch).square().sum().backward()
            optimizer.step()
            optimizer.zero_grad()
            tell(fold=fold)
            training.step_done()
    training.finish()
    tell(result=step_log.digest(model.parameters()))


def children():
    """The folds differ only in their data, and a restart skips those that are done."""
    context, ended = multiprocessing.get_context(os.environ["START_METHOD"]), []
    for fold in range(2):
        done = Path(f"done {fold} {os.environ.get('RANK')}")
        if not done.exists():
            child = context.Process(target=fold_in_a_child, args=(fold,))
            child.start()
            child.join()
            assert child.exitcode == 0
            ended.append(child)  # its pipes stay open, so the next child gets other descriptors
            done.touch()


def elastic():
    """The state outlives the rounds, and rank 1 dies while rank 0 holds gradients."""
    network, optimizer = make_state(0)

    def train(_round):
        dist.init_process_group("gloo")
        model = torch.nn.parallel.DistributedDataParallel(network)
        training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
        tell(start=training.step, pid=os.getpid())
        for step in range(training.step, 8):
            model(torch.rand(2) + step_log.RANK).square().sum().backward()
            if step_log.RANK == 1 and step in (0, 5):
                die_once(f"step {step}")
            dist.barrier()
            optimizer.step()
            optimizer.zero_grad()
            training.step_done()
        training.finish()
        dist.destroy_process_group()

    ddlaunch.run_elastic(train)
    tell(result=step_log.digest(network.parameters()))


def gpu():
    """The fault comes while the large tensors may still be copied."""
    with HostKernels():
        torch.manual_seed(0)
        model = torch.nn.Linear(256, 256).cuda()
        optimizer = torch.optim.Adam(model.parameters(), foreach=False)
        training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, total=0)
        tell(start=training.step)
        for step in range(training.step, 8):
            loss = model(torch.rand(2, 256).cuda()).square().mean()
            loss.backward()
            if step == 5:
                die_once("on the GPU")
            optimizer.step()
            optimizer.zero_grad()
            training.total = training.total + loss.detach()
            training.step_done()
        training.finish()
        tell(result=step_log.digest([*model.parameters(), training.total]))


if __name__ == "__main__":
    globals()[sys.argv[1]]()
