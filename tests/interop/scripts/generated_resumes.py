"""Resumes many small trainings through the real library, each with one piece of its state left out or spoilt.

The arguments are `DEVICE FIRST_SEED SEEDS`. A seed selects a set-up. Each training is dropped two steps after its
snapshot, and then resumed. A line of JSON says whether any bit of the named tensors differed in the repeated steps.
"""
import contextlib
import dataclasses
import gc
import json
import random
import sys

import ddlaunch
import next_launch
import torch
from host_kernels import HostKernels
from torch import nn
from torch.utils._pytree import tree_leaves

DEVICE, FIRST_SEED, SEEDS = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
WIDTH, ROWS, TOKENS = 16, 16, 4
RIGHT_REORDERINGS = 4


class Attention(nn.Module):
    """The bias of the keys has no true gradient, so Adam turns its rounding errors into whole steps."""

    def __init__(self):
        super().__init__()
        self.parts, self.norm = nn.ModuleList(nn.Linear(WIDTH, WIDTH) for _ in range(3)), nn.LayerNorm(WIDTH)

    def forward(self, rows):
        query, key, value = (part(rows) for part in self.parts)
        return self.norm(rows + (query @ key.mT / WIDTH**0.5).softmax(-1) @ value)


class Average:
    """Beside its state, it has a tensor that differs in each run."""

    def __init__(self, model):
        self.shadow, self.scratch = [one.detach().clone() for one in model.parameters()], None

    def update(self, model):
        self.shadow = [old.lerp(new.detach(), 0.5) for old, new in zip(self.shadow, model.parameters(), strict=True)]
        self.scratch = torch.full((WIDTH,), random.SystemRandom().random())

    def state_dict(self):
        return {"weights": self.shadow}

    def load_state_dict(self, state):
        self.shadow = state["weights"]


MODELS = {  # the bias before a batch norm has no true gradient either
    "batch norm": lambda: nn.Sequential(nn.Flatten(), nn.Linear(TOKENS * WIDTH, WIDTH), nn.BatchNorm1d(WIDTH)),
    "attention": lambda: nn.Sequential(Attention(), nn.Flatten(), nn.Linear(TOKENS * WIDTH, WIDTH)),
}
PRECISIONS = ["float32", "bfloat16", "autocast"]
OPTIMIZERS = [("Adam", {}), ("SGD", {"momentum": 0.9}), ("AdamW", {"amsgrad": True}), ("RMSprop", {})]


@dataclasses.dataclass
class Case:
    seed: int
    left_out: str = ""
    spoilt: str = ""
    order: int = 0  # selects the order of the sums after the resume; 0 is the order before it
    is_cut_short: bool = False  # the first run ends between the update after its snapshot and that step's end

    @property
    def precision(self):
        return PRECISIONS[self.seed % 3]

    @property
    def is_compiled(self):
        return self.seed % 7 == 0 and DEVICE == "cpu"

    @property
    def snapshot_step(self):
        return random.Random(self.seed).randint(2, 6)


