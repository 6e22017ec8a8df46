"""The culprit, always: failures of real PyTorch's ranks, by scripts/torch_failures.py. See harness/culprits.py."""
from pathlib import Path

import pytest

from harness.culprits import ANY_END, Kind, assert_named, starter
from harness.fixtures import python_package
from harness.repeats import mostly_in_release
from harness.waiting import TIME_SCALE

pytestmark = pytest.mark.warm_start("torch")

SCRIPT = Path(__file__).parent / "scripts" / "torch_failures.py"

IN_FULL = [
    Kind("exception", 1, ANY_END, ranks=2, nodes=2),
    Kind("in_a_lock", 134, "hung", flags=(f"--hang-timeout={2 * TIME_SCALE:g}",), ranks=2),
]
KINDS = [
    *IN_FULL,
    Kind("killed", 137, "signalled", ranks=2),
    Kind("exception", 1, ANY_END, elastic=True, ranks=2),
    Kind("recorded", 1, ANY_END, ranks=2),
    Kind("recorded_and_slow", 1, ANY_END, ranks=2),
    Kind("group_destroyed_first", 1, ANY_END, ranks=2),
    Kind("loader", 1, ANY_END, ranks=2),
    Kind("loader_killed", 1, ANY_END, ranks=2),
    Kind("in_the_model", 1, ANY_END, ranks=2),
    Kind("exit_code", 17, ranks=2),
    Kind("too_early", 1, ranks=2),
    Kind("never_comes", 1, "hung"),
    Kind("under_ddp", 134, "hung", flags=(f"--hang-timeout={2 * TIME_SCALE:g}",), ranks=2),
    Kind("before_the_group", 1, ANY_END, ranks=2),
]


@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
@pytest.mark.parametrize("kind", mostly_in_release(KINDS, in_full=IN_FULL), ids=str)
def test_the_culprit_is_named(kind, torch_python, run, cluster, ddlaunch, tmp_path):
    start = starter(kind, [torch_python, SCRIPT], run, cluster, ddlaunch, PYTHONPATH=python_package(),
                    TIME_SCALE=str(TIME_SCALE))
    assert_named(kind, start, tmp_path)
