"""Histories of programs with their trainings, which histories.py plays in C++, in Python and with the trainers.

A row gives the program's calls, its flags, its rounds, and all warnings about snapshots in their order. A round says
what each call must do, and how the round ends. workers/history_program.cpp describes the flags. The results are
compared with those of a run without snapshots or faults.
"""
from dataclasses import dataclass, field

STEPS = 60  # in epochs of 10


@dataclass(frozen=True)
class Call:
    fold: int = 0  # selects the data
    seed: int = 1  # of the model; 0: the call goes on with the model and the random state of the one before
    rate: float = 0.01
    kind: str = "plain"  # "early" stops after two epochs; "saves" writes a checkpoint after each, and loads the newest


CALLS = {
    "first": Call(),
    "stage": Call(seed=0, rate=0.001),
    "equal": Call(),
    "fold1": Call(fold=1),
    "fold2": Call(fold=2),
    "seed2": Call(seed=2),
    "seed3": Call(seed=3),
    "rate2": Call(rate=0.02),
    "rate3": Call(rate=0.03),
    "early": Call(kind="early"),
    "saves": Call(seed=4, kind="saves"),
}

NEW = "begins with its first step"
RESUMED = "goes on from the state that it had saved"
SPARED = "returns without a step"

NOT_TOLD_APART = "they look alike"
NOT_RECOGNISED = "continuing none from"
PASSED_OVER = "not using the snapshot"
EDIT_EXCUSED = "as --resume asks"


@dataclass(frozen=True)
class Kill:
    """SIGKILL when the call "opens", "returns" or has made a step. The launcher restarts the program."""

    call: str
    at: str | int


@dataclass(frozen=True)
class KillAfterSnapshot:
    """The same, as soon as there is a snapshot of that step or a later one."""

    call: str
    at: int = 12
    beside: str = ""  # a call that is open at the same time, and finishes first


@dataclass(frozen=True)
class Stop:
    """SIGTERM to the launcher."""

    call: str
    at: int = 12


@dataclass(frozen=True)
class Refusal:
    """The launch ends with 67 by itself."""


@dataclass(frozen=True)
class Launch:
    flags: str = ""  # of the launcher
    arguments: str = ""  # of the program
    output: str = "out"
    is_edited: bool = False  # a comment is added to the program's settings file
    has_new_first_node: bool = False  # rank 0 runs on a further node, whose disk is empty


@dataclass(frozen=True)
class Round:
    calls: dict[str, str]
    end: Kill | KillAfterSnapshot | Stop | Refusal | None = None  # None: the job succeeds
    launch: Launch | None = None  # a new launch begins with this round


@dataclass(frozen=True)
class History:
    calls: str
    flags: str
    rounds: list[Round]
    warnings: list[str] = field(default_factory=list)
    ranks: int = 2
    # Whether the calls differ only in their seeds. A program that does not show its seed then trains each call again.
    relies_on_seeds: bool = False

    @property
    def needs_hosts(self):
        return any(one.launch and one.launch.has_new_first_node for one in self.rounds)


def in_job(job, requeues=0):
    return f"--env=SLURM_JOB_ID={job} --env=SLURM_RESTART_COUNT={requeues}"


def in_chain(job):
    return Launch(f"--resume=latest {in_job(job)}", f"--run-name=job-{job}")


