"""Trouble with state shows in the status and in the result file, whichever node has it."""
import json
import os

import pytest
from harness.snapshots import coordinator, holding, mount
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

RESULT = "--result-file=result.json"


def result_in(folder):
    return json.loads((folder / "result.json").read_text())


def hosts_with(kind, job):
    return {event["host"] for event in job["history"] if event["event"] == kind}


def fill_disk(probes, host):
    probes.directory.mkdir()
    mount(host, "-t", "tmpfs", "-o", "size=100k", "small", probes.directory)


def test_a_full_disk_shows_on_all_nodes_and_outlives_the_coordinator(probes, cluster, ddlaunch):
    hosts = cluster(3)
    fill_disk(probes, hosts[2])
    script = "probe = Probe(own=0, replicated=300_000, disk_interval=1)\nprobe.resume()\nprobe.train()"
    probes.launch_on(hosts, script, "--max-restarts=1", nodes="2:3", workers=[1, 1, 1])

    def status(index, *flags):
        return hosts[index].run([ddlaunch, "status", *flags]).expect(0).out

    probes.agents[2].wait_for_text("No space left", 60)
    wait_until(lambda: "\ndisk      h2: " in status(1), probes.describe, 30)
    lost = coordinator(probes.job, ddlaunch)
    probes.lose(lost)
    asker = 1 if lost == 0 else 0
    wait_until(lambda: hosts_with("resume", json.loads(status(asker, "--json"))), probes.describe, 60, 0.2)
    assert hosts_with("write_failed", json.loads(status(asker, "--json"))) == {"h2"}


@pytest.mark.parametrize("full", [None, 0, 2])
def test_the_result_knows_the_last_write_of_each_node(probes, cluster, tmp_path, full):
    """Nothing is written before the job has ended, and no node holds all parts."""
    hosts = cluster(3)
    if full is not None:
        fill_disk(probes, hosts[full])
    script = "probe = Probe()\nprobe.resume()\nassert probe.take_all(4)\nprobe.snapshots.due(6)"
    probes.launch_on(hosts, script, RESULT, workers=[1, 1, 1])
    for process in probes.agents:
        process.expect(0, 60)
    result = result_in(tmp_path)
    assert result["coordinator"] and result["snapshot_directory"] == str(probes.directory)
    assert (result["last_step"], result["disk_step"]) == (6, 4)  # a neighbour has written the second copy
    assert hosts_with("write_failed", result) == (set() if full is None else {f"h{full}"})


def test_a_stop_that_saves_nothing(probes, cluster, tmp_path):
    hosts = cluster(1)
    fill_disk(probes, hosts[0])
    probes.launch(holding(), RESULT, "--shutdown-timeout=1", ranks=1, start=hosts[0].run)
    probes.next_round(1)
    probes.stop()
    result = result_in(tmp_path)
    assert result["disk_step"] is None and "No space left" in result["last_write_error"]


def test_a_pipe_gets_one_result(probes, tmp_path):
    os.mkfifo(tmp_path / "result.json")
    with open(os.open(tmp_path / "result.json", os.O_RDONLY | os.O_NONBLOCK)) as pipe:
        probes.launch("probe = Probe()\nprobe.resume()\nassert probe.take_all(4)", RESULT, ranks=1).expect(0, 60)
        assert json.load(pipe)["exit_code"] == 0


def test_a_flag_that_the_program_does_not_use(probes, tmp_path):
    flag = "--resume=latest"
    assert flag in probes.launch("", flag, "--strict", RESULT, ranks=1).expect(0).err
    assert hosts_with("warning", result_in(tmp_path))
    assert flag not in probes.launch("Probe().resume()", flag, "--strict", ranks=1).expect(0).err


def test_a_job_that_has_not_gone_back_is_no_success(probes):
    assert "--allow-inexact" in probes.launch("", "--resume=200", ranks=1).expect(67).err
    probes.launch("", "--resume=200", "--allow-inexact", ranks=1).expect(0)


@pytest.mark.parametrize("later, count", [("KeyError", 1), ("OSError", 0)])
def test_the_report_names_the_earliest_failure_if_it_differs(probes, later, count):
    script = f"raise ({later} if ddlaunch.World.from_environment().restart_count else OSError)(os.getpid())"
    probes.launch(script, "--max-restarts=1", ranks=1).expect(1)
    assert len(probes.lines_with("round 1 had another", "OSError")) == count
