"""What the workers' path costs the store with thousands of ranks, beside PyTorch's server under the same requests."""
import contextlib
import os
import resource
import statistics
import sys
from pathlib import Path

import guards
from measuring import QUICK, cpu_seconds, finish, hosts, launcher, median, number, ratio, sandbox

# isort: split
from harness.many_ranks import PORT, TLS_VARIABLES, ManyRanks, WatchedJob, traffic
from harness.procfs import status_value

GOAL_SIZE = 16_384
# One address has ports for no more than 60,000.
LARGEST = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1] - 256, 60_000) // 1024 * 1024
SIZES = (256, 1024) if QUICK else (1024, 4096, GOAL_SIZE, LARGEST)
RUNS = 1 if QUICK else 3
START = "NCCL start, with connecting"
STEPS = {"start": START, "split": "split by colour", "barrier": "barrier", "reduce": "first all-reduce",
         "gather": "all-gather of 8 bytes", "leave": "disconnecting", "load": "`load` of nothing, with connecting"}
OURS, ALONE, TLS, THEIRS = "ddlaunch", "`ddlaunch store`", "ddlaunch with `--store-tls`", "PyTorch"
SERVER_CORE, CLIENT_CORE = max(os.sched_getaffinity(0)), min(os.sched_getaffinity(0))
TORCH_SERVER = f"""import resource, signal, torch.distributed
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
store = torch.distributed.TCPStore("h0", {PORT}, is_master=True, wait_for_workers=False)
print("listening", torch.__version__.split("+")[0], flush=True)
signal.pause()"""

METHOD = """One thread plays all ranks. Each has the real library, a connection of its own and an NCCL that does
nothing. The store is on another host (a network namespace) and has a core of its own. The figures are the CPU time of
its process, with the kernel's work of delivering its packets. The largest job is run once, and only starts."""
SERVERS_NOTE = """The server "ddlaunch" is the agent of a running job. It has the ranks' node check the user of each
connection; `ddlaunch store` and PyTorch check nobody. "PyTorch" is its libuv server."""
UNITS_NOTE = """Memory is the growth of the peak, without the kernel's socket buffers. Bytes include the packets'
headers."""


def counters(pid):
    """CPU seconds, and bytes in and out."""
    return cpu_seconds(pid), *traffic(pid)


def pin(pid, core):
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), {core})


def connect_directly(server, ranks):
    """The bridge's work, and its firewall's, would count as the sender's."""
    for host in (server, ranks):
        host.run(["ip", "link", "delete", "eth0"]).expect(0)
    server.run(f"ip link add eth0 type veth peer name eth0 netns {ranks.holder.pid}".split()).expect(0)
    for host in (server, ranks):
        host.run(["sh", "-ec", f"ip addr add {host.ipv4}/16 dev eth0; ip link set eth0 up; "
                               "echo 1024 65535 > /proc/sys/net/ipv4/ip_local_port_range"]).expect(0)


def torch_python():
    return os.environ.get("LIBUV_PYTHON") or os.environ.get("TORCH_PYTHON")


def start_server(name, cluster):
    """Its pid, and its job if it has one."""
    if name in (OURS, TLS):
        job = WatchedJob(launcher(), cluster, *["--store-tls"] * (name == TLS),
                         env={"DDLAUNCH_TOKEN": "0" * 32} if name == TLS else None)
        pin(job.agents[1].pid, CLIENT_CORE)
        return job.pid, job
    command = [launcher(), "store", f"--port={PORT}", "--everywhere"] if name == ALONE else [
        torch_python(), "-c", TORCH_SERVER]
    server = cluster[0].run(command, {"TORCH_CPP_LOG_LEVEL": "ERROR"})
    server.wait_for_text("listening", 120, "out")
    return server.pid, None


