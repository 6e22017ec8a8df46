"""One real coordinator with 1,000 and with 10,000 nodes: joining, faults, and what each node costs it."""
import resource
import statistics
import sys
import tempfile
import time

from measuring import QUICK, clean_environment, cpu_seconds, finish, launcher, median, number

# isort: split
from harness.many_nodes import LargeJob
from harness.procfs import status_value

SIZES = (300,) if QUICK else (1000, 10_000)
RUNS = 1 if QUICK else 5  # fewer give no 95% interval
IDLE_SECONDS = 4  # each of 10,000 nodes beats once
FAULTS = {"fail": "a worker fails", "lose": "a node's agent dies", "cascade": "a worker fails on every node"}
GOALS = {"all join": 10, "a worker fails, until all have heard": 0.5, "a node's agent dies, until all have heard": 0.5}

METHOD = """One process plays all nodes but the coordinator's, on the same machine. Each has the agent's real logic, a
loopback address, a connection with a token, and eight imagined workers that end at once. All dial at the same moment.
Timeouts are the defaults, so 10,000 nodes have a lease of 20 s. CPU and memory are the coordinator's, without the
kernel's socket buffers."""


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


def projection(samples):
    """The figures of the largest job, in proportion."""
    at = {what: statistics.median(values) * 100_000 / nodes
          for (nodes, what, _), values in samples.items() if nodes == SIZES[-1]}
    return (f"In proportion, with 100,000 nodes joining would take {number(at['all join'])} s, "
            f"a fault would reach all in {number(at['a worker fails, until all have heard'])} s, "
            f"the next round would begin after {number(at['a worker fails on every node, until the next round'])} s, "
            f"and the coordinator would need {number(at['most memory'])} MiB.")


def main():
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < SIZES[-1] + 100:
        sys.exit(f"this needs a hard limit of {SIZES[-1] + 100} open files (ulimit -Hn)")
    samples = {}
    for nodes in SIZES * RUNS:
        with (tempfile.TemporaryDirectory() as folder,
              LargeJob(launcher(), nodes, folder, clean_environment(), f"--max-restarts={len(FAULTS)}") as job):
            for what, unit, value in measure(job, nodes):
                samples.setdefault((nodes, what, unit), []).append(value)
    rows = [median(f"{nodes:,} nodes: {what}", values, unit, at_most=GOALS.get(what))
            for (nodes, what, unit), values in samples.items()]
    finish("Many nodes", METHOD, rows, details=[projection(samples)])


if __name__ == "__main__":
    main()
