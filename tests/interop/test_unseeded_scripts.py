"""A script that shuffles without a seed gets the same data in a later launch, which restarts once for that."""
import pytest
from harness.fixtures import python_package
from harness.launching import agent

SCRIPT = """
import os, sys
import numpy, torch
import ddlaunch
if sys.argv[1] == "seeded":
    numpy.random.seed(1); torch.manual_seed(1)
drawn = numpy.random.rand(), torch.utils.data.random_split(range(40), [30, 10])[1].indices
drawn += tuple(set("abcdefgh"))
model = torch.nn.Linear(1, 1)
print(drawn, file=open("starts." + os.environ["RANK"], "a"), flush=True)
training = ddlaunch.Training("snapshots", model=model)
for step in range(training.step, 3):
    training.step_done()
training.finish()
torch.distributed.init_process_group("gloo")
torch.distributed.barrier()
sys.exit(0 if os.path.exists("may_end") else 3)
"""


@pytest.mark.tier("release")
@pytest.mark.parametrize("kind, starts", [("unseeded", 3), ("seeded", 2)])
def test_a_later_launch_has_the_draws_of_the_first(kind, starts, run, ddlaunch, trainer_python, tmp_path):
    (tmp_path / "train.py").write_text(SCRIPT)
    variables = {"PYTHON_EXEC": trainer_python, "PYTHONPATH": python_package(), "GLOO_SOCKET_IFNAME": "lo"}
    run(agent(ddlaunch, ["train.py", kind]), env=variables).expect(3, 120)
    (tmp_path / "may_end").touch()
    run(agent(ddlaunch, ["train.py", kind]), env=variables).expect(0, 120)
    rank_0, rank_1 = ((tmp_path / f"starts.{rank}").read_text().splitlines() for rank in (0, 1))
    assert (len(rank_0), rank_0[-1], rank_1[-1]) == (starts, rank_0[0], rank_1[0])
    assert (rank_0[0] == rank_1[0]) == (kind == "seeded")


SEEDS = """
import torch
def seed_of_weights():
    from ddlaunch import _seed
    return _seed.seed_of_weights()
torch.rand(1)
print(seed_of_weights())
for seed in (1, 2 ** 63):
    torch.manual_seed(seed)
    print(seed_of_weights())
    torch.rand(1)
    print(seed_of_weights())
"""


def test_a_seed_of_any_size_counts_once_weights_have_been_drawn_from_it(run, trainer_python):
    job = run([trainer_python, "-c", SEEDS], env={"PYTHONPATH": python_package()}).expect(0, 120)
    assert job.out.split() == ["None", "None", "1", "None", str(2 ** 63)]
