"""ddlaunch.train() and ddlaunch.fit(): Trainer and Lightning resume with the bits of an undisturbed run."""
import itertools
import json
import shlex
from pathlib import Path

import pytest
from harness import warm_start
from harness.fixtures import python_package
from harness.launching import agent

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).parent / "scripts"
LIMIT_S = 400
ENV = {"HF_HUB_OFFLINE": "1"}
STEPS = 15  # three epochs

release = pytest.mark.tier("release")
both = pytest.mark.parametrize("framework", ["trainer", "lightning"])


@pytest.fixture
def python(request):
    return request.getfixturevalue(f"{getattr(request, 'param', 'trainer')}_python")


class Folder:
    """Launches on one host that share a working directory."""

    def __init__(self, run, ddlaunch, python, path, framework, **env):
        self.run, self.ddlaunch, self.path, self.script = run, ddlaunch, path, SCRIPTS / f"snapshot_{framework}.py"
        self.env = {**ENV, "PYTHON_EXEC": python, "PYTHONPATH": python_package(), "GLOO_SOCKET_IFNAME": "lo",
                    "OMP_NUM_THREADS": "1", "TRAINING_STEPS": str(STEPS), "TRAINING_LOG": "steps", **env}
        path.mkdir()

    def launch(self, words="", ranks=2, restarts=20, status=0):
        (self.path / "steps").write_text("")
        command = agent(self.ddlaunch, [self.script, *shlex.split(words)], f"--max-restarts={restarts}",
                        workers_here=ranks)
        self.err = self.run(command, env=self.env, cwd=self.path).expect(status, LIMIT_S).err
        return self

    def notes(self):
        return [json.loads(line) for line in (self.path / "steps").read_text().splitlines()]

    def digests(self):
        return {(note["rank"], note["step"], note["digest"]) for note in self.notes()}

    def first_steps(self):
        """Of each round."""
        rounds = itertools.groupby((note for note in self.notes() if note["rank"] == 0), lambda note: note["pid"])
        return [next(notes)["step"] for _, notes in rounds]

    def checkpoints(self):
        return sorted(path.relative_to(self.path) for name in ("checkpoint-*", "*.ckpt")
                      for path in self.path.rglob(name))


@pytest.fixture
def folders(run, ddlaunch, python, tmp_path):
    """folders(framework): one for the script with the two lines, and one for the script without them."""
    return lambda framework: (Folder(run, ddlaunch, python, tmp_path / "job", framework),
                              Folder(run, ddlaunch, python, tmp_path / "reference", framework, TRAINING_REFERENCE="1"))


@release
@both
def test_the_same_bits_after_a_kill_with_overlapped_copies(framework, folders):
    job, reference = folders(framework)
    job.launch("wide snapshots=all die=step7", restarts=1)
    assert job.first_steps() == [1, 7] and "differs" not in job.err
    assert job.digests() == reference.launch("wide").digests()
    assert min(map(int, (job.path / "overlapped").read_text().split())) >= 1


@release
@both
def test_the_same_bits_after_twenty_faults(framework, resumed, trainer_python):
    """These scripts also evaluate and save checkpoints, unlike those of test_unchanged_trainers.py."""
    resumed(trainer_python, [SCRIPTS / f"snapshot_{framework}.py"], env=ENV).survives_faults(20)


@release
@both
@pytest.mark.parametrize("stop", ["sigterm", "drain"])
def test_no_step_is_lost_at_a_planned_stop(framework, stop, resumed, trainer_python):
    getattr(resumed(trainer_python, [SCRIPTS / f"snapshot_{framework}.py"], env=ENV), f"survives_{stop}")()


@release
@both
@pytest.mark.parametrize(("python", "ranks"), [("trainer", 1), ("trainer", 3), ("older", 2)], indirect=["python"])
def test_scenarios(framework, ranks, folders):
    """With more than two ranks, the order of a sum depends on DDP's buckets."""
    job, _ = folders(framework)
    job.script = SCRIPTS / "trainer_scenarios.py"
    job.launch(framework, ranks, restarts=0)


