"""What workers/state_probe.cpp prints, for its tests and its benchmark."""
from collections import namedtuple

from .waiting import wait_until

Line = namedtuple("Line", "event generation rank pid step start end")
SOURCES = ("nothing", "disk", "garbage")


def lines(processes, *events):
    words = [line.split() for process in processes for line in process.out.split("\n")[:-1]]
    return [Line(event, *map(int, numbers)) for event, *numbers in words if event in events]


def next_loads(processes, ranks, after=None):
    """By rank, the loads of the first round after those loads in which all ranks have become ready."""
    last = after[0].generation if after else -1

    def complete():
        ready = [line.generation for line in lines(processes, "ready") if line.generation > last]
        return [number for number in ready if ready.count(number) == ranks]

    number = min(wait_until(complete, lambda: "\n".join(process.describe() for process in processes), 60, every=0.02))
    loads = [line for line in lines(processes, *SOURCES) if line.generation == number]
    return sorted(loads, key=lambda line: line.rank)
