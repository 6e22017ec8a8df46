"""What a deadlock and a silent node cost a job as people run it: an unchanged script, with default timeouts.

The jobs have the hosts, the launchers and the supervisor of goodput.py. They mostly wait, so all run side by side.
Their logs stay in test-results/goodput_defaults of the build folder.
"""
import argparse
import contextlib
import sched
import shutil
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import goodput_jobs as jobs
from goodput import run_until, wait_for_step
from goodput_faults import Fault, Kind, seconds_until_back
from goodput_figures import figure
from goodput_runs import OURS, folder_of
from measuring import QUICK, finish, hosts, launcher, sandbox

PAUSE_SECONDS, MARGIN_SECONDS = (40 if QUICK else 240), 5
PEER_TIMEOUT = PAUSE_SECONDS + MARGIN_SECONDS
SAVE_STEPS, PAUSE_STEP, DEADLOCK_STEP = 20, 10, 30
STEPS_SINCE_SAVE = DEADLOCK_STEP % SAVE_STEPS  # at either fault
SETTLE_SECONDS = 15  # for the preloaders of the job that has started last
STAGGER_SECONDS = 45  # from one silent node to the next, so that the restarts do not share the cores
POLL_SECONDS = 0.2
DEADLOCK, SILENT = "Deadlock", Kind.SILENT.value
LIMIT_SECONDS = {DEADLOCK: PEER_TIMEOUT + 90, SILENT: 90 if QUICK else 360}
GOAL = 0.5

METHOD = f"""A plain DDP script with a tiny model runs on the hosts of the goodput job. It calls no launcher's library,
and saves a checkpoint every {SAVE_STEPS} steps of {jobs.STEP_SECONDS} s. In one job, rank 0 once works alone for
{PAUSE_SECONDS} s, with a fifth of a core and without printing, and rank 1 later deadlocks on a lock. In another job, a
node falls silent. A fault costs the time until the training is back at that step, with {STEPS_SINCE_SAVE} repeated
steps. Each job ran once. All ran side by side, since they mostly wait, and their starts and faults were staggered."""
NOTES = [f"""For the deadlock, ddlaunch has `--hang-timeout={{hang_timeout}}`, and the script keeps PyTorch's default
timeout. Under the peers, its collectives fail after {PEER_TIMEOUT} s. That is {MARGIN_SECONDS} s more than the pause,
whose length a user would have to guess. ft_launcher's heartbeats and sections are not used, because they need calls in
the script.""",
         """For the silent node, the launchers and the script have their default timeouts. Gloo's is 30 minutes, and
NCCL's would be 10. ddlaunch waits for a silent node on purpose, so that a short outage only pauses the job.
`--rdzv-conf interruption_timeout` shortens that wait."""]
DETAILS = ["""ft_launcher does not wait for GPU memory to be freed. DLRover has no job with a silent node, because it
leaves lost nodes to Kubernetes. The supervisor restarts dead launchers, but never a stuck job."""]


class Ordinary(jobs.Job):
    """Runs ordinary.py under the launcher of the class that it is combined with."""

    SHORT_WAITS = ()

    def __init__(self, cluster, timers, script_flags, launcher_flags=()):
        self.script_flags, self.FLAGS = script_flags, launcher_flags
        super().__init__(cluster, timers)

    def program(self):
        return [jobs.ROOT / "tests/bench/goodput_scripts/ordinary.py", f"--step-seconds={jobs.STEP_SECONDS}",
                f"--save-steps={SAVE_STEPS}", *self.script_flags]

    def is_stuck(self):
        """Only the launcher or the script may end a hang."""
        return False


class Ddlaunch(Ordinary, jobs.Ddlaunch):
    pass


class FtLauncher(Ordinary, jobs.FtLauncher):
    pass


class Torchrun(Ordinary, jobs.Torchrun):
    pass


class Dlrover(Ordinary, jobs.Dlrover):
    pass


# The jobs start in this order. The peers come first, because they wait longest.
LAUNCHERS = {"ft_launcher": FtLauncher, "torchrun": Torchrun, "DLRover": Dlrover, OURS: Ddlaunch}


@dataclass
class Outcome:
    """The cost of one fault. If the job was given up, `seconds` is how long it had been waited for."""

    fault: str
    launcher: str
    seconds: float
    is_given_up: bool = False
    has_survived_pause: bool = True


