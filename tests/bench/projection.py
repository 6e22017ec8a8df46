"""Goodput on thousands of GPUs, by arithmetic from published failure rates. Pure; nothing here is measured."""
import functools
import math
import random
from typing import NamedTuple

from goodput_faults import best_interval
from measuring import number
from sections import paragraph, table

DAY = 86400
SIZES = 1_000, 16_000
FAULTS_PER_GPU_SECOND = {"Llama 3": 419 / (16_384 * 54 * DAY), "RSC-1": 6.5 / (1000 * 8 * DAY)}
STATE_GB, STORAGE_GB_S, COPY_GB_S, NETWORK_GB_S = 4, 2000 / 16_000, 4, 1  # for each GPU
RESTART_SECONDS, STALL_BUDGET = 300, 0.03
JOB_DAYS, DRAWN_FAULTS = 30, 400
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
    f"Snapshots that use a whole stall budget of {100 * STALL_BUDGET:g} %":
        Saves(COPY, NETWORK, NETWORK, COPY / STALL_BUDGET - COPY),
    "Snapshots at the best interval": Saves(COPY, NETWORK, NETWORK),
}

ASSUMPTIONS = f"""At the failure rates of real clusters, snapshots give only slightly more goodput than asynchronous
saves to shared storage. If the gradients fill the network link, snapshots are even slightly behind at 1,000 GPUs. The
goodputs in the table are calculated, not measured, and they assume that a restart takes equally long under every
launcher.

The failure rates in the table are those that Meta has published. The training of
[Llama 3](https://arxiv.org/abs/2407.21783) had 419 unexpected interruptions in 54 days on 16,384 GPUs. The cluster
[RSC-1](https://arxiv.org/abs/2410.21680) had 6.5 failures for every 1,000 days that a node with eight GPUs ran.

The calculation gives each GPU {STATE_GB} GB of state, which is the most that the report on Llama 3 names. The storage
of that training moves 2 TB/s for 16,000 GPUs, and each GPU gets an equal share. So saving to the storage or loading
from it takes {STORAGE:g} s. We assume that a copy to the host's memory takes {COPY:g} s, and a copy to another node
{NETWORK:g} s. We also assume {RESTART_SECONDS // 60} minutes for detecting a fault and restarting. Each fault costs
that restart, the loading of the state, and the work since the last usable save. On average, that work is half the
interval between two saves, plus the time that a save needs to become usable.

The rows "at the best interval" assume that the failure rate is known from the start. The rows "by default" apply
ddlaunch's own rule for the interval to jobs of {JOB_DAYS} days. That rule has to learn the failure rate and the load on
the link while the job runs. At 1,000 GPUs, a job of less than a week meets too few faults to learn from, so its
snapshots may not beat asynchronous saves. In the rows "on a full link", the gradients use the whole network link, so
each save or snapshot also delays the training by {NETWORK:g} s. A stall budget is the share of the time that the
training may spend waiting for snapshots."""

NODE_GB = 10, 100, 600
NODE_COPY_GB_S, NODE_DISK_GB_S, OWN_LINK_GBIT_S, SHARED_LINK_GBIT_S = 80, 2, 100, 25
NODE_ASSUMPTIONS = f"""The larger the state is, the less often ddlaunch takes a snapshot, and the more work a fault
loses. The table is calculated, not measured. It assumes a job that has run for one day, and lets ddlaunch choose the
interval between snapshots. Each of a node's eight GPUs holds a different part of the state, and together they copy
{NODE_COPY_GB_S} GB/s to the host's memory. The calculation lets the training wait for that whole copy. A copy that runs
during the next step would cost less.

A snapshot counts, which means that it survives the loss of a node, once it has been copied to the next node. In the
rows "Free link", that copy has a link of {OWN_LINK_GBIT_S} Gbit/s to itself. In the rows "Full link", the copy shares
a link of {SHARED_LINK_GBIT_S} Gbit/s that the gradients already fill. "Interval; cost" gives the time between two
snapshots, and the share of the job's time that they take. A lost node costs half an interval, plus the time until a
snapshot counts, plus the time in which the spare node fetches the state. The time for the restart is not included."""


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
    while total < DRAWN_FAULTS * between_faults:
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


def cluster_column(gpus, rate):
    between_faults = 1 / (gpus * rate)
    cells = {way: f"{value:.4f}" for way, value in goodputs(gpus, between_faults).items()}
    return {"Hours between faults": f"{between_faults / 3600:.1f}", **cells}


def time_text(seconds):
    value, unit = (seconds, "s") if seconds < 120 else (seconds / 60, "min")
    two_digits = float(f"{value:.2g}")
    return f"{number(two_digits)} {unit}"


def node_column(gigabytes):
    stall = gigabytes / NODE_COPY_GB_S
    column = {"Host memory, at most": f"{4 * gigabytes:,} GB", "Copy to the host": time_text(stall),
              f"Write to a disk of {NODE_DISK_GB_S} GB/s": time_text(gigabytes / NODE_DISK_GB_S)}
    for link, speed, contention in ("Free link", OWN_LINK_GBIT_S, 0), ("Full link", SHARED_LINK_GBIT_S, 1):
        transfer = 8 * gigabytes / speed
        cost, lag = stall + contention * transfer, paced(transfer, contention)
        column[f"{link}: until a snapshot counts"] = time_text(lag)
        for history, faults in ("no fault yet", 0), ("a fault every 3 hours", 8):
            interval = max(default_interval(cost, DAY, faults, ranks=8), lag)
            column[f"{link}, {history}: interval; cost"] = f"{time_text(interval)}; {100 * cost / interval:.1f} %"
            column[f"{link}, {history}: a lost node costs"] = time_text(interval / 2 + lag + transfer)
    return column


def section(title, text, columns):
    """`columns`: {heading: {row: cell}}"""
    lines = [[row, *(cells[row] for cells in columns.values())] for row in next(iter(columns.values()))]
    paragraphs = map(paragraph, text.split("\n\n"))
    return "\n".join([f"### {title}\n", *paragraphs, table(["", *columns], lines)])


def markdown():
    clusters = {f"{gpus:,} GPUs, {name}": cluster_column(gpus, rate)
                for gpus in SIZES for name, rate in FAULTS_PER_GPU_SECOND.items()}
    nodes = {f"{gigabytes} GB on a node": node_column(gigabytes) for gigabytes in NODE_GB}
    return "\n".join([section("Projection to thousands of GPUs", ASSUMPTIONS, clusters),
                      section("Projection to large states", NODE_ASSUMPTIONS, nodes)])
