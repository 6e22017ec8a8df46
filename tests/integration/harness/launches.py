"""Launches of an unchanged training script under --snapshots. The script notes its steps with step_log.py."""
import json

from .launching import agent
from .procfs import kill_all
from .waiting import wait_until

LIMIT_S = 400
KILLED_STEP, STEPS = 34, 40  # in the scripts with epochs, a new one begins between the two


class Launches:
    """Launches of one program on one host. Snapshots keep their own pace, and the workers' Python lacks our package."""

    def __init__(self, host, ddlaunch, python, folder, program, env):
        self.host, self.ddlaunch, self.folder, self.program = host, ddlaunch, folder, program
        self.env = {**env, "PYTHON_EXEC": python, "OMP_NUM_THREADS": "1", "TRAINING_STEPS": str(STEPS),
                    "TRAINING_HELD_STEP": str(KILLED_STEP), "TRAINING_LOG": "steps"}
        host.mount_own_shm()  # so that `status` finds no other job

    def start(self, *flags, ranks=2, **variables):
        (self.folder / "steps").write_text("")
        command = agent(self.ddlaunch, self.program, *flags, workers_here=ranks)
        self.job = self.host.run(command, env={**self.env, **variables})
        return self.job

    def start_and_kill(self, restarts, ranks=2):
        """Kills a worker in KILLED_STEP, after a snapshot. Returns the digests of that round."""
        for name in ("slow", "hold"):
            (self.folder / name).touch()
        self.start("--snapshots", f"--max-restarts={restarts}", ranks=ranks)
        self._await(lambda: self.notes() and self._snapshot_step() > 0)
        (self.folder / "slow").unlink()
        self._await(lambda: len(self.digests()) == ranks * KILLED_STEP)  # transformers 4.46 begins some steps twice
        digests, victim = self.digests(), self.notes()[-1]["pid"]
        (self.folder / "steps").write_text("")
        kill_all([victim])
        (self.folder / "hold").unlink()
        return digests

    def undisturbed(self, ranks=2, **variables):
        """The digests of a run without snapshots."""
        self.start(ranks=ranks, **variables).expect(0, LIMIT_S)
        assert len(set(self.digests().values())) > STEPS, "the digests must tell the steps apart"
        return self.digests()

    def notes(self):
        return [json.loads(line) for line in (self.folder / "steps").read_text().split("\n")[:-1]]

    def digests(self):
        return {(note["rank"], note["step"]): note["digest"] for note in self.notes()}

    def _await(self, condition):
        wait_until(lambda: condition() or not self.job.running, self.job.describe, LIMIT_S, every=0.2)
        assert self.job.running, self.job.describe()

    def _snapshot_step(self):
        status = self.host.run([self.ddlaunch, "status", "--json"])
        self.status = json.loads(status.out) if status.wait() == 0 else {}
        snapshot = self.status.get("snapshot")
        return snapshot["step"] if snapshot else 0
