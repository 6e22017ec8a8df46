"""ddlaunch treats a program alike however it is spelled.

Each of the 20 programs in scripts/variants runs as it is, and as the four variants of harness/variants.py. Each runs
from its start in its own folder, with the same launches and faults. The original must do what its case says, and each
variant must get the original's ranks, environment, resumed steps, final bits and exit codes.
"""
import dataclasses
import json
import os
import random
import signal
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.variants import CHANGES, SCRIPT, Program
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

PROGRAMS = Path(__file__).resolve().parent / "scripts/variants"
LIMIT_S = 200
STOPPED, REFUSED = 66, 67
# These variables have another value in each launch, so only their presence is compared.
CHANGING_VARIABLES = {"MASTER_PORT", "TORCHELASTIC_RUN_ID", "TORCHELASTIC_ERROR_FILE", "DDLAUNCH_AGENT_SOCKET",
                      "DDLAUNCH_SPAWN_ID", "DDLAUNCH_SERVED_PORT", "SLURM_JOB_ID"}


@dataclasses.dataclass(frozen=True)
class Launch:
    """One launch of a program, and what must come of it. The programs take a snapshot after every fourth step."""

    first_steps: list[int]  # The first step of each round that makes one. After a snapshot of step 4, that is 5.
    exit_code: int = 0
    kill_in: int | None = None  # The step in which the last rank is killed.
    stop_in: int | None = None  # The step in which ddlaunch gets SIGTERM. That step lasts too long for a last snapshot.
    argument: str | None = None
    variables: dict[str, str] = dataclasses.field(default_factory=dict)
    settings: str | None = None  # The text of settings.txt.
    requeues: int | None = None  # If this is a number, the launch has the variables of a Slurm job.


@dataclasses.dataclass(frozen=True)
class Case:
    """A program's launches. If the last one succeeds, it must end with the bits of an undisturbed run."""

    launches: list[Launch]
    ranks: int = 1


@dataclasses.dataclass
class Outcome:
    """What a launch has led to. Only the rounds that make a step count."""

    exit_code: int
    first_steps: dict[int, list[int]]  # For each rank, the first step of each round.
    results: dict[int, str]  # Each rank's final values.
    # Each entry has a rank, a round, and a variable's name and value. The test compares the entries one by one.
    environment: set[tuple[int, int, str, str]] = dataclasses.field(repr=False, compare=False)


def killed(step=7, resumed_in=5, **options):
    return [Launch([1, resumed_in], kill_in=step, **options)]


def stopped(*between, **options):
    """A stop, the launches `between`, and a launch that goes on and is killed once."""
    return [Launch([1], STOPPED, stop_in=7, **options), *between, Launch([5, 9], kill_in=11, **options)]


def requeued(flag):
    """A stop, and a requeue that has another time in the flag's value and is killed once."""
    return [Launch([1], STOPPED, stop_in=7, argument=f"{flag}/2026-03-01_23-50-00", requeues=0),
            Launch([5, 9], kill_in=11, argument=f"{flag}/2026-03-02_08-15-30", requeues=1)]


CASES = {
    "bytes_variable": Case(stopped(Launch([], REFUSED, variables={"RATE": "0.2"}), variables={"RATE": "0.1"})),
    "bytes_settings": Case(stopped(Launch([], REFUSED, settings='{"rate": 0.2}'), settings='{"rate": 0.1}')),
    "bytes_sets": Case(stopped(Launch([1], argument="--salt=1700000456"), argument="--salt=1700000123")),
    "bytes_slurm": Case(requeued("--submitted=sweep"), ranks=2),
    "bytes_stages": Case(killed(19, 17)),
    "bytes_folds": Case(killed(19, 17)),
    "loop_epochs": Case(stopped(Launch([1], argument="--rate=0.2"), argument="--rate=0.1")),
    "loop_scheduler": Case(requeued("--results=runs")),
    "loop_checkpoint": Case(killed()),
    "loop_unseeded": Case(stopped()),
    "loop_ddp": Case(killed(), ranks=2),
    "loop_folds": Case(killed(19, 17)),
    "loop_early_stop": Case(stopped(Launch([], REFUSED, variables={"PATIENCE": "20"}), variables={"PATIENCE": "12"})),
    # The third round is the one with which ddlaunch tests the loop.
    "loop_from_zero": Case([Launch([1, 1, 1], REFUSED, kill_in=7)]),
    "loop_forgotten_optimizer": Case([Launch([1], REFUSED)]),
    "trainer_plain": Case(killed(), ranks=2),
    "trainer_subclass": Case(requeued("--results=runs")),
    "lightning_plain": Case(killed(argument="--rate=0.1")),
    "lightning_unseeded": Case(stopped()),
    "lightning_ddp": Case(killed(), ranks=2),
}
IN_FULL = {"loop_checkpoint"}  # Of the programs with PyTorch, the full tier runs only these.


