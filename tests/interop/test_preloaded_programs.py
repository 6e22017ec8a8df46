"""Real frameworks give the same results as fresh workers and, after a kill, as forks that import next to nothing."""
import json
import os
import re
import signal
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.preloading import await_preloader, preloaded
from harness.procfs import read
from harness.waiting import wait_until

SCRIPTS = Path(__file__).parent / "scripts"
LIMIT_S = 240  # most of it for imports

pytestmark = pytest.mark.tier("release")


def results_of(folder, restart, launcher):
    files = [folder / f"result.{restart}.{rank}" for rank in (0, 1)]
    wait_until(lambda: all(read(file).endswith(b"\n") for file in files) or not launcher.running, "results", LIMIT_S)
    assert all(map(read, files)), launcher.describe()
    return [json.loads(read(file)) for file in files]


@pytest.mark.alone  # compares two import times
@pytest.mark.parametrize("framework", ["trainer", "lightning", "hydra", "compile"])
def test_a_fork_trains_as_a_fresh_worker_does(framework, run, ddlaunch, trainer_python, tmp_path, mark):
    command = agent(ddlaunch, [SCRIPTS / f"same_{framework}.py"], "--max-restarts=1", "--events=events")
    launcher = run(command, env={"PYTHON_EXEC": trainer_python, "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1",
                                 "RESULTS": str(tmp_path), "TORCHINDUCTOR_CACHE_DIR": str(tmp_path / "inductor")})
    fresh = results_of(tmp_path, 0, launcher)
    await_preloader(launcher, mark, LIMIT_S)
    os.kill(fresh[1]["pid"], signal.SIGKILL)
    forks = results_of(tmp_path, 1, launcher)
    print(launcher.expect(0, LIMIT_S).err, [one["import_seconds"] for one in fresh + forks])
    assert preloaded(tmp_path / "events") == [0, 0, 1, 1]
    for one, fork in zip(fresh, forks, strict=True):
        assert (fork["result"], fork["modules"]) == (one["result"], one["modules"])
        gain = 2 if framework == "lightning" else 5  # each worker imports Lightning itself, as it reads its rank
        assert fork["import_seconds"] < one["import_seconds"] / gain


def test_every_known_framework_is_preloaded_behind_other_statements(run, ddlaunch, trainer_python, tmp_path, mark):
    names = re.search(r"FRAMEWORKS = \((.*)\)", (ROOT / "src/python/preload/__init__.py").read_text())[1]
    command = agent(ddlaunch, [SCRIPTS / "same_frameworks.py", *re.findall(r"\w+", names)], "--max-restarts=1",
                    "--events=events")
    launcher = run(command, env={"PYTHON_EXEC": trainer_python, "HF_HUB_OFFLINE": "1", "RESULTS": str(tmp_path)})
    fresh = results_of(tmp_path, 0, launcher)
    await_preloader(launcher, mark, LIMIT_S)
    assert "100% of the import time" in launcher.err
    os.kill(fresh[1]["pid"], signal.SIGKILL)
    forks = results_of(tmp_path, 1, launcher)
    launcher.expect(0, LIMIT_S)
    assert preloaded(tmp_path / "events") == [0, 0, 1, 1]
    assert [(one["result"], one["modules"]) for one in forks] == [(one["result"], one["modules"]) for one in fresh]