@pytest.mark.fresh_start
@both
def test_a_worker_that_imports_the_framework_again_resumes_under_the_flag(framework, folders):
    job, reference = folders(framework)
    job.env["DDL_SNAPSHOTS"] = "1"
    reference.env.update(warm_start.variables("trainers"))
    job.launch("reference snapshots=all die=step7", ranks=1, restarts=1)
    assert job.first_steps() == [1, 7] and "differs" not in job.err, job.err
    assert job.digests() == reference.launch("reference", ranks=1).digests()


def test_three_ranks_sum_their_gradients_in_the_same_order_after_a_resume(folders):
    job, _ = folders("trainer")
    job.script = SCRIPTS / "trainer_scenarios.py"
    job.launch("trainer 'noise scaler'", ranks=3, restarts=0)


@pytest.mark.parametrize(("variables", "status"), [({}, 67), ({"DDL_ALLOW_INEXACT": "1"}, 0)])
def test_another_trainings_best_model_is_not_loaded(folders, variables, status):
    job, _ = folders("trainer")
    job.script = SCRIPTS / "trainer_scenarios.py"
    job.env.update(variables)
    job.launch("trainer 'replaced best model'", ranks=1, restarts=0, status=status)
    assert ("out/checkpoint-4" in job.err.partition("exit code 67")[2]) == (status == 67), job.err


@release
@pytest.mark.parametrize(("framework", "deaths", "first_steps"), [
    ("trainer", "save8,saved12,end", [1, 8, 12, "end"]), ("lightning", "save9,saved14,end", [1, 9, 14, "end"])])
def test_a_death_in_the_programs_own_save_costs_one_restart(framework, deaths, first_steps, folders):
    job, reference = folders(framework)
    job.launch(f"snapshots=all die={deaths}", restarts=3)
    assert job.first_steps() == first_steps
    assert job.digests() == reference.launch().digests()
    assert job.checkpoints() == reference.checkpoints()


@release
@both
def test_an_outage_of_the_data_is_not_held_against_the_snapshot(framework, folders):
    job, _ = folders(framework)
    job.launch("snapshots=all die=step3 outage=1,2", ranks=1, restarts=5)
    assert job.first_steps() == [1, 3] and "cannot be read" in job.err


@release
@pytest.mark.parametrize(("framework", "death", "step"), [("trainer", "save12", 9), ("lightning", "save14", 10)])
def test_without_snapshots_a_half_written_checkpoint_is_passed_over(framework, death, step, folders):
    job, _ = folders(framework)
    job.launch(f"snapshots=none die={death}", ranks=1, restarts=1)
    assert job.first_steps() == [1, step] and "incomplete" in job.err


@release
@both
def test_a_launch_at_another_world_size_continues_and_one_after_the_end_starts_anew(framework, folders):
    job, _ = folders(framework)
    words = "snapshots=all die=step7 shares=2"
    job.launch(words, restarts=0, status=128 + 9)
    assert job.launch(words, ranks=1).first_steps() == [7]
    assert job.launch(words, ranks=1).first_steps() == [1]


@release
@pytest.mark.parametrize(("framework", "word"), [("trainer", "sums"), ("lightning", "validated")])
def test_the_state_of_callbacks_comes_back(framework, word, folders):
    """Trainer's has a state_dict(). Lightning's ModelCheckpoint has chosen its folder in an earlier validate()."""
    job, reference = folders(framework)
    job.launch(f"{word} snapshots=all die=step13", ranks=1, restarts=1)
    assert job.first_steps() == [1, 13], job.err
    assert job.digests() == reference.launch(f"{word} reference", ranks=1).digests()


@release
@both
def test_an_unsupported_training_is_refused_without_a_restart(framework, folders):
    job, _ = folders(framework)
    assert "snapshots do not support" in job.launch("unsupported", ranks=1, status=67).err
    assert job.notes() == [] and "restart 1" not in job.err


@release
@both
def test_without_ddlaunch_the_script_trains_as_before(framework, folders, run, python):
    job, _ = folders(framework)
    run([python, job.script], env=job.env, cwd=job.path).expect(0, LIMIT_S)
    assert len(job.notes()) == STEPS + 1 and not list(job.path.rglob("*[._]snapshots"))
