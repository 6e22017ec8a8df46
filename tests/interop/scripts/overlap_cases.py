"""Trainings that touch their state while a snapshot is being copied. The arguments are a device and names of cases.

The first round takes snapshots between the steps of each case, and then fails. The second resumes each case, and prints
a line of JSON: the step, whether the state is what it was then, and how many tensors the last snapshot copied later.
"""
import contextlib
import copy
import json
import os
import sys
import time
from pathlib import Path

import ddlaunch
import step_log
import torch
from ddlaunch import _snapshots
from host_kernels import HostKernels
from torch import nn

DEVICE, WIDTH, LAST_STEP = sys.argv[1], 256, 3


class Plain:
    """It has two large parameters, and so six large tensors with Adam's state."""

    holds_last_copy = False  # on the simulated GPU, until disturb() is over
    max_norm = None

    def __init__(self):
        torch.manual_seed(0)
        layers = [nn.Embedding(WIDTH, WIDTH, max_norm=self.max_norm), nn.BatchNorm1d(WIDTH), nn.Linear(WIDTH, WIDTH)]
        self.layers = nn.Sequential(*layers).to(DEVICE)
        self.model = self.wrap(self.layers)
        self.weight = self.layers[2].weight
        self.optimizers = self.make_optimizers()
        self.optimizer = self.optimizers[0]

    def wrap(self, model):
        return model

    def make_optimizers(self):
        return [torch.optim.Adam(self.model.parameters(), 0.01, foreach=False)]

    def disturb(self):
        """Is called once, right after the last snapshot."""

    def loss(self):
        return self.model(torch.arange(8).add(step_log.RANK).to(DEVICE)).square().mean()

    def backward(self):
        self.loss().backward()

    def train(self, _step):
        self.backward()
        self.optimizer.step()
        self.optimizer.zero_grad()

    def digest(self):
        states = [state for one in self.optimizers for _, state in sorted(one.state_dict()["state"].items())]
        return step_log.digest([*self.model.state_dict().values(), *(one for all_ in states for one in all_.values())])


class Held(Plain):
    """The forward and backward pass run while the copy cannot end."""

    holds_last_copy = True

    def disturb(self):
        self.backward()


class Closure(Plain):
    holds_last_copy = True

    def disturb(self):
        self.optimizer.step(lambda: (self.backward(), release_copies()))


class Fused(Plain):
    def make_optimizers(self):
        return [torch.optim.Adam(self.model.parameters(), 0.01, fused=True)]


class MaxNorm(Plain):
    max_norm = 1.0


class Clamped(Plain):
    def train(self, step):
        self.weight.data.clamp_(-0.05, 0.05)
        super().train(step)


class InBackward(Plain):
    def make_optimizers(self):
        optimizers = {one: torch.optim.Adam([one], 0.01, foreach=False) for one in self.model.parameters()}

        def step(parameter):
            optimizers[parameter].step()
            optimizers[parameter].zero_grad()

        for parameter in optimizers:
            parameter.register_post_accumulate_grad_hook(step)
        return list(optimizers.values())

    def train(self, _step):
        self.backward()


class Skipped(Plain):
    """GradScaler finds an overflow, and so skips the second step."""

    def train(self, step):
        scaler = torch.amp.GradScaler(DEVICE, init_scale=float("inf") if step == 1 else 2.0)
        scaler.scale(self.loss()).backward()
        scaler.step(self.optimizer)
        self.optimizer.zero_grad()


class Compiled(Plain):
    """From its second step on, the optimiser runs under torch.compile."""

    def train(self, step):
        self.backward()
        (torch.compile(self.optimizer.step, backend="eager") if step else self.optimizer.step)()
        self.optimizer.zero_grad()


class EditedEarlier(Plain):
    def train(self, step):
        if step == 1:
            self.weight.detach().mul_(0.5)
        super().train(step)


class StateEdited(Plain):
    def disturb(self):
        assert isinstance(self.optimizer.state, dict)
        self.optimizer.state[self.weight]["exp_avg_sq"].detach()[-7, 101] = 5


class OptimizerCopied(Plain):
    def disturb(self):
        state = copy.deepcopy(self.optimizer).state
        assert (type(state).__name__, len(state)) == ("defaultdict", 5)


