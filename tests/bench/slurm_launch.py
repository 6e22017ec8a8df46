"""What ddlaunch adds to a Slurm step, behind srun and in its place. Both alternate with plain srun."""
import contextlib
import os
import subprocess
import sys

from measuring import QUICK, finish, launcher, median, ratio, sandbox
from startup import TRUE, seconds_of

# isort: split
from harness import slurm

METHOD = """An allocation has four tasks on two nodes, which are one machine. Each command runs `/bin/true` in
all tasks, and is timed until it exits. The three commands take turns."""
ROUNDS = 30
GOAL = 1.5  # times as long as plain srun


def measure(environment):
    """Runs inside the allocation. Returns the times of each command in ms."""
    commands = {"srun": ["srun", TRUE], "srun ddlaunch": ["srun", launcher(), TRUE], "ddlaunch": [launcher(), TRUE]}
    times = {name: [] for name in commands}
    for _ in range(2 if QUICK else ROUNDS + 1):
        for name, command in commands.items():
            times[name].append(1000 * seconds_of(command, environment))
    return {name: some[1:] for name, some in times.items()}  # the first round warms the caches


def main():
    if "--inside" in sys.argv:
        times = measure(dict(os.environ))
        medians = [median(name, some, "ms") for name, some in times.items()]
        ratios = [ratio(f"{name} / srun", times[name], times["srun"], at_most=GOAL) for name in list(times)[1:]]
        finish("Launch under Slurm", METHOD, [*medians, *ratios])
        return
    if reason := slurm.why_no_slurm():
        sys.exit(reason)
    with sandbox() as (folder, environment), contextlib.closing(slurm.Slurm(folder, environment, count=2)) as cluster:
        inside = ["salloc", "--quiet", "-N2", "--ntasks-per-node=2", sys.executable, "-B", __file__, "--inside"]
        variables = {**os.environ, **cluster.environment, "DDLAUNCH_BIN": launcher()}
        code = subprocess.run(cluster.inside(*inside, *sys.argv[1:]), env=variables, check=False).returncode
    sys.exit(code)


if __name__ == "__main__":
    main()
