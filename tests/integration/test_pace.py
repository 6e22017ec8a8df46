"""Slow ranks and throttled GPUs are named although nobody asks. Each case needs about a minute of sleeping workers."""
import json
import os

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent, launch_on
from harness.waiting import wait_until

pytestmark = [pytest.mark.tier("release"), pytest.mark.release_only]  # the shared library is built without sanitizers

SLOW_RANK_2 = """
import ddlaunch, os, time
def prepare(): time.sleep(0.1 if os.environ["RANK"] == "2" else 0)
while True:
    prepare()
    time.sleep(0.2)
    ddlaunch.barrier()
"""


def first_finding(run, ddlaunch, job, *where):
    def findings():
        return json.loads(run([ddlaunch, "status", "--json", *where]).out or "{}").get("findings")

    (finding,) = wait_until(findings, job.describe, 125, 2)
    return finding


def test_a_slow_rank_on_the_last_node_is_named_with_its_place(cluster, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(SLOW_RANK_2)
    hosts = cluster(3)
    agents = launch_on(hosts, ddlaunch, ["--no-python", PYTHON, tmp_path / "train.py"], workers_per_host=[1, 1, 1],
                       env={"PYTHONPATH": python_package()})
    agents[0].wait_for_text("prepare (train.py:3)", 125)
    finding = first_finding(hosts[1].run, ddlaunch, agents[1])
    assert finding["kind"] == "slow_rank" and "rank 2 " in finding["text"] and finding["lost_s"] > 10


def test_a_native_rank_is_named_from_the_waits_in_the_library(run, ddlaunch, mark):
    job = run(agent(ddlaunch, ["--no-python", os.environ["PACE_PROBE_BIN"]], f"--rdzv-id={mark}"))
    finding = first_finding(run, ddlaunch, job, mark)
    assert finding["kind"] == "slow_rank" and "rank 1 " in finding["text"]


def test_a_throttled_gpu_is_named_with_the_reason(run, ddlaunch, mark, tmp_path):
    (tmp_path / "gpus").write_text("GPU-0 0:1:0 A100\nGPU-1 0:2:0 A100\n")
    nvml = {"LD_LIBRARY_PATH": os.environ["STAND_IN_NVML_DIR"], "STAND_IN_NVML": str(tmp_path / "gpus"),
            "STAND_IN_CLOCKS": "1 88 600"}
    job = run(agent(ddlaunch, ["--no-python", "sleep", "600"], f"--rdzv-id={mark}"), env=nvml)
    finding = first_finding(run, ddlaunch, job, mark)
    assert finding["kind"] == "throttled_gpu" and "GPU 1 " in finding["text"] and "brake" in finding["text"]
