"""Goodput on thousands of GPUs, by arithmetic from published failure rates. Pure; nothing here is measured."""
from typing import NamedTuple

from goodput_faults import best_interval
from report import table

DAY = 86400
SIZES = 1_000, 16_000
FAULTS_PER_GPU_SECOND = {"Llama 3": 419 / (16_384 * 54 * DAY), "RSC-1": 6.5 / (1000 * 8 * DAY)}
STATE_GB, STORAGE_GB_S, COPY_GB_S, NETWORK_GB_S = 4, 2000 / 16_000, 4, 1  # for each GPU
RESTART_SECONDS, STALL_BUDGET = 300, 0.03


class Saves(NamedTuple):
    """In seconds. `lag` is the time after the stall until a save can be used. Without an `interval`, the best."""

    stall: float
    lag: float
    load: float
    interval: float | None = None


STORAGE, COPY, NETWORK = (STATE_GB / speed for speed in (STORAGE_GB_S, COPY_GB_S, NETWORK_GB_S))
WAYS = {
    "A blocking save every 30 minutes": Saves(STORAGE, 0, STORAGE, 1800),
    "Blocking saves at the best interval": Saves(STORAGE, 0, STORAGE),
    "Asynchronous saves at the best interval": Saves(COPY, STORAGE, STORAGE),
    f"Snapshots that use a whole stall budget of {100 * STALL_BUDGET:g} %":
        Saves(COPY, NETWORK, NETWORK, COPY / STALL_BUDGET - COPY),
    "Snapshots at the best interval": Saves(COPY, NETWORK, NETWORK),
}

ASSUMPTIONS = f"""This table is arithmetic, not a measurement. The failure rates are Meta's: 419 unexpected
interruptions in 54 days on 16,384 GPUs for [Llama 3](https://arxiv.org/abs/2407.21783), and 6.5 failures in 1,000 days
of an eight-GPU node on [RSC-1](https://arxiv.org/abs/2410.21680).

Each GPU has {STATE_GB} GB of state, the most that Llama 3 reports, and its share of that cluster's storage, which gives
16,000 GPUs 2 TB/s. So a save or a load takes {STORAGE:g} s. The rest is assumed: {COPY:g} s for a copy to the host's
memory, {NETWORK:g} s for one to another node, and {RESTART_SECONDS // 60} minutes to detect a fault and restart, under
any launcher. A fault costs that restart, a load, half an interval, and the time that a save needs to become usable."""


def goodput(saves, between_faults, restart=RESTART_SECONDS):
    """To first order: it holds while a fault costs much less than the time between two."""
    work = saves.interval or max(best_interval(saves.stall, between_faults), saves.lag)
    cycle = work + saves.stall
    return work / cycle * (1 - (restart + saves.load + saves.lag + cycle / 2) / between_faults)


def markdown():
    columns = {f"{gpus:,} GPUs, {name}": 1 / (gpus * rate)
               for gpus in SIZES for name, rate in FAULTS_PER_GPU_SECOND.items()}
    lines = [["Hours between faults", *(f"{seconds / 3600:.1f}" for seconds in columns.values())],
             *([way, *(f"{goodput(saves, seconds):.3f}" for seconds in columns.values())]
               for way, saves in WAYS.items())]
    paragraphs = [" ".join(paragraph.split()) for paragraph in ASSUMPTIONS.split("\n\n")]
    return "\n\n".join(["### Projection to thousands of GPUs", *paragraphs, table(["", *columns], lines)])