def steps_of(size, name=OURS):
    """The one thread's work grows with the square of the ranks, so some runs only start."""
    if name not in (OURS, THEIRS) or size > GOAL_SIZE:
        return {"start": START}
    # A rank that loads needs several descriptors.
    return {command: step for command, step in STEPS.items() if command != "load" or size <= LARGEST // 4}


def measure(name, size, steps):
    """Yields (what, value)."""
    with sandbox() as (folder, environment), hosts(2, folder, environment) as cluster:
        connect_directly(*cluster)
        pid, job = start_server(name, cluster)
        pin(pid, SERVER_CORE)
        memory = status_value(pid, "VmRSS")
        with ManyRanks(launcher(), cluster[1], PORT, size, job and job.variables(TLS_VARIABLES)) as ranks:
            pin(ranks.pid, CLIENT_CORE)
            for command, step in steps.items():
                before = counters(pid)
                done = job.asking_for_status(lambda c=command: ranks.do(c)) if job else ranks.do(command)
                cpu, bytes_in, bytes_out = (now - then for now, then in zip(counters(pid), before, strict=True))
                yield step, cpu
                if command == "start":
                    yield from (("seconds", done["seconds"]), ("in", bytes_in / size), ("out", bytes_out / size),
                                ("keys", done["keys"]), ("memory", (status_value(pid, "VmHWM") - memory) / 1024))
        if job and job.disturbances():
            sys.exit(f"{size} ranks disturbed a healthy job: {job.disturbances()}")


def rows_of(size, samples):
    def of(name, what):
        return samples[size, name, what]

    column = f"{size:,} ranks: "
    is_judged = size == GOAL_SIZE
    rows = [median(f"{column}{step}", of(OURS, step), "s") for step in steps_of(size).values()]
    rows[1:1] = [median(f"{column}the same on {name}", of(name, START), "s") for name in servers() if name != OURS]
    rows += [median(f"{column}the start: {text}", of(name, what), unit) for text, name, what, unit in (
        ("received from each rank", OURS, "in", "bytes"), ("sent to each rank", OURS, "out", "bytes"),
        ("memory", OURS, "memory", "MiB"), ("memory with TLS", TLS, "memory", "MiB"),
        ("keys left", OURS, "keys", ""), ("until the one thread has played all ranks", OURS, "seconds", "s"))]
    if THEIRS in servers():
        rows += [median(f"{column}the start: PyTorch's memory", of(THEIRS, "memory"), "MiB"),
                 median(f"{column}the start: until all are played on PyTorch", of(THEIRS, "seconds"), "s"),
                 ratio(f"{column}`ddlaunch store` / PyTorch, the start", of(ALONE, START), of(THEIRS, START))]
        rows += [ratio(f"{column}ddlaunch / PyTorch, {step}", of(OURS, step), of(THEIRS, step),
                       at_most=(guards.NCCL_START_TO_PYTORCH if step == START else 1) if is_judged else None)
                 for step in steps_of(size).values()]
    if size // 4 in SIZES:
        rows += [ratio(f"{column}against a quarter of the ranks, {step}", of(OURS, step),
                       samples[size // 4, OURS, step],
                       at_most=guards.NCCL_START_TO_QUARTER if is_judged and step == START else 5)
                 for command, step in steps_of(size).items() if command != "gather"]  # its result grows with the ranks
    return rows


def servers():
    return [OURS, ALONE, TLS] + [THEIRS] * bool(torch_python())


def main():
    if LARGEST < GOAL_SIZE and not QUICK:
        sys.exit(f"this needs a hard limit of {GOAL_SIZE + 256} open files (ulimit -Hn)")
    sizes, samples = sorted(set(SIZES)), {}
    for size in sizes + [size for size in sizes if size <= GOAL_SIZE] * (RUNS - 1):
        for name in servers():
            for what, value in measure(name, size, steps_of(size, name)):
                samples.setdefault((size, name, what), []).append(value)
            print(f"{size:,} ranks, {name}: {number(samples[size, name, START][-1])} s", flush=True)
    per_rank = statistics.median(samples[sizes[-1], OURS, START]) / sizes[-1]
    notes = [SERVERS_NOTE, UNITS_NOTE,
             "No worker of the job was paused, and both nodes answered each `ddlaunch status`, asked once a second."]
    finish("Many ranks", METHOD, [row for size in sizes for row in rows_of(size, samples)], notes,
           [f"In proportion, the start of 100,000 ranks would take {number(per_rank * 100_000)} s of CPU."])


if __name__ == "__main__":
    main()
