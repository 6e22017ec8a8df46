"""What a launch costs: whole processes side by side, in turn, so that a slow moment of the machine hits all alike."""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from measuring import QUICK, Row, clean_environment, finish, launcher, median, ratio

# isort: split
from harness import footprint, procfs, slurm
from harness.waiting import wait_until

METHOD = """Each launcher starts two `/bin/true` workers on one node, and is timed until it exits. The shell runs
`true & true & wait`. srun starts a step in an existing allocation. Each ratio comes from runs that alternate with
ddlaunch's. The memory is the sum of the peaks of the agent and its helpers, with each page of their code counted
once."""
FLAGS = ["--standalone", "--nproc_per_node=2", "--no-python"]
TRUE = "/bin/true"
SHELL = ["/bin/sh", "-c", "true & true & wait"]
TIMES_SLOWER = {"mpirun": 5, "srun": None, "torchrun": 100, "accelerate": None, "deepspeed": None}  # the goals
MEMORY_GOAL = 15.0  # MB, the agent and its helpers together


def spawn(command, environment):
    """posix_spawn, so that the cost of starting a process from a large Python does not blur the result."""
    actions = [(os.POSIX_SPAWN_OPEN, fd, "/dev/null", os.O_RDWR, 0) for fd in (0, 1, 2)]
    return os.posix_spawnp(command[0], command, environment, file_actions=actions)


def seconds_of(command, environment):
    begun = time.perf_counter()
    _, status = os.waitpid(spawn(command, environment), 0)
    taken = time.perf_counter() - begun
    if status != 0:
        sys.exit(f"{' '.join(command)}: exit status {os.waitstatus_to_exitcode(status)}")
    return taken


def beside_ours(theirs, rounds, environment):
    """Their times and ours, in ms."""
    commands = theirs, [launcher(), *FLAGS, TRUE]
    pairs = [[1000 * seconds_of(command, environment) for command in commands]
             for _ in range(2 if QUICK else rounds + 1)]
    return zip(*pairs[1:], strict=True)  # the first pair warms the caches


def python_launchers(folder):
    if python := os.environ.get("TORCH_PYTHON"):
        yield "torchrun", [python, "-m", "torch.distributed.run", *FLAGS, TRUE], 5
    if python := os.environ.get("DEEPSPEED_PYTHON"):
        yield "accelerate", [python, "-m", "accelerate.commands.launch", "--multi_gpu", "--num_processes=2",
                             "--no_python", TRUE], 3
        hostfile = folder / "hostfile"
        hostfile.write_text("localhost slots=2\n", encoding="ascii")
        yield "deepspeed", [python, "-m", "deepspeed.launcher.runner", f"--hostfile={hostfile}", "--no_ssh_check",
                            "--master_addr=127.0.0.1", "--no_python", TRUE], 3


def installed_launchers(folder, environment):
    """Name, command and number of runs. Slurm's daemons live only during srun's turn."""
    if shutil.which("mpirun"):
        yield "mpirun", ["mpirun", "-np", "2", "--allow-run-as-root", "--oversubscribe", TRUE], 30
    if not slurm.why_no_slurm():
        with contextlib.closing(slurm.Slurm(folder, environment, count=1)) as cluster:
            cluster.ask("salloc", "--no-shell", "--ntasks=2")
            job = cluster.ask("squeue", "-h", "-o", "%A").strip()
            yield "srun", cluster.inside("srun", f"--jobid={job}", "--ntasks=2", TRUE), 30
    yield from python_launchers(folder)


def peak_megabytes(environment):
    """Of the agent and its helper processes while two workers run. Output to a file takes one more helper."""
    mark = f"bench-{procfs.run_identity()}"
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen([launcher(), *FLAGS, "/bin/sleep", "60"],
                                   env={**environment, procfs.MARK_VARIABLE: mark}, stdout=log, stderr=log)
    try:
        found = wait_until(lambda: len(procfs.workers(mark)) == 2 and procfs.workers(mark), "two workers run")
        time.sleep(0.3)  # some helpers start after the workers
        helpers = [pid for pid in procfs.children(process.pid) if pid not in found.values()]
        return footprint.peak_bytes([process.pid, *helpers]) / 1e6
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait(20)
        procfs.kill_marked(mark)


def main():
    environment = clean_environment()
    times = {}
    times["sh"], times["ddlaunch"] = beside_ours(SHELL, 300, environment)
    ratios = [ratio("ddlaunch / sh", times["ddlaunch"], times["sh"], at_most=5)]
    with tempfile.TemporaryDirectory(prefix="ddlaunch-bench-") as folder:
        for name, command, rounds in installed_launchers(Path(folder), environment):
            times[name], own = beside_ours(command, rounds, {**environment, "SLURM_CONF": f"{folder}/slurm.conf"})
            ratios.append(ratio(f"{name} / ddlaunch", times[name], own, at_least=TIMES_SLOWER[name]))
    peaks = [peak_megabytes(environment) for _ in range(10)]
    memory = Row("Peak memory of agent and helpers", max(peaks), max(peaks), max(peaks), "MB", at_most=MEMORY_GOAL)
    medians = [median(f"{name}, {len(some)} runs", some, "ms") for name, some in times.items()]
    finish("Launch", METHOD, [*medians, *ratios, memory],
           [f"{name} was not available." for name in TIMES_SLOWER if name not in times])


if __name__ == "__main__":
    main()
