"""Resumes many small trainings whose two ranks differ: in what they name, and in when they update their optimiser.

The arguments are `FIRST_SEED SEEDS`, and a seed selects one training. It runs to its end with one snapshot, and is then
resumed from that. Rank 0 prints a line of JSON for each, with the steps that each rank saved and resumed, and whether
all bits at the end were those of the first run.
"""
import contextlib
import copy
import dataclasses
import gc
import json
import random
import sys

import ddlaunch
import next_launch
import torch
import torch.distributed as dist
from ddlaunch.pytorch.training import timing
from torch import nn
from torch.distributed.fsdp import fully_shard
from torch.utils._pytree import tree_leaves

STEPS = 18
WRAPPERS = {"none": lambda model: model, "ddp": nn.parallel.DistributedDataParallel, "fsdp": fully_shard}
EXTRAS = ["module", "tensor", "object", "dict", "best", "parent"]
UPDATES = ["alike", "first skipped", "one skipped", "after snapshot", "scaler", "turns", "slow", "actor"]


@dataclasses.dataclass
class Case:
    seed: int
    wrapper: str
    extra: str  # the kind of state that only the rank `owner` has
    owner: int
    passes_none: bool  # the other ranks pass None, instead of leaving the name out
    updates: str  # how the rank `odd` differs from the other
    odd: int
    micro_batches: int  # step_done() is called for each
    zeroes_first: bool  # used gradients stay until the next step begins
    due: int

    @staticmethod
    def of(seed):
        choose = random.Random(seed).choice
        updates = UPDATES[seed % len(UPDATES)]
        wrapper = choose(["none"] if updates in ("turns", "slow", "actor") else list(WRAPPERS))
        return Case(seed, wrapper, EXTRAS[seed % 7 % len(EXTRAS)], choose([0, 1]), choose([False, True]), updates,
                    choose([0, 1]), choose([1, 1, 2, 3]), choose([False, True]), choose(range(1, 8)))

    def rests(self, rank, step):
        """Whether the rank computes no gradients in this step."""
        if self.updates == "turns":
            return step % 2 == rank
        return rank == self.odd and (self.updates == "actor" or (self.updates == "slow" and step % 3 != 0))

    def skips(self, rank, step):
        """Whether the rank drops the gradients of this step."""
        skipped = {"first skipped": [0], "one skipped": [self.due - 1], "after snapshot": [self.due, self.due + 1],
                   "scaler": [0, self.due - 1, self.due + 1]}
        return rank == self.odd and step in skipped.get(self.updates, ())


class Average:
    def __init__(self, weight):
        self.weight = weight

    def state_dict(self):
        return {"weight": self.weight}

    def load_state_dict(self, state):
        self.weight = state["weight"]


def local(tensor):
    return (tensor.to_local() if hasattr(tensor, "to_local") else tensor).detach()


