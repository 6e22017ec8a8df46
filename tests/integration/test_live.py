"""`ddlaunch status`, `stop`, `drain` and `resize` on running jobs, and what a job writes down of its course."""
import json
import re
import signal

import pytest
from harness import procfs
from harness.elastic import SLEEP, Job
from harness.etcd import Etcd
from harness.fixtures import PYTHON, need, program, python_package
from harness.waiting import TIME_SCALE, wait_until

TOKEN = "a token, with 100% of \"odd\" bytes"


@pytest.fixture
def hosts(cluster):
    """Each with a /dev/shm of its own, so that it sees only its own agents."""

    def make(count):
        made = cluster(count)
        for host in made:
            host.mount_own_shm()
        return made

    return make


@pytest.fixture
def probe():
    return [program("LIVE_PROBE_BIN", "build/tests/integration/live_probe")]


@pytest.fixture
def start(ddlaunch, tmp_path):
    def job(on, nodes, *flags, lease=10, **options):
        return Job(on, ddlaunch, tmp_path, nodes, *flags, lease=lease, **options)

    return job


@pytest.fixture
def ask(ddlaunch):
    return lambda host, *words, code=0, env=None: host.run([ddlaunch, *words], env=env).expect(code)


@pytest.fixture
def status(ask):
    """The status, once `ranks` ranks run, if that is given."""

    def get(host, *words, ranks=None):
        def fitting():
            job = json.loads(ask(host, "status", "--json", *words).out)
            runs = job["state"] == "running" and job["world_size"] == ranks == len(ranks_of(job))
            return job if ranks is None or runs else None

        return wait_until(fitting, f"{ranks} ranks run", 30)

    return get


def ranks_of(job):
    return [rank for node in job["nodes"] for rank in node["ranks"]]


def states(job):
    return {node["name"]: node["state"] for node in job["nodes"]}


def of_kind(event, entries):
    return [entry for entry in entries if entry["event"] == event]