class Edited(Held):
    def disturb(self):
        self.weight.detach()[-7, 101] = 5


class Replaced(Held):
    def disturb(self):
        self.weight.data = self.weight.data * 2


class EditedThroughData(Held):
    def disturb(self):
        self.weight.data[-7, 101] = 5


class SwappedAndRestored(Held):
    """An evaluation with averaged weights leaves no trace in the parameter."""

    def disturb(self):
        trained = self.weight.data.clone()
        self.weight.data.mul_(0.5)
        release_copies()
        if DEVICE == "cuda":
            torch.cuda.synchronize()
        self.weight.data.copy_(trained)


class Ddp(Plain):
    def wrap(self, model):
        return nn.parallel.DistributedDataParallel(model)


class Accelerated(Ddp):
    def make_optimizers(self):
        import accelerate
        return [accelerate.Accelerator(cpu=True).prepare(*super().make_optimizers())]


class Fsdp(Plain):
    def wrap(self, model):
        from torch.distributed.fsdp import fully_shard
        return fully_shard(model)


class FlatShard(Plain):
    """On two ranks, the one shard has an odd length, and so ends in half a word."""

    def wrap(self, model):
        from torch.distributed.fsdp import FullyShardedDataParallel
        return FullyShardedDataParallel(model.append(nn.Linear(WIDTH, 1)), device_id=torch.device(DEVICE))


def hold_file():
    return Path(os.environ.get("SIMULATED_GPU_COPY_FOLDER", "."), f"hold{os.getpid()}")


def wait_until_a_copy_is_held(earlier_holds):
    """Without this wait, a fast processor finishes disturb() before the simulated GPU has begun to hold the copy."""
    calls = hold_file().with_name("calls")
    while calls.read_text().splitlines().count(f"{os.getpid()} held") == earlier_holds:
        time.sleep(0.001)


def release_copies():
    hold_file().unlink(missing_ok=True)


class Spy:
    """Sees the tensors that are copied later."""

    later, holds = [0, 0], False  # `later` counts those of the own and of the replicated part
    held_copies = 0  # how many copies the simulated GPU has held in earlier cases


def write_memory_async(part, buffers, write=_snapshots.PartWriter.write_memory_async):
    write(part, buffers)
    Spy.later[part._part] += len(buffers)
    if Spy.holds:
        hold_file().touch()


def steps_of(case):
    """Leaving the loop drops the Training, which then completes its last snapshot."""
    training = ddlaunch.Training(type(case).__name__, model=case.model, optimizers=case.optimizers)
    for step in range(training.step, 100):
        yield step
        training.step_done()


def first_round(case, record):
    digests = [case.digest()]
    for step in steps_of(case):
        if step == LAST_STEP:
            if case.holds_last_copy and DEVICE == "cuda":
                wait_until_a_copy_is_held(Spy.held_copies)
                Spy.held_copies += 1
            case.disturb()
            release_copies()
        case.train(step)
        if step == LAST_STEP:
            break
        digests.append(case.digest())
        Spy.later, Spy.holds = [0, 0], case.holds_last_copy and step + 1 == LAST_STEP
    Spy.holds = False
    record.write_text(json.dumps([digests, Spy.later]))


def second_round(case, record):
    digests, later = json.loads(record.read_text())
    for step in steps_of(case):
        is_right = case.digest() == digests[step]
        outcome = {"case": type(case).__name__, "step": step, "is_right": is_right, "later": later}
        os.write(1, json.dumps(outcome).encode() + b"\n")
        break


def main():
    _snapshots.PartWriter.write_memory_async = write_memory_async
    torch.backends.cudnn.enabled = False
    torch.distributed.init_process_group("gloo")
    is_first = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
    if is_first:
        step_log.snapshot_every_step()
    with HostKernels() if DEVICE == "cuda" else contextlib.nullcontext():
        for name in sys.argv[2:]:
            (first_round if is_first else second_round)(globals()[name](), Path(f"{name}.{step_log.RANK}.json"))
    ddlaunch.barrier()
    torch.distributed.destroy_process_group()
    sys.exit(int(is_first))


main()
