"""Plays a row of history_table.py under the real launcher, and compares with a run without snapshots or faults.

Rank 0 appends a line "CALL POINT PID RESULT" to the file "journal" at each point of a call: "opens", a step's number,
"returns" and "done". It then waits while the file "hold.CALL.POINT" exists. Snapshots keep their own pace.
"""
import itertools
import json
import os
import re
import signal
import time
from dataclasses import astuple, dataclass, field

import pytest

from .history_table import (
    CALLS,
    HISTORIES,
    NEW,
    NOT_TOLD_APART,
    RESUMED,
    SPARED,
    STEPS,
    KillAfterSnapshot,
    Launch,
    Refusal,
    Stop,
)
from .launching import agent
from .snapshots import mount
from .waiting import TIME_SCALE, wait_until

STOPPED, REFUSED = 66, 67
LIMIT_S = 200
SNAPSHOT_INTERVAL_S = 1


@dataclass
class Program:
    command: list
    env: dict = field(default_factory=dict)
    is_trainer: bool = False  # the others have snapshots under any ddlaunch, and the same results at any world size
    references: dict = field(default_factory=dict)  # the results of all calls, by world size

    def with_calls(self, names):
        return [*self.command, *(",".join(map(str, (name, *astuple(CALLS[name])))) for name in names)]


@dataclass
class Entry:
    call: str
    point: str
    pid: str
    result: str = ""


def journal_in(folder):
    return [Entry(*line.split()) for line in (folder / "journal").read_text().split("\n")[:-1]]


def steps_in(entries, call):
    return [int(entry.point) for entry in entries if entry.call == call and entry.point.isdigit()]


def results_of_reference(program, ranks, run, ddlaunch, folder):
    size = ranks if program.is_trainer else 1
    if size not in program.references:
        folder.mkdir()
        (folder / "journal").touch()
        command = program.with_calls(CALLS)
        if program.is_trainer:
            command = agent(ddlaunch, command, workers_here=size)
        elif "PYTHON_EXEC" in program.env:
            command.insert(0, program.env["PYTHON_EXEC"])
        run(command, env=program.env, cwd=folder).expect(0, LIMIT_S)
        results = {entry.call: entry.result for entry in journal_in(folder) if entry.result}
        assert len(set(results.values())) == len(set(CALLS.values())), f"a mix-up would not show in {results}"
        program.references[size] = results
    return program.references[size]


