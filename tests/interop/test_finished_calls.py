"""--snapshots: a restart that passes through a trainer's call leaves what a run without the flag leaves."""
import json

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.repeats import in_release
from test_trainer_snapshots import LIMIT_S, SCRIPTS, Folder

pytestmark = pytest.mark.warm_start("trainers")


def left_by(folder, rank):
    return [json.loads(line) for line in (folder.path / f"left.{rank}").read_text().splitlines()]


@pytest.mark.parametrize("framework", ["trainer", "lightning"])
@pytest.mark.parametrize(("venv", "ranks"), [("trainer", 1), in_release("trainer", 2), in_release("older", 1)])
def test_each_call_leaves_the_same(request, run, ddlaunch, tmp_path, framework, venv, ranks):
    def launch(name, kills="", **env):
        folder = Folder(run, ddlaunch, request.getfixturevalue(f"{venv}_python"), tmp_path / name, framework, **env)
        folder.script = SCRIPTS / "several_calls.py"
        return folder.launch(f"{framework} {kills}", ranks, restarts=len(kills.split()))

    reference, job = launch("reference"), launch("job", "again.saved last.7 last.end", DDL_SNAPSHOTS="1")
    for rank in range(ranks):
        expected, times = {left["call"]: left for left in left_by(reference, rank)}, {}
        for left in left_by(job, rank):
            call, steps, speed = left["call"], left.pop("steps"), left.pop("times", None)
            for name, value in left.items():
                assert value == expected[call][name], (call, name, job.err)
            if call in times:  # a call that the program has stopped may repeat the steps since its last checkpoint
                assert steps <= (4 if call in ("patient", "sudden") else 0), (call, job.err)
            assert times.setdefault(call, speed) == speed or rank > 0
    for needless in ("bring back", "differs", "single sample", "step 12 could not"):
        assert needless not in job.err


STOPS_SOONER = """
import os, signal
import ddlaunch, torch
import lightning.pytorch as pl
is_restart = os.path.exists("killed")
class Net(pl.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.01)
    def training_step(self, batch, _):
        print("step", self.global_step + 1, flush=True)
        return self.layer(batch).square().mean()
    def on_train_batch_end(self, *_):
        self.trainer.should_stop |= is_restart or self.global_step == 7
torch.manual_seed(0)
model, saver = Net(), pl.callbacks.ModelCheckpoint("out", every_n_train_steps=4)
trainer = pl.Trainer(accelerator="cpu", max_epochs=1, callbacks=[saver], logger=False, enable_progress_bar=False,
                     enable_model_summary=False)
ddlaunch.fit(trainer, model, torch.utils.data.DataLoader(torch.rand(10, 1)), stall_budget=1e-9)
print("end", trainer.global_step, trainer.min_steps, model.layer.weight.item(), flush=True)
if not is_restart:
    open("killed", "w").close()
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.tier("release")
def test_lightning_ends_at_the_same_step_if_its_callback_now_stops_sooner(run, ddlaunch, trainer_python, tmp_path):
    (tmp_path / "train.py").write_text(STOPS_SOONER)
    env = {"PYTHON_EXEC": trainer_python, "PYTHONPATH": python_package()}
    job = run(agent(ddlaunch, ["train.py"], "--max-restarts=1", workers_here=1), env=env).expect(0, LIMIT_S)
    lines = job.out.splitlines()
    first, second = (line for line in lines if line.startswith("end"))
    assert first == second and first.startswith("end 7 None"), job.describe()
    assert lines.count("step 6") == 2, "the restart must have had steps to repeat"
