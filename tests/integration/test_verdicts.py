"""What a worker says about its end: why it fails, that its machine is sick, that another try is in vain."""
import json

import pytest

from harness import messages
from harness.fixtures import program
from harness.launching import agent, launch_on
from harness.procfs import assert_nothing_left


@pytest.fixture
def probe():
    return program("VERDICT_PROBE_BIN", "build/tests/integration/verdict_probe")


def test_an_error_is_quoted_by_the_report(run, ddlaunch, probe, tmp_path):
    result = tmp_path / "result"
    process = run(agent(ddlaunch, ["--no-python", probe, "error", "1", "shard 7 is empty \"x\""],
                        f"--result-file={result}"))
    process.expect(3, 20)
    assert "shard 7 is empty \"x\"" in process.err, process.describe()
    assert json.loads(result.read_text())["deaths"][0]["message"] == "in train()\nshard 7 is empty \"x\""


def test_another_try_is_in_vain(cluster, ddlaunch, probe, mark):
    """The job ends on every node with 67 and the reason, though restarts are left."""
    command = ["--no-python", probe, "give-up", "3", "no such data set"]
    for process in launch_on(cluster(2), ddlaunch, command, "--max-restarts=5"):
        process.expect(67, 20)
        last = process.err.rstrip().splitlines()[-1]
        assert "rank 3 on h1" in last and "no such data set" in last, process.describe()
        assert "restart 1" not in process.err, process.describe()
    assert_nothing_left(mark)


def test_a_sick_node_is_replaced(job, probe):
    """Its agent leaves with 65 and says why; the machine is not taken in again; another one takes its place."""
    running = job(3, "2", agents=2, program=["--no-python", probe, "exclude", "3", "GPU 2 reports ECC errors"])
    sick = running.agents[1].expect(65, 20)
    assert "rank 3 reported" in sick.err and "GPU 2 reports ECC errors" in sick.err, sick.describe()
    again = running.start(1).expect(2, 20)
    assert messages.NODE_BANNED in again.err and "ECC errors" in again.err, again.describe()
    running.start(2)
    for index in (0, 2):
        running.agents[index].expect(0, 20)
    assert "restart 1 of 50" in running.agents[0].err, running.said()


def test_alone_on_a_sick_machine(run, ddlaunch, probe, mark):
    process = run(agent(ddlaunch, ["--no-python", probe, "exclude", "0", "disk is gone"], "--max-restarts=5"))
    process.expect(65, 20)
    assert "disk is gone" in process.err.rstrip().splitlines()[-1], process.describe()
    assert "exclude_this_node()" in process.err and "power" not in process.err, process.describe()
    assert_nothing_left(mark)
