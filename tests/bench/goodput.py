"""How much of a DDP job's time goes into training while it meets faults, under ddlaunch and under its peers."""
import contextlib
import json
import sched
import shutil
import sys
import time
from pathlib import Path

import goodput_jobs as jobs
from goodput_faults import Kind, lost_seconds, schedule, useful_steps
from measuring import QUICK, chart, finish, hosts, launcher, median, sandbox

SEED = 1
FAULTS, SECONDS, SICK_SECONDS = (6, 230, 20) if QUICK else (15, 900, 120)
START_SECONDS, SETTLE_SECONDS = 300, 20
OURS, UNDISTURBED = "ddlaunch", "undisturbed"
CONTENDERS = {OURS: jobs.Ddlaunch, "torchrun": jobs.Torchrun, "ft_launcher": jobs.FtLauncher}
SCHEDULE = schedule(SEED, FAULTS, SECONDS, SICK_SECONDS)

METHOD = f"""Goodput is a job's useful steps over those of an undisturbed run. An unmodified DDP script trains with Gloo
on three hosts and a spare, and saves every {jobs.CHECKPOINT_SECONDS} s. Once it runs, it meets the same {FAULTS} seeded
faults in {SECONDS / 60:.0f} minutes under each launcher. Each ran once."""
NOTES = [f"""A killed node returns after {jobs.DOWN_SECONDS} s, and a cut lasts {jobs.CUT_SECONDS} s. A hang ends by the
script's collective timeout of {jobs.TIMEOUT_SECONDS} s. The sick node cannot read its data for the last {SICK_SECONDS}
s, and no launcher has a health check for that.""",
         f"""ddlaunch has its default timeouts. The peers have shortened ones, and a fifth host that never fails: etcd
for torchrun, `nvrx-control` for NVIDIA's ft_launcher. Their "coordinator" is the node of rank 0. For all, a supervisor
restarts dead launchers, and a job that makes no step for {jobs.STUCK_SECONDS} s. `tests/bench/goodput_jobs.py` has the
flags.""",
         f"""The launchers run one after the other, and the undisturbed job beside ddlaunch's. A step sleeps to last
{jobs.STEP_SECONDS} s, as if it waited for a GPU. A job's hosts are network namespaces that share the cores, so imports
and exits take longer than on hosts of their own. That costs the peers more, since they import at each restart."""]


def run_until(timers, end):
    while (left := end - time.monotonic()) > 0:
        time.sleep(min(left, timers.run(blocking=False)))


def keep_logs(folder, target):
    target.mkdir(parents=True)
    for path in [*folder.glob("*.err"), folder / "steps"]:
        shutil.copy(path, target)


def start(kind, timers, stack, logs):
    folder, environment = stack.enter_context(sandbox())
    job = kind(stack.enter_context(hosts(jobs.HOSTS, folder, environment)), timers)
    stack.callback(keep_logs, folder, logs)
    deadline = time.monotonic() + START_SECONDS
    while not job.log():
        if time.monotonic() > deadline:
            sys.exit(f"the job has not started; see {logs}")
        run_until(timers, time.monotonic() + 0.5)
    return job


def measure(kinds, logs):
    """Runs these jobs side by side. Returns the steps of each, by the time since the schedule began."""
    timers = sched.scheduler()
    with contextlib.ExitStack() as stack:
        running = {name: start(kind, timers, stack, logs / name) for name, kind in kinds.items()}
        zero = time.monotonic() + SETTLE_SECONDS
        for name in running.keys() - {UNDISTURBED}:
            for fault in SCHEDULE:
                timers.enterabs(zero + fault.at, 0, running[name].suffer, [fault])
        run_until(timers, zero + SECONDS)
        return {name: [(at - zero, step) for at, step, rank, *_ in job.log() if rank == 0]
                for name, job in running.items()}


def rows_of(steps):
    most = useful_steps(steps[UNDISTURBED], 0, SECONDS)
    losses = {name: lost_seconds(steps[name], SCHEDULE, SECONDS, most / SECONDS) for name in CONTENDERS}
    for name, lost in losses.items():
        yield median(f"Goodput: {name}", [useful_steps(steps[name], 0, SECONDS) / most], "",
                     at_least=0.9 if name == OURS else None)
        yield median(f"Time lost: {name}", [sum(lost)], "s")
        for kind in Kind:
            some = [seconds for fault, seconds in zip(SCHEDULE, lost, strict=True) if fault.kind is kind]
            yield median(f"{kind.value} ({len(some)}): {name}", [round(sum(some), 1)], "s")
    for what, count, goal in ("Loss / best peer's", FAULTS, 0.25), ("The same without the sick node", FAULTS - 1, None):
        ours, *peers = (sum(lost[:count]) for lost in losses.values())
        yield median(f"{what}: {OURS}", [ours / min(peers)], "", at_most=goal)


def report(steps):
    rows = list(rows_of(steps))
    bars = {name: [row.value for row in rows if row.what == f"Goodput: {name}"] for name in CONTENDERS}
    finish("Goodput", METHOD, rows, [chart("Goodput under faults", "", bars)], NOTES)


def main():
    logs = Path(launcher()).parent / "test-results/goodput"
    shutil.rmtree(logs, ignore_errors=True)
    steps = {}
    for name, kind in CONTENDERS.items():
        steps |= measure({name: kind} | ({UNDISTURBED: kind} if name == OURS else {}), logs)
        (logs / "steps.json").write_text(json.dumps(steps), encoding="ascii")
    print(f"logs and steps are in {logs}")
    report(steps)


if __name__ == "__main__":
    main()