class Program:
    def __init__(self, case, rank, is_owner):
        torch.manual_seed(case.seed)
        self.case, self.rank, self.is_owner = case, rank, is_owner
        self.plain = nn.Sequential(nn.Linear(4, 6), nn.Tanh(), nn.Linear(6, 6))
        frozen = copy.deepcopy(self.plain).requires_grad_(False)
        self.model = WRAPPERS[case.wrapper](self.plain)
        self.optimizer = torch.optim.Adam(self.model.parameters(), 0.01)
        self.scaler = torch.amp.GradScaler("cpu", enabled=case.updates == "scaler" and case.wrapper != "fsdp")
        self.average = frozen[2].weight.data
        parent = nn.ModuleList([frozen] if case.wrapper == "fsdp" else [self.plain, frozen])
        extras = {"module": frozen, "tensor": self.average, "object": Average(self.average), "dict": {"copy": frozen},
                  "best": None, "parent": parent}
        self.extra = extras[case.extra] if is_owner else {"copy": None} if case.extra == "dict" else None
        self.named = {"extra": self.extra} if is_owner or case.passes_none else {}
        self.named.update(model=self.model, scaler=self.scaler)
        if not (case.updates == "actor" and rank == case.odd and case.passes_none):
            self.named["optimizer"] = self.optimizer

    def call(self, number, training):
        """Each call has a collective of the program, so a rank that waits in one of ours alone hangs the job."""
        case, (step, part) = self.case, divmod(number, self.case.micro_batches)
        batch = torch.randn(3, 4, generator=torch.Generator().manual_seed(2 * number + self.rank))
        shift = batch.mean(0)
        dist.all_reduce(shift)
        if not case.rests(self.rank, step):
            self.learn(batch + shift, case.skips(self.rank, step), part)
        if self.is_owner:
            value = local(self.plain[2].weight).mean() + number
            (self.extra.weight if case.extra == "object" else self.average).mul_(0.5).add_(value)
            if case.extra == "best" and number % 4 == 0:
                training.extra = {"weight": value.clone()}

    def learn(self, batch, skips, part):
        if self.case.zeroes_first and part == 0:
            self.optimizer.zero_grad()
        self.scaler.scale(self.model(batch).square().mean()).backward()
        if part < self.case.micro_batches - 1:
            return
        if skips and self.scaler.is_enabled():
            self.plain[0].bias.grad[0] = torch.inf
        if not skips or self.scaler.is_enabled():
            self.scaler.step(self.optimizer)
            self.scaler.update()
        if not self.case.zeroes_first:
            self.optimizer.zero_grad()

    def bits(self, training):
        values = [getattr(training, name) for name in self.named]
        values = [one["copy"] if isinstance(one, dict) and "copy" in one else one for one in values]
        leaves = tree_leaves([one.state_dict() if hasattr(one, "state_dict") else one for one in values])
        return [local(one).tolist() if isinstance(one, torch.Tensor) else one for one in leaves]


@contextlib.contextmanager
def one_snapshot(first_call, due=ddlaunch.Snapshots.due, taking=ddlaunch.Snapshots.taking, vote=timing.all_reduce):
    """Makes a snapshot due once. Yields a record of the snapshots and the votes."""
    record = {"taken": [], "votes": 0, "snapshots": None}

    def is_due(snapshots, step):
        due(snapshots, step)
        is_first = step >= first_call and not record["snapshots"]
        record["snapshots"] = snapshots if is_first else record["snapshots"]
        return is_first

    def note_step(snapshots, step):
        record["taken"].append(step)
        return taking(snapshots, step)

    def count_vote(*arguments):
        record["votes"] += 1
        return vote(*arguments)

    ddlaunch.Snapshots.due, ddlaunch.Snapshots.taking, timing.all_reduce = is_due, note_step, count_vote
    yield record


def train(case, is_resume):
    next_launch.begin()
    program = Program(case, dist.get_rank(), dist.get_rank() == case.owner)
    calls = STEPS * case.micro_batches
    with one_snapshot(calls + 1 if is_resume else (case.due - 1) * case.micro_batches + 1) as record:
        training = ddlaunch.Training(f"snapshots/{case.seed}", identity=str(case), **program.named)
        start = training.step
        for number in range(start, calls):
            program.call(number, training)
            training.step_done()
        outcome = {"start": start, "taken": list(record["taken"]), "votes": record["votes"]}
        if is_resume:
            training.finish()
        elif record["snapshots"]:
            record["snapshots"].wait()
    return outcome, program.bits(training)


def main():
    dist.init_process_group("gloo")
    gc.freeze()  # each Training searches the other objects for loaders
    for case in map(Case.of, range(int(sys.argv[1]), int(sys.argv[1]) + int(sys.argv[2]))):
        (first, before), (second, after) = train(case, False), train(case, True)
        ranks = ddlaunch.all_gather({**first, "start": second["start"], "differs": before != after})
        if dist.get_rank() == 0:
            print(json.dumps({**vars(case), "ranks": ranks}), flush=True)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
