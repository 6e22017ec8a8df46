"""Runs whole programs that do what the manual describes only in words."""
import json
import re
import signal
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, ROOT, python_package
from harness.waiting import wait_until

PROGRAMS = Path(__file__).with_name("programs")
TWO = "--nproc-per-node=2"

# Each program's launches, in order: their flags, and what they must print.
LAUNCHES = {
    PROGRAMS / "total.py": {"--nproc-per-node=3 --max-restarts=1": "total 4950, restarts: 1"},
    PROGRAMS / "reshard.py": {"--nproc-per-node=3": "found 0 shards, saved b'cd'", TWO: "found 3 shards, saved b'def'"},
    PROGRAMS / "values.py": {TWO: "{'seed': 42} ['worker0', 'worker1'] 2.0"},
}

pytestmark = pytest.mark.tier("full")


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    def start(source, flags):
        (tmp_path / "program.py").write_text(source)
        env = {"PYTHON_EXEC": PYTHON, "PYTHONPATH": python_package()}
        return run([ddlaunch, *flags.split(), "program.py"], env=env)

    return start


def results_of(job):
    """Waits for a job whose ranks each print one line of JSON."""
    return [json.loads(line) for line in job.expect(0, 300).out.splitlines()]


@pytest.mark.parametrize("program", LAUNCHES, ids=lambda program: program.stem)
def test_program(program, launch):
    for flags, expected in LAUNCHES[program].items():
        job = launch(program.read_text(), flags).expect(0, 300)
        assert expected in job.out, job.describe()


def test_a_failure_goes_back_to_the_last_save_and_a_planned_stop_loses_no_step(launch):
    def load_and_stop(expected):
        job = launch((PROGRAMS / "planned.py").read_text(), f"{TWO} --max-restarts=1")
        wait_until(lambda: job.out.count("goes on") == 2, job.describe, 60)
        job.signal(signal.SIGTERM)
        job.expect(66, 60)
        assert re.findall("loaded (.*)", job.out) == [expected] * 2, job.describe()
        saved = re.findall("saved (.*)", job.out)
        assert len(saved) == 2 and saved[0] == saved[1], job.describe()
        return saved[0]

    state = load_and_stop("state 20")
    load_and_stop(state)


def test_two_ranks_with_a_sampler_learn_what_one_does(launch):
    source = (PROGRAMS / "sampled.py").read_text()
    (alone,) = results_of(launch(source, "--nproc-per-node=1"))
    ranks = results_of(launch(source, TWO))
    assert sorted(rank["shares"] for rank in ranks) == [[8, 8, 8, 8, 0] * 2, [8, 8, 8, 8, 1] * 2]
    for rank in ranks:
        assert rank["weights"] == pytest.approx(alone["weights"], abs=1e-5)


# This code goes at the top of the loop in state_source.py. Each rank reports step 5, and rank 0 dies there once.
REPORT_AND_KILL = """\
        if step == 5:
            result = {"source": current.world.state_source, "weights": network.weight.tolist()}
            os.write(1, json.dumps(result).encode() + b"\\n")
            ddlaunch.barrier()
            if (current.world.rank, current.world.restart_count) == (0, 0):
                os.kill(os.getpid(), 9)
"""


def test_a_new_rank_0_takes_the_survivors_step_and_weights(launch):
    loop = "    while step < 100:\n"
    source = (ROOT / "tests/interop/scripts/state_source.py").read_text().replace(loop, loop + REPORT_AND_KILL)
    reports = results_of(launch("import json\n" + source, f"{TWO} --max-restarts=1 --restart-grace=60"))
    assert [report["source"] for report in reports] == [-1, -1, 1, 1]
    assert [report["weights"] for report in reports] == [reports[0]["weights"]] * 4
