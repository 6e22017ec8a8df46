"""Kinds of failure, each run many times: the rank that began it must be the first failure of the report, and what
follows must be judged by it, whoever ended first."""
import json
import os
from typing import NamedTuple

from .launching import agent, launch_on

RUNS = int(os.environ.get("DDLAUNCH_CULPRIT_RUNS", "1"))
CULPRIT = 1  # its rank

# It had said its error, and may have ended before it was told to.
ANY_END = "exited or signalled"


class Kind(NamedTuple):
    name: str  # of a function in the program
    code: int  # by which a restart is judged: the culprit's, if it has one of its own
    how: str = "exited"
    ranks: int = 3
    nodes: int = 1
    elastic: bool = False  # within run_elastic
    flags: tuple = ()

    def __str__(self):
        nodes = f"-{self.nodes}-nodes" if self.nodes > 1 else ""
        return f"{self.name}-{self.ranks}{nodes}{'-elastic' if self.elastic else ''}"


def first_of(told):
    """(rank, kind) of the first failure."""
    first = (told["deaths"] or [{"rank": None, "kind": "nothing"}])[0]
    return first["rank"], first["kind"]


def what_is_wrong(told, kind):
    """With the end of a job that may not be restarted after that code."""
    rank, how = first_of(told)
    if rank != CULPRIT or how not in kind.how:
        return f"first failure: rank {rank}, {how}"
    if told["exit_code"] != 67 or f"--no-restart-exit-codes lists {kind.code}," not in told["why"]:
        return f"exit code {told['exit_code']} after {told['restart_count']} restarts: {told['why']}"
    return ""


def repeat(folder, start, judge):
    """`start(place)`: the launchers of a job that writes its end to the file "result" there; `judge(told)`: what is wrong
    with that."""
    wrong = []
    for number in range(RUNS):
        place = folder / str(number)
        place.mkdir()
        launchers = start(place)
        for launcher in launchers:
            launcher.wait(90)
        found = judge(json.loads((place / "result").read_text()))
        if found:
            wrong.append("\n".join([found, *(launcher.describe() for launcher in launchers)]))
    print(f"{RUNS - len(wrong)} of {RUNS} right")
    assert not wrong, f"{len(wrong)} of {RUNS} runs are wrong, the first of them: {wrong[0]}"


def assert_named(kind, start, folder):
    """`start(place, flags)`: the launchers."""
    flags = ["--max-restarts=1", f"--no-restart-exit-codes={kind.code}"]
    repeat(folder, lambda place: start(place, flags), lambda told: what_is_wrong(told, kind))


def starter(kind, program, run, cluster, ddlaunch, **variables):
    """`cluster`: the fixture's function. The program finds a folder for its ranks in MEETING_PLACE."""
    hosts = cluster(kind.nodes) if kind.nodes > 1 else None
    command = ["--no-python", *program, kind.name, *(["elastic"] if kind.elastic else [])]

    def start(place, flags):
        flags = [f"--result-file={place}/result", *kind.flags, *flags]
        environment = {**variables, "MEETING_PLACE": str(place)}
        if hosts:
            workers = [kind.ranks // kind.nodes] * kind.nodes
            return launch_on(hosts, ddlaunch, command, *flags, workers_per_host=workers, env=environment)
        return [run(agent(ddlaunch, command, *flags, workers_here=kind.ranks), env=environment)]

    return start
