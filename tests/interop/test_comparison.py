"""The same command line and the same disturbance for torchrun and for ddlaunch: what finishes there finishes here.

The rows are in comparison_rows.py. They mostly wait, so all selected rows run side by side, each on hosts of its own.
A row is a shell line, and optionally a disturbance such as a cut link or a frozen agent. --full runs the rows marked
`quick`, and --release runs all.

- An ordinary row passes if, under both launchers, every worker finishes as the process that started, with the same
  host, ranks and arguments. ddlaunch must exit with 0. With c10d, the two may order the nodes differently.
- With `torchrun_may_fail`, torchrun's workers need not finish.
- With `difference`, ddlaunch must differ, the flags in `undo` must remove the difference, and differences.py must
  have it.
"""
import multiprocessing
import os
import shlex
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest
from comparison_rows import ROWS
from differences import ENTRIES
from harness import namespaces, procfs
from harness.comparison import Trial
from harness.environment import clean_environment
from harness.fixtures import need
from harness.process import die_with_parent
from harness.slurm import why_no_slurm

SIDE_BY_SIDE = 12
STARTING = multiprocessing.get_context("fork").Semaphore(2)  # each torchrun computes for seconds before it starts


def run_trial(job, launcher, folder, environment):
    for script in Path(__file__).parent.glob("scripts/compared_*"):
        (folder / script.name).symlink_to(script.resolve())
    return Trial(job, folder, environment).run(launcher, STARTING)


@pytest.fixture(scope="module")
def outcomes(request, ddlaunch, torch_python, tmp_path_factory):
    """outcomes(row, side) waits for that trial. The sides are torchrun, ddlaunch and, with the row's flags, undone."""
    if reason := namespaces.why_not():
        pytest.skip(reason)
    need("nft")
    rows = [item.callspec.params["row"] for item in request.session.items
            if item.module is request.module and "outcomes" in item.fixturenames]
    path = f"{Path(torch_python).parent}:{os.environ['PATH']}"
    trials = {}
    pool = ProcessPoolExecutor(SIDE_BY_SIDE, multiprocessing.get_context("fork"), die_with_parent)
    for row in sorted(rows, key=lambda row: -row.job.seconds):
        if row.job.batch and why_no_slurm():
            continue
        launchers = {"torchrun": [torch_python, "-m", "torch.distributed.run"], "ddlaunch": [os.path.abspath(ddlaunch)]}
        if row.undo:
            launchers["undone"] = launchers["ddlaunch"] + shlex.split(row.undo)
        for side, launcher in launchers.items():
            marks = {procfs.RUN_VARIABLE: procfs.run_identity(),
                     procfs.MARK_VARIABLE: f"{procfs.run_identity()}-{len(trials)}"}
            trials[row, side] = pool.submit(run_trial, row.job, launcher, tmp_path_factory.mktemp(side),
                                            clean_environment(PATH=path, **marks))
    yield lambda row, side: trials[row, side].result()
    pool.shutdown(cancel_futures=True)


def is_as_good(ours, theirs, job):
    return (ours.is_complete(job) and set(ours.statuses) == {0}
            and (ours.places() == theirs.places() or not theirs.is_complete(job)))


@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
@pytest.mark.parametrize("row", [
    pytest.param(row, id=row.name, marks=pytest.mark.tier("full" if row.quick else "release")) for row in ROWS])
def test_what_finishes_under_torchrun_finishes_here(outcomes, row):
    if row.job.batch and why_no_slurm():
        pytest.skip(why_no_slurm())
    theirs, ours = outcomes(row, "torchrun"), outcomes(row, "ddlaunch")
    assert theirs.is_complete(row.job) or row.torchrun_may_fail, f"the row compares nothing; torchrun:\n{theirs}"
    if row.difference:
        assert not is_as_good(ours, theirs, row.job), "the difference is gone: take it out of differences.py"
        if not row.undo:
            return
        ours = outcomes(row, "undone")
    assert is_as_good(ours, theirs, row.job), f"torchrun finished {theirs.places()}; ddlaunch:\n{ours}"


@pytest.mark.parametrize("row", [pytest.param(row, id=row.name) for row in ROWS if row.difference])
def test_a_difference_is_listed(row):
    undo = next(entry for entry in ENTRIES if entry.situation == row.difference).cells[-1]
    assert f"`{row.undo.split()[0]}" in undo if row.undo else undo == "None"
