"""Start, restart and memory of PyTorch workers with a core each: with preloading, without it, and under torchrun.

TORCH_PYTHON: a Python with PyTorch. TRAINER_PYTHON: one that also has transformers, accelerate and datasets.
With --slow-file-system, the DDP job is also measured with PyTorch on an imitated file server.
"""
import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from measuring import QUICK, ROOT, built, finish, launcher, median, namespaces, procfs, ratio, sandbox

TORCH_PYTHON = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
TRAINER_PYTHON = os.environ.get("TRAINER_PYTHON") or str(ROOT / ".venvs/trainer/bin/python")
WORKERS = min(len(os.sched_getaffinity(0)), 8)
TURNS = 1 if QUICK else 5
LIMIT_SECONDS = 300
IDLE_SECONDS = 1.5  # longer than the pause after which the agent extends its preloader
DELAY_MS, CACHE_SECONDS = 0.5, 60
OURS, OFF, TORCHRUN = "ddlaunch", "ddlaunch --preload=off", "torchrun"
LAUNCHERS = [OURS, OFF, TORCHRUN]
FIGURES = {"start": "s", "restart": "s", "memory": "MiB"}
RATIOS = {"start": [("ddlaunch / --preload=off", OURS, OFF, {"at_most": 1.05})],
          "restart": [("torchrun / ddlaunch", TORCHRUN, OURS, {"at_least": 15})], "memory": []}
METHOD = f"""{WORKERS} workers, with a core for each, form a Gloo group and train a tiny model for one step: with plain
DDP, or with Hugging Face's Trainer and `datasets`. The times run from the launch, or from a `kill -9` of one worker,
until the last worker is done."""
ROW_NOTE = f"""All are medians of {TURNS} launches that allow a restart. Memory is the PSS of all the job's processes in
the first round, with the preloader."""
SLOW_NOTE = f"""The slow file system is a read-only FUSE view of PyTorch's `site-packages`. Each lookup, listing, open
and read waits {DELAY_MS} ms, as for a file server on the local network. As with NFS, the kernel keeps contents, keeps
names and attributes for at most {CACHE_SECONDS} s, and asks the server at each open. Each launch begins with an empty
cache, as on a newly allocated node. The FUSE server shares the workers' cores, and no other node competes for it."""

# The prefix is for torchrun, whose store keeps the keys of the former round.
SCRIPT = """
import os, time
import torch
import torch.distributed as dist
{imports}
attempt = os.environ["TORCHELASTIC_RESTART_COUNT"]
store, rank, size = next(dist.rendezvous("env://"))
dist.init_process_group("gloo", store=dist.PrefixStore(attempt, store), rank=rank, world_size=size)
{step}
with open("ready." + attempt, "a") as file:
    file.write("%f %d\\n" % (time.monotonic(), os.getpid()))
time.sleep(3600)
"""
DDP_STEP = """
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
model(torch.ones(8)).backward()
optimizer.step()
"""
TRAINER_IMPORTS = """
from datasets import Dataset
from transformers import LlamaConfig, LlamaForCausalLM, Trainer, TrainingArguments
"""
TRAINER_STEP = """
model = LlamaForCausalLM(LlamaConfig(vocab_size=16, hidden_size=8, intermediate_size=8, num_hidden_layers=1,
                                     num_attention_heads=2))
tokens = [[3, 4, 5, 6]] * size
arguments = TrainingArguments("out", max_steps=1, per_device_train_batch_size=1, use_cpu=True, save_strategy="no",
                              report_to=[], disable_tqdm=True)
assert arguments.world_size == size
Trainer(model, arguments, train_dataset=Dataset.from_dict({"input_ids": tokens, "labels": tokens})).train()
"""


@dataclass
class Case:
    name: str
    python: str
    step: str
    imports: str = ""
    slow: bool = False
    quick: str = OFF  # the launcher that --quick runs
    samples: dict = field(default_factory=lambda: defaultdict(list))  # by figure and label
    outcome: str = ""  # what ddlaunch says that it has preloaded


class Job:
    def __init__(self, command, folder, environment):
        self.folder, self.mark, self.round = folder, environment[procfs.MARK_VARIABLE], 0
        for file in folder.glob("ready.*"):
            file.unlink()
        began = time.monotonic()
        with open(folder / "log", "wb") as log:
            self.process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log, env=environment)
        self.start_seconds = self.wait_for_round() - began

    @property
    def log(self):
        return procfs.read(self.folder / "log").decode(errors="replace")

    def wait_for(self, condition):
        deadline = time.monotonic() + LIMIT_SECONDS
        while not (result := condition()):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"{self.process.args} failed:\n{self.log}")
            time.sleep(0.05)
        return result

    def ready_workers(self):
        lines = procfs.read(self.folder / f"ready.{self.round}").split(b"\n")[:-1]
        return sorted((float(at), int(pid)) for at, pid in map(bytes.split, lines))

    def wait_for_round(self):
        """When its last worker was done."""
        self.wait_for(lambda: len(self.ready_workers()) == WORKERS)
        return self.ready_workers()[-1][0]

    def preloader_ticks(self):
        return {pid: procfs.stat_fields(pid)[11:13] for pid in procfs.marked(self.mark)
                if procfs.read(f"/proc/{pid}/comm") == b"ddl-preload\n"}

    def preloader_is_idle(self):
        before = self.preloader_ticks()
        time.sleep(IDLE_SECONDS)
        return self.preloader_ticks() == before

    def wait_for_preloader(self):
        """What it has loaded. It may go on loading after it has said so."""
        line = self.wait_for(lambda: re.search(r"^ddlaunch.*? (preloaded .*)\n", self.log, re.MULTILINE))
        self.wait_for(self.preloader_is_idle)
        return line[1]

    def memory(self):
        lines = [line for pid in procfs.marked(self.mark)
                 for line in procfs.read(f"/proc/{pid}/smaps_rollup").splitlines()]
        return sum(int(line.split()[1]) for line in lines if line.startswith(b"Pss:")) / 1024

    def restart_seconds(self):
        _, victim = self.ready_workers()[-1]
        self.round += 1
        began = time.monotonic()
        os.kill(victim, signal.SIGKILL)
        return self.wait_for_round() - began


