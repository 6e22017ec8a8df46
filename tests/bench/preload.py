"""Start, restart and memory of PyTorch workers, with and without --preload. TORCH_PYTHON: a Python with PyTorch."""
import os
import signal
import subprocess
import time

from measuring import QUICK, ROOT, chart, finish, launcher, median, procfs, ratio, sandbox

PYTHON = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
WORKERS = 2 if QUICK else 8
JOBS = 1 if QUICK else 3
RESTARTS = 5
LIMIT_SECONDS = 300
METHOD = f"""{WORKERS} workers import PyTorch. In the DDP case they also form a Gloo group and train one step. The times
run from the launch, or from a `kill -9` of one worker, until the last worker is done. Memory is the PSS of all the
job's processes while the workers sleep. The launchers take turns, {JOBS} jobs each, with warm caches. A preloaded job
is restarted {RESTARTS} times, the others once."""
SCRIPT = """
import os, time
import torch
attempt = os.environ["TORCHELASTIC_RESTART_COUNT"]
{work}
with open("ready." + attempt, "a") as file:
    file.write("%f %d\\n" % (time.monotonic(), os.getpid()))
time.sleep(3600)
"""
# The prefix is for torchrun, whose store keeps the keys of the former round.
DDP_STEP = """
import torch.distributed as dist
store, rank, size = next(dist.rendezvous("env://"))
dist.init_process_group("gloo", store=dist.PrefixStore(attempt, store), rank=rank, world_size=size)
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
model(torch.ones(8)).backward()
optimizer.step()
"""
FIGURES = {"start": ("s", 3), "restart": ("s", 20), "memory": ("MiB", 3)}  # the unit, and the goal against torchrun


def last_ready(file, job):
    """The time and the pid of the round's slowest worker."""
    deadline = time.monotonic() + LIMIT_SECONDS
    while procfs.read(file).count(b"\n") < WORKERS:
        if job.poll() is not None or time.monotonic() > deadline:
            raise SystemExit(f"{job.args} failed:\n{file.with_name('log').read_text()}")
        time.sleep(0.05)
    return max((float(at), int(pid)) for at, pid in map(str.split, file.read_text().splitlines()))


def memory_of(mark):
    lines = [line for pid in procfs.marked(mark) for line in procfs.read(f"/proc/{pid}/smaps_rollup").splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith(b"Pss:")) / 1024


def measure(command, work, restarts):
    with sandbox() as (folder, environment), open(folder / "log", "w") as log:
        (folder / "train.py").write_text(SCRIPT.format(work=work))
        flags = ["--standalone", "--local-addr=127.0.0.1", f"--nproc-per-node={WORKERS}", f"--max-restarts={restarts}"]
        began = time.monotonic()
        job = subprocess.Popen([*command, *flags, "train.py"], cwd=folder, stdout=log, stderr=log,
                               env={**environment, "PYTHON_EXEC": PYTHON, "GLOO_SOCKET_IFNAME": "lo"})
        ready, pid = last_ready(folder / "ready.0", job)
        samples = {"start": [ready - began], "restart": [], "memory": [memory_of(environment[procfs.MARK_VARIABLE])]}
        for attempt in range(1, restarts + 1):
            began = time.monotonic()
            os.kill(pid, signal.SIGKILL)
            ready, pid = last_ready(folder / f"ready.{attempt}", job)
            samples["restart"].append(ready - began)
        job.terminate()
        job.wait()
    return samples


def main():
    subprocess.run([PYTHON, "-c", "" if QUICK else "import torch._dynamo"], check=True)  # warms the caches
    ours = [launcher(), "--crash-loop-window=0"]
    rows, charts = [], []
    for case, work in [("Import", ""), ("DDP", DDP_STEP)][:1 if QUICK else None]:
        turns = [{"ddlaunch": measure(ours, work, RESTARTS),
                  "ddlaunch --preload=off": measure([*ours, "--preload=off"], work, 1),
                  "torchrun": measure([PYTHON, "-m", "torch.distributed.run"], work, 1)} for _ in range(JOBS)]
        for figure, (unit, goal) in FIGURES.items():
            samples = {name: [one for turn in turns for one in turn[name][figure]] for name in turns[0]}
            rows += [median(f"{case}, {figure}: {name}", some, unit) for name, some in samples.items()]
            rows.append(ratio(f"{case}, {figure}: torchrun / ddlaunch", samples["torchrun"], samples["ddlaunch"],
                              at_least=goal))
            if work:
                charts.append(chart(f"{figure.capitalize()} of {WORKERS} DDP workers", unit, samples))
    finish("Preloading PyTorch", METHOD, rows, charts)


if __name__ == "__main__":
    main()
