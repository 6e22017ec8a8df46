"""Runs whole programs that do what the manual describes only in words."""
import shutil
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, ROOT, python_package

PROGRAMS = Path(__file__).with_name("programs")
TWO = "--nproc-per-node=2"

# Each program's launches, in order: their flags, and what they must print.
LAUNCHES = {
    PROGRAMS / "total.py": {"--nproc-per-node=3 --max-restarts=1": "total 4950, restarts: 1"},
    PROGRAMS / "reshard.py": {"--nproc-per-node=3": "found 0 shards, saved b'cd'", TWO: "found 3 shards, saved b'def'"},
    PROGRAMS / "planned.py": {TWO: ""},
    PROGRAMS / "sampled.py": {TWO: ""},
    PROGRAMS / "values.py": {TWO: "{'seed': 42} ['worker0', 'worker1'] 2.0"},
    ROOT / "tests/interop/scripts/state_source.py": {f"{TWO} --max-restarts=3": ""},
}


@pytest.mark.tier("full")
@pytest.mark.parametrize("program", LAUNCHES, ids=lambda program: program.stem)
def test_program(program, run, ddlaunch, tmp_path):
    shutil.copy(program, tmp_path)
    env = {"PYTHON_EXEC": PYTHON, "PYTHONPATH": python_package()}
    for flags, expected in LAUNCHES[program].items():
        job = run([ddlaunch, *flags.split(), program.name], env=env).expect(0, 300)
        assert expected in job.out, job.describe()
