"""What ddlaunch.Training does without the launcher, and without PyTorch."""
from harness.fixtures import PYTHON, python_package
from harness.launching import agent

ALONE = """
import sys, types, unittest, ddlaunch
raises = unittest.TestCase().assertRaisesRegex
losses = []
training = ddlaunch.Training("snapshots", step=3, model=object(), losses=losses, tokens=0, best=None)
training.tokens += 5
training.losses += [1]
training.best = {"loss": 1}
training.step_done()
assert (training.step, training.tokens, losses, training.best, training.resumed) == (4, 5, [1], {"loss": 1}, False)
training.losses = []
assert (training.losses, losses) == ([], [1])
for name in ("step", "tokns"):
    raises(AttributeError, name, setattr, training, name, [])
training.finish()
assert training.finished and training.tokens == 5
raises(ddlaunch.Error, "finish", training.step_done)
raises(TypeError, "model=", ddlaunch.Training, "snapshots", object())
raises(TypeError, "finished", ddlaunch.Training, "snapshots", finished=False)
raises(AttributeError, "postion", ddlaunch.Fields, types.SimpleNamespace(position=0), "postion")
assert "torch" not in sys.modules
"""


def test_alone_it_counts_and_refuses_what_a_snapshot_would_miss(run, tmp_path):
    run([PYTHON, "-c", ALONE], env={"PYTHONPATH": python_package()}).expect(0)
    assert not (tmp_path / "snapshots").exists()


def test_without_pytorch_the_job_ends_and_names_the_other_way(run, ddlaunch):
    program = ["--no-python", PYTHON, "-S", "-c", "import ddlaunch; ddlaunch.Training('snapshots', count=0)"]
    job = run(agent(ddlaunch, program, "--max-restarts=3", workers_here=1), env={"PYTHONPATH": python_package()})
    assert "ddlaunch.Snapshots" in job.expect(67).err
