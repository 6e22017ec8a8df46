"""What a million printed rows cost a C program under ddlaunch, by where they go."""
import resource
import subprocess

from measuring import QUICK, ROOT, finish, launcher, median, sandbox

ROWS = 1_000_000
RUNS = 2 if QUICK else 11
GOAL = 1.2
METHOD = f"""A program prints {ROWS:,} rows with `printf`, {RUNS} times with ddlaunch and without it in turns. The
figures are CPU time of all processes, ddlaunch's start included. A log gets each line at once, which costs more."""

# The shell's command, and whether the rows are data.
CASES = {
    "`> rows`": ("{} printf > rows", True),
    "a pipeline": ("{} printf | cat > rows", True),
    "the program's `freopen`": ("{} freopen printf > log 2>&1", True),
    "the program's `dup2`": ("{} dup2 printf > log 2>&1", True),
    "`> log 2>&1`": ("{} printf > log 2>&1", False),
    "two pipes to a log, as under srun": ("{{ {} printf 2>&3 | cat > log; }} 3>&1 | cat > errors", False),
}


def children_cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def cost(command, folder, environment):
    for name in ("rows", "log"):
        (folder / name).unlink(missing_ok=True)
    before = children_cpu_seconds()
    subprocess.run(command, shell=True, cwd=folder, env={**environment, "ROWS": str(ROWS)}, check=True,
                   stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    return children_cpu_seconds() - before


def main():
    rows = []
    with sandbox() as (folder, environment):
        source = ROOT / "tests/integration/workers/printing_probe.cpp"
        subprocess.run(["c++", "-O2", source, "-o", folder / "probe"], check=True)
        for name, (command, is_data) in CASES.items():
            alone, launched = [], []
            for _ in range(RUNS):
                alone.append(cost(command.format("./probe"), folder, environment))
                launched.append(cost(command.format(f"{launcher()} ./probe"), folder, environment))
            # Neighbouring runs meet the same state of the machine.
            ratios = [one / other for one, other in zip(launched, alone, strict=True)]
            rows += [median(f"Without ddlaunch, {name}", alone, "s"),
                     median(f"With / without ddlaunch, {name}", ratios, "times", at_most=GOAL if is_data else None)]
    finish("Printed rows", METHOD, rows)


if __name__ == "__main__":
    main()
