"""How much of a job's time goes into training while it meets faults, under ddlaunch and under its peers.

The logs stay in test-results/goodput of the build folder, and goodput_figures.py computes all figures from them.
"""
import argparse
import itertools
import json
import sched
import shutil
import sys
import time
from pathlib import Path

import goodput_figures as figures
import goodput_jobs as jobs
import node_usage
from goodput_faults import Fault, Kind, schedule
from goodput_runs import BASELINE_SECONDS, RUNS, SECONDS_WITHOUT_FAULTS, Scenario, folder_of
from goodput_storage import Storage
from measuring import QUICK, hosts, launcher, procfs, sandbox

TRIAL_SAVES, SETTLE_SECONDS = 4, 15
SAMPLE_SECONDS = 5


def run_until(timers, end):
    while (left := end - time.monotonic()) > 0:
        time.sleep(max(0, min(left, timers.run(blocking=False))))


def wait_for_step(job, step, timers):
    deadline = time.monotonic() + 5 * jobs.STUCK_SECONDS
    while not any(line.step >= step for line in jobs.read_log(job.folder)):
        if time.monotonic() > deadline:
            sys.exit(f"{type(job).__name__} has not reached step {step}")
        run_until(timers, time.monotonic() + 0.5)


def storage_speeds():
    with sandbox() as (folder, environment), hosts(3, folder, environment) as cluster:
        storage = Storage(cluster)
        for host in cluster:
            storage.mount(host)
        return {"one host writes": storage.speed(("/dev/zero", "shared/a")),
                "one writes and two read": storage.speed(("/dev/zero", "shared/b"), *2 * [("shared/a", "/dev/null")])}


def sample_memory(job, turns, timers):
    """Adds the peaks to the job's record. Reading a node's memory takes time from the job, so the nodes take turns."""
    host = job.hosts[next(turns)]
    pids = node_usage.processes([host])[host]
    shared = node_usage.shared_bytes(host, pids)
    for key, value in ("shared_bytes", shared), ("node_bytes", shared + node_usage.private_bytes(pids)):
        job.record[key] = max(job.record.get(key, 0), value)
    timers.enter(SAMPLE_SECONDS, 1, sample_memory, [job, turns, timers])


def suffer_on_time(job, faults, seconds, timers):
    zero = time.monotonic()
    job.record |= {"zero": zero, "end": zero + seconds}
    job.note_account()
    for fault in faults:
        timers.enterabs(zero + fault.at, 0, job.suffer, [fault])
    run_until(timers, zero + seconds)
    job.note_account()


def suffer_when_ready(job, faults, timers):
    """Each fault waits until the job has recovered from the one before."""
    job.record["zero"] = time.monotonic()
    job.note_account()
    for fault in faults:
        reached = max(line.step for line in jobs.read_log(job.folder))
        job.suffer(fault)
        if fault.kind is not Kind.SICK or isinstance(job, (jobs.Ddlaunch, jobs.FtLauncher)):
            wait_for_step(job, reached + jobs.TRIAL_SAVE_STEPS, timers)
        while job.down and fault.kind is not Kind.SILENT:
            run_until(timers, time.monotonic() + 1)
    job.note_account()
    job.record["end"] = time.monotonic()


def play(job, wanted, options, timers):
    sample_memory(job, itertools.cycle(jobs.WORKING_HOSTS), timers)
    wait_for_step(job, 1, timers)
    if wanted.scenario is Scenario.NO_FAULTS:
        suffer_on_time(job, [], BASELINE_SECONDS if QUICK else SECONDS_WITHOUT_FAULTS, timers)
        return
    wait_for_step(job, (TRIAL_SAVES + 1) * jobs.TRIAL_SAVE_STEPS, timers)
    job.choose_interval(options.every)
    run_until(timers, time.monotonic() + SETTLE_SECONDS)
    faults = schedule(wanted.seed, options.faults, options.every)
    if wanted.scenario is Scenario.BASELINE:
        run_until(timers, time.monotonic() + SETTLE_SECONDS)  # the spare's preloader would lengthen the steps
        suffer_on_time(job, [], BASELINE_SECONDS, timers)
    elif wanted.scenario is Scenario.SILENT_NODE:
        suffer_when_ready(job, [Fault(0, Kind.SILENT, rank=1)], timers)
    elif QUICK:
        suffer_when_ready(job, faults, timers)
    else:
        suffer_on_time(job, faults, options.faults * options.every, timers)


def measure(name, options, logs):
    print(f"{time.strftime('%T')} {name}", flush=True)
    timers = sched.scheduler()
    with sandbox() as (folder, environment), hosts(len(jobs.WORKING_HOSTS) + 1, folder, environment) as cluster:
        job = RUNS[name].job(cluster, timers)
        try:
            play(job, RUNS[name], options, timers)
        finally:
            job.end(folder_of(logs, name))


def run(options, logs):
    plan = {"faults": options.faults, "every": options.every}
    if not options.only or procfs.read(logs / "plan.json") != json.dumps(plan).encode():
        shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True, exist_ok=True)
    print(f"the logs go to {logs}", flush=True)
    if not (logs / "plan.json").exists():
        for name, value in ("storage", storage_speeds()), ("plan", plan):
            (logs / f"{name}.json").write_text(json.dumps(value), encoding="ascii")
    for name in options.only or [name for name, wanted in RUNS.items() if wanted.is_default]:
        measure(name, options, logs)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="one fault after the other")
    parser.add_argument("--recorded", action="store_true", help="only compute the figures from the last run's logs")
    parser.add_argument("--only", action="append", choices=RUNS, metavar="NAME",
                        help="run this job, and keep the others' logs if they have met the same faults")
    parser.add_argument("--faults", type=int, default=6)
    parser.add_argument("--every", type=float, default=120, help="seconds from one fault to the next")
    options = parser.parse_args()
    logs = Path(launcher()).parent / "test-results" / ("goodput-quick" if QUICK else "goodput")
    if not options.recorded:
        run(options, logs)
    figures.report(logs)


if __name__ == "__main__":
    main()
