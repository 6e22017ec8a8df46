"""What batch systems and cloud services say and do, by their variables and signals. plan_test has the whole table."""
import json
import re
import signal
import subprocess

import pytest
from harness import namespaces
from harness.fixtures import PYTHON
from harness.waiting import wait_until

SHOW = ["--no-python", "/bin/sh", "-c", 'echo "rank $RANK of $WORLD_SIZE"']
POD = {"KUBERNETES_SERVICE_HOST": "10.77.0.200"}
CLUSTER = {"workerpool0": ["h0:2222"], "workerpool1": ["h1:2222"]}
PLATFORMS = {
    "volcano": lambda node: {**POD, "WORLD_SIZE": "2", "RANK": str(node), "MASTER_ADDR": "h0", "MASTER_PORT": "23456"},
    "sagemaker": lambda node: {"SM_HOSTS": '["h1","h0"]', "SM_CURRENT_HOST": f"h{node}"},
    "aws_batch": lambda node: {"AWS_BATCH_JOB_NUM_NODES": "2", "AWS_BATCH_JOB_MAIN_NODE_INDEX": "0",
                               "AWS_BATCH_JOB_NODE_INDEX": str(node),
                               "AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS": "10.77.0.1" * node},
    "vertex": lambda node: {"CLUSTER_SPEC": json.dumps({"cluster": CLUSTER,
                                                        "task": {"type": f"workerpool{node}", "index": 0}})},
    "pbs": lambda node: {"PBS_JOBID": "7.server", "PBS_NODEFILE": "nodes", "PMI_SIZE": "2", "PMI_RANK": str(node)},
    "flux": lambda node: {"FLUX_JOB_ID": "f2Rz", "FLUX_JOB_NNODES": "2", "FLUX_JOB_SIZE": "2",
                          "FLUX_TASK_RANK": str(node), "PATH": ".:/usr/bin:/usr/sbin"},
}
SAVES = """
import pathlib, signal, sys, time
for name in sys.argv[1:]:
    signal.signal(signal.Signals[name], lambda number, _: print("heard", signal.Signals(number).name, flush=True))
print("up", flush=True)
while not pathlib.Path("disk is done").exists():
    time.sleep(0.02)
print("saved", flush=True)
"""


@pytest.mark.parametrize("name", ["volcano", "sagemaker"])
def test_a_torchrun_line_for_one_node_runs_on_each_by_itself(run, ddlaunch, tmp_path, name):
    (tmp_path / "torchrun").symlink_to(ddlaunch)
    for node, launcher in enumerate([[tmp_path / "torchrun"], [ddlaunch, "torchrun"]]):
        assert run([*launcher, *SHOW], env=PLATFORMS[name](node)).expect(0).out == "rank 0 of 1\n"


def test_nodes_that_wait_alone_or_differ_name_the_variables_and_the_flag(cluster, ddlaunch):
    def start(host, name):
        return host.run([ddlaunch, "--nproc-per-node=1", *SHOW, f"shard{host.index}"], env=PLATFORMS[name](host.index))

    hosts = cluster(2)
    first, stranger = start(hosts[0], "volcano"), start(hosts[1], "sagemaker")  # at another port
    for agent, variable in [(first, "WORLD_SIZE"), (stranger, "SM_HOSTS")]:
        agent.wait_for_text("--standalone", 15, "err")
        assert variable in agent.err
    stranger.signal(signal.SIGTERM)
    stranger.expect(143)
    for agent in [start(hosts[1], "volcano"), first]:
        assert re.search("arguments.*WORLD_SIZE.*--standalone", agent.expect(0).err), agent.describe()


def test_a_node_that_is_refused_for_its_arguments_names_the_flag(cluster, ddlaunch):
    env = {"PET_NNODES": "2", "PET_RDZV_BACKEND": "c10d", "PET_RDZV_ENDPOINT": "h0:29400"}
    first, second = cluster(2)
    first.run([ddlaunch, *SHOW, "shard0"], env=env)
    assert re.search("PET_NNODES.*--standalone", second.run([ddlaunch, *SHOW, "shard1"], env=env).expect(2).err)


@pytest.mark.parametrize("name", PLATFORMS)
def test_the_bare_command_forms_one_job(cluster, ddlaunch, tmp_path, name):
    (tmp_path / "nodes").write_text("h0\nh0\nh1\nh1\n")
    (tmp_path / "flux").write_text("#!/bin/sh\necho 'h[0-1]'\n")
    (tmp_path / "flux").chmod(0o755)
    agents = [host.run([ddlaunch, *SHOW], env={"CUDA_VISIBLE_DEVICES": "", **PLATFORMS[name](host.index)})
              for host in cluster(2)]
    assert [agent.expect(0).out for agent in agents] == ["rank 0 of 2\n", "rank 1 of 2\n"]


def start_saver(run, ddlaunch, tmp_path, env, *caught):
    (tmp_path / "saves.py").write_text(SAVES)
    agent = run(["env", "--default-signal=INT", ddlaunch, "--max-restarts=3", "--preload=off", "--python", PYTHON,
                 "saves.py", *caught], env=env)
    agent.wait_for_text("up\n", 30, "out")
    return agent