HISTORIES = {
    "sole-unseeded": History("first", "--unseeded", [
        Round({"first": NEW}, KillAfterSnapshot("first")),
        Round({"first": RESUMED}),
    ]),
    "stages": History("first stage", "", [
        Round({"first": NEW}, Kill("stage", "opens")),
        Round({"first": SPARED, "stage": NEW}, KillAfterSnapshot("stage")),
        Round({"first": SPARED, "stage": RESUMED}),
    ]),
    "folds": History("first fold1 fold2", "", [
        Round({"first": NEW, "fold1": NEW}, Kill("fold1", "returns")),
        Round({"first": SPARED, "fold1": SPARED, "fold2": NEW}, Stop("fold2")),
        Round({"first": SPARED, "fold1": SPARED, "fold2": RESUMED}, launch=Launch()),
    ]),
    "folds-skipped": History("first fold1 fold2", "--skip-done", [
        Round({"first": NEW, "fold1": NEW}, KillAfterSnapshot("fold1")),
        Round({"fold1": RESUMED}, Kill("fold2", "opens")),
        Round({"fold2": NEW}),
    ], [NOT_RECOGNISED]),
    "seeds": History("first seed2 seed3", "", [
        Round({"first": NEW, "seed2": NEW}, Kill("seed3", "opens")),
        Round({"first": SPARED, "seed2": SPARED, "seed3": NEW}),
    ], relies_on_seeds=True),
    "seeds-skipped": History("first seed2 seed3", "--skip-done", [
        Round({"first": NEW, "seed2": NEW}, KillAfterSnapshot("seed2")),
        Round({"seed2": RESUMED, "seed3": NEW}),
    ], relies_on_seeds=True),
    "kill-before-the-second-seed": History("first seed2", "--skip-done", [
        Round({"first": NEW}, Kill("seed2", "opens")),
        Round({"seed2": NEW}),
    ], [NOT_RECOGNISED]),
    "kill-before-the-second-fold": History("first fold1", "--skip-done", [
        Round({"first": NEW}, Kill("fold1", "opens")),
        Round({"fold1": NEW}),
    ], [NOT_RECOGNISED]),
    "equal": History("first equal", "", [
        Round({"first": NEW, "equal": NEW}, Kill("equal", "returns")),
        Round({"first": NEW, "equal": NEW}),
    ], [NOT_TOLD_APART, NOT_RECOGNISED, NOT_RECOGNISED]),
    "named": History("first equal", "--named --skip-done --unseeded", [
        Round({"first": NEW}, Kill("equal", "opens")),
        Round({"equal": NEW}, KillAfterSnapshot("equal")),
        Round({"equal": RESUMED}),
    ]),
    "search-with-new-draws": History("first rate2 rate3", "--skip-begun", [
        Round({"first": NEW, "rate2": NEW}, KillAfterSnapshot("rate2")),
        Round({"rate3": NEW}),
    ], [NOT_RECOGNISED]),
    "children": History("first fold1 fold2", "--children", [
        Round({"first": NEW, "fold1": NEW}, KillAfterSnapshot("fold1")),
        Round({"first": SPARED, "fold1": RESUMED, "fold2": NEW}),
    ], ranks=1),
    "children-side-by-side": History("first fold1", "--children --side-by-side", [
        Round({"first": NEW, "fold1": NEW}, KillAfterSnapshot("fold1", beside="first")),
        Round({"first": SPARED, "fold1": RESUMED}),
    ], ranks=1),
    "early-stopping": History("early", "", [
        Round({"early": NEW}, Kill("early", "returns")),
        Round({"early": SPARED}),
    ]),
    "own-checkpoint": History("saves", "", [
        Round({"saves": NEW}, KillAfterSnapshot("saves")),
        Round({"saves": RESUMED}, Kill("saves", 52)),
        Round({"saves": RESUMED}),
    ]),
    "requeue-with-the-time-in-an-argument": History("first stage", "", [
        Round({"first": NEW, "stage": NEW}, Stop("stage"), Launch(in_job(4711), "--run-name=20260301-235958")),
        Round({"first": SPARED, "stage": RESUMED}, None, Launch(in_job(4711, 1), "--run-name=20260302-001207")),
    ]),
    "requeue-with-the-time-in-the-folder": History("first", "--unseeded", [
        Round({"first": NEW}, Stop("first"), Launch(in_job(4711), output="2026-03-01_23-59-58")),
        Round({"first": RESUMED}, None, Launch(in_job(4711, 1), output="2026-03-02_00-12-07")),
    ]),
    "chain": History("first", "", [
        Round({"first": NEW}, Stop("first"), in_chain(4711)),
        Round({"first": RESUMED}, None, in_chain(4712)),
        Round({}, None, in_chain(4713)),
    ]),
    "false-start": History("first", "", [
        Round({"first": NEW}, Stop("first")),
        Round({}, Refusal(), Launch(is_edited=True)),
        Round({"first": NEW}, Kill("first", 1), Launch("--resume=never")),
        Round({"first": RESUMED}, None, Launch("--resume=latest")),
    ], [PASSED_OVER, EDIT_EXCUSED]),
    "rank-0-has-an-empty-disk": History("first stage", "", [
        Round({"first": NEW, "stage": NEW}, Stop("stage")),
        Round({"first": SPARED, "stage": RESUMED}, None, Launch(has_new_first_node=True)),
    ]),
}
