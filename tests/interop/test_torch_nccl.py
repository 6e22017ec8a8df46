"""torch.distributed with its own libnccl, on simulated GPUs. The launcher has its defaults, so a restart forks."""
import json
import re
from pathlib import Path

import pytest
from harness.launching import launch_on
from harness.preloading import await_preloader, preloaded
from harness.procfs import assert_nothing_left
from harness.simulated_gpu import on_nccl

SCRIPT = Path(__file__).parent / "scripts" / "nccl_sum.py"
VICTIM = 1


@on_nccl("installed")  # which leaves the choice of the library to PyTorch
@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
@pytest.mark.parametrize("workers", [[2, 1], pytest.param([2], marks=pytest.mark.tier("release"))],
                         ids=["two_hosts", "one_host"])
def test_a_killed_rank_is_named_and_the_job_restarts(workers, gpus, torch_python, cluster, ddlaunch, tmp_path, mark):
    flags = [f"--python={torch_python}", "--max-restarts=1", f"--events={tmp_path}/events"]
    launchers = launch_on(cluster(len(workers)), ddlaunch, [SCRIPT, VICTIM, tmp_path / "go"], *flags,
                          workers_per_host=workers, env=gpus.environment(exchange=True))
    for launcher in launchers:
        await_preloader(launcher, mark, 180)
    (tmp_path / "go").touch()
    out = "".join(launcher.expect(0, 180).out for launcher in launchers)
    ranks = sum(workers)
    assert sorted(re.findall(r"rank (\d), restart (\d): sum (\S+)", out)) == [
        (str(rank), "1", str(ranks * (ranks + 1) / 2)) for rank in range(ranks)]
    events = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
    assert {(event["rank"], event["cause"]) for event in events if event["event"] == "restart"} == {
        (VICTIM, "signalled")}
    assert sorted(preloaded(tmp_path / "events")) == [0] * ranks + [1] * ranks
    assert_nothing_left(mark)
