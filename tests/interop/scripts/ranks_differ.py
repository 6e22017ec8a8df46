"""Two small programs whose ranks differ. The first argument chooses one, and each rank prints lines of JSON.

`sizes STEPS` trains up to that step with averages on the first and on the last rank, and then fails.
`skipping WRAPPER` has ranks that update at different steps, and trains until the file `enough` exists.
"""
import copy
import json
import os
import sys
import time

import ddlaunch
import torch
import torch.distributed as dist
from torch import nn


class Average:
    def __init__(self):
        self.weight = torch.zeros(2)

    def state_dict(self):
        return {"weight": self.weight}

    def load_state_dict(self, state):
        self.weight = state["weight"]


def tell(**values):
    os.write(1, (json.dumps({"rank": rank, **values}) + "\n").encode())


def sizes():
    is_first, is_last = rank == 0, rank == dist.get_world_size() - 1
    first, last, inner, omitted = (copy.deepcopy(model).requires_grad_(False) for _ in range(4))
    average, tensor, table = Average(), torch.zeros(2), {"inner": inner if is_first else None}
    named = {"first": first if is_first else None, "average": average if is_first else None, "table": table,
             "last": last if is_last else None, "tensor": tensor if is_last else None}
    if is_last:
        named["omitted"] = omitted
    wrapped = nn.parallel.DistributedDataParallel(model)
    training = ddlaunch.Training("snapshots", identity="sizes", model=wrapped, optimizer=optimizer, **named)
    counters = [first.bias, average.weight, inner.bias] * is_first + [last.bias, tensor, omitted.bias] * is_last
    for _ in range(training.step, int(sys.argv[2])):
        wrapped(torch.ones(2)).sum().backward()
        optimizer.step()
        for counter in counters:
            counter += 1
        training.step_done()
    training.finish()
    assert table == {"inner": inner if is_first else None}
    tell(counts=[one[0].item() for one in counters], updates=optimizer.state[model.bias]["step"].item())
    dist.barrier()
    sys.exit(3)  # the snapshots stay


def skipping():
    """The weights are large enough to be copied in the background. They count the updates that they have had."""
    large = nn.Linear(256, 256, bias=False)
    nn.init.zeros_(large.weight)
    wrapped = nn.parallel.DistributedDataParallel(large) if sys.argv[2] == "ddp" else large
    counting = torch.optim.SGD(large.parameters(), 1)
    training = ddlaunch.Training("snapshots", model=wrapped, optimizer=counting)
    period, is_over = (2, 3)[rank], torch.zeros(1)
    tell(start=training.step)
    while not is_over:
        assert (large.weight == -(training.step // period)).all(), (training.step, large.weight)
        wrapped(torch.ones(256)).sum().backward()
        if (training.step + 1) % period == 0:
            counting.step()
        counting.zero_grad()
        time.sleep(0.01)
        is_over.fill_(os.path.exists("enough"))
        dist.all_reduce(is_over)
        training.step_done()
        if training.step % 20 == 0:
            tell(step=training.step, generation=os.environ["DDLAUNCH_GENERATION"])
    training.finish()


if __name__ == "__main__":
    dist.init_process_group("gloo")
    rank = dist.get_rank()
    model = nn.Linear(2, 2)
    nn.init.zeros_(model.bias)
    optimizer = torch.optim.Adam(model.parameters())
    {"sizes": sizes, "skipping": skipping}[sys.argv[1]]()
