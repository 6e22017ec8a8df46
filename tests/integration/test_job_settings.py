"""A job keeps its first coordinator's settings and its start time, whoever joins it or takes over."""
import json
import signal

import pytest
from harness.elastic import Job
from harness.launching import PORT
from harness.repeats import in_release
from harness.waiting import wait_until

FAILS_ON_REQUEST = ["--no-python", "sh", "-c", "until [ -e fail ]; do sleep 0.05; done; exit 3"]
RULE = "--no-restart-exit-codes"


@pytest.mark.alone  # a delayed message shifts the start time
@pytest.mark.parametrize("successor", ["elected", in_release("handed over"), in_release("restarted host")])
def test_the_first_rules_and_the_start_time_outlive_the_coordinator(cluster, ddlaunch, tmp_path, successor):
    hosts = cluster(3)
    for host in hosts:  # so that each finds only its own agent
        host.mount_own_shm()
    returns = successor == "restarted host"
    job = Job(hosts, ddlaunch, tmp_path, "3" if returns else "2:3", "--free-node-loss", program=FAILS_ON_REQUEST,
              agents=0)

    def began():
        return json.loads(hosts[1].run([ddlaunch, "status", "--json"]).expect(0).out)["began_ms"]

    job.start(0, f"{RULE}=3")
    wait_until(lambda: "waiting" in job.agents[0].err, job.said, 30)  # it is seconds older than the others
    job.start(1)
    job.start(2)
    first, _ = job.wait_for_round(3)
    before = began()
    assert job.agents[0].err.count(RULE) == 2
    job.agents[0].signal(signal.SIGTERM if successor == "handed over" else signal.SIGKILL)
    job.agents.pop(0).expect(66 if successor == "handed over" else 137)
    if returns:
        job.start(0)
    job.wait_for_round(len(job.agents), first)
    assert abs(began() - before) < 500
    (tmp_path / "fail").touch()
    for index, one in job.agents.items():
        assert f"{RULE} lists 3" in one.expect(67).err
        assert one.err.count(f"h{index} was started") == 1


def test_a_second_agent_on_the_coordinators_machine_is_told_what_differs(cluster, ddlaunch):
    host = cluster(1)[0]
    line = [ddlaunch, "--nnodes=2", f"--rdzv-endpoint=h0:{PORT}", "--rdzv-id=job", "--no-python"]
    first = host.run([*line, "--max-restarts=5", "true"])
    wait_until(lambda: "waiting" in first.err, first.describe, 30)
    assert "--max-restarts 5" in host.run([*line, "true"]).expect(2).err


def test_a_lost_coordinator_is_awaited_for_the_jobs_time(cluster, ddlaunch):
    hosts = cluster(2)
    line = [ddlaunch, "--nnodes=2", f"--rdzv-endpoint=h0:{PORT}", "--max-restarts=1", "--no-python"]
    agents = [host.run([*line, f"--rdzv-conf=rejoin_timeout={seconds}", "sh", "-c", "echo up; exec sleep 600"])
              for host, seconds in zip(hosts, (1, 600), strict=True)]
    agents[1].wait_for_text("up", stream="out")
    agents[0].signal(signal.SIGKILL)
    agents[1].expect(65)
