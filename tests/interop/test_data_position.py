"""The position in the data, at the same and at another world size. One process plays all ranks."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.repeats import in_release

pytestmark = pytest.mark.warm_start("trainers")

SCRIPTS = Path(__file__).resolve().parent / "scripts"


@pytest.mark.parametrize("python", ["trainer_python", in_release("older_python")])
@pytest.mark.parametrize("chosen", ["", in_release("jumps: keeps_its_buffer is_replayed")])
def test_loaders_of_many_kinds_continue_where_they_were(run, request, python, chosen):
    env = {"PYTHONPATH": python_package(), "OMP_NUM_THREADS": "1"}
    cases = run([request.getfixturevalue(python), SCRIPTS / "data_cases.py", *chosen.split()], env=env)
    cases.expect(0, 600)  # they compute for a minute, and may get a tenth of a core
    outcomes = json.loads(cases.out.splitlines()[-1])
    assert outcomes and not any(outcomes.values()), {name: text for name, text in outcomes.items() if text}
