"""What a snapshot costs: the stall of a rank, the share of a job's time, a node's memory, and how that grows.

With --check it measures only the check of a resume.
"""
import contextlib
import json
import os
import sys
import time

import node_usage
from measuring import QUICK, ROOT, Row, finish, hosts, interval, launcher, median, python_package, ratio, sandbox

MIB = 2**20
SIZE, SMALL = (32 * MIB, 8 * MIB) if QUICK else (256 * MIB, 64 * MIB)
TURNS, PACING_SECONDS = (2, 8) if QUICK else (9, 45)
# The name of each way in state_worker.py, and its goal in memcpys.
WAYS = {
    "ddlaunch, buffers": ("buffers", 2),
    "ddlaunch, 64 tensors": ("tensors", 2),
    "ddlaunch, 1,024 tensors": ("many-tensors", 6),
    "ddlaunch, `torch.save` into a snapshot's folder": ("folder", None),
    "`torch.save` to tmpfs": ("peer-save", None),
    "`async_save`": ("peer-async", None),
    "`async_save` with a reused stager": ("peer-stager", None),
}
# The same for state_training.py.
TRAININGS = {
    "ddlaunch, a loop with Adam": ("ddlaunch", 0.4),
    "`async_save` with Adam and a reused stager": ("stager", None),
    "`async_save` with Adam, staged by a thread": ("thread", None),
}
METHOD = f"""One rank saves {SIZE // MIB} MiB in 64 pieces, unless a row says otherwise. Its stall is given as a
multiple of a memcpy of that size into warm memory, with which it takes {TURNS} turns. The first saves, which get new
memory, are left out."""
NOTES = ["""In the rows with Adam, the state is a model's parameters and their two moments. A sleep that is longer than
the copy stands for the forward and backward pass. The stall includes the wait before the optimiser's step. The rows
with 1,164 tensors are the same with AdamW on two ranks, each with half that size.""",
         f"""The last rows are for two nodes, network namespaces with one rank each. Each rank has
buffers of its own, which are copied to the other node. For the share of the time, steps sleep for {PACING_SECONDS} s
in all, with `stall_budget=0.03`. The memory is the peak of what they add to a node."""]


@contextlib.contextmanager
def job(nodes, *arguments, worker="state_worker.py", ranks=1):
    """Yields {host: agent}."""
    with sandbox() as (folder, environment), hosts(nodes, folder, environment) as cluster:
        command = [launcher(), f"--nnodes={nodes}", "--rdzv-backend=c10d", "--rdzv-endpoint=h0:29400",
                   f"--nproc-per-node={ranks}", f"--python={os.environ['TORCH_PYTHON']}",
                   ROOT / "tests/bench" / worker, *arguments]
        for host in cluster:
            host.mount_own_shm()
        variables = {"PYTHONPATH": str(python_package()), "PYTHONDONTWRITEBYTECODE": "1", "OMP_NUM_THREADS": "1"}
        yield {host: host.run(command, env=variables) for host in cluster}


def samples_of(agents):
    """By rank."""
    return [json.loads(agent.expect(0, 300).out) for agent in agents.values()]


def measure(nodes, *arguments, **options):
    with job(nodes, *arguments, **options) as agents:
        return samples_of(agents)[0]


def memory(agents):
    return [node_usage.shared_bytes(host, pids) + node_usage.private_bytes(pids)
            for host, pids in node_usage.processes(list(agents)).items()]


def stalled_percent(cycles):
    stalls, lengths = zip(*cycles, strict=True)
    return 100 * sum(stalls) / sum(lengths)


def pacing_rows():
    with job(2, "pacing", SIZE, PACING_SECONDS) as agents:
        for agent in agents.values():
            agent.wait_for_text("ready", 60)
        before, most = memory(agents), 0
        while all(agent.running for agent in agents.values()):
            most = max(most, *(now - old for now, old in zip(memory(agents), before, strict=True)))
            time.sleep(0.25)
        cycles = max(samples_of(agents), key=stalled_percent)
    return [Row("Share of the time in snapshots", stalled_percent(cycles), *interval(stalled_percent, cycles), "%",
                at_most=3),
            median("From one snapshot to the next", [length for _, length in cycles], "s"),
            median("A node's memory for snapshots / its state", [round(most / SIZE, 1)], "times", at_most=4)]


def growth_rows():
    small, large = (measure(2, "counting", size, TURNS) for size in (SMALL, 10 * SMALL))
    return [median(f"Until a snapshot of {SMALL // MIB} MiB counts", small, "s"),
            ratio("The same with ten times the state", large, small, at_most=12)]


def named_rows():
    turns = {way: measure(1, SIZE // 2, TURNS, way, worker="state_named.py", ranks=2) for way in ("DDP", "FSDP2")}
    return [median(f"ddlaunch, 1,164 tensors under {way}", [stall / memcpy for stall, memcpy in some], "memcpys")
            for way, some in turns.items()]


# The last number guards against a check that gets dearer. Release 0.5.0 took 0.99 % and 0.68 % of the time.
CHECKED_MODELS = [("large", "a transformer of 12 layers", 1.2), ("tiny", "two small layers", 0.85)]


def check_rows():
    rows = []
    for size, model, limit in CHECKED_MODELS:
        run = measure(1, size, PACING_SECONDS, worker="state_check.py")
        what = f"Share of the time in the check of a resume, with {model}"
        rows += [median(what, [100 * run["check"] / run["training"]], "%", at_most=limit),
                 median("A step of that training", [1000 * run["training"] / run["steps"]], "ms"),
                 median("Its snapshots", [run["snapshots"]], "")]
    return rows


def main():
    trained = measure(1, SIZE, TURNS, worker="state_training.py")
    turns = {name: trained[way] for name, (way, _) in TRAININGS.items()}
    turns |= {name: measure(1, "stall", way, SIZE, TURNS) for name, (way, _) in WAYS.items()}
    stalls = {name: [stall / memcpy for stall, memcpy in some] for name, some in turns.items()}
    rows = [median("One memcpy", [1000 * memcpy for some in turns.values() for _, memcpy in some], "ms"),
            *(median(name, stalls[name], "memcpys", at_most=goal) for name, (_, goal) in (TRAININGS | WAYS).items()),
            *named_rows(), *check_rows(), *pacing_rows(), *growth_rows()]
    finish("Cost of a snapshot", METHOD, rows, NOTES)


if __name__ == "__main__":
    if "--check" in sys.argv:
        finish("Cost of the check of a resume", "One rank trains with AdamW at the default pace.", check_rows())
    else:
        main()
