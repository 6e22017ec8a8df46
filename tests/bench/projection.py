"""Goodput on thousands of GPUs, by arithmetic from a published failure rate. Pure; nothing here is measured."""
import functools
import math
import random
from typing import NamedTuple

from goodput_faults import best_interval

DAY = 86400
SIZES = 8, 256, 1_000, 16_000
FAULTS_PER_GPU_SECOND = 419 / (16_384 * 54 * DAY)  # in the training of Llama 3: https://arxiv.org/abs/2407.21783
STATE_GB, STORAGE_GB_S, COPY_GB_S, NETWORK_GB_S = 4, 2000 / 16_000, 4, 1  # for each GPU
RESTART_SECONDS = 300
JOB_DAYS, DRAWN_FAULTS, MAX_DRAWN_JOBS = 30, 400, 50
MAX_SLOWDOWN = 0.1  # of the steps beside a copy, as in src/state/peers/link_sharing.cpp


class Saves(NamedTuple):
    """In seconds. `lag` is the time after the stall until a save can be used. Without an `interval`, the best."""

    stall: float
    lag: float
    load: float
    interval: float | None = None


STORAGE, COPY, NETWORK = (STATE_GB / speed for speed in (STORAGE_GB_S, COPY_GB_S, NETWORK_GB_S))
ASYNCHRONOUS, DEFAULT = "Asynchronous saves at the best interval", "Snapshots by default"
WAYS = {
    "A blocking save every 30 minutes": Saves(STORAGE, 0, STORAGE, 1800),
    "Blocking saves at the best interval": Saves(STORAGE, 0, STORAGE),
    ASYNCHRONOUS: Saves(COPY, STORAGE, STORAGE),
    "Snapshots at the best interval": Saves(COPY, NETWORK, NETWORK),
}
NODE_COPY_GB_S, OWN_LINK_GBIT_S, SHARED_LINK_GBIT_S = 80, 100, 25  # for each node of eight GPUs


def goodput(saves, between_faults, restart=RESTART_SECONDS):
    """To first order: it holds while a fault costs much less than the time between two."""
    work = saves.interval or max(best_interval(saves.stall, between_faults), saves.lag)
    cycle = work + saves.stall
    return work / cycle * (1 - (restart + saves.load + saves.lag + cycle / 2) / between_faults)


def default_interval(cost, age, faults, ranks):
    """The rule of src/state/engine/pacing.cpp. tests/data/snapshot_intervals.txt holds both to the same results."""
    return max(math.sqrt(2 * cost * age / (faults + 0.5)), 1 + ranks / 1000)


def paced(link_seconds, contention):
    """How long a copy takes with its pauses."""
    return link_seconds * max(1, contention / MAX_SLOWDOWN)


def default_cycles(gpus, age, faults, contention):
    """The Saves of one round. It first assumes that the gradients fill the link, and that no stall recurs."""
    stall, assumed = 0, 1
    while True:
        lag = paced(NETWORK, assumed)
        assumed = max(contention, assumed / 4)
        cost = stall + assumed * NETWORK
        interval = default_interval(cost, age, faults, gpus)
        interval = max(lag, default_interval(cost, age + interval, faults, gpus))  # the job ages while it waits
        yield Saves(COPY + contention * NETWORK, lag, NETWORK, interval - contention * NETWORK)
        stall, age = COPY, age + COPY + interval


def default_goodput(gpus, between_faults, contention=0, days=JOB_DAYS):
    """Seeded faults teach the rule. Each interval that it chooses is then judged as those of the other rows are."""
    generator, useful, total = random.Random(1), 0, 0
    while total < min(DRAWN_FAULTS * between_faults, MAX_DRAWN_JOBS * days * DAY):
        age, faults = 0, 0
        while age < days * DAY:
            round_end = min(age + generator.expovariate(1 / between_faults), days * DAY)
            useful -= COPY + contention * NETWORK  # a round takes its first snapshot at once
            for saves in default_cycles(gpus, age, faults, contention):
                seconds = saves.interval + saves.stall
                useful += min(seconds, round_end - age) * goodput(saves, between_faults)
                age = min(age + seconds, round_end)
                if age == round_end:
                    break
            faults += 1
        total += age
    return useful / total


@functools.cache
def goodputs(gpus, between_faults):
    """One column, by the names of the rows."""
    column = {way: goodput(saves, between_faults) for way, saves in WAYS.items()}
    column[DEFAULT] = default_goodput(gpus, between_faults)
    column[f"{ASYNCHRONOUS}, on a full link"] = goodput(Saves(COPY + NETWORK, STORAGE, STORAGE), between_faults)
    column[f"{DEFAULT}, on a full link"] = default_goodput(gpus, between_faults, contention=1)
    return column


def lost_node_seconds(gigabytes, link_gbit_s, contention):
    """What the first lost node costs a job that is one day old, without the restart. `gigabytes` is a node's state.

    The cost is half an interval, the time until a snapshot has reached the next node, and the spare's fetch.
    """
    transfer = 8 * gigabytes / link_gbit_s
    cost, lag = gigabytes / NODE_COPY_GB_S + contention * transfer, paced(transfer, contention)
    interval = max(default_interval(cost, DAY, faults=0, ranks=8), lag)
    return interval / 2 + lag + transfer
