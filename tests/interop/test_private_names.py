"""A release of a framework that has renamed a private name is refused, or costs a job only its snapshots."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent

SCRIPTS = Path(__file__).parent / "scripts"
LIMIT_S = 400
FALLBACK = "snapshots do not support"
ALLOW = "--allow-inexact"

release = pytest.mark.tier("release")

LOOP = """
import os, sys
import ddlaunch, step_log, torch
torch.manual_seed(0)
model = torch.nn.Sequential(torch.nn.BatchNorm1d(2), torch.nn.Linear(2, 1))
optimizer = torch.optim.SGD(model.parameters(), 0.1)
def train(step):
    if str(step) == os.environ.get("LEAVE_AT"):
        sys.exit(0)
    model(torch.randn(4, 2)).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
for step in range(training.step, 4):
    train(step)
    training.step_done()
training.finish()
print(f"{step} {model[1].weight.tolist()}\\n", end="")
"""
BATCHES = """
import ddlaunch, torch
def batches():
    return ddlaunch.Batches(torch.utils.data.DataLoader(range(12), 2, shuffle=True))
first, second = batches(), batches()
items = iter(first)
next(items), next(items)
second.load_state_dict(first.state_dict())
assert [one.tolist() for one in second] == [one.tolist() for one in items] != []
"""
ELASTIC = """
import ddlaunch, torch
ddlaunch.run_elastic(lambda _: ddlaunch.Training("snapshots", model=torch.nn.Linear(1, 1)).finish())
"""
TORCH = "torch _non_persistent_buffers_set"


@pytest.fixture
def launch(trainer_python, run, ddlaunch, tmp_path):
    """launch(program, renamed): `program` is a command's words; renamed.py explains `renamed`."""
    for name, text in {"loop": LOOP, "batches": BATCHES, "elastic": ELASTIC}.items():
        (tmp_path / f"{name}.py").write_text(text)

    def start(program, renamed, *flags, ranks=1, status=0, **env):
        env.update(PYTHON_EXEC=trainer_python, PYTHONPATH=python_package(), RENAMED=renamed,
                   DDL_PRELOAD="off", OMP_NUM_THREADS="1", GLOO_SOCKET_IFNAME="lo", HF_HUB_OFFLINE="1",
                   TRAINING_STEPS="5", TRAINING_LOG="steps")
        command = agent(ddlaunch, [SCRIPTS / "renamed.py", *program], *flags, workers_here=ranks)
        return run(command, env=env).expect(status, LIMIT_S)

    return start


def assert_one_line(job, renamed):
    package, name = renamed.split()[:2]
    lines = [line for line in job.err.splitlines() if FALLBACK in line]
    assert len(lines) == 1 and package in lines[0] and name in lines[0], job.err


def test_all_ranks_train_on_if_one_lacks_a_name(launch, tmp_path):
    job = launch(["loop.py"], f"{TORCH} 1", ALLOW, ranks=2)
    assert_one_line(job, TORCH)
    first, second = job.out.splitlines()
    assert first == second and first.startswith("3 ") and not (tmp_path / "snapshots").exists()


def test_a_programs_own_module_is_not_taken_for_a_framework(run, trainer_python, tmp_path):
    (tmp_path / "datasets.py").write_text("class IterableDataset:\n    pass\n")
    code = "import datasets; from ddlaunch.pytorch.needed_names import *; print(find_missing(LOADERS))"
    assert run([trainer_python, "-c", code], env={"PYTHONPATH": python_package()}).expect(0).out == "None\n"


@release
def test_an_unfinished_training_starts_anew_only_on_request(launch):
    program = ["loop.py"]
    expected = launch(program, "").out
    launch(program, "", LEAVE_AT="3", TRAINING_EVERY_STEP="1")
    assert "--resume=never" in launch(program, TORCH, status=67).err
    assert ALLOW in launch(program, TORCH, "--resume=never", status=67).err
    job = launch(program, TORCH, "--resume=never", ALLOW)
    assert_one_line(job, TORCH)
    assert job.out == expected


@release
@pytest.mark.parametrize(("framework", "renamed"), [("trainer", "transformers _maybe_log_save_evaluate"),
                                                    ("lightning", "lightning _data_source")])
@pytest.mark.parametrize("by_flag", [True, False], ids=["flag", "call"])
def test_a_trainer_ends_with_the_same_bits(launch, tmp_path, framework, renamed, by_flag):
    def notes():
        lines = (tmp_path / "steps").read_text().splitlines()
        (tmp_path / "steps").unlink()
        return {(note["rank"], note["step"], note["digest"]) for note in map(json.loads, lines)}

    if by_flag:
        program = [SCRIPTS / f"unchanged_{framework}.py", "ddp"]
        job = launch(program, f"{renamed} 1", "--snapshots", ALLOW, ranks=2)
    else:
        program = [SCRIPTS / f"snapshot_{framework}.py"]
        job = launch(program, renamed, ALLOW)
    assert_one_line(job, renamed)
    made = notes()
    launch(program, "", ranks=2 if by_flag else 1, TRAINING_REFERENCE="1")
    assert made == notes() and len(made) >= 5


@release
def test_batches_find_their_position_without_the_loaders_private_names(launch):
    assert "_iterator" in launch(["batches.py"], "torch _iterator").err


@release
def test_run_elastic_warns_and_refuses_a_training_whose_survivors_would_differ(launch):
    assert "_group_count" in launch(["elastic.py"], "torch _group_count").err
    assert "run_elastic needs" in launch(["elastic.py"], TORCH, status=67).err


@release
def test_the_frameworks_have_each_name_and_the_check_misses_each(run, finetuning_python):
    env = {"PYTHONPATH": python_package(), "DS_ACCELERATOR": "cpu"}
    sweep = run([finetuning_python, SCRIPTS / "needed_names_sweep.py"], env=env).expect(0, LIMIT_S)
    assert json.loads(sweep.out.splitlines()[-1]) == []
