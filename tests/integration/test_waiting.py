"""What is said of a job that does not get on, and how often."""
import re
import time
from pathlib import Path

import pytest
from harness import messages
from harness.launching import PORT
from harness.procfs import read
from harness.waiting import TIME_SCALE, wait_until

SLEEP = ["--no-python", "/bin/sh", "-c", "exec sleep 600"]


def by_hand(*words, nodes=2):
    return [f"--nnodes={nodes}", f"--rdzv-endpoint=h0:{PORT}", *words]


def by_srun(index, count):
    """The variables that srun sets for a step of `count` nodes."""
    return {"SLURM_JOB_ID": "12", "SLURM_STEP_ID": "0", "SLURM_STEP_NUM_NODES": str(count),
            "SLURM_STEP_NUM_TASKS": str(count), "SLURM_STEP_TASKS_PER_NODE": f"1(x{count})",
            "SLURM_STEP_NODELIST": f"h[0-{count - 1}]", "SLURM_PROCID": str(index), "SLURM_LOCALID": "0",
            "SLURM_NODEID": str(index), "SLURMD_NODENAME": f"h{index}"}


def script(host, name, text):
    """A file of the host's own: each host has a folder, as one without a shared file system would."""
    path = Path(host.cluster.folder, host.name, name)
    path.parent.mkdir(exist_ok=True)
    path.write_text(text, encoding="ascii")
    path.chmod(0o755)
    return path


def listens(host):
    rows = [row.split() for name in ("tcp", "tcp6") for row in read(f"/proc/{host.holder.pid}/net/{name}").splitlines()]
    return any(row[3] == b"0A" for row in rows)


def test_another_job_on_the_port(cluster, ddlaunch):
    hosts = cluster(2)
    first = hosts[0].run([ddlaunch, *by_hand(script(hosts[0], "pretrain.sh", "#!/bin/sh\nsleep 600\n"))])
    first.wait_for_text("missing 1")
    second = hosts[1].run([ddlaunch, *by_hand(script(hosts[1], "finetune.sh", "#!/bin/sh\nsleep 600\n"))])
    second.expect(2)
    assert messages.ANOTHER_JOB in second.err and ": h1 runs finetune.sh, but h0 runs pretrain.sh" in second.err
    assert f"try --rdzv-endpoint h0:{PORT + 1} " in second.err
    assert first.running


def test_launcher_that_ends_at_once_says_why(cluster, ddlaunch):
    """Where people start the nodes, the others wait for the next try; nobody has to look for the first one's words."""
    hosts = cluster(2)
    first = hosts[0].run([ddlaunch, *by_hand("--no-python", "true")])
    first.wait_for_text("missing 1")
    for wrong in (["/proc/absent/train.py"], ["--no-python", "/proc/absent/train"],
                  ["--nproc-per-node=many", "--no-python", "true"]):
        begin = time.monotonic()
        hosts[1].run([ddlaunch, *by_hand(*wrong)]).expect(2)
        assert time.monotonic() - begin < 5 * TIME_SCALE
    for why in ('"/proc/absent/train.py": no such file', '"/proc/absent/train": no such file',
                '--nproc-per-node: "many" is not a number'):
        first.wait_for_text(f"node h1 cannot take part: it exited with code 2: {why}")
    hosts[1].run([ddlaunch, *by_hand("--no-python", "true")]).expect(0)
    first.expect(0)


@pytest.mark.parametrize("wrong", [["/proc/absent/train.py"], ["--no-such-flag"],
                                   ["--log-dir=/proc/x", "-r3", *SLEEP]],
                         ids=["script", "flag", "log folder"])
def test_nobody_waits_for_a_node_that_srun_starts_only_once(cluster, ddlaunch, wrong):
    hosts = cluster(3)
    agents = []
    for host in hosts:
        agents.append(host.run([ddlaunch, "--nproc-per-node=1", *(wrong if host.index == 1 else SLEEP)],
                               env=by_srun(host.index, 3)))
        if host.index == 0:  # h1 looks for its coordinator for only 2 s
            wait_until(lambda: listens(hosts[0]), "h0 listens")
    for agent in agents:
        agent.expect(2, 15)
    assert "missing: h1 (it exited with code 2: " in agents[0].err


def test_one_report_under_srun(cluster, ddlaunch):
    hosts = cluster(3)
    fails = '[ "$RANK" = 1 ] || exec sleep 600; echo "shard 17 is damaged" >&2; exit 3'
    agents = [host.run([ddlaunch, "--nproc-per-node=1", "--no-python", "/bin/sh", "-c", fails],
                       env=by_srun(host.index, 3)) for host in hosts]
    for agent in agents:
        agent.expect(3)
    assert [agent.err.count("first failure") for agent in agents] == [1, 0, 0]
    for agent in agents:
        assert agent.err.endswith("ddlaunch: exit code 3: rank 1 on h1 failed\n")


def test_scripts_that_differ(cluster, ddlaunch):
    hosts = cluster(3)
    paths = [script(host, "train.sh", f"#!/bin/sh\nbatch={32 if host.index == 1 else 128}\n") for host in hosts]
    agents = [host.run([ddlaunch, *by_hand("--rdzv-id=copies", path, nodes=3)]) for host, path in zip(hosts, paths)]
    for agent in agents:
        agent.expect(0)
        assert len(re.findall(f"train.sh {messages.COPIES_DIFFER}.*: h1 has 19 bytes, ", agent.err)) == 1


def test_equal_scripts_at_different_paths(cluster, ddlaunch):
    hosts = cluster(2)
    agents = [host.run([ddlaunch, *by_hand("--rdzv-id=copies", script(host, "train.sh", "#!/bin/sh\ntrue\n"))])
              for host in hosts]
    for agent in agents:
        agent.expect(0)
        assert "not the same" not in agent.err


def test_failure_names_the_log_file(cluster, ddlaunch, tmp_path):
    hosts = cluster(2)
    fails = '[ "$RANK" = 1 ] || exec sleep 600; echo "shard 17 is damaged" >&2; exit 3'
    flags = ["--nproc-per-node=1", "-r3", f"--log-dir={tmp_path}/logs", "--rdzv-id=logs", "--max-restarts=1"]
    agents = [host.run([ddlaunch, *by_hand(*flags, "--no-python", "/bin/sh", "-c", fails)]) for host in hosts]
    for agent in agents:
        agent.expect(3)
    for generation in (1, 2):  # the one that was restarted, too
        assert f"h1:{tmp_path}/logs/logs/generation_{generation}/1-h1/0/stderr.log" in agents[0].err


def test_workers_that_do_not_reach_their_store(cluster, ddlaunch, tmp_path):
    """Rank 0 uses the store, rank 1 does not come: a blocked port looks like this."""
    hosts = cluster(2)
    visit = ("import os, socket, time\n"
             "if os.environ['RANK'] == '0':\n"
             "    store = socket.create_connection((os.environ['MASTER_ADDR'], int(os.environ['MASTER_PORT'])))\n"
             "while not os.path.exists('go'): time.sleep(0.2)")
    agents = [host.run([ddlaunch, "--nproc-per-node=1", *by_hand("--no-python", "python3", "-c", visit)])
              for host in hosts]
    for agent in agents:
        agent.wait_for_text("after 30 s no worker of h1 has connected to the workers' store h0:", 40)
    (tmp_path / "go").touch()
    for agent in agents:
        agent.expect(0, 60)
