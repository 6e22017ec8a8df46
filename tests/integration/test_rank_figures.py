"""What `ddlaunch status`, the metrics and the page's data say about each rank, and that only looking costs anything."""
import json
import os
import re
import signal
import time
import urllib.request

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import launch_on
from harness.procfs import children, read
from harness.waiting import wait_until

pytestmark = pytest.mark.tier("full")

BUSY = """
import os, subprocess, time
if os.environ["RANK"] == "1":
    held = b"x" * (100 << 20)
    child = subprocess.Popen(["sh", "-c", "while :; do :; done"])
    with open("on_gpu", "w") as file:
        file.write(f"0 {child.pid} {3 << 30} 87")
print("up", flush=True)
time.sleep(600)
"""
SECTIONS = """
import ddlaunch, time
world = ddlaunch.World.from_environment()
store = world.connect_store()
for step in range(10_000):
    with ddlaunch.section("load"):
        time.sleep(0.1 if world.rank == 1 else 0.02)
    with ddlaunch.section("sync"):
        store.barrier(str(step), world.world_size, rank=world.rank)
    print("up", flush=True)
"""
STEP_NUMBERS = """
import ddlaunch, time
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
print("up", flush=True)
began = time.monotonic()
for step in range(10_000):
    time.sleep(max(began + step / 20 - time.monotonic(), 0))
    {}
"""
POLLS = """
import time
def await_lock():
    while True:
        time.sleep(0.05)
print("up", flush=True)
await_lock()
"""
STUCK = """
import os, time
def barrier(): time.sleep(600)
def load_shard(): time.sleep(600)
print("up", flush=True)
load_shard() if os.environ["RANK"] == "3" else barrier()
"""


@pytest.fixture
def start(run, ddlaunch, mark):
    def job(script, ranks=2, **env):
        started = run([ddlaunch, f"--rdzv-id={mark}", f"--nproc-per-node={ranks}", "--status-page=0", "--no-python",
                       PYTHON, "-c", script], env=env)
        wait_until(lambda: started.out.count("up") >= ranks, started.describe, 30)
        return started

    return job


@pytest.fixture
def status(run, ddlaunch, mark):
    return lambda *flags: json.loads(run([ddlaunch, "status", "--json", *flags, mark]).expect(0).out)


@pytest.fixture
def nvml(tmp_path):
    return {"LD_LIBRARY_PATH": os.environ["STAND_IN_NVML_DIR"], "STAND_IN_NVML": str(tmp_path / "gpus"),
            "STAND_IN_PROCESS_FILE": str(tmp_path / "on_gpu")}


def fetch(job, path):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            re.search(r"http://127.0.0.1:\d+/", job.err)[0] + path, timeout=30) as answer:
        return answer.read().decode()


def test_cpu_memory_and_gpu_include_a_ranks_children(start, status, nvml, tmp_path):
    (tmp_path / "gpus").write_text("GPU-0 0:1:0 A100\n")
    job = start(BUSY, **nvml)

    def measured():
        idle, busy = (rank["usage"] for rank in status()["nodes"][0]["ranks"])
        return (idle, busy) if idle["cpu_percent"] == 0 and busy["cpu_percent"] and busy["gpu_percent"] else None

    idle, busy = wait_until(measured, status, 30)
    assert idle["memory_bytes"] < 100 << 20 < busy["memory_bytes"] < 200 << 20
    assert (busy["gpu_percent"], busy["gpu_memory_bytes"], idle["gpu_percent"]) == (87, 3 << 30, None)
    assert re.search(r'gpu_utilization_ratio{.*rank="1"} 0.870', fetch(job, "metrics"))


def test_a_driver_that_hangs_holds_up_neither_status_nor_the_end(start, status, nvml, tmp_path):
    os.mkfifo(tmp_path / "gpus")
    job = start(STUCK, **nvml)
    assert [rank["usage"]["gpu_percent"] for rank in status()["nodes"][0]["ranks"]] == [None, None]
    job.signal(signal.SIGTERM)
    job.expect(66, 10)