def lines_of(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


def test_standalone_jobs_are_found_told_apart_watched_and_stopped(hosts, ddlaunch, ask, status, mark):
    h0 = hosts(1)[0]
    assert "no job of this user" in ask(h0, "status", code=1).err
    assert "no job answers at h0:29400" in ask(h0, "stop", "h0", code=1).err
    script = "import time\ndef load_shard():\n print('up'); time.sleep(600)\nload_shard()"
    line = [ddlaunch, "--standalone", "--nproc-per-node=2", "--no-python", PYTHON, "-c", script]
    first = h0.run(line)
    wait_until(lambda: first.out.count("up") == 2, "both run", 30)
    job = status(h0, "--stacks")
    assert {rank["rank"]: rank["pid"] for rank in ranks_of(job)} == procfs.workers(mark)
    assert all("load_shard" in rank["stack"] and not rank["stdout_seen"] for rank in ranks_of(job))
    table = ask(h0, "status").out
    assert all(str(rank["pid"]) in table for rank in ranks_of(job)) and "LAST OUTPUT" not in table

    second = h0.run(line)
    second.wait_for_text("up", 30, "out")
    assert len(ask(h0, "status", "--json").out.splitlines()) == 2
    assert job["job_id"] in ask(h0, "stop", code=1).err
    watch = h0.run([ddlaunch, "status", "--watch", "--json", job["job_id"]])
    wait_until(lambda: watch.out.count("\n") >= 2, "it is shown again", 30)
    assert job["job_id"] in ask(h0, "stop", job["job_id"]).out
    assert first.expect(66).err.endswith("exit code 66: stopped on request\n")
    assert first.err.count(f"stopping job {job['job_id']}, as requested by root on h0\n") == 1
    watch.expect(0)
    assert second.running
    assert f"job {job['job_id']} was stopped" in ask(h0, "status", job["job_id"], code=1).err


@pytest.mark.parametrize("where", ["here", "elsewhere"])
def test_watching_outlasts_a_frozen_agent(hosts, ddlaunch, start, ask, where):
    on = hosts(2)
    running = start(on, "1:2", "--rdzv-conf=last_call_timeout=1", agents=1, lease=60)
    running.wait_for_round(1)
    watch = on[where == "elsewhere"].run([ddlaunch, "status", "--watch", "--json", "h0:29400"])
    watch.wait_for_text("\n", 30, "out")
    running.agents[0].signal(signal.SIGSTOP)
    watch.wait_for_text("still watching", 30)
    shown = watch.out.count("\n")
    running.agents[0].signal(signal.SIGCONT)
    wait_until(lambda: watch.out.count("\n") > shown, "it is shown again", 30)
    ask(on[0], "stop")
    assert "the job has ended" in watch.expect(0, 30).err


def test_a_program_called_status_is_launched(hosts, ask, tmp_path):
    (tmp_path / "status").write_text('#!/bin/sh\necho "rank $RANK $1"\n')
    (tmp_path / "status").chmod(0o755)
    assert ask(hosts(1)[0], "status", "--json").out == "rank 0 --json\n"


def test_output_redirected_to_a_file_called_status_is_no_program(run, ddlaunch, tmp_path):
    run(["sh", "-c", '"$0" status --help >status', ddlaunch]).expect(0)
    assert "--sample" in (tmp_path / "status").read_text()


def test_a_subcommand_behind_a_flag_gets_the_remedy(run, ddlaunch):
    assert "ddlaunch status ..." in run([ddlaunch, "--standalone", "status"]).expect(2).err


@pytest.mark.parametrize("flag", ["-r3", "-t3"])
def test_the_silent_rank_stands_out(hosts, start, status, flag):
    talk = ["--no-python", "sh", "-c", "while sleep 0.1; do [ $RANK = 1 ] || echo; done"]
    running = start(hosts(1), "1", flag, "--log-dir=logs", program=talk)
    running.wait_for_round(1)

    def differ():
        talker, silent = ranks_of(status(running.hosts[0]))
        return talker["stdout_seen"] and talker["silent_for_s"] + 0.5 < silent["silent_for_s"] < 60

    wait_until(differ, "rank 1 is silent for longer", 30)


def test_every_node_tells_of_all_and_of_those_that_do_not_answer(hosts, start, status, mark):
    on = hosts(4)
    running = start(on, "3", "-r1", "--log-dir=logs", "--rdzv-id=j", agents=2, lease=60)
    running.agents[0].wait_for_text("joined", 30)
    job = status(on[0])
    assert job["state"] == "gathering" and "2 of 3" in job["waiting"]
    running.start(2)
    running.wait_for_round(3)
    for job in (status(on[0], ranks=6), status(on[2], ranks=6), status(on[3], "h0:29400", ranks=6)):
        assert {rank["rank"]: rank["pid"] for rank in ranks_of(job)} == procfs.workers(mark)
    running.agents[0].wait_for_text(
        f"ranks 0-1 on h0, ranks 2-3 on h1, ranks 4-5 on h2; master at {job['store']}; logs in logs/j/gen")
    running.agents[1].wait_for_text("ranks 2-3 on h1 (the job has 6 ranks on 3 nodes)")

    running.agents[1].signal(signal.SIGSTOP)
    assert [node["answered"] for node in status(on[0])["nodes"]] == [True, False, True]
    running.agents[0].signal(signal.SIGSTOP)
    alone = status(on[2])
    assert alone["state"] == "no_coordinator" and [rank["rank"] for rank in ranks_of(alone)] == [4, 5]
    for agent in running.agents.values():
        agent.signal(signal.SIGCONT)
    assert len(status(on[1], ranks=6)["rounds"]) == 1, "late answers disturb nobody"


@pytest.mark.parametrize("election", ["votes", "etcd"])
def test_size_and_history_outlive_the_coordinator(hosts, start, ask, status, election, tmp_path, environment, request):
    on = hosts(8 if election == "etcd" else 5)
    rendezvous = None
    if election == "etcd":
        need("etcd")
        etcd = Etcd(tmp_path, environment, hosts=on.hosts[-3:])
        request.addfinalizer(etcd.close)
        rendezvous = ["--rdzv_backend=etcd", f"--rdzv_endpoint={etcd.servers()}", "--rdzv-id=job"]
    running = start(on, "1:5", agents=5, workers=1, rendezvous=rendezvous, lease=5)
    number, _ = running.wait_for_round(5)
    assert "outside the job's --nnodes 1:5" in ask(on[1], "resize", "6", code=1).err
    ask(on[1], "resize", "3")
    number, _ = running.wait_for_round(3, number)
    job = status(on[4], ranks=3)
    assert list(states(job).values()) == 3 * ["running"] + 2 * ["spare"] and job["restart_count"] == 0

    victim = next(node["name"] for node in job["nodes"] if node["coordinator"])
    running.agents.pop(int(victim[1])).signal(signal.SIGKILL)
    running.wait_for_round(3, number)
    here = on[max(running.agents)]
    job = status(here, ranks=3)
    assert states(job)[victim] == "lost" and job["resized_to"] == 3
    assert [(one["cause"], one["host"]) for one in of_kind("restart", job["history"])] == [("node_lost", victim)]
    assert of_kind("steered", job["history"])
    ask(here, "resize", "4")
    status(here, ranks=4)
    ask(here, "stop")
    for agent in running.agents.values():
        agent.expect(66)


@pytest.mark.parametrize("slow", ["h1", "h2"])
def test_all_hear_why_the_coordinator_changed_however_late_they_come(hosts, start, status, slow):
    """A node greets the next coordinator when its workers have ended, and one with much memory is slow to end.
    One of the two nodes is that coordinator itself."""
    script = (f"import os, time; memory = (os.uname().nodename == '{slow}') * 300_000_000 * b'1';"
              "print('up', flush=True); time.sleep(600)")
    on = hosts(3)
    running = start(on, "2:3", workers=1, program=["--no-python", PYTHON, "-c", script])
    number, _ = running.wait_for_round(3)
    for agent in running.agents.values():
        agent.wait_for_text("up", 30, "out")
    running.agents.pop(0).signal(signal.SIGKILL)
    running.wait_for_round(2, number)
    assert states(status(on[1], ranks=2)) == {"h0": "lost", "h1": "running", "h2": "running"}
    restarts = wait_until(lambda: len(told := running.events("restart")) >= 2 and told, "both write the restart", 30)
    assert sorted((one["node"], one.get("cause"), one.get("host")) for one in restarts) == [
        ("h1", "node_lost", "h0"), ("h2", "node_lost", "h0")]


def test_drain_and_stop_wait_for_a_checkpoint_and_cost_no_restart(hosts, start, ask, status, probe):
    on = hosts(4)
    running = start(on, "2:4", workers=1, program=probe)
    for agent in running.agents.values():
        agent.wait_for_text("of 4", 30, "out")
    for rank in ranks_of(status(on[1], "--stacks", ranks=4)):
        assert rank["section"] == "epoch/load" and rank["step"] > 0 and "main (live_probe" in rank["stack"]
    assert "node h9" in ask(on[1], "drain", "h9", code=1).err
    assert len(ask(on[1], "drain", "a\nb", code=1).err.splitlines()) == 1
    for leaves, word, left in ((3, "h3", 3), (0, "0", 2)):
        ask(on[leaves], "drain", word)
        assert "checkpoint" in running.agents.pop(leaves).expect(66).out
        assert status(on[1], ranks=left)["restart_count"] == 0
        for agent in running.agents.values():
            agent.wait_for_text(f"of {left}", 30, "out")
            assert agent.err.count(f"node h{leaves} leaves the job, as requested by") == 1, agent.describe()
            assert "SIGTERM" not in agent.err and "warning" not in agent.err, agent.describe()
    assert "minimum of 2" in ask(on[1], "drain", "10.77.0.3", code=1).err
    ask(on[2], "stop")
    for agent in running.agents.values():
        assert agent.expect(66).out.endswith("checkpoint\n")


@pytest.mark.parametrize("flags", [[], ["--gather-events"]])
def test_a_drained_coordinator_has_left_and_nobody_has_joined(hosts, start, ask, status, tmp_path, flags):
    on = hosts(3)
    running = start(on, "2:3", *flags, workers=1, agents=0)
    for index in range(3):
        running.start(index, "--rdzv-conf=last_call_timeout=60")
    running.wait_for_round(3)
    ask(on[1], "drain", "h0")
    running.agents.pop(0).expect(66)
    job = status(on[1], ranks=2)
    assert states(job) == {"h0": "left", "h1": "running", "h2": "running"}
    assert not of_kind("node_joined", job["history"])
    ask(on[1], "stop")
    for agent in running.agents.values():
        agent.expect(66)
    if flags:
        assert [one["host"] for one in running.events("node_left")].count("h0") == 1
    ask(on[1], "timeline", *running.files)
    names = [one["name"] for one in json.loads((tmp_path / "timeline.json").read_text())["traceEvents"]]
    assert names.count("job over") == 1 and "node left" in names
    assert not [name for name in names if name.endswith(("failed", "gave up"))]


def test_a_shared_result_file_keeps_the_coordinators_history(hosts, start, ask, tmp_path):
    """The follower's worker outlasts the coordinator, so that the follower writes last."""
    script = "trap '' TERM; echo up; until [ -e end.$(hostname) ]; do sleep 0.1; done"
    on = hosts(2)
    running = start(on, "2", "--result-file=result", workers=1, program=["--no-python", "sh", "-c", script])
    for agent in running.agents.values():
        agent.wait_for_text("up", 30, "out")
    ask(on[0], "stop")
    for agent in running.agents.values():
        agent.wait_for_text("stopping job", 30)
    (tmp_path / "end.h0").touch()
    wait_until(lambda: (tmp_path / "result").read_text(), "the coordinator has written", 30)
    (tmp_path / "end.h1").touch()
    for agent in running.agents.values():
        agent.expect(66)
    result = json.loads((tmp_path / "result").read_text())
    assert len(of_kind("node_joined", result["history"])) == 2 and result["coordinator"]


def test_nobody_copies_the_state_of_a_former_spare(hosts, start, ask, status, probe, tmp_path):
    on = hosts(4)
    running = start(on, "3:4", "-t1", "--log-dir=logs", "--keep-logs=1", f"--restart-grace={5 * TIME_SCALE:g}",
                    workers=1, program=probe)
    for agent in running.agents.values():
        agent.wait_for_text("of 4", 30, "out")
    ask(on[0], "resize", "3")
    spare = int(status(on[0], ranks=3)["nodes"][-1]["name"][1])
    running.agents[0].signal(signal.SIGTERM)
    running.agents[spare].wait_for_text("of 3", 30, "out")
    rank, source = re.findall(r"rank (\d) of 3 copies from (\d)", running.agents[spare].out)[-1]
    assert rank != source
    assert len(list(tmp_path.glob("logs/*/*/*/0/stdout.log"))) == 4, "logs that are still written are not pruned"


def test_commands_from_elsewhere_need_the_token(hosts, start, ask, status, tmp_path):
    (tmp_path / "token").write_text(TOKEN)
    on = hosts(3)
    running = start(on, "2", "--token-file=token", "--rdzv-id=j", agents=2)
    running.wait_for_round(2)
    for env in ({}, {"DDLAUNCH_TOKEN": TOKEN.upper()}):
        for verb in ("status", "stop"):
            assert "token" in ask(on[2], verb, "h0", "--rdzv-id=j", code=1, env=env).err
    ask(on[2], "stop", "h0", "--rdzv-id=other", "--token-file=token", code=1)
    status(on[1], ranks=4)
    ask(on[1], "resize", "2")
    ask(on[2], "stop", "h0", "--rdzv-id=j", "--token-file=token")
    for agent in running.agents.values():
        agent.expect(66)


def test_events_and_result_tell_each_restart_and_old_logs_go(hosts, ask, tmp_path):
    script = "case $TORCHELASTIC_RESTART_COUNT$RANK in 01) exit 17;; 11) kill -USR1 0;; 3?) ;; *) exec sleep 600;; esac"
    ask(hosts(1)[0], "--standalone", "--nproc-per-node=2", "--max-restarts=3", f"--hang-timeout={2 * TIME_SCALE:g}",
        "--events=events", "--result-file=result", "-r3", "--log-dir=logs", "--keep-logs=2",
        "--no-python", "sh", "-c", script)
    for entries in (lines_of(tmp_path / "events"), json.loads((tmp_path / "result").read_text())["history"]):
        told = [(one["generation"], one["cause"], one.get("rank"), one.get("status"))
                for one in of_kind("restart", entries)]
        assert told == [(1, "exited", 1, 17), (2, "signalled", 1, signal.SIGUSR1), (3, "hung", None, None)]
        assert len(of_kind("hang", entries)) == 1 and len(of_kind("round_stopping", entries)) == 3
    assert sorted(path.name for path in tmp_path.glob("logs/*/*")) == ["generation_3", "generation_4"]


def test_one_file_gathers_the_events_of_all_nodes(hosts, start, ask):
    on = hosts(3)
    assert "needs --events" in ask(on[0], "--gather-events", *SLEEP, code=2).err
    running = start(on, "2:3", "--gather-events", agents=1)
    wait_until(lambda: running.events("waiting"), "nodes are awaited", 30)
    running.start(1)
    running.start(2)
    number, _ = running.wait_for_round(3)
    running.agents.pop(2).signal(signal.SIGKILL)
    running.wait_for_round(2, number)
    ask(on[1], "stop")
    for agent in running.agents.values():
        agent.expect(66)
    entries, *others = [lines_of(path) for path in running.files]
    assert others == [[], []]
    assert sorted(one["host"] for one in of_kind("node_joined", entries)) == ["h0", "h1", "h2"]
    assert [one["host"] for one in of_kind("node_lost", entries) + of_kind("restart", entries)] == ["h2", "h2"]
    assert sorted(one["node"] for one in of_kind("job_over", entries)) == ["h0", "h1"]


# Has a snapshot of step 10 or later, fails at step 17, and then waits before it uses the library again.
SNAPSHOTS = """import ddlaunch, os, time
def await_file(name):
    while not os.path.exists(name):
        time.sleep(0.05)
is_first = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
await_file("begin" if is_first else "resume")
snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
for step in range(newest.step if newest else 0, 20):
    if snapshots.due(step) or step == 10:
        snapshots.take(step, b"state")
        snapshots.wait()
    if is_first and step == 17:
        open("at17." + os.environ["RANK"], "w").close()
        await_file("fail")
        os._exit(1)
    ddlaunch.barrier()
"""


def test_the_newest_snapshot_is_shown_also_while_no_worker_has_it(hosts, start, status, tmp_path):
    on = hosts(2)
    worker = ["--no-python", "env", f"PYTHONPATH={python_package()}", PYTHON, "-c", SNAPSHOTS]
    running = start(on, "2", workers=1, program=worker)
    wait_until(lambda: len(running.events("worker_exec")) == 2, running.said, 30)
    assert status(on[1], "h0", ranks=2)["snapshot"] is None
    (tmp_path / "begin").touch()
    wait_until(lambda: len(list(tmp_path.glob("at17.*"))) == 2, running.said, 30)
    first = status(on[1], "h0")
    assert first["snapshot"]["step"] >= 10 and all(rank["snapshot_stall_s"] is not None for rank in ranks_of(first))
    (tmp_path / "fail").touch()
    wait_until(lambda: len(running.events("worker_exec")) == 4, running.said, 30)
    second = status(on[1], "h0", ranks=2)["snapshot"]
    assert second["step"] == first["snapshot"]["step"] and first["snapshot"]["age_s"] < second["age_s"] < 600
    (tmp_path / "resume").touch()
    running.agents[0].expect(0)
    assert running.events("job_over")[0]["account"]["repeated_steps"] == 17 - second["step"]
