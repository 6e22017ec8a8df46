"""Start, restart and memory of PyTorch workers, with and without --preload.

TORCH_PYTHON: a Python with PyTorch. DEEPSPEED_PYTHON: one that also has accelerate, DeepSpeed and Megatron-core.
"""
import os
import signal
import subprocess
import time
from dataclasses import dataclass, field

from measuring import QUICK, ROOT, chart, finish, launcher, median, procfs, ratio, sandbox

PYTHON = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
FRAMEWORK_PYTHON = os.environ.get("DEEPSPEED_PYTHON") or str(ROOT / ".venvs/deepspeed/bin/python")
WORKERS = 2 if QUICK else 8
JOBS = 1 if QUICK else 3
RESTARTS = 5
LIMIT_SECONDS = 300
METHOD = f"""{WORKERS} workers import PyTorch. In the other cases they also form a Gloo group and train one step. The
times run from the launch, or from a `kill -9` of one worker, until the last worker is done. Memory is the PSS of all
the job's processes while the workers sleep. The launchers take turns, with warm caches."""
NOTES = [f"Each launcher runs {JOBS} jobs for Import and DDP, and one for each framework. "
         f"A preloaded job is restarted {RESTARTS} times, the others once.",
         "DeepSpeed has `DS_ACCELERATOR=cpu`. "
         "Megatron-core has the two lists of [Preloading](PRELOAD.md#megatron-core), and no CUDA toolkit in sight."]
SCRIPT = """
import os, time
import torch
{imports}
attempt = os.environ["TORCHELASTIC_RESTART_COUNT"]
{work}
with open("ready." + attempt, "a") as file:
    file.write("%f %d\\n" % (time.monotonic(), os.getpid()))
time.sleep(3600)
"""
# The prefix is for torchrun, whose store keeps the keys of the former round.
JOIN = """
import torch.distributed as dist
store, rank, size = next(dist.rendezvous("env://"))
dist.init_process_group("gloo", store=dist.PrefixStore(attempt, store), rank=rank, world_size=size)
"""
DDP_STEP = """
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
model(torch.ones(8)).backward()
optimizer.step()
"""
ACCELERATE_STEP = """
accelerator = accelerate.Accelerator(cpu=True)
assert accelerator.num_processes == size
model = torch.nn.Linear(8, 1)
model, optimizer = accelerator.prepare(model, torch.optim.SGD(model.parameters(), lr=0.1))
accelerator.backward(model(torch.ones(8)))
optimizer.step()
"""
# DeepSpeed would first compile its own Adam and its shared-memory collectives, which takes minutes.
DEEPSPEED_STEP = """
deepspeed.ops.__compatible_ops__ = {}
model = torch.nn.Linear(8, 1)
engine, *_ = deepspeed.initialize(model=model, model_parameters=model.parameters(), config={
    "train_micro_batch_size_per_gpu": 1, "zero_optimization": {"stage": 1},
    "optimizer": {"type": "Adam", "params": {"torch_adam": True}}})
engine.backward(engine(torch.ones(1, 8)).sum())
engine.step()
"""
MEGATRON_STEP = """
core.parallel_state.initialize_model_parallel(tensor_model_parallel_size=size)
config = core.ModelParallelConfig(tensor_model_parallel_size=size, use_cpu_initialization=True)
model = core.tensor_parallel.ColumnParallelLinear(8, size, config=config, init_method=torch.nn.init.normal_)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
logits, _ = model(torch.ones(1, 1, 8))
core.tensor_parallel.vocab_parallel_cross_entropy(logits, torch.zeros(1, 1, dtype=torch.long)).backward()
optimizer.step()
"""
FIGURES = {"start": ("s", 3), "restart": ("s", 20), "memory": ("MiB", 3)}  # the unit, and the goal against torchrun


@dataclass
class Case:
    name: str
    work: str = ""
    imports: str = ""
    python: str = FRAMEWORK_PYTHON
    jobs: int = 1
    variables: dict = field(default_factory=dict)
    preloads: dict = field(default_factory=lambda: {"ddlaunch": "auto"})  # the value of --preload, by the row's label


ON_AND_OFF = {"ddlaunch": "auto", "ddlaunch --preload=off": "off"}
CASES = [
    Case("Import", python=PYTHON, jobs=JOBS, preloads=ON_AND_OFF),
    Case("DDP", JOIN + DDP_STEP, python=PYTHON, jobs=JOBS, preloads=ON_AND_OFF),
    Case("accelerate", JOIN + ACCELERATE_STEP, "import accelerate"),
    Case("DeepSpeed", JOIN + DEEPSPEED_STEP, "import deepspeed", variables={"DS_ACCELERATOR": "cpu"}),
    Case("Megatron-core", JOIN + MEGATRON_STEP, "import jit_script\nfrom megatron import core",
         variables={"PYTHONPATH": str(ROOT / "tests/interop/scripts"), "PYTHONDONTWRITEBYTECODE": "1",
                    "CUDA_HOME": "", "CUDA_PATH": ""},
         preloads={"ddlaunch": "jit_script,megatron.core",
                   "ddlaunch, only PyTorch preloaded": "torch,torch._inductor.compile_fx"}),
]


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


def measure(command, case, restarts):
    with sandbox() as (folder, environment), open(folder / "log", "w") as log:
        (folder / "train.py").write_text(SCRIPT.format(imports=case.imports, work=case.work))
        flags = ["--standalone", "--local-addr=127.0.0.1", f"--nproc-per-node={WORKERS}", f"--max-restarts={restarts}"]
        began = time.monotonic()
        job = subprocess.Popen([*command, *flags, "train.py"], cwd=folder, stdout=log, stderr=log,
                               env={**environment, **case.variables, "PYTHON_EXEC": case.python,
                                    "GLOO_SOCKET_IFNAME": "lo"})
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


def take_turn(case):
    ours = {name: measure([launcher(), "--crash-loop-window=0", f"--preload={preload}"], case,
                          1 if preload == "off" else RESTARTS) for name, preload in case.preloads.items()}
    return {**ours, "torchrun": measure([case.python, "-m", "torch.distributed.run"], case, 1)}


def warm_caches(case):
    with sandbox() as (folder, environment):
        subprocess.run([case.python, "-c", f"import torch._dynamo\n{case.imports}"], cwd=folder,
                       env={**environment, **case.variables}, check=True)


def main():
    rows, charts = [], []
    for case in CASES[:1 if QUICK else None]:
        if not QUICK:
            warm_caches(case)
        turns = [take_turn(case) for _ in range(case.jobs)]
        for figure, (unit, goal) in FIGURES.items():
            samples = {name: [one for turn in turns for one in turn[name][figure]] for name in turns[0]}
            rows += [median(f"{case.name}, {figure}: {name}", some, unit) for name, some in samples.items()]
            rows.append(ratio(f"{case.name}, {figure}: torchrun / ddlaunch", samples["torchrun"], samples["ddlaunch"],
                              at_least=goal))
            if case.name == "DDP":
                charts.append(chart(f"{figure.capitalize()} of {WORKERS} DDP workers", unit, samples))
    finish("Preloading PyTorch", METHOD, rows, charts, NOTES)


if __name__ == "__main__":
    main()
