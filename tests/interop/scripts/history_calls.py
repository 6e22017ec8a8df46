"""The main function, data and model of history_loop.py, history_trainer.py and history_lightning.py.

They take the arguments of tests/integration/workers/history_program.cpp.
"""
import argparse
import hashlib
import multiprocessing
import os
import sys
import time
from pathlib import Path

import torch
from torch import nn

EPOCHS, EPOCH_STEPS, BATCH, WIDTH = 6, 10, 2, 4
RANK, RANKS = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))


class Call:
    def __init__(self, text, args):
        self.name, fold, seed, rate, self.kind = text.split(",")
        self.fold, self.seed, self.rate = int(fold), int(seed), float(rate)
        self.output = args.output if self.kind == "plain" else f"{args.output}-{self.kind}"
        self.identity = self.name if args.named else None
        self.is_random = self.kind != "saves"  # a checkpoint need not have the random state
        entries = [line.split() for line in Path("journal").read_text().splitlines()]
        points = [point for name, point, *_ in entries if name == self.name]
        earlier_steps = sum(map(str.isdigit, points))
        self.seed += earlier_steps if args.unseeded else 0
        self.is_skipped = (args.skip_done and "done" in points) or (args.skip_begun and earlier_steps > 0)

    def reach(self, point, result=""):
        if RANK != 0:
            return
        with open("journal", "a") as journal:
            journal.write(f"{self.name} {point} {os.getpid()} {result}\n")
        while os.path.exists(f"hold.{self.name}.{point}"):
            time.sleep(0.01)

    def data(self, readers=RANKS):
        count = EPOCH_STEPS * BATCH * readers
        rows = torch.randn(3 * count, WIDTH, generator=torch.Generator().manual_seed(0))
        return torch.utils.data.Subset([{"inputs": row, "labels": row.sin()} for row in rows],
                                       range(self.fold * count, (self.fold + 1) * count))


class Net(nn.Module):
    def __init__(self, dropout):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(WIDTH, 8), nn.Tanh(), nn.Dropout(dropout), nn.Linear(8, WIDTH))

    def forward(self, inputs, labels):
        return {"loss": nn.functional.mse_loss(self.layers(inputs), labels)}


def run(train, call, net):
    """The result has the weights, the next random number, and the metric that `train` returns."""
    call.reach("opens")
    if call.seed:
        torch.manual_seed(call.seed)
        net = Net(0.1 if call.is_random else 0)
    metric = train(call, net)
    weights = hashlib.sha256(repr([one.tolist() for one in net.parameters()]).encode()).hexdigest()[:12]
    call.reach("returns", f"{weights}/{torch.rand(()):.6f}/{metric:.6f}" if call.is_random else weights)
    call.reach("done")
    return net


def join(children):
    for child in children:
        child.join()
        if child.exitcode != 0:
            sys.exit(1)


def main(train):
    parser = argparse.ArgumentParser()
    parser.add_argument("calls", nargs="+")
    parser.add_argument("--output", default="out")
    for flag in ("--unseeded", "--named", "--skip-done", "--skip-begun", "--children", "--side-by-side"):
        parser.add_argument(flag, action="store_true")
    args, _ = parser.parse_known_args()
    net, children = None, []
    for call in [Call(text, args) for text in args.calls]:
        if call.is_skipped:
            continue
        if args.children:
            children.append(multiprocessing.get_context("fork").Process(target=run, args=(train, call, None)))
            children[-1].start()
            if not args.side_by_side:
                join(children)
        else:
            net = run(train, call, net)
    join(children)
    if torch.distributed.is_initialized():
        torch.distributed.barrier()
        torch.distributed.destroy_process_group()
