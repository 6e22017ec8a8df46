"""A training with snapshots on some hosts and a spare, disturbed, and compared with the same script without a launcher.

The script imports tests/interop/scripts/step_log.py, makes step_log.STEPS steps, passes step_log.OPTIONS to its
adapter if it calls one, and calls step_log.note() in each step and at the end.
"""
import collections
import functools
import json
import os
import random
import signal
import time

from .elastic import Job
from .fixtures import python_package
from .launching import PORT
from .procfs import kill_all
from .waiting import TIME_SCALE, wait_until

STEPS_PER_FAULT = 12
MAX_REPEATED_STEPS = 2  # the step that was under way, and the one whose snapshot did not count yet
START_SECONDS = 120

# worker: SIGKILL at any moment. writer: the same while it writes its part. node, coordinator: SIGKILL for an agent,
# whose memory goes with it. flush: the same as soon as the snapshots' directory changes. A further kind is
# hang, in which a worker sleeps in its next step; the job then needs a limit.
FAULTS = ("writer", "coordinator", "worker", "node", "flush")
WEIGHTS = (4, 1, 4, 1, 1)  # a new agent has to import the framework again

_references = {}  # Each program runs without a launcher only once for all tests of a file.


@functools.lru_cache(maxsize=1)
def _read_notes(path, _size):
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]]


