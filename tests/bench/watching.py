"""The CPU time that ddlaunch spends on watching eight healthy workers that report no steps.

TORCH_PYTHON: a Python with PyTorch. RELEASED_BIN: the launcher of 0.5.0, which is otherwise built from its commit.
"""
import collections
import os
import subprocess
import sys
import time

from measuring import QUICK, ROOT, finish, launcher, median, procfs, sandbox

# isort: split
from harness.builds import built, configured_release
from harness.releases import RELEASE_0_5
from harness.waiting import wait_until

TORCH_PYTHON = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
WORKERS, START_LIMIT_SECONDS = 8, 300
SECONDS = 10 if QUICK else 120
GOAL_PERCENT = 0.1
JOB_VARIABLE = "WATCHED_JOB"
METHOD = f"""One agent has {WORKERS} healthy workers that report no steps and print nothing. They compute without a
break, or sleep for 0.5 s between all-reduces on Gloo. The figures are the CPU time of the agent and its helper
processes over {SECONDS} s early in the job, as a share of one core. Release 0.5.0 did not watch for
hangs, so the watch costs the difference to it. The rest goes mostly into noticing a dying worker early, and into
looking for MPI during the first minutes. The thread that samples the job's pace is left out, because its budget is
for a whole hour. The jobs ran once, side by side."""

GLOO = """
import os, time
import torch
import torch.distributed as dist
dist.init_process_group("gloo")
gradients = torch.zeros(16384)
open("ready." + os.environ["RANK"], "w").close()
while True:
    time.sleep(0.5)
    dist.all_reduce(gradients)
"""
COMPUTING = """
import os
open("ready." + os.environ["RANK"], "w").close()
while True:
    sum(range(10**6))
"""
# The computing workers start last, because they would slow the imports of the others.
PROGRAMS = {"Sleeping Gloo workers": (TORCH_PYTHON, GLOO), "Computing workers": (sys.executable, COMPUTING)}


def process_seconds(pid):
    """The CPU time of a process, with its ended threads and the children that it has reaped."""
    children_ticks = sum(map(int, procfs.stat_fields(pid)[13:15]))
    return procfs.own_cpu_seconds(pid) + children_ticks / os.sysconf("SC_CLK_TCK")


def sampler_seconds(pid):
    """The CPU time of the agent's living threads beside its main one. Only the sampler of the pace lives for long."""
    threads = set(os.listdir(f"/proc/{pid}/task")) - {str(pid)}
    return sum(int(procfs.read(f"/proc/{pid}/task/{thread}/schedstat", b"0").split()[0]) for thread in threads) / 1e9


class Job:
    """Its constructor returns when all workers have begun their loop."""

    def __init__(self, folder, environment, python, script, binary):
        self.folder = folder
        folder.mkdir()
        (folder / "train.py").write_text(script, encoding="ascii")
        command = [binary, "--standalone", "--local-addr=127.0.0.1", f"--nproc-per-node={WORKERS}"]
        variables = {JOB_VARIABLE: str(folder), "PYTHON_EXEC": python, "GLOO_SOCKET_IFNAME": "lo"}
        with open(folder / "log", "wb") as log:
            self.agent = subprocess.Popen([*command, "train.py"], cwd=folder, stdin=subprocess.DEVNULL, stdout=log,
                                          stderr=log, env=environment | variables)
        wait_until(lambda: len(list(folder.glob("ready.*"))) == WORKERS, self.log, START_LIMIT_SECONDS)

    def log(self):
        return procfs.read(self.folder / "log").decode(errors="replace")

    def launcher_seconds(self):
        """The CPU time so far of all the job's processes except its workers, by their names."""
        pids = procfs.marked(self.folder, JOB_VARIABLE)
        own = [pid for pid in pids if "RANK" not in procfs.environment(pid)]
        if len(pids) - len(own) != WORKERS:
            sys.exit(f"a healthy job does not have its {WORKERS} workers:\n{self.log()}")
        seconds = collections.Counter()
        try:
            for pid in own:
                seconds[procfs.read(f"/proc/{pid}/comm").decode().strip()] += process_seconds(pid)
        except OSError:  # a helper process has just ended, and its time has gone to its parent
            return self.launcher_seconds()
        seconds["ddlaunch"] -= sampler_seconds(self.agent.pid)
        return seconds

    def stop(self):
        self.agent.terminate()
        self.agent.wait()


def breakdown(what, seconds):
    return f"{what}: " + ", ".join(f"`{name}` {1000 * some:.0f} ms" for name, some in seconds.most_common()) + "."


def released_launcher(folder):
    if given := os.environ.get("RELEASED_BIN"):
        return given
    (folder / "release").mkdir()
    return built(configured_release(RELEASE_0_5, folder / "release", "-DCMAKE_BUILD_TYPE=Release"), "ddlaunch")


def main():
    with sandbox() as (folder, environment):
        binaries = {"0.5.0": released_launcher(folder), "Now": launcher()}
        jobs = {}
        for program, (python, script) in PROGRAMS.items():
            for version, binary in binaries.items():
                jobs[f"{program}: {version}"] = Job(folder / str(len(jobs)), environment, python, script, binary)
        before = {what: job.launcher_seconds() for what, job in jobs.items()}
        time.sleep(SECONDS)
        after = {what: job.launcher_seconds() for what, job in jobs.items()}
        for job in jobs.values():
            print(job.log(), end="")  # a warning about a healthy job should be seen
            job.stop()
    percents = {what: 100 * (after[what].total() - before[what].total()) / SECONDS for what in jobs}
    rows = [median(what, [value], "%") for what, value in percents.items()]
    for program in PROGRAMS:
        added = percents[f"{program}: Now"] - percents[f"{program}: 0.5.0"]
        rows.append(median(f"{program}: The watch", [added], "%", at_most=GOAL_PERCENT))
    finish("Watching", METHOD, rows, details=[breakdown(what, after[what] - before[what]) for what in jobs])


if __name__ == "__main__":
    main()
