"""The stuck or slow rank of an unmodified C++ trainer: real NCCL, simulated GPUs, four ranks on two hosts.

DDLAUNCH_CULPRIT_RUNS repeats each case."""
import json
import re

import pytest
from harness.culprits import RUNS
from harness.launching import launch_on
from harness.native import marked_line
from harness.repeats import in_release, mostly_in_release
from harness.simulated_gpu import on_nccl
from harness.waiting import TIME_SCALE, wait_until

SOURCE = "plain_nccl_probe.cpp"
HUNG = 134


@pytest.fixture(params=range(RUNS))
def start(cluster, ddlaunch, gpus, tmp_path, mark):
    """start(layout, *flags): the hosts and their launchers, once all ranks train."""

    def launch(layout, *flags, suffix=""):
        hosts = cluster(2)
        program = ["env", "-C", tmp_path, gpus.program(f"tests/integration/plain_nccl_probe{suffix}"), layout]
        launchers = launch_on(hosts, ddlaunch, program, "--no-python", f"--rdzv-id={mark}", *flags,
                              env=gpus.environment(exchange=True))
        wait_until(lambda: sum(one.out.count("step 1\n") for one in launchers) == 4,
                   lambda: "\n".join(one.describe() for one in launchers), 60)
        return hosts, launchers

    return launch


def report_of(launcher):
    report = launcher.expect(HUNG, 60).err
    assert "first failure: rank 2 on h1 was stuck" in report, launcher.describe()
    return report


def hang_timeout():
    return f"--hang-timeout={3 * TIME_SCALE:g}"  # NCCL's start prints nothing


@on_nccl("installed")
@pytest.mark.parametrize("layout", mostly_in_release(["main", "thread", "polling_main", "memcpy"], in_full=["thread"]))
def test_the_report_names_rank_and_place(layout, start, tmp_path):
    _, launchers = start(layout, hang_timeout())
    (tmp_path / "stuck").touch()
    for launcher in launchers:
        report = report_of(launcher)
        stuck = rf"load_batch at \S+/workers/{SOURCE}:{marked_line(SOURCE, 'stuck')}"
        assert re.search(rf"was stuck.* < {stuck} < ", report), report
        assert re.search(rf"^ddlaunch: +{stuck}$", report, re.MULTILINE), report
        assert re.search(r"ranks 0-1,3 \(native stack", report), report
        assert "write_logs" not in report


@on_nccl("installed")
def test_stripped(start, tmp_path):
    _, launchers = start("thread", hang_timeout(), suffix="_stripped")
    (tmp_path / "stuck").touch()
    assert re.search(r"was stuck.*: sleep \(libc.so.6\) < 0x\w+ \(plain_nccl_probe_stripped, build id \w{40}\)",
                     report_of(launchers[0]))


@on_nccl("installed", "newest")
@pytest.mark.parametrize("address", ["[::1]:28028", in_release("localhost:28028")])
def test_nccls_counts_decide_where_stacks_do_not(address, start):
    _, launchers = start("behind", hang_timeout(), f"--env=NCCL_RAS_ADDR={address}")
    assert "Rank 2 has launched up to operation 3" in report_of(launchers[0])


@pytest.mark.alone  # the launcher compares the ranks' speeds
@on_nccl("installed")
@pytest.mark.parametrize("layout", ["main", in_release("thread")])
def test_samples(layout, start, ddlaunch, tmp_path, mark):
    hosts, _ = start(layout)

    def diagnosis():
        return json.loads(hosts[0].run([ddlaunch, "status", "--sample=5", "--json", mark]).expect(0).out)["diagnosis"]

    found = diagnosis()
    assert found["ranks"] == [], found
    for fault in ("slow", "stuck"):
        (tmp_path / fault).touch()
        found = diagnosis()
        assert found["ranks"] == [2], found
        assert found["pace"] == {"slow": "slow", "stuck": "hung"}[fault], found
        assert "load_batch (plain_nccl_probe.cpp:" in found["stack"], found
