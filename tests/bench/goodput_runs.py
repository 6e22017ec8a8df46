"""The jobs of goodput.py by name, and the faults that each meets."""
import enum
import re
from typing import NamedTuple

import goodput_jobs as jobs

SEED = 1
OURS, WITHOUT_FAULTS = "ddlaunch", "ddlaunch, no faults"
BASELINE_SECONDS, SECONDS_WITHOUT_FAULTS = 45, 600


class Scenario(enum.Enum):
    FAULTS = enum.auto()  # one of each kind, by the seed
    SILENT_NODE = enum.auto()
    NO_FAULTS = enum.auto()
    BASELINE = enum.auto()  # it has no faults and no saves, and gives the length of a step


class Run(NamedTuple):
    job: type
    scenario: Scenario = Scenario.FAULTS
    seed: int = SEED
    is_default: bool = True


RUNS = {
    "baseline": Run(jobs.WithoutSaves, Scenario.BASELINE),
    OURS: Run(jobs.DdlaunchWithSnapshots),
    "ft_launcher": Run(jobs.FtLauncher),
    "torchrun": Run(jobs.Torchrun),
    "baseline, C++": Run(jobs.NcclWithoutSaves, Scenario.BASELINE),
    "ddlaunch, C++": Run(jobs.NcclWithSnapshots),
    "torchrun, C++": Run(jobs.NcclUnderTorchrun),
    "ddlaunch, seed 7": Run(jobs.DdlaunchWithSnapshots, seed=7, is_default=False),
    "ddlaunch, seed 23": Run(jobs.DdlaunchWithSnapshots, seed=23, is_default=False),
    WITHOUT_FAULTS: Run(jobs.DdlaunchWithSnapshots, Scenario.NO_FAULTS, is_default=False),
    "ddlaunch, silent node": Run(jobs.DdlaunchWithSnapshots, Scenario.SILENT_NODE, is_default=False),
    "ft_launcher, silent node": Run(jobs.FtLauncher, Scenario.SILENT_NODE, is_default=False),
    "torchrun, silent node": Run(jobs.Torchrun, Scenario.SILENT_NODE, is_default=False),
    "ddlaunch, own checkpoints": Run(jobs.Ddlaunch, is_default=False),
    "DLRover": Run(jobs.Dlrover, is_default=False),
}


def folder_of(logs, name):
    return logs / re.sub(r"[^\w+]+", "-", name)