@pytest.mark.parametrize("caught", [["SIGINT"], ["SIGINT", "SIGTERM"]])
def test_the_sigterm_after_lsfs_sigint_kills_nobody(run, ddlaunch, tmp_path, caught):
    agent = start_saver(run, ddlaunch, tmp_path, {"LSB_JOBID": "7"}, *caught)
    agent.signal(signal.SIGINT)
    agent.wait_for_text("heard SIGINT\n", 10, "out")
    with pytest.raises(subprocess.TimeoutExpired):  # what comes within a second belongs to the first request anyway
        agent.popen.wait(1.2)
    agent.signal(signal.SIGTERM)
    with pytest.raises(subprocess.TimeoutExpired):
        agent.popen.wait(0.5)
    wait_until(lambda: agent.out.count("heard") == len(caught), "it has heard what it catches")
    (tmp_path / "disk is done").touch()
    agent.expect(66)
    assert "saved" in agent.out, agent.describe()


@pytest.mark.parametrize("caught", ["SIGUSR2", "SIGTERM"])
def test_grid_engines_warning_stops_the_job_by_the_signal_that_workers_catch(run, ddlaunch, tmp_path, caught):
    agent = start_saver(run, ddlaunch, tmp_path, {"SGE_JOB_SPOOL_DIR": "/spool"}, caught)
    agent.signal(signal.SIGUSR2)
    agent.wait_for_text(f"heard {caught}\n", 10, "out")
    (tmp_path / "disk is done").touch()
    agent.expect(66)
    assert agent.out.split("\n") == ["up", f"heard {caught}", "saved", ""], agent.describe()
    assert "stopping 1 worker" in agent.err


@pytest.mark.parametrize("nodes", ["2", "1:2"])
@pytest.mark.parametrize(("env", "sent", "heard"), [({"SGE_JOB_SPOOL_DIR": "/spool"}, "SIGUSR2", "SIGUSR2"),
                                                    ({"LSB_JOBID": "7"}, "SIGINT", "SIGINT"),
                                                    ({"PET_SIGNALS_TO_HANDLE": "SIGUSR1"}, "SIGUSR1", "SIGUSR1"),
                                                    ({}, "SIGINT", "SIGTERM")])
def test_a_schedulers_signal_reaches_one_node_first(cluster, ddlaunch, tmp_path, nodes, env, sent, heard):
    (tmp_path / "saves.py").write_text(SAVES)
    late, first = [host.run(["env", "--default-signal=INT", ddlaunch, f"--nnodes={nodes}", "--rdzv-endpoint=h0",
                             "--rdzv-conf=last_call_timeout=600", "--preload=off", "--python", PYTHON, "saves.py",
                             sent, heard], env=env) for host in cluster(2)]
    for agent in late, first:
        agent.wait_for_text("up\n", 30, "out")
    first.signal(signal.Signals[sent])
    late.wait_for_text(f"heard {heard}\n", 10, "out")
    (tmp_path / "disk is done").touch()
    first.expect(66)
    late.expect(66 if nodes == "2" else 0)  # an elastic job goes on without the first
    for agent in late, first:
        assert "saved" in agent.out, agent.describe()


@pytest.mark.parametrize("name", ["DDL_METRICS_PORT", "DDL_STORE_PORT", "PET_MASTER_PORT"])
def test_a_service_link_is_no_setting(run, ddlaunch, name):
    assert run([ddlaunch, *SHOW], env={name: "tcp://10.79.0.209:9090"}).expect(0).out == "rank 0 of 1\n"


@pytest.fixture
def in_container(run, ddlaunch, tmp_path):
    """Runs the launcher with a read-only /tmp, and with tmp_path/message as /dev/termination-log."""
    if reason := namespaces.why_not():
        pytest.skip(reason)
    (tmp_path / "message").touch()
    (tmp_path / "dev").mkdir()
    (tmp_path / "read-only").mkdir()
    prepare = """mount -t tmpfs tmpfs dev && mkdir dev/shm && touch dev/null dev/termination-log &&
        mount --bind /dev/null dev/null && mount --bind message dev/termination-log && mount --rbind dev /dev &&
        mount -t tmpfs -o ro tmpfs read-only && TMPDIR=$PWD/read-only exec "$@" """
    return lambda *words: run(["unshare", "--mount", "sh", "-c", prepare, "sh", ddlaunch, *words], env=POD)


def test_the_termination_message_names_the_cause_until_a_run_succeeds(in_container, tmp_path):
    message = tmp_path / "message"
    in_container("--no-python", PYTHON, "-c", "raise ValueError('shard 17 has no labels')").expect(1)
    assert "ValueError: shard 17 has no labels" in message.read_text()
    in_container("--nnodes=two", *SHOW).expect(2)
    assert message.read_text().startswith("ddlaunch: --nnodes")
    in_container(*SHOW).expect(0)
    assert message.read_text() == ""


def test_the_termination_message_is_utf8(in_container, tmp_path):
    fails = r"import os; os.write(2, b'ValueError: caf\xe9 \xc3\xa9\n'); os._exit(1)"
    in_container("--no-python", PYTHON, "-c", fails).expect(1)
    assert "caf\\xe9 \u00e9" in (tmp_path / "message").read_text(encoding="utf-8")


def test_a_termination_message_of_the_program_stays(in_container, tmp_path):
    in_container("--no-python", "/bin/sh", "-c", "echo mine > /dev/termination-log; kill -SEGV $$").expect(67)
    assert (tmp_path / "message").read_text() == "mine\n"


def test_logs_need_no_writable_temporary_folder(in_container):
    assert in_container("--tee=3", *SHOW).expect(0).out == "[default0]:rank 0 of 1\n"
    assert "logs: /dev/shm/" in in_container("--redirects=3", *SHOW).expect(0).err
