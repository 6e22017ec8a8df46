import contextlib
import os
import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

from harness.fixtures import *  # noqa: E402,F401,F403  (pytest finds fixtures by name)
from harness.fixtures import ROOT, program  # noqa: E402
from harness.ports import reserved_port  # noqa: E402
from jobs import SCRIPTS, Job  # noqa: E402


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    """launch(flags and program…, agents=1, name=None) starts a Job. A job with a name gets a folder of its own."""
    with contextlib.ExitStack() as ports:
        def start(*args, agents=1, name=None, env=None):
            folder = tmp_path / name if name else tmp_path
            folder.mkdir(exist_ok=True)
            port = ports.enter_context(reserved_port()) if agents == 2 else None
            ras = {"NCCL_RAS_ADDR": f"127.0.0.1:{ports.enter_context(reserved_port())}"}
            return Job(run, ddlaunch, folder, args, port, {**ras, **(env or {})}, f"{name}-agent" if name else "agent")

        yield start


@pytest.fixture
def launch_script(launch, ddlaunch):
    """The same for a command line that names one of the scripts, such as "--snapshots trainer.py --lora"."""
    python = program("FINETUNING_PYTHON", ROOT / ".venvs/finetuning/bin/python")
    # Many cases share the cores. The folder `python` exists only beside the launcher of a build.
    env = {"OMP_NUM_THREADS": "1", "PYTHONPATH": os.path.join(os.path.dirname(ddlaunch), "python")}

    def start(line, **options):
        args = [SCRIPTS / word if word.endswith(".py") else word for word in line.split()]
        return launch(f"--python={python}", *args, env=env, **options)

    return start


@pytest.fixture
def judged(record_property):
    """judged(text) notes what ddlaunch has said of a resume or a failure, for the table that tests/gpu/run prints."""
    return lambda text: record_property("judgement", " ".join(text.split()))
