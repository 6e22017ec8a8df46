"""The seeded faults of goodput.py, and what a job's log says that they have cost. Pure."""
import enum
import itertools
import math
import random
import statistics
from typing import NamedTuple

NODES = 3


class Kind(enum.Enum):
    WORKER = "Killed worker"
    NODE = "Killed node"
    HANG = "Hang"
    CUT = "Cut link"
    COORDINATOR = "Killed coordinator"
    SICK = "Sick node"
    SILENT = "Silent node"


class Fault(NamedTuple):
    at: float
    kind: Kind
    rank: int


class Step(NamedTuple):
    """One that rank 0 has finished."""

    at: float
    number: int
    pid: int


def schedule(seed, count, every):
    """Each fault comes early in a slot of its own. The last is a sick node, and the other kinds take turns."""
    generator = random.Random(seed)
    passing = (kind for kind in Kind if kind not in (Kind.SICK, Kind.SILENT))
    kinds = list(itertools.islice(itertools.cycle(passing), count - 1))
    generator.shuffle(kinds)
    return [Fault(every * (index + generator.uniform(0, 0.05)), kind, generator.randrange(NODES))
            for index, kind in enumerate([*kinds, Kind.SICK])]


def useful_steps(steps, begin, end):
    """A repeated step counts once."""
    first, last = (max((step.number for step in steps if step.at <= limit), default=0) for limit in (begin, end))
    return last - first


def lost_seconds(steps, begin, end, step_seconds):
    return end - begin - useful_steps(steps, begin, end) * step_seconds


def repeated_steps(steps, begin, end):
    """The finished steps that restarts in this time have thrown away."""
    return sum(max(0, old.number + 1 - new.number) for old, new in itertools.pairwise(steps) if begin < new.at <= end)


def durations(steps):
    """(end, seconds) of each step that follows another in the same process. That includes the save between them."""
    return [(new.at, new.at - old.at) for old, new in itertools.pairwise(steps) if old.pid == new.pid]


def plain_step(steps):
    """Without a save or a pause."""
    return statistics.median(seconds for _, seconds in durations(steps))


def restart_seconds(steps, fault_at):
    """From a fault until a new process has finished a step."""
    return next(new.at for old, new in itertools.pairwise(steps) if new.at > fault_at and new.pid != old.pid) - fault_at


def seconds_until_back(steps, fault_at):
    """From a fault until the job begins again the step that the fault has cut short, or None if it never finishes it.

    A step that still ends in the old process was under way at the fault, so it counts as finished before the fault.
    """
    old_pid = [step.pid for step in steps if step.at <= fault_at][-1]
    reached = max(step.number for step in steps if step.pid == old_pid)
    return next((step.at - plain_step(steps) - fault_at for step in steps if step.number > reached), None)


def progress(steps, end):
    """The corners (time, kept steps) of the job's curve. It is level from a pause until the job has caught up."""
    firsts = []
    for step in steps:
        if not firsts or step.number > firsts[-1].number:
            firsts.append(step)
    pause = 3 * plain_step(steps)
    times = [step.at for pair in itertools.pairwise(firsts) if pair[1].at - pair[0].at > pause for step in pair]
    corners = sorted({0, end, *(at for at in [*times, firsts[-1].at] if at > 0)})
    return [(round(at, 1), useful_steps(steps, 0, at)) for at in corners]


def save_cost(steps, every):
    """In seconds, from a job that saves after every so many steps. A writer in the background counts too."""
    marks = [step for step in steps if step.number % every == 0]
    cycles = [seconds for _, seconds in durations(marks)]
    return max(0, statistics.median(cycles) - every * plain_step(steps))


def best_interval(cost, between_faults):
    """The seconds of work between two saves, by Daly's first-order formula."""
    return math.sqrt(2 * cost * between_faults) - cost
