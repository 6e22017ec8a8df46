"""The seeded faults of goodput.py, and what they have cost a job. Pure."""
import enum
import itertools
import random
from typing import NamedTuple

NODES = 3


class Kind(enum.Enum):
    WORKER = "Killed worker"
    NODE = "Killed node"
    COORDINATOR = "Killed coordinator"
    CUT = "Cut link"
    HANG = "Hang"
    SICK = "Sick node"


class Fault(NamedTuple):
    at: float
    kind: Kind
    rank: int


def schedule(seed, count, seconds, sick_seconds):
    """One node is sick at the end. The other kinds come about equally often, each fault early in a slot of its own."""
    generator = random.Random(seed)
    kinds = [kind for kind in Kind if kind is not Kind.SICK]
    kinds = list(itertools.islice(itertools.cycle(generator.sample(kinds, len(kinds))), count - 1))
    generator.shuffle(kinds)
    slot = (seconds - sick_seconds) / len(kinds)
    times = [slot * (index + generator.uniform(0, 0.1)) for index in range(len(kinds))]
    return [Fault(at, kind, generator.randrange(NODES))
            for at, kind in zip([*times, seconds - sick_seconds], [*kinds, Kind.SICK], strict=True)]


def useful_steps(steps, begin, end):
    """`steps`: (time, number) of each finished step. A repeated step counts once."""
    first, last = (max((number for at, number in steps if at <= limit), default=0) for limit in (begin, end))
    return last - first


def lost_seconds(steps, faults, seconds, rate):
    """For each fault, until the next one. `rate`: steps per second of an undisturbed run."""
    return [end - begin - useful_steps(steps, begin, end) / rate
            for begin, end in itertools.pairwise([*[fault.at for fault in faults], seconds])]
