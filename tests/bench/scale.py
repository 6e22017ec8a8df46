"""One real coordinator with up to 10,000 nodes beside torchrun's rendezvous, and one store beside PyTorch's."""
import os
import resource
import statistics
import sys
import tempfile
import time

import guards
import many_ranks
from measuring import (
    QUICK,
    ROOT,
    clean_environment,
    cpu_seconds,
    finish,
    hosts,
    launcher,
    median,
    number,
    ratio,
    sandbox,
)

# isort: split
from harness.many_nodes import LargeJob
from harness.procfs import status_value

# One Python process plays torchrun's nodes. With 100, it sometimes falls so far behind that no round ever forms.
TORCHRUN_NODES = 32
SIZES = (TORCHRUN_NODES, 300) if QUICK else (TORCHRUN_NODES, 1000, 10_000)
RANKS, RANK_RUNS = (1024, 1) if QUICK else (many_ranks.GOAL_SIZE, 3)
RUNS = 1 if QUICK else 5  # fewer give no 95% interval
IDLE_SECONDS = 4  # each of 10,000 nodes beats once
FAULTS = {"fail": "a worker fails", "lose": "a node's agent dies", "cascade": "a worker fails on every node"}
GOALS = {"all join": 10, "a worker fails, until all have heard": 0.5, "a node's agent dies, until all have heard": 0.5}

METHOD = """One process plays all nodes but the coordinator's, on the same machine. Each has the agent's real logic, a
loopback address, a connection with a token, and eight imagined workers that end at once. All dial at the same moment.
Timeouts are the defaults, so 10,000 nodes have a lease of 20 s. CPU and memory are the coordinator's, without the
kernel's socket buffers."""
NOTES = ["""torchrun's nodes are threads of one process, each with torchrun's own handler for the c10d backend.""",
         """For the start of NCCL, one thread plays all ranks with the real library and an NCCL that does nothing. The
figure is the CPU time of the store's process, which is the agent of a running job, or PyTorch's server."""]


def measure(job, nodes):
    """Yields (what, unit, value)."""
    pid = job.coordinator.pid
    results = [job.do("join")]
    yield "all join", "s", results[0]["seconds"]
    yield "CPU per node to join", "µs", cpu_seconds(pid) / nodes * 1e6
    yield "sent to each node to join", "bytes", results[0]["bytes"] / nodes
    before = cpu_seconds(pid)
    time.sleep(IDLE_SECONDS)
    yield "CPU while the workers run", "% of a core", (cpu_seconds(pid) - before) / IDLE_SECONDS * 100
    yield "memory while the workers run", "MiB", status_value(pid, "VmRSS") / 1024
    for command, fault in FAULTS.items():
        results.append(job.do(command))
        if command != "cascade":
            yield f"{fault}, until all have heard", "s", results[-1]["stopped"]
        yield f"{fault}, until the next round", "s", results[-1]["seconds"]
    yield "most memory", "MiB", status_value(pid, "VmHWM") / 1024
    if results[-1]["round"] != len(results):
        sys.exit(f"{nodes} nodes lost a round without a fault:\n{job.coordinator.err[-3000:]}")
    results.append(job.do("fail"))
    job.coordinator.expect(results[-1]["exit_code"])
    yield "the last failure, until all have ended", "s", results[-1]["seconds"]
    yield "largest message to a node", "bytes", max(result["largest"] for result in results)


def torchrun_join_seconds():
    with sandbox() as (folder, environment), hosts(2, folder, environment) as cluster:
        many_ranks.start_server(many_ranks.THEIRS, cluster)
        command = [os.environ["TORCH_PYTHON"], ROOT / "tests/bench/torchrun_nodes.py", f"h0:{many_ranks.PORT}"]
        return float(cluster[1].run([*command, TORCHRUN_NODES]).expect(0, 120).out)


def torchrun_rows(ours):
    theirs = [torchrun_join_seconds() for _ in range(RUNS)]
    return [median(f"{TORCHRUN_NODES} nodes of torchrun: all join", theirs, "s"),
            ratio(f"{TORCHRUN_NODES} nodes, all join: torchrun / ddlaunch", theirs, ours, at_least=2)]


def store_rows():
    samples = {many_ranks.OURS: [], many_ranks.THEIRS: []}
    for name in [*samples] * RANK_RUNS:
        figures = dict(many_ranks.measure(name, RANKS, {"start": many_ranks.START}))
        samples[name].append(figures[many_ranks.START])
    what = f"NCCL start of {RANKS:,} ranks"
    return [*(median(f"{what}: {name}", some, "s") for name, some in samples.items()),
            ratio(f"{what}: ddlaunch / PyTorch", *samples.values(), at_most=guards.NCCL_START_TO_PYTORCH)]


def projection(samples):
    """The figures of the largest job, in proportion."""
    at = {what: statistics.median(values) * 100_000 / nodes
          for (nodes, what, _), values in samples.items() if nodes == SIZES[-1]}
    return (f"In proportion, with 100,000 nodes joining would take {number(at['all join'])} s, "
            f"a fault would reach all in {number(at['a worker fails, until all have heard'])} s, "
            f"the next round would begin after {number(at['a worker fails on every node, until the next round'])} s, "
            f"and the coordinator would need {number(at['most memory'])} MiB.")


def main():
    os.environ.pop("LIBUV_PYTHON", None)  # The peers come from the PyTorch whose version the data file records.
    files = max(SIZES[-1], RANKS) + 256
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < files:
        sys.exit(f"this needs a hard limit of {files} open files (ulimit -Hn)")
    samples = {}
    for nodes in SIZES * RUNS:
        with (tempfile.TemporaryDirectory() as folder,
              LargeJob(launcher(), nodes, folder, clean_environment(), f"--max-restarts={len(FAULTS)}") as job):
            for what, unit, value in measure(job, nodes):
                samples.setdefault((nodes, what, unit), []).append(value)
    rows = [median(f"{nodes:,} nodes: {what}", values, unit, at_most=GOALS.get(what))
            for (nodes, what, unit), values in samples.items()]
    rows += torchrun_rows(samples[TORCHRUN_NODES, "all join", "s"]) + store_rows()
    finish("Many nodes", METHOD, rows, notes=NOTES, details=[projection(samples)])


if __name__ == "__main__":
    main()