def why_no_slow_file_system():
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        return "/dev/fuse cannot be opened"
    if not (Path(launcher()).parent / "tests/bench/slow_fs").exists():
        return "tests/bench/slow_fs is not built (package libfuse3-dev)"
    return namespaces.why_not()


@contextlib.contextmanager
def slow_packages(python, folder):
    """The words before a command that is to run in `folder` and find PyTorch on a new mount of the slow file system."""
    code = "import importlib.util; print(importlib.util.find_spec('torch').origin)"
    packages = Path(subprocess.check_output([python, "-c", code], text=True).strip()).parents[1]
    command = [built("tests/bench/slow_fs"), packages, str(round(1000 * DELAY_MS)), str(CACHE_SECONDS)]
    with subprocess.Popen(["unshare", "--mount", *command]) as server:
        try:
            while b"fuse.slow_fs" not in procfs.read(f"/proc/{server.pid}/mounts"):
                if server.poll() is not None:
                    raise SystemExit(f"cannot mount the slow file system on {packages}")
                time.sleep(0.01)
            yield ["nsenter", f"--target={server.pid}", "--mount", "env", f"--chdir={folder}"]
        finally:
            server.terminate()


@contextlib.contextmanager
def project(case):
    """A folder with the script, and an environment for it."""
    with sandbox() as (folder, environment):
        (folder / "train.py").write_text(SCRIPT.format(imports=case.imports, step=case.step))
        yield folder, {**environment, "PYTHON_EXEC": case.python, "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1",
                       "XDG_CACHE_HOME": str(folder / "cache")}


@contextlib.contextmanager
def launch(case, label, folder, environment):
    """A job whose workers have trained. Its start is one more sample."""
    ours = [launcher(), f"--preload={'off' if label == OFF else 'auto'}"]
    command = [case.python, "-m", "torch.distributed.run"] if label == TORCHRUN else ours
    flags = ["--standalone", "--local-addr=127.0.0.1", f"--nproc-per-node={WORKERS}", "--max-restarts=1"]
    with slow_packages(case.python, folder) if case.slow else contextlib.nullcontext([]) as prefix:
        job = Job([*prefix, *command, *flags, "train.py"], folder, environment)
        case.samples["start", label].append(job.start_seconds)
        yield job
        job.process.terminate()
        job.process.wait()


def measure_once(case, label):
    with project(case) as place, launch(case, label, *place) as job:
        if label == OURS:
            case.outcome = job.wait_for_preloader()
        case.samples["memory", label].append(job.memory())
        if label == OURS or not QUICK:
            case.samples["restart", label].append(job.restart_seconds())


def warm_caches(case):
    with project(case) as (folder, environment):
        subprocess.run([case.python, "-c", f"import torch._dynamo, torch.distributed.run\n{case.imports}"], cwd=folder,
                       env=environment, check=True)


def measure(cases):
    for case in cases:
        if not QUICK and not case.slow:
            warm_caches(case)
        for turn in range(TURNS):
            first = turn % len(LAUNCHERS)
            for label in [case.quick] if QUICK else LAUNCHERS[first:] + LAUNCHERS[:first]:
                measure_once(case, label)


def samples_of(case, figure):
    return {label: case.samples[figure, label] for label in LAUNCHERS if case.samples[figure, label]}


def rows_of(case):
    for figure, unit in FIGURES.items():
        samples = samples_of(case, figure)
        for label, some in samples.items():
            yield median(f"{case.name}, {figure}: {label}", some, unit)
        for name, upper, lower, goal in RATIOS[figure]:
            if upper in samples and lower in samples:
                yield ratio(f"{case.name}, {figure}: {name}", samples[upper], samples[lower], **goal)


def notes_on(cases):
    yield "The launchers take turns. A worker of ddlaunch is killed once the preloader is ready."
    yield from (f"{case.name}: ddlaunch reported `{case.outcome}`." for case in cases if case.outcome)


def main():
    cases = [Case("DDP", TORCH_PYTHON, DDP_STEP, quick=OURS),
             Case("Trainer", TRAINER_PYTHON, TRAINER_STEP, TRAINER_IMPORTS)]
    if "--slow-file-system" in sys.argv:
        if reason := why_no_slow_file_system():
            sys.exit(f"a slow file system cannot be measured: {reason}")
        cases.append(Case("DDP on a slow file system", TORCH_PYTHON, DDP_STEP, slow=True))
    measure(cases)
    finish("Preloading PyTorch", METHOD, [row for case in cases for row in rows_of(case)], notes=[ROW_NOTE],
           details=[*notes_on(cases), *(SLOW_NOTE for case in cases if case.slow)])


if __name__ == "__main__":
    main()