class Program:
    def __init__(self, case):
        torch.manual_seed(case.seed)
        self.case, self.dtype = case, torch.bfloat16 if case.precision == "bfloat16" else torch.float32
        self.model = self.placed(list(MODELS.values())[case.seed % 2]())
        self.forward = torch.compile(self.model, backend="aot_eager") if case.is_compiled else self.model
        self.head = self.placed(nn.Sequential(nn.ReLU(), nn.Linear(WIDTH, 4)))
        kind, options = OPTIMIZERS[case.seed // 6 % len(OPTIMIZERS)]
        self.optimizer, self.head_optimizer = (
            getattr(torch.optim, kind)(one.parameters(), 0.01, foreach=False, **options)
            for one in (self.model, self.head))
        self.scheduler = torch.optim.lr_scheduler.LambdaLR(self.optimizer, lambda step: 0.9**step)
        self.average, self.generator = Average(self.model), torch.Generator().manual_seed(1)
        self.data = ddlaunch.Batches(torch.randn(12, ROWS, TOKENS, WIDTH).unbind())
        self.center, self.table = self.placed(torch.zeros(4)), {"count": 0, "last": self.placed(torch.zeros(4))}
        names = ["head", "optimizer", "head_optimizer", "scheduler", "average", "generator", "data", "center", "table"]
        self.named = {"model": self.forward, **{name: getattr(self, name) for name in names}}
        for name in case.left_out.split():
            del self.named[name]

    def placed(self, value):
        return value.to(self.dtype).to(DEVICE)

    def step(self, batch, order):
        """`order` permutes the rows, and so changes which of their gradients are added up first."""
        rows = torch.randperm(ROWS, generator=torch.Generator().manual_seed(order))
        inputs = batch * (torch.rand(batch.shape) > 0.2)
        targets = batch[:, 0, :4] + torch.randn(ROWS, 4, generator=self.generator) + self.table["count"] / 8
        with torch.autocast(DEVICE, torch.bfloat16) if self.case.precision == "autocast" else contextlib.nullcontext():
            outputs = self.head(self.forward(self.placed(inputs[rows])))
        errors = outputs - self.placed(targets[rows]) + self.center + self.table["last"]
        for part in errors.chunk(2):
            part.square().mean().backward(retain_graph=True)
        for optimizer in (self.optimizer, self.head_optimizer):
            optimizer.step()
            optimizer.zero_grad()
        self.scheduler.step()
        self.average.update(self.model)
        mean = outputs.detach().mean(0)
        self.center += mean / 4
        self.table.update(count=self.table["count"] + 1, last=mean)

    def tensors(self, name):
        value = self.named[name]
        leaves = tree_leaves(value.state_dict() if hasattr(value, "state_dict") and name != "data" else value)
        return [one for one in leaves if isinstance(one, torch.Tensor)]

    def bits(self):
        return [one.cpu().reshape(-1).view(torch.uint8).tolist() for name in self.named for one in self.tensors(name)]

    def spoil(self, what):
        name, _, how = what.partition(" ")
        if how:
            SPOILERS[how](random.Random(f"{self.case.seed} {what}").choice(self.tensors(name)))
        elif what:
            OTHER_SPOILERS[what](self)


SPOILERS = {"zeroed": torch.Tensor.zero_, "doubled": lambda tensor: tensor.mul_(2)}
OTHER_SPOILERS = {
    "nan": lambda program: program.tensors("optimizer")[1].fill_(torch.nan),
    "mode": lambda program: program.model.eval(),
    "decay": lambda program: program.optimizer.param_groups[0].update(weight_decay=0.1),
    "frozen": lambda program: program.head.requires_grad_(False),
    "random": lambda _: torch.rand(1),
    "schedule": lambda program: setattr(program.scheduler, "last_epoch", 0),
}


def cases_of(seed):
    left_out = [*Program(Case(seed)).named, "head head_optimizer"]
    spoilt = [f"{name} {how}" for name in ("model", "optimizer", "average", "center", "table") for how in SPOILERS]
    faults = [{"left_out": name} for name in left_out] + [{"spoilt": what} for what in (*spoilt, *OTHER_SPOILERS)]
    orders = random.Random(seed)
    yield from (Case(seed, order=order) for order in range(1 + RIGHT_REORDERINGS))
    yield Case(seed, is_cut_short=True)
    yield from (Case(seed, order=orders.randrange(2), **fault) for fault in faults)


def train(make_program, case, number, due=ddlaunch.Snapshots.due):
    """Returns the named tensors after the two steps behind the snapshot."""
    asked = []

    def is_due(snapshots, step):
        asked[:] = [snapshots]
        due(snapshots, step)
        return step == case.snapshot_step

    ddlaunch.Snapshots.due = is_due
    next_launch.begin()
    program, states = make_program(case), []
    training = ddlaunch.Training(f"snapshots/{number}", identity=str(case), **program.named)
    batches = iter(program.data)
    program.spoil(case.spoilt if training.resumed else "")
    while training.step < case.snapshot_step + 2:
        program.step(next(batches), case.order if training.resumed else 0)
        if case.is_cut_short and training.step == case.snapshot_step:
            states.append(program.bits())
            break
        training.step_done()
        if training.step > case.snapshot_step:
            states.append(program.bits())
    if training.resumed:
        training.finish()
    else:
        asked[0].wait()
    return states


def main(make_cases, make_program, model_of=lambda _: ""):
    cases = [case for seed in range(FIRST_SEED, FIRST_SEED + SEEDS) for case in make_cases(seed)]
    gc.freeze()  # each Training searches the other objects for loaders
    for number, case in enumerate(cases):
        before, after = train(make_program, case, number), train(make_program, case, number)
        facts = {"model": model_of(case), "precision": case.precision, "differs": before != after}
        print(json.dumps({**vars(case), **facts}), flush=True)


if __name__ == "__main__":
    with HostKernels() if DEVICE == "cuda" else contextlib.nullcontext():
        main(cases_of, Program)
