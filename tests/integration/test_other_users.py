"""What other users of a node can see of a job."""
import json
import os
import tempfile

import pytest
from harness.accounts import UIDS, SharedHosts
from harness.waiting import wait_until

OWNER, OTHER = "ann", "bob"


class Node:
    def __init__(self, hosts):
        self.hosts, self.folder, self.ddlaunch = hosts, hosts.folder, hosts.ddlaunch
        self.logs = self.folder / f"ddlaunch-logs-{UIDS[OWNER]}"

    def run(self, user, *command):
        return self.hosts.run(0, user, *command)

    def launch(self, script, *flags):
        return self.run(OWNER, self.ddlaunch, "--standalone", *flags, "--no-python", "sh", "-c", script)


@pytest.fixture
def node(cluster, ddlaunch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Node(SharedHosts(cluster(1), ddlaunch, folder))


@pytest.mark.parametrize("is_left_open", [False, True])
def test_default_logs_are_private(node, is_left_open):
    if is_left_open:
        node.run(OWNER, "mkdir", "-m", "755", node.logs).expect(0)
    node.launch("echo private", "--tee=3").expect(0)
    (log,) = node.logs.rglob("stdout.log")
    assert node.run(OWNER, "cat", log).expect(0).out == "private\n"
    node.run(OTHER, "cat", log).expect(1)


def test_default_logs_are_private_again_after_a_removal(node):
    node.launch(f"[ $TORCHELASTIC_RESTART_COUNT = 1 ] || {{ mv {node.logs} gone; exit 3; }}", "--tee=3",
                "--max-restarts=1").expect(0)
    assert node.logs.stat().st_mode & 0o777 == 0o700


def test_no_logs_go_into_a_default_directory_that_another_user_has_made(node):
    node.run(OTHER, "mkdir", "-m", "777", node.logs).expect(0)
    assert str(node.logs) in node.launch("echo private", "--tee=3").expect(2).err
    assert os.listdir(node.logs) == []


def test_only_root_lists_the_jobs_of_others_and_stops_none_by_mistake(node):
    job = node.launch("touch up; exec sleep 600", "--rdzv-id=theirs")
    wait_until((node.folder / "up").exists, job.describe, 30)
    assert node.run("root", node.ddlaunch, "status").expect(0).out.startswith(f"A job of user {UIDS[OWNER]}:\n")
    assert json.loads(node.run("root", node.ddlaunch, "status", "--json").expect(0).out)["job_id"] == "theirs"
    node.run(OTHER, node.ddlaunch, "status").expect(1)
    node.run("root", node.ddlaunch, "stop").expect(1)
    node.run(OWNER, node.ddlaunch, "stop").expect(0)
    job.expect(66)
