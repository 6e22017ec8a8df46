"""The generators that a script does not seed repeat after a restart if it has a training, and only then."""
import json
import random
import signal

import pytest
from harness.fixtures import python_package
from harness.preloading import FAILS_ONCE
from harness.procfs import read
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # a build with sanitizers has no Python package

# This opens a training as Training does, but without PyTorch. interop/test_unseeded_scripts.py has the real class.
DRAWS = """
import json, os, random, numpy
drawn = [random.random(), numpy.random.rand(), numpy.random.default_rng().random()]
fact = __import__('ddlaunch')._seed.on_training() if os.getenv('TRAINS', '1') == '1' else ''
with open('drawn.' + os.environ['RANK'], 'a') as file:
    print(json.dumps({'drawn': drawn, 'order': list(set('abcdefghijkl')), 'has_drawn': fact[-1:]}), file=file)
"""
# Without --snapshots, ddlaunch does not seed Python's own generator.
OWN_SEED = "import ddlaunch, os, random; random.seed(os.environ['RANK'])"
FAILS = """
import time
while not all(os.path.exists(f'drawn.{rank}') and os.path.getsize(f'drawn.{rank}') for rank in (0, 1)): time.sleep(0.02)
raise SystemExit(os.environ['TORCHELASTIC_RESTART_COUNT'] == '0')
"""


@pytest.fixture
def script(project):
    def write(text):
        project.write("train.py", text)
        return project

    project.variables["PYTHONPATH"] += f":{python_package()}"
    return write


def results(job, key="drawn"):
    """Returns a list for each rank, with an item for each time that the script has run."""
    files = [job.folder / f"drawn.{rank}" for rank in (0, 1)]
    return [[json.loads(line)[key] for line in file.read_text().splitlines()] for file in files]


def await_runs(job, count):
    wait_until(lambda: all(read(job.folder / f"drawn.{rank}").count(b"\n") == count for rank in (0, 1)), "draws", 40)


def all_differ(*rows):
    return all(len(set(column)) == len(rows) for column in zip(*rows, strict=True))


@pytest.mark.parametrize("first_lines, flags", [
    ("", ["--snapshots"]), (f"import numpy.random; {OWN_SEED}", [])], ids=str)
def test_a_fork_draws_what_the_first_worker_of_its_rank_drew(script, first_lines, flags):
    job = script(f"import torch\n{first_lines}{DRAWS}{FAILS_ONCE}")
    job.restarted(*flags).expect(0)
    (first, again), (other, other_again) = results(job)
    assert (again, other_again, job.forks()) == (first, other, [0, 0, 1, 1])
    assert all_differ(first, other)
    assert len({tuple(order) for rank in results(job, "order") for order in rank}) == 1
    assert results(job, "has_drawn") == [["1", "1"]] * 2


def test_another_launch_and_another_process_of_a_wrapper_draw_other_values(script):
    job = script(DRAWS)
    for _ in range(2):
        job.launch("--snapshots", "--no-python", program=["sh", "-c", "$PYTHON_EXEC train.py; $PYTHON_EXEC train.py"]
                   ).expect(0)
    rank_0, rank_1 = results(job)
    assert len(rank_0) == 4 and all_differ(*rank_0, *rank_1)


def test_in_a_second_resume_unseeded_noise_is_noise_again(script):
    job = script("""
import ddlaunch, json, os, signal, time, numpy
from concurrent.futures import ThreadPoolExecutor
from ddlaunch import _notes, _seed
noise, seeded = numpy.random.default_rng(), numpy.random.default_rng(1)
split = noise.random()
prefetched = ThreadPoolExecutor().submit(lambda: numpy.random.default_rng().random()).result()
_seed.on_training()
with open('drawn.' + os.environ['RANK'], 'a') as file:
    print(json.dumps({'drawn': [split, seeded.random(), noise.random(), prefetched]}), file=file)
if os.environ['RANK'] == '0' and len(open('drawn.0').readlines()) == 1:
    while not os.path.exists('drawn.1') or not os.path.getsize('drawn.1'): time.sleep(0.02)
    _notes.ask_agent(_notes.PUT, 'free-restart/second-resume/1/', 'the steps differ')
    signal.pause()
""")
    job.launch("--preload=off").expect(0)
    for first, second in results(job):
        assert first[:2] == second[:2] and all_differ(first[2:], second[2:])


def test_without_a_training_a_restart_draws_other_values(script):
    job = script(f"import ddlaunch{DRAWS}{FAILS}")
    job.launch("--max-restarts=1", "--preload=off", "--env=TRAINS=0").expect(0)
    rank_0, rank_1 = results(job)
    assert len(rank_0) == 2 and all_differ(*rank_0, *rank_1)


@pytest.mark.parametrize("order", ["{seeds}\nimport ddlaunch", "import ddlaunch\n{seeds}"])
def test_a_seeded_script_is_unchanged(script, order):
    seeds = "import random, numpy\nrandom.seed(2 ** 70); numpy.random.seed([1, 2])"
    job = script(order.format(seeds=seeds) + DRAWS.replace(", numpy.random.default_rng().random()", ""))
    job.launch().expect(0)
    assert results(job) == [[[random.Random(2 ** 70).random(), 0.5845141492495678]]] * 2
    assert results(job, "has_drawn") == [["0"]] * 2


def test_sets_keep_their_order_behind_a_thin_script(script):
    job = script(DRAWS)
    job.write("main.py", "import train")
    job.launch(program=["main.py"]).expect(0)
    assert len({tuple(order) for rank in results(job, "order") for order in rank}) == 1


@pytest.mark.parametrize("seeds, flags, lines", [
    ("", [], 1), ("random.seed(1)", [], 0), ("", ["--snapshots"], 0)], ids=str)
def test_a_seed_is_advised_only_for_a_shuffle_that_has_none(script, seeds, flags, lines):
    job = script(f"import random, ddlaunch\n{seeds}\nrandom.shuffle(list(range(100))){DRAWS}")
    assert job.launch(*flags).expect(0).err.count("call random.seed()") == lines


def test_a_node_that_takes_over_a_rank_draws_its_values(script, cluster):
    job = script(f"{OWN_SEED}{DRAWS}import time\nwhile not os.path.exists('go'): time.sleep(0.02)")
    command = [job.ddlaunch, "--nnodes=2", "--nproc-per-node=1", "--rdzv-endpoint=h0", "--max-restarts=1", "train.py"]
    hosts = cluster(3)
    agents = [host.run(command, env=job.variables) for host in hosts[:2]]
    await_runs(job, 1)
    hosts[2].run(command, env=job.variables).wait_for_text("spare")
    agents[1].signal(signal.SIGKILL)
    await_runs(job, 2)
    job.write("go")
    agents[0].expect(0)
    (first, again), (other, other_again) = results(job)
    assert (again, other_again) == (first, other) and all_differ(first, other)