class Resumed:
    """`program` is a script and its arguments. Call one of the three scenarios, once.

    `flags` are for ddlaunch, on the command line of `launcher` if there is one. The snapshots lie in or below
    `directory`. With two nodes, the job waits for a killed coordinator to come back. With three, it elects another.
    The script gets the further `arguments` only under ddlaunch."""

    def __init__(self, cluster, ddlaunch, folder, python, program, workers=1, env=None, nodes=2, flags=(),
                 directory="snapshots", launcher=(), arguments=()):
        self.hosts, self.ddlaunch, self.folder, self.workers = cluster(nodes + 1), ddlaunch, folder, workers
        self.command, self.flags, self.directory = [python, *program], flags, directory
        self.nodes, self.ranks, self.launcher = nodes, nodes * workers, launcher
        self.arguments = arguments
        self.env = {"PYTHONPATH": python_package(), "OMP_NUM_THREADS": "1", "PYTHON_EXEC": str(python), **(env or {})}
        self.job = None
        for host in self.hosts:
            host.mount_own_shm()

    def survives_faults(self, count, seed=None, steps_put_off=0, first=FAULTS):
        """With a snapshot in every step. The faults of the kinds in `first` come first.

        `steps_put_off` is the number of steps in a row after which the program takes no snapshot."""
        seed = int(os.environ.get("DDLAUNCH_FAULT_FIRST", "1")) if seed is None else seed
        chance = random.Random(seed)
        self._prepare(STEPS_PER_FAULT * (count + 1), {"disk_interval": 1}, TRAINING_EVERY_STEP="1")
        (self.folder / "hold").touch()
        self._launch()
        generation = 0
        for index, kind in enumerate([*first, *chance.choices(FAULTS, WEIGHTS, k=count)][:count]):
            round_ = self._await_steps(generation, STEPS_PER_FAULT * index + chance.randint(1, STEPS_PER_FAULT))
            generation = round_[0]["generation"]
            print(f"seed {seed}, fault {index}: {kind} after step {round_[0]['step']}")
            self._inject(kind, round_[chance.randrange(self.ranks)], chance.uniform(0, 0.03))
        self._await_steps(generation, 0)
        (self.folder / "hold").unlink()
        self._expect_the_same_bits()
        assert len(self.repeated_steps()) >= count, self._story()
        assert max(self.repeated_steps()) <= MAX_REPEATED_STEPS + steps_put_off, self._story()

    def survives_sigterm(self):
        """All agents get SIGTERM, and a new launch resumes from the disk."""
        self._start_for_a_planned_stop()
        for agent in self.job.agents.values():
            agent.signal(signal.SIGTERM)
        for agent in self.job.agents.values():
            agent.wait(40)
        (self.folder / "slow").unlink()
        self._launch()
        self._expect_each_step_once()

    def survives_drain(self):
        """The spare takes the place of the last rank's node."""
        last = self._start_for_a_planned_stop()[-1]
        self.hosts[int(last["host"][1:])].run([self.ddlaunch, "drain", last["host"]]).expect(0)
        self.job.agents.pop(int(last["host"][1:])).wait(40)
        (self.folder / "slow").unlink()
        self._expect_each_step_once()

    def notes(self, name="steps"):
        path = self.folder / name
        return _read_notes(path, path.stat().st_size) if path.exists() else []

    def repeated_steps(self):
        """For each restart, how many steps rank 0 made again."""
        notes = [note for note in self.notes() if note["rank"] == 0 and note["step"] != "end"]
        return [before["step"] + 1 - notes[index + 1]["step"] for index, before in enumerate(notes[:-1])
                if before["pid"] != notes[index + 1]["pid"]]

    def _prepare(self, steps, options, **variables):
        self.steps = steps
        options = {"directory": self.directory, **options}
        self.env.update(TRAINING_STEPS=str(steps), TRAINING_OPTIONS=json.dumps(options))
        key = repr((self.command, self.ranks, {**self.env, "TRAINING_OPTIONS": ""}))
        if key not in _references:
            _references[key] = self._reference()
        self.expected = _references[key]
        self.env.update(variables, TRAINING_LOG=str(self.folder / "steps"))

    def _reference(self):
        """In a folder of its own, so that the job finds none of its checkpoints."""
        (self.folder / "reference").mkdir()
        env = {**self.env, "TRAINING_REFERENCE": "1", "TRAINING_LOG": str(self.folder / "reference" / "steps"),
               "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": "29500", "WORLD_SIZE": str(self.ranks),
               "LOCAL_WORLD_SIZE": str(self.ranks), "GROUP_RANK": "0", "TORCHELASTIC_RUN_ID": "reference"}
        ranks = [self.hosts[0].run(["env", "-C", "reference", *self.command], name=f"reference{rank}",
                                   env={**env, "RANK": str(rank), "LOCAL_RANK": str(rank)})
                 for rank in range(self.ranks)]
        for rank in ranks:
            rank.expect(0, START_SECONDS)
        expected = {(note["rank"], note["step"]): note["digest"] for note in self.notes("reference/steps")}
        assert set(expected) == {(rank, step) for rank in range(self.ranks)
                                 for step in [*range(1, self.steps + 1), "end"]}
        assert len(set(expected.values())) >= self.steps, "the digests must tell the steps apart"
        return expected

    def _launch(self):
        endpoints = ",".join(f"{host.name}:{PORT}" for host in self.hosts)
        self.job = Job(self.hosts, self.ddlaunch, self.folder, self.nodes, "--node-failure-limit=0", *self.flags,
                       workers=self.workers, lease=3 * TIME_SCALE, agents=0,
                       rendezvous=[*self.launcher, f"--rdzv_endpoint={endpoints}"],
                       program=[*self.command[1:], *self.arguments], rejoin=START_SECONDS * TIME_SCALE)
        for host in self.hosts:
            self.job.start(host.index, env=self.env)

    def _start_for_a_planned_stop(self):
        """The budget allows no snapshot after the first, so only the stop's own can save the steps."""
        self._prepare(60, {"stall_budget": 1e-9})
        (self.folder / "slow").touch()
        self._launch()
        return self._await_steps(0, 8)

    def _await_steps(self, after, step):
        """Each rank's last note in a later round, once that has a snapshot of its own, and the job has its spare."""

        def reached():
            assert all(agent.running for agent in self.job.agents.values()), self._story()
            notes = [note for note in self.notes() if note["generation"] > after]
            notes = [note for note in notes if note["generation"] == notes[-1]["generation"]]
            last = {note["rank"]: note for note in notes}
            if len(last) < self.ranks:
                return None
            needed = min(max(step, notes[0]["step"] + MAX_REPEATED_STEPS + 1), self.steps)
            return all(note["step"] >= needed for note in last.values()) and [last[rank] for rank in sorted(last)]

        round_ = wait_until(reached, self._story, START_SECONDS, every=0.02)
        with _Slowly(self.folder):
            wait_until(lambda: self._answering(round_[0]["host"]) > self.nodes, self._story, START_SECONDS, every=0.1)
        return round_

    def _answering(self, host):
        status = self.hosts[int(host[1:])].run([self.ddlaunch, "status", "--json"], name=f"status{time.time_ns()}")
        self.status = json.loads(status.out)["nodes"] if status.wait() == 0 else []
        return sum(node["answered"] for node in self.status)

    def _inject(self, kind, victim, delay):
        if kind == "flush":
            with _Slowly(self.folder):
                before = self._on_disk()
                wait_until(lambda: self._on_disk() != before or self.notes()[-1]["step"] == self.steps, "a flush", 60,
                           every=0.001)
        else:
            time.sleep(delay)
        if kind == "writer" and self.notes()[-1]["step"] < self.steps - STEPS_PER_FAULT // 2:
            (self.folder / f"die.{victim['rank']}").touch()
        elif kind == "hang":
            (self.folder / f"hang.{victim['rank']}").touch()
        elif kind in ("writer", "worker"):
            kill_all([victim["pid"]])
        else:
            coordinator = next(node["name"] for node in self.status if node["coordinator"])
            index = int((coordinator if kind == "coordinator" else victim["host"])[1:])
            self.job.agents[index].signal(signal.SIGKILL)
            self.job.agents[index].wait()
            if kind == "coordinator":  # it may have been the spare, whose loss ends no round
                kill_all([victim["pid"]])
            self.job.start(index, env=self.env)

    def _on_disk(self):
        return [(top, sorted(files)) for top, _, files in os.walk(self.folder / self.directory)]

    def _expect_the_same_bits(self):
        for agent in self.job.agents.values():
            agent.expect(0, START_SECONDS)
        notes = self.notes()
        wrong = [note for note in notes if note["digest"] != self.expected.get((note["rank"], note["step"]))]
        assert "differs from" not in self.job.said(), self._story()
        assert not wrong, f"the first wrong step: {wrong[0]}\n{self._story()}"
        assert {(note["rank"], note["step"]) for note in notes} == set(self.expected), self._story()

    def _expect_each_step_once(self):
        self._expect_the_same_bits()
        counts = collections.Counter((note["rank"], note["step"]) for note in self.notes())
        assert self.repeated_steps() == [0] and set(counts.values()) == {1}, self._story()

    def _story(self):
        return f"repeated steps: {self.repeated_steps()}; last notes: {self.notes()[-self.ranks:]}\n{self.job.said()}"


class _Slowly:
    """Keeps the training from using up its steps while the test waits for something else."""

    def __init__(self, folder):
        self._path = folder / "slow"

    def __enter__(self):
        self._was_slow = self._path.exists()
        self._path.touch()

    def __exit__(self, *_):
        if not self._was_slow:
            self._path.unlink()
