"""JAX's distributed runtime, by the recipe of the manual."""
import shlex
import sys

import pytest
from harness.fixtures import ROOT

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

FLAG = "--worker-store=worker"


@pytest.fixture
def launch(run, ddlaunch, trainer_python, tmp_path):
    """launch(without=…): the manual's command, for a program that begins with the manual's lines."""
    recipe = named_block("docs/reference/launchers.md", "jax").text
    (tmp_path / "train.py").write_text(recipe + (ROOT / "tests/interop/scripts/jax_sum.py").read_text())
    _, *arguments = shlex.split(named_block("docs/reference/launchers.md", "jax-command").text)

    def start(without=None):
        return run([ddlaunch, *(argument for argument in arguments if argument != without)],
                   env={"PYTHON_EXEC": trainer_python, "JAX_PLATFORMS": "cpu"})

    return start


def test_two_processes_add_up_their_ranks(launch):
    job = launch().expect(0, 120)
    assert "process 0 of 2: sum 3\n" in job.out and "process 1 of 2: sum 3\n" in job.out


@pytest.mark.tier("release")
def test_the_report_names_the_flag_if_it_is_missing(launch):
    job = launch(without=FLAG)
    assert job.wait(120) in (1, 139), job.describe()  # the code of rank 0, in which JAX may crash
    assert FLAG in job.err.partition("hint: ")[2], job.describe()