@dataclass
class Trial:
    """One job on its way through one fault."""

    fault: str
    launcher: str
    job: Ordinary
    logs: Path
    silent_from: float = float("inf")  # the earliest time at which its node falls silent
    outcome: Outcome | None = None

    def fault_time(self):
        if (path := self.job.folder / "deadlock").exists():
            return float(path.read_text(encoding="ascii"))
        return next((at for at, _, _ in self.job.record["faults"]), None)

    def poll(self):
        """Causes the silent node when it is due, and ends the job once its outcome is known."""
        steps, now = jobs.steps_of(jobs.read_log(self.job.folder)), time.monotonic()
        if (fault_at := self.fault_time()) is None:
            if now > steps[-1].at + PAUSE_SECONDS + LIMIT_SECONDS[DEADLOCK]:
                sys.exit(f"{self.launcher} has stopped training before its fault; see {self.logs}")
            if now >= self.silent_from and steps[-1].number % SAVE_STEPS == STEPS_SINCE_SAVE:
                self.job.suffer(Fault(0, Kind.SILENT, rank=1))
        elif (seconds := seconds_until_back(steps, fault_at)) is not None:
            self.conclude(steps, seconds, is_given_up=False)
        elif now > fault_at + LIMIT_SECONDS[self.fault]:
            self.conclude(steps, LIMIT_SECONDS[self.fault], is_given_up=True)
        if not self.outcome:
            self.job.timers.enter(POLL_SECONDS, 1, self.poll)

    def conclude(self, steps, seconds, is_given_up):
        pids_around_pause = {step.pid for step in steps if step.number in (PAUSE_STEP, PAUSE_STEP + 1)}
        self.outcome = Outcome(self.fault, self.launcher, seconds, is_given_up, len(pids_around_pause) == 1)
        print(f"{time.strftime('%T')} {self.outcome}", flush=True)
        self.job.down.update(self.job.hosts)  # the supervisor leaves these hosts alone
        self.job.end(self.logs)

    def close(self):
        """Keeps the logs if the benchmark breaks off."""
        if not self.outcome:
            self.job.end(self.logs)


class Trials:
    """Starts the jobs, and leaves it to `stack` to remove their hosts."""

    def __init__(self, stack, logs):
        self.stack, self.logs, self.timers, self.started = stack, logs, sched.scheduler(), []

    def start(self, fault, name, script_flags=(), launcher_flags=()):
        """Returns after the job's first step, so that the jobs import one after the other."""
        print(f"{time.strftime('%T')} starting {name}: {fault.lower()}", flush=True)
        folder, environment = self.stack.enter_context(sandbox())
        cluster = self.stack.enter_context(hosts(len(jobs.WORKING_HOSTS) + 1, folder, environment))
        job = LAUNCHERS[name](cluster, self.timers, script_flags, launcher_flags)
        trial = Trial(fault, name, job, folder_of(self.logs, f"{name}, {fault.lower()}"))
        self.stack.callback(trial.close)
        wait_for_step(job, 2, self.timers)
        self.started.append(trial)
        trial.poll()
        return trial

    def outcomes(self):
        while not all(trial.outcome for trial in self.started):
            run_until(self.timers, time.monotonic() + POLL_SECONDS)
        return [trial.outcome for trial in self.started]


def measure(names, hang_timeout, logs):
    story = [f"--pause-after={PAUSE_STEP}", f"--pause-seconds={PAUSE_SECONDS}", f"--deadlock-after={DEADLOCK_STEP}"]
    with contextlib.ExitStack() as stack:
        trials = Trials(stack, logs)
        for name in names:
            if name == OURS:
                trials.start(DEADLOCK, name, story, [f"--hang-timeout={hang_timeout}"])
            else:
                trials.start(DEADLOCK, name, [*story, f"--timeout={PEER_TIMEOUT}"])
        silent = [trials.start(SILENT, name) for name in names if name != "DLRover"]
        for index, trial in enumerate(silent):
            trial.silent_from = time.monotonic() + SETTLE_SECONDS + index * STAGGER_SECONDS
        return trials.outcomes()


def rows_of(outcomes):
    """The best peer is the quickest of those that have survived the pause."""
    for one in outcomes:
        yield figure(f"{one.fault}{', given up after' * one.is_given_up}: {one.launcher}", round(one.seconds), "s")
    deadlocks = {one.launcher: one for one in outcomes if one.fault == DEADLOCK}
    for name, one in deadlocks.items():
        yield figure(f"Pauses ended early: {name}", int(not one.has_survived_pause),
                     at_most=0 if name == OURS else None)
    ours = deadlocks.pop(OURS, None)
    peers = [one.seconds for one in deadlocks.values() if one.has_survived_pause]
    if ours and peers:
        yield figure(f"{DEADLOCK} / best peer's: {OURS}", ours.seconds / min(peers), at_most=GOAL)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="a short pause, and less patience with the jobs")
    parser.add_argument("--only", action="append", choices=LAUNCHERS, help="run only this launcher's jobs")
    parser.add_argument("--hang-timeout", default="auto", help="the value of ddlaunch's flag")
    options = parser.parse_args()
    logs = Path(launcher()).parent / "test-results" / ("goodput_defaults-quick" if QUICK else "goodput_defaults")
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    print(f"the logs go to {logs}", flush=True)
    outcomes = measure(options.only or list(LAUNCHERS), options.hang_timeout, logs)
    finish("Default timeouts", METHOD, list(rows_of(outcomes)),
           notes=[note.format(hang_timeout=options.hang_timeout) for note in NOTES], details=DETAILS)


if __name__ == "__main__":
    main()