class Player:
    """`nodes` has a function like the fixture `run` for each node. The first launch uses the first."""

    def __init__(self, program, history, ddlaunch, folder, nodes, port):
        self.program, self.history, self.ddlaunch, self.folder = program, history, ddlaunch, folder
        self.nodes, self.port, self.job_id = nodes, port, f"history-{port}"
        self.agents = []  # those of all launches; the last one has rank 0
        self.earlier_entries = 0  # the journal's length when this round began
        self.saved = {}  # for each call, the step up to which it must repeat nothing
        (folder / "journal").touch()
        (folder / "settings.txt").write_text("# settings\n")

    def play(self, results):
        rounds = self.history.rounds
        for number, one in enumerate(rounds):
            restarts = list(itertools.takewhile(lambda later: not later.launch, rounds[number + 1:]))
            if one.launch or number == 0:
                self._prepare(one.end)
                started = self._launch(one.launch or Launch(), len(restarts))
            saved = dict(self.saved)
            entries, code = self._end_round(one.end, restarts[0].end if restarts else None)
            for launcher in [] if restarts else started:
                launcher.expect(code, LIMIT_S)
            expected = dict.fromkeys(one.calls, NEW) if self._do_seeds_look_alike() else one.calls
            assert self._courses(entries, saved) == expected, f"round {number}: {self._courses(entries, saved)}"
            wrong = [entry for entry in entries if entry.result not in ("", results[entry.call])]
            assert not wrong, f"round {number}: {wrong}, but the reference has {results}"
            self.earlier_entries += len(entries)
        if not self._do_seeds_look_alike():
            self._check_warnings()

    def _do_seeds_look_alike(self):
        return self.history.relies_on_seeds and NOT_TOLD_APART in self.agents[0].err

    def _launch(self, launch, restarts):
        if launch.is_edited:
            (self.folder / "settings.txt").write_text("# other settings\n")
        nodes = self.nodes[::-1] if launch.has_new_first_node else self.nodes[:1]
        address = f"h{len(nodes) - 1}" if self.history.needs_hosts else "127.0.0.1"
        flags = [f"--nnodes={len(nodes)}", f"--nproc-per-node={self.history.ranks // len(nodes)}",
                 f"--master-addr={address}", f"--master-port={self.port}", f"--rdzv-id={self.job_id}",
                 f"--max-restarts={restarts}", "--restart-backoff=0", "--restart-grace=0",
                 f"--shutdown-timeout={LIMIT_S}", *launch.flags.split()]
        flags += ["--snapshots"] if self.program.is_trainer else []
        flags += [] if "PYTHON_EXEC" in self.program.env else ["--no-python"]
        command = [*self.program.with_calls(self.history.calls.split()), *self.history.flags.split(),
                   f"--output=disk/{launch.output}", "--config=settings.txt", *launch.arguments.split()]
        started = [run([self.ddlaunch, f"--node-rank={rank}", *flags, *command], env=self.program.env)
                   for rank, run in enumerate(nodes)]
        self.agents += reversed(started)
        return started

    def _entries(self):
        return journal_in(self.folder)[self.earlier_entries:]

    def _hold(self, call, point):
        return self.folder / f"hold.{call}.{point}"

    def _prepare(self, end):
        if end and not isinstance(end, Refusal):
            self._hold(end.call, end.at).touch()
        if isinstance(end, KillAfterSnapshot) and end.beside:
            self._hold(end.beside, 1).touch()

    def _await(self, call, point):
        """Returns the pid of the process that has reached that point."""
        def pids():
            return [int(entry.pid) for entry in self._entries() if (entry.call, entry.point) == (call, str(point))]

        launcher = self.agents[-1]
        wait_until(lambda: pids() or not launcher.running, launcher.describe, LIMIT_S, 0.02)
        assert pids(), f"{call} has not reached {point}\n{launcher.describe()}"
        return pids()[0]

    def _end_round(self, end, end_of_restart):
        """Returns the round's entries, and the launcher's exit code if no restart follows."""
        launcher = self.agents[-1]
        if not end or isinstance(end, Refusal):
            launcher.wait(LIMIT_S)
            return self._entries(), REFUSED if end else 0
        pid, point = self._await(end.call, end.at), end.at
        if isinstance(end, Stop):
            launcher.signal(signal.SIGTERM)
            self._hold(end.call, self._step_until(end, lambda: not launcher.running)).unlink()
            self.saved[end.call] = steps_in(self._entries(), end.call)[-1]
            return self._entries(), STOPPED
        if isinstance(end, KillAfterSnapshot):
            point = self._step_to_snapshot(end)
        entries = self._entries()
        self._prepare(end_of_restart)
        os.kill(pid, signal.SIGKILL)
        self._hold(end.call, point).unlink()
        return entries, 128 + signal.SIGKILL

    def _step_to_snapshot(self, end):
        def has_snapshot():
            status = self.nodes[0]([self.ddlaunch, "status", "--json", self.job_id]).expect(0)
            self.saved[end.call] = (json.loads(status.out).get("snapshot") or {}).get("step") or 0
            return end.at <= self.saved[end.call] < STEPS  # the last step would be an earlier call's

        if end.beside:
            self._hold(end.beside, 1).unlink()
            self._await(end.beside, "done")
        time.sleep(SNAPSHOT_INTERVAL_S)  # only spares steps
        step = self._step_until(end, has_snapshot)
        self._await(end.call, step)
        return step

    def _step_until(self, end, condition):
        """Allows one step after another, ever more slowly. Returns the step at which the call is then held."""
        for count, step in enumerate(range(end.at, end.at + STEPS // 2)):
            self._hold(end.call, step + 1).touch()
            self._hold(end.call, step).unlink()
            time.sleep(0.01 * 1.3**count * TIME_SCALE)
            if condition():
                return step + 1
        raise AssertionError(f"no snapshot for {end}\n{self.agents[-1].describe()}")

    @staticmethod
    def _courses(entries, saved):
        courses = {}
        for call in {entry.call for entry in entries if entry.point != "opens"}:
            steps = steps_in(entries, call)
            if not steps:
                courses[call] = SPARED
            elif steps[0] == 1:
                courses[call] = NEW
            elif steps[0] > saved.get(call, STEPS):
                courses[call] = RESUMED
            else:
                courses[call] = f"begins with step {steps[0]}, and had saved {saved.get(call)}"
        return courses

    def _check_warnings(self):
        lines = [line for launcher in self.agents for line in re.findall(r"warning: .*snapshots: .*", launcher.err)]
        found = [next((words for words in self.history.warnings if words in line), line) for line in lines]
        assert found == self.history.warnings, "\n".join(["the warnings were:", *lines])
        displaced = [launcher.err for launcher in self.agents if "from the program's own checkpoint" in launcher.err]
        assert not displaced, "a snapshot wins over the checkpoints of its own training"


@pytest.fixture
def play(request, run, ddlaunch, tmp_path, loopback_port):
    """play(program, the name of a history)"""

    def start(program, name):
        history, nodes = HISTORIES[name], [run]
        results = results_of_reference(program, history.ranks, run, ddlaunch, tmp_path / "reference")
        (tmp_path / "disk").mkdir()
        if history.needs_hosts:
            hosts = request.getfixturevalue("cluster")(2)
            for host in hosts:
                (tmp_path / f"disk-{host.name}").mkdir()
                mount(host, "--bind", tmp_path / f"disk-{host.name}", tmp_path / "disk")
            nodes = [host.run for host in hosts]
        Player(program, history, ddlaunch, tmp_path, nodes, loopback_port).play(results)

    return start