class Project:
    """A folder with one form of a program, in which it is launched."""

    def __init__(self, program, folder, run, command, python, env):
        self._program, self._folder, self._run, self._command, self._env = program, folder, run, command, env
        self._script = program.write(folder, python)
        self._log = folder / "probe.log"
        # A requeued job searches the neighbouring folders, so no other project may have this id.
        self._job_id = str(random.SystemRandom().randrange(10**6, 10**7))

    def play(self, launch, ranks):
        self._log.write_text("")
        if launch.settings:
            (self._folder / "settings.txt").write_text(launch.settings)
        pause = self._folder / f"pause.{launch.kill_in or launch.stop_in}"
        if launch.kill_in or launch.stop_in:
            pause.touch()
        arguments = [self._program.argument(launch.argument)] if launch.argument else []
        job = self._run([*self._command, self._script, *arguments], env=self._variables(launch), cwd=self._folder)
        if pause.exists():
            wait_until(lambda: len(self._logged("paused_pid")) == ranks or not job.running, job.describe, LIMIT_S)
            pause.unlink()
            if launch.stop_in:
                job.signal(signal.SIGTERM)
            elif job.running:
                os.kill(self._logged("paused_pid")[ranks - 1][0], signal.SIGKILL)
        exit_code = job.wait(LIMIT_S)
        results = {rank: rounds[-1] for rank, rounds in self._logged("result").items()}
        return Outcome(exit_code, self._logged("first_step"), results, self._environment())

    def _variables(self, launch):
        variables = {self._program.new_names.get(name, name): value for name, value in launch.variables.items()}
        if launch.requeues is not None:
            variables.update(SLURM_JOB_ID=self._job_id, SLURM_RESTART_COUNT=str(launch.requeues))
        return {**self._env, **variables}

    def _logged(self, key):
        """Returns each rank's values of `key` in the log of probe.py."""
        values = {}
        for entry in map(json.loads, self._log.read_text().split("\n")[:-1]):
            if key in entry:
                values.setdefault(entry["rank"], []).append(entry[key])
        return values

    def _environment(self):
        """Returns the workers' variables under the original's names, and without what differs in each launch."""
        old_names = {new: old for old, new in self._program.new_names.items()}
        entries = set()
        for rank, rounds in self._logged("environment").items():
            for number, variables in enumerate(rounds):
                for name, value in variables.items():
                    lasting = "" if name in CHANGING_VARIABLES else value.replace(str(self._folder), ".")
                    entries.add((rank, number, old_names.get(name, name), lasting))
        return entries


def with_marks(name):
    if name.startswith("bytes_"):
        return name
    modules = "torch" if name.startswith("loop_") else "trainers"
    tier = "full" if name in IN_FULL else "release"
    return pytest.param(name, marks=[pytest.mark.warm_start(modules), pytest.mark.tier(tier)])


@pytest.mark.parametrize("name", map(with_marks, CASES))
def test_each_variant_of_a_program_fares_like_the_original(name, request, run, ddlaunch, tmp_path):
    case = CASES[name]
    python = PYTHON if name.startswith("bytes_") else request.getfixturevalue("trainer_python")
    flags = [f"--python={python}", "--max-restarts=1", "--restart-backoff=0", "--shutdown-timeout=1"]
    env = {"GLOO_SOCKET_IFNAME": "lo"}
    if name.startswith(("trainer_", "lightning_")):
        flags.append("--snapshots")
    else:
        env["PYTHONPATH"] = python_package()
    command = agent(ddlaunch, [], *flags, workers_here=case.ranks)

    def play(folder, program, launches):
        project = Project(program, tmp_path / folder, run, command, python, env)
        return [project.play(launch, case.ranks) for launch in launches]

    modules = {SCRIPT: (PROGRAMS / f"{name}.py").read_text(), "probe.py": (PROGRAMS / "probe.py").read_text()}
    original = Program(modules, frozenset(case.launches[0].variables))
    expected = play("original", original, case.launches)
    for launch, outcome in zip(case.launches, expected, strict=True):
        ranks = range(case.ranks) if launch.first_steps else []
        assert (outcome.exit_code, outcome.first_steps) == (launch.exit_code, dict.fromkeys(ranks, launch.first_steps))
    if case.launches[-1].exit_code == 0:
        [undisturbed] = play("undisturbed", original, [dataclasses.replace(case.launches[-1], kill_in=None)])
        assert undisturbed.first_steps[0] == [1] and len(undisturbed.results) == case.ranks
        assert expected[-1].results == undisturbed.results

    for folder, change in CHANGES.items():
        for outcome, wanted in zip(play(folder, change(original), case.launches), expected, strict=True):
            assert outcome == wanted, f"the variant `{folder}` differs"
            other_variables = sorted(outcome.environment ^ wanted.environment)
            assert not other_variables, f"the variant `{folder}` has other variables: {other_variables}"
    assert not list((tmp_path / "compiled").glob("*.py"))
