"""ddlaunch.resumable() with DDP, FSDP2 and DeepSpeed."""
import json
import signal
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.repeats import in_release

SCRIPTS = Path(__file__).resolve().parent / "scripts"
RELEASE = pytest.mark.tier("release")
KINDS = ("ddp", "fsdp", "zero1", "zero2", "zero3")


@pytest.fixture(params=["deepspeed_python", in_release("older_python")])
def python(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def training(resumed, python, kind):
    return resumed(python, [SCRIPTS / "resumable_train.py", kind])


@RELEASE
@pytest.mark.parametrize("kind", KINDS)
def test_the_same_bits_after_faults(training):
    training.survives_faults(3)


@RELEASE
@pytest.mark.parametrize("kind", ["ddp", "fsdp", "zero1"])
@pytest.mark.parametrize("stop", ["sigterm", "drain"])
def test_a_planned_stop_loses_no_step(resumed, deepspeed_python, kind, stop):
    getattr(resumed(deepspeed_python, [SCRIPTS / "resumable_train.py", kind]), f"survives_{stop}")()


@pytest.mark.parametrize("python", ["trainer_python", in_release("older_python")], indirect=True)
def test_loops_of_many_shapes_resume_from_each_of_their_snapshots(run, python):
    env = {"PYTHONPATH": python_package(), "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo"}
    cases = run([python, SCRIPTS / "loop_cases.py"], env=env)
    outcomes = json.loads(cases.expect(0, 120).out.splitlines()[-1])  # older Gloo prints a line
    assert outcomes and not any(outcomes.values()), "\n".join(filter(None, outcomes.values()))


@pytest.fixture
def launch(run, ddlaunch, deepspeed_python):
    """launch(ranks, arguments…): the steps of one launch of resumable_sizes.py"""

    def start(ranks, *arguments, fail_after=0, exit_code=0):
        env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": deepspeed_python, "FAIL_AFTER": str(fail_after),
               "TRAINING_STEPS": "0", "TRAINING_EVERY_STEP": "1"}
        job = run(agent(ddlaunch, [SCRIPTS / "resumable_sizes.py", *arguments], workers_here=ranks), env=env)
        return [json.loads(line) for line in job.expect(7 if fail_after else exit_code, 120).out.splitlines()]

    return start


@RELEASE
def test_replicated_state_loads_at_another_world_size(launch, tmp_path):
    before = launch(2, "replicated", fail_after=10)
    after = launch(1, "replicated")
    repeated = before[after[0]["step"] - 1]
    assert after[0]["step"] >= 9 and after[0]["weights"] == repeated["weights"]
    steps = before[:repeated["step"] - 1] + after
    assert sorted(sample for step in steps if step["epoch"] == 1 for sample in step["samples"]) == list(range(12))
    assert [path.match("training-*.finished") for path in tmp_path.glob("ddlaunch-snapshots/**/*")] == [True]


@RELEASE
def test_shards_load_only_at_their_world_size_and_in_their_training(launch):
    whole = launch(2, "sharded")
    launch(2, "sharded", fail_after=10)
    assert launch(2, "sharded", "--other-setting", fail_after=1)[0]["step"] == 1
    rest = launch(2, "sharded", fail_after=12)
    assert rest[0]["step"] >= 9 and rest == whole[-len(rest):]
    assert launch(1, "sharded", exit_code=67) == []


OWN_READER = """
import os, time, torch, ddlaunch
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.001)
rows = iter(torch.arange(1000.0).split(1))
for step in ddlaunch.resumable(range(1000), model, optimizer, stall_budget=1e-9):
    model(next(rows)).backward()
    optimizer.step()
    optimizer.zero_grad()
    print(step, flush=True)
    time.sleep(0.1 * ("SLOW" in os.environ))
"""


def test_a_resume_after_a_planned_stop_reports_lost_data_and_strict_fails(run, ddlaunch, deepspeed_python, tmp_path):
    (tmp_path / "train.py").write_text(OWN_READER)
    env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": deepspeed_python}
    first = run([ddlaunch, "train.py"], env={**env, "SLOW": "1"})
    first.wait_for_text("\n3\n", 120, "out")
    first.signal(signal.SIGTERM)
    first.wait(60)
    strict = run([ddlaunch, "--strict", "--max-restarts=3", "train.py"], env=env).expect(67, 120)
    assert len(strict.out.split()) == 2 and "`model.weight`" in strict.err
    job = run([ddlaunch, "--redirects=3", "--log-dir=logs", "--result-file=result", "train.py"], env=env).expect(0, 120)
    (resume,) = json.loads((tmp_path / "result").read_text())["resumes"]
    assert (resume["check"], resume["step"]) == ("differed", len(first.out.split()))
    assert job.err.count(resume["text"]) == 1 and f"step {resume['step']} differs" in job.err.splitlines()[-1]


def test_without_ddlaunch_nothing_more_is_imported():
    code = ("import sys, ddlaunch; steps = range(3); assert ddlaunch.resumable(steps, object()) is steps; "
            "assert not {'torch', 'ddlaunch.pytorch.compat.resumable.loop'} & set(sys.modules)")
    subprocess.run([PYTHON, "-c", code], env={"PYTHONPATH": python_package()}, check=True)