def test_a_restart_keeps_the_one_process_that_calls_a_hung_driver(start, status, nvml, tmp_path):
    os.mkfifo(tmp_path / "gpus")
    job = start(STUCK, PET_MAX_RESTARTS="1", **nvml)
    worker = status()["nodes"][0]["ranks"][0]["pid"]
    (meter,) = [pid for pid in children(job.pid) if b"libnvidia-ml" in read(f"/proc/{pid}/maps")]
    os.kill(worker, signal.SIGKILL)
    wait_until(lambda: job.out.count("up") == 4, job.describe, 30)
    assert read(f"/proc/{meter}/comm") == b"ddl-hardware\n"


@pytest.mark.release_only
@pytest.mark.parametrize("report", ["ddlaunch.checkpoint_requested(step)",
                                    "snapshots.due(step) and snapshots.take(step, b'state')"])
def test_step_numbers_alone_give_a_rate(start, status, report):
    start(STEP_NUMBERS.format(report), ranks=1, PYTHONPATH=python_package())
    wait_until(lambda: 17 < (status()["nodes"][0]["ranks"][0]["steps_per_second"] or 0) < 23, status, 30, 0.3)


@pytest.mark.alone  # the launcher compares the ranks' speeds
def test_sections_name_the_slow_one_of_two(start, status):
    agent = start(SECTIONS, PYTHONPATH=python_package())
    job = wait_until(lambda: (now := status())["diagnosis"]["pace"] and now, status, 30, 0.3)
    assert (job["diagnosis"]["ranks"], job["diagnosis"]["section"]) == ([1], "load")
    # A rank that starts late does not wait in its first step, so its first ten steps are really faster.
    wait_until(lambda: agent.out.count("up") >= 2 * 25, agent.describe, 30)
    assert all(0 < rank["steps_per_second"] < 10.5 for rank in status()["nodes"][0]["ranks"])


@pytest.mark.release_only
def test_stacks_are_sampled_often_only_for_who_looks(start, status):
    job = start(STUCK)

    def wakeups():
        folder = f"/proc/{job.popen.pid}/task"
        tasks = [read(f"{folder}/{task}/status") for task in os.listdir(folder)]
        return sum(int(count) for task in tasks for count in re.findall(rb"\nvoluntary_ctxt_switches:\s+(\d+)", task))

    def is_calm():
        before = wakeups()
        time.sleep(1)
        return wakeups() - before < 25  # A sample for a user wakes the agent 50 times a second.

    fetch(job, "metrics")
    status()
    assert is_calm()
    assert status("--sample=1")["nodes"][0]["ranks"][0]["profile"]["places"]
    wait_until(is_calm, "the sampler ends", 30, 0.1)
    page = wait_until(lambda: "with_stack" in (text := fetch(job, "status.json")) and text, "samples", 30, 0.2)
    assert "barrier" not in page, "anybody may read the page, but not the stacks"


@pytest.mark.alone  # the samples must span three quarters of the second
def test_ranks_that_all_poll_a_lock_are_shown_there(start, run, ddlaunch, mark):
    start(POLLS)
    assert "in await_lock" in run([ddlaunch, "status", "--sample=1", mark]).expect(0).out


def test_any_node_samples_all(cluster, ddlaunch):
    hosts = cluster(2)
    for host in hosts:  # so that each finds only its own agent
        host.mount_own_shm()
    agents = launch_on(hosts, ddlaunch, ["--no-python", PYTHON, "-c", STUCK], workers_per_host=[2, 2])
    wait_until(lambda: sum(one.out.count("up") for one in agents) == 4, "all run", 30)
    for asker in [host.run([ddlaunch, "status", "--json", "--sample=3"]) for host in hosts]:
        found = json.loads(asker.expect(0).out)["diagnosis"]
        assert (found["pace"], found["ranks"]) == ("hung", [3])
        assert found["stack"].startswith("load_shard")
