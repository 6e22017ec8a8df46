"""--snapshots: a restart that passes through a trainer's call leaves what a run without the flag leaves."""
import json

import pytest
from harness.repeats import in_release
from test_trainer_snapshots import MODULES, SCRIPTS, Folder


def left_by(folder, rank):
    return [json.loads(line) for line in (folder.path / f"left.{rank}").read_text().splitlines()]


@pytest.mark.parametrize("framework", ["trainer", "lightning"])
@pytest.mark.parametrize(("venv", "ranks"), [("trainer", 1), in_release("trainer", 2), in_release("older", 1)])
def test_each_call_leaves_the_same(request, run, ddlaunch, tmp_path, framework, venv, ranks):
    def launch(name, kills="", **env):
        folder = Folder(run, ddlaunch, request.getfixturevalue(f"{venv}_python"), tmp_path / name, framework,
                        DDL_PRELOAD=MODULES[framework], **env)
        folder.script = SCRIPTS / "several_calls.py"
        return folder.launch(f"{framework} {kills}", ranks, restarts=len(kills.split()))

    reference, job = launch("reference"), launch("job", "again.saved last.7 last.end", DDL_SNAPSHOTS="1")
    for rank in range(ranks):
        expected, times = {left["call"]: left for left in left_by(reference, rank)}, {}
        for left in left_by(job, rank):
            call, steps, speed = left["call"], left.pop("steps"), left.pop("times", None)
            for name, value in left.items():
                assert value == expected[call][name], (call, name, job.err)
            if call in times:  # a call that the program has stopped may repeat the steps since its last checkpoint
                assert steps <= (4 if call in ("patient", "sudden") else 0), (call, job.err)
            assert times.setdefault(call, speed) == speed or rank > 0
    for needless in ("bring back", "differs", "single sample", "step 12 could not"):
        assert needless not in job.err
