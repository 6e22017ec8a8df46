"""Lightning's sharded strategies, hooks and trial runs. test_trainer_snapshots.py has what it shares with Trainer."""
import shlex

import pytest
from harness.simulated_gpu import on_nccl
from test_trainer_snapshots import SCRIPTS, Folder

pytestmark = pytest.mark.warm_start("trainers")

release = pytest.mark.tier("release")
# FSDPStrategy's "bf16-mixed" casts only on a GPU. ZeRO-3 comes late, since it replaces linear() for the whole process.
SHARDED = ["strategy=fsdp reading", "strategy=fsdp precision=bf16-true adapters", "strategy=fsdp2 adapters",
           "strategy=zero1 adapters", "strategy=zero2 precision=bf16-mixed", "strategy=zero3 configure",
           "strategy=fsdp2 snapshots=none", "strategy=zero3 snapshots=none"]


@pytest.fixture
def folder(request, run, ddlaunch, tmp_path):
    def make(name="job", python="trainer", **env):
        return Folder(run, ddlaunch, request.getfixturevalue(f"{python}_python"), tmp_path / name, "lightning", **env)
    return make


def run_scenarios(job, names):
    job.script = SCRIPTS / "trainer_scenarios.py"
    job.launch(shlex.join(["lightning", *names]), restarts=0)
    named = {name for line in job.err.splitlines() if "bring back" in line for name in line.split("`")[1::2]}
    assert named <= {"Watch.before"}  # the callback's state_dict() leaves it out


def test_hooks_keep_their_state_under_ddp_and_fsdp2(folder):
    run_scenarios(folder(), ["averaging subclass logged", "strategy=fsdp2 anchoring reading", "counting"])


@release
def test_sharded_strategies(folder):
    run_scenarios(folder(python="finetuning"), SHARDED)


@release
def test_the_earliest_version_under_its_other_name(folder):
    run_scenarios(folder(python="earliest", LIGHTNING_PACKAGE="pytorch_lightning"), [])


@release
def test_fsdp2_continues_at_another_world_size(folder):
    job, words = folder(), "snapshots=all die=step7 shares=6 strategy=fsdp2 anchoring"
    job.launch(words, restarts=0, status=128 + 9)
    assert job.launch(words, ranks=3, restarts=0).first_steps() == [7]


@release
def test_trial_runs_before_the_training_are_left_alone(folder):
    job, reference = folder(DDL_SNAPSHOTS="1"), folder("reference")
    job.launch("reference trials snapshots=all die=step7", ranks=1, restarts=1)
    assert job.first_steps() == [1, 7] and job.err.count("snapshots: resuming from") == 1
    assert job.digests() == reference.launch("reference trials", ranks=1).digests()


@release
@on_nccl("installed")
def test_each_rank_loads_on_its_own_gpu(folder, gpus):
    job = folder(**gpus.environment())
    job.script = SCRIPTS / "lightning_on_gpus.py"
    job.launch(restarts=1)
    assert "rank 0 step 2 GPUs [0]" in job.err and "rank 1 step 2 GPUs [1]" in job.err


@on_nccl("installed", full=())
def test_refused_copies_do_not_end_a_fit(folder, gpus):
    job = folder(**gpus.environment())
    job.script = SCRIPTS / "lightning_on_gpus.py"
    for gpu in (0, 1):
        gpus.inject(None, gpu, "copy_error", 1)
    job.launch(restarts=1)
    assert "could not take" in job.err and "Traceback" not in job.err, job.err
