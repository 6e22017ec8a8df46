"""--snapshots: scripts for Trainer and Lightning that never mention ddlaunch resume with the bits of a run without it.

The scripts save no checkpoints, so only a snapshot can bring a step back. In each step they assert that their weights
and optimiser are sharded as the set-up says.
"""
import json
from pathlib import Path

import pytest
from harness.launching import agent
from harness.procfs import kill_all
from harness.repeats import in_release
from harness.waiting import wait_until

SCRIPTS = Path(__file__).parent / "scripts"
LIMIT_S = 400
KILLED_STEP, STEPS = 34, 40  # a new epoch begins between the two

release = pytest.mark.tier("release")


def program(case):
    """A case is the framework and the script's arguments."""
    framework, *arguments = case.split()
    return [SCRIPTS / f"unchanged_{framework}.py", *arguments]


def variables(case):
    """Listed modules are imported once on each node. The imports of Lightning and DeepSpeed cannot be shared."""
    modules = "transformers.trainer" if case.startswith("trainer") else "torch._dynamo"
    return {"HF_HUB_OFFLINE": "1", "DS_ACCELERATOR": "cpu", "DDL_PRELOAD": modules}


class Launches:
    """Launches of one case on one host. Snapshots keep their own pace, and the workers' Python lacks our package."""

    def __init__(self, host, ddlaunch, python, folder, case):
        self.host, self.ddlaunch, self.folder, self.case = host, ddlaunch, folder, case
        self.env = {**variables(case), "PYTHON_EXEC": python, "OMP_NUM_THREADS": "1", "TRAINING_STEPS": str(STEPS),
                    "TRAINING_HELD_STEP": str(KILLED_STEP), "TRAINING_LOG": "steps"}
        host.mount_own_shm()  # so that `status` finds no other job

    def start(self, *flags, ranks=2):
        (self.folder / "steps").write_text("")
        self.job = self.host.run(agent(self.ddlaunch, program(self.case), *flags, workers_here=ranks), env=self.env)
        return self.job

    def start_and_kill(self, restarts):
        """Kills a worker in KILLED_STEP, after a snapshot. Returns the digests of that round."""
        for name in ("slow", "hold"):
            (self.folder / name).touch()
        self.start("--snapshots", f"--max-restarts={restarts}")
        self._await(lambda: self.notes() and self._snapshot_step() > 0)
        (self.folder / "slow").unlink()
        self._await(lambda: len(self.digests()) == 2 * KILLED_STEP)  # transformers 4.46 begins some steps twice
        digests, victim = self.digests(), self.notes()[-1]["pid"]
        (self.folder / "steps").write_text("")
        kill_all([victim])
        (self.folder / "hold").unlink()
        return digests

    def notes(self):
        return [json.loads(line) for line in (self.folder / "steps").read_text().split("\n")[:-1]]

    def digests(self):
        return {(note["rank"], note["step"]): note["digest"] for note in self.notes()}

    def _await(self, condition):
        wait_until(lambda: condition() or not self.job.running, self.job.describe, LIMIT_S, every=0.2)
        assert self.job.running, self.job.describe()

    def _snapshot_step(self):
        status = self.host.run([self.ddlaunch, "status", "--json"])
        snapshot = json.loads(status.out).get("snapshot") if status.wait() == 0 else None
        return snapshot["step"] if snapshot else 0


@pytest.fixture
def launches(request, cluster, ddlaunch, tmp_path):
    """launches(environment, case), with the name of an environment in .venvs"""
    host = cluster(1)[0]
    return lambda name, case: Launches(host, ddlaunch, request.getfixturevalue(f"{name}_python"), tmp_path, case)


@pytest.mark.parametrize(("venv", "case"), [
    ("trainer", "trainer ddp"),
    ("trainer", "lightning ddp"),
    ("finetuning", "trainer zero3 lora"),
    in_release("older", "trainer zero2"),
    in_release("older", "lightning fsdp2 pytorch_lightning"),
    in_release("earliest", "trainer ddp lora"),
    in_release("earliest", "trainer zero3"),
    in_release("earliest", "lightning ddp"),
    in_release("earliest", "lightning ddp pytorch_lightning"),
])
def test_the_same_bits_after_a_kill(launches, venv, case):
    training = launches(venv, case)
    if "pytorch_lightning" in case:  # these cases also cover workers that import everything themselves
        del training.env["DDL_PRELOAD"]
    before = training.start_and_kill(restarts=1)
    said = training.job.expect(0, LIMIT_S).err
    first, after = training.notes()[0]["step"], training.digests()
    assert first > 1 and f"step {first - 1} in memory" in said and "differs from" not in said, said

    training.start().expect(0, LIMIT_S)
    assert {**after, **before} == training.digests(), "the flag has changed the training"
    assert {**before, **after} == training.digests(), said
    assert len(set(training.digests().values())) > STEPS, "the digests must tell the steps apart"


@release
@pytest.mark.parametrize(("venv", "case"), [
    ("trainer", "trainer ddp"),
    ("trainer", "trainer fsdp2"),
    ("finetuning", "trainer zero2 bf16"),
    ("finetuning", "trainer zero3"),
    ("trainer", "lightning ddp"),
    ("trainer", "lightning fsdp2"),
])
def test_the_same_bits_after_five_faults(request, resumed, venv, case):
    python = request.getfixturevalue(f"{venv}_python")
    resumed(python, program(case), env=variables(case), flags=["--snapshots"], directory="out").survives_faults(5)


@release
@pytest.mark.parametrize("framework", ["trainer", "lightning"])
def test_fsdp2_goes_on_at_another_world_size(launches, framework):
    """The scripts note a step before the optimiser changes anything, so the first note shows what was loaded."""
    training = launches("trainer", f"{framework} fsdp2 whole")
    before = training.start_and_kill(restarts=0)
    training.job.expect(128 + 9, LIMIT_S)

    said = training.start("--snapshots", ranks=3).expect(0, LIMIT_S).err
    first, after = training.notes()[0]["step"], training.digests()
    assert first > 1, said
    assert {after[rank, first] for rank in range(3)} == {before[0, first]}, said
    assert set(after) == {(rank, step) for rank in range(3) for step in [*range(first, STEPS + 1), "end"]}
