"""The account of a job: where its time went, which nodes failed, and what is done about a sick one."""
import json
import os
import signal

import pytest
from harness.elastic import LEASE
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import TIME_SCALE, wait_until

PARTS = ("training_s", "detecting_s", "stopping_s", "waiting_s", "starting_s", "repeating_s")

# Starts for 0.5 s, saves at step 10, and fails once at step 17.
RESUMES = """
import ddlaunch, os, time
time.sleep(0.5)
store = ddlaunch.World.from_environment().connect_store()
store.set("up", "1")
first = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"
for step in range(0 if first else 10, 20):
    ddlaunch.checkpoint_requested(step)
    if first and step == 17:
        os.kill(os.getpid(), 9)
    time.sleep(0.02)
"""


def shell(script):
    return ["--no-python", "/bin/sh", "-c", script]


def dies_if(condition):
    """Workers that obey the condition once there is a file "sick", and end well once there is a file "go"."""
    return shell(f"until [ -e go ]; do if [ -e sick ] && {condition}; then kill -9 $$; fi; sleep 0.05; done")


def checked(account):
    assert sum(account[part] for part in PARTS) == pytest.approx(account["total_s"], abs=0.01)
    return account


def failures(account):
    return {node["name"]: (node["failures"], node["excluded"]) for node in account["nodes"]}


def with_spares(job, hosts, nodes, *flags, program):
    running = job(hosts, str(nodes), *flags, agents=nodes, workers=1, program=program)
    running.wait_for_round(nodes)
    for index in range(nodes, hosts):
        running.start(index).wait_for_text("as a spare")
    return running


def hosts_of_round(running, number, nodes):
    def started():
        hosts = {event["node"] for event in running.events("worker_exec") if event["round_number"] == number}
        return len(hosts) == nodes and hosts

    return wait_until(started, running.said, 30)


def finish(running, indexes):
    """The account, which is the same on all these nodes."""
    (running.folder / "go").touch()
    for index in indexes:
        assert "the job ran for" in running.agents[index].expect(0).err
    accounts = [event["account"] for event in running.events("job_over") if event["exit_code"] == 0]
    assert accounts == [accounts[0]] * len(indexes)
    return checked(accounts[0])


@pytest.mark.release_only
def test_start_and_repeated_steps_are_in_result_and_timeline(run, ddlaunch, tmp_path):
    process = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", RESUMES], "--max-restarts=1", "--result-file=result",
                        "--events=events", "--log-level=error", workers_here=1), env={"PYTHONPATH": python_package()})
    assert "repeating 7 steps" in process.expect(0).err
    account = checked(json.loads((tmp_path / "result").read_text())["account"])
    assert (account["rounds"], account["failures"], account["repeated_steps"]) == (2, 1, 7)
    assert account["starting_s"] >= 1 and account["repeating_s"] >= 0.1 and account["training_s"] >= 0.3

    run([ddlaunch, "timeline", "events"]).expect(0)
    assert json.loads((tmp_path / "timeline.json").read_text())["otherData"]["account"] == account
    assert "repeating 7 steps" in (tmp_path / "timeline.svg").read_text()


def test_a_hang_is_time_lost_and_not_training(run, ddlaunch, tmp_path):
    run(agent(ddlaunch, shell("exec sleep 600"), "--hang-timeout=1", "--result-file=result",
              workers_here=1)).expect(134)
    assert checked(json.loads((tmp_path / "result").read_text())["account"])["detecting_s"] >= 1


@pytest.mark.parametrize("report", ["ddlaunch.checkpoint_requested(step)", "ddlaunch.heartbeat()", "pass"])
def test_the_pause_before_a_failure_is_not_training(run, ddlaunch, tmp_path, report):
    script = f"""import contextlib, ddlaunch, time
for step in range(11):
    {report}
    with ddlaunch.section("step") if "{report}" == "pass" else contextlib.nullcontext():
        time.sleep(0.02 if step < 10 else 1.5)
        assert step < 10"""
    run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script], "--result-file=result", workers_here=1),
        env={"PYTHONPATH": python_package()}).expect(1)
    assert checked(json.loads((tmp_path / "result").read_text())["account"])["detecting_s"] >= 1


@pytest.mark.tier("full")
def test_a_standstill_is_named_shown_and_not_training(run, ddlaunch, tmp_path):
    script = """import ddlaunch, os, time
for step in range(40):
    ddlaunch.checkpoint_requested(step)
    while (step, os.environ["RANK"]) == (20, "1") and not os.path.exists("go"):
        time.sleep(0.05)
    ddlaunch.barrier()
    time.sleep(0.05)"""
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script], "--result-file=result",
                    f"--rdzv-id=still-{os.getpid()}"),
              env={"PYTHONPATH": python_package()})
    wait_until(lambda: "is stuck" in job.err, job.describe, 40)
    status = json.loads(run([ddlaunch, "status", "--json", f"still-{os.getpid()}"]).expect(0).out)
    assert status["standstill"]["ranks"] == [1] and status["account"]["standstill_s"] >= 20
    (tmp_path / "go").touch()
    job.expect(0)
    result = json.loads((tmp_path / "result").read_text())
    assert [(one["event"], one.get("rank")) for one in result["history"]] == [("standstill", 1),
                                                                              ("standstill_over", None)]
    assert checked(result["account"])["training_s"] < 4 * TIME_SCALE


def test_the_same_error_ends_a_job_at_its_limit(run, ddlaunch, tmp_path):
    run(agent(ddlaunch, shell("echo ValueError: nan >&2; exit 1"), "--max-restarts=9", "--restart-backoff=0",
              "--same-error-limit=3", "--result-file=result")).expect(67)
    result = json.loads((tmp_path / "result").read_text())
    assert (result["restart_count"], result["account"]["same_error_rounds"]) == (2, 3)


@pytest.mark.parametrize("sick", ["h0", "h1"])
def test_a_spare_replaces_a_sick_node(job, tmp_path, sick):
    hook = '--on-node-excluded=sleep 1; echo "$(hostname) $DDLAUNCH_HOOK_NODE" >> excluded'
    running = with_spares(job, 3, 2, hook, program=dies_if(f"[ $(hostname) = {sick} ]"))
    (tmp_path / "sick").touch()
    assert hosts_of_round(running, 3, 2) == {"h0", "h1", "h2"} - {sick}
    assert failures(finish(running, range(3))) == {sick: (2, True)}
    assert (tmp_path / "excluded").read_text() == f"{sick} {sick}\n"
    assert {event["host"] for event in running.events("node_excluded")} == {sick}


@pytest.mark.parametrize(("condition", "code"), [("$(hostname) = h1", 0), ("$RANK = 1", 67)])
def test_a_crash_loop_ends_the_job_only_after_a_spare_was_tried(job, tmp_path, condition, code):
    script = f"""until [ -e go ]; do
        if [ -e sick ] && [ {condition} ]; then echo RuntimeError: no device >&2; exit 1; fi; sleep 0.05; done"""
    running = with_spares(job, 3, 2, "--crash-loop-window=600", program=shell(script))
    (tmp_path / "sick").touch()
    assert hosts_of_round(running, 3, 2) == {"h0", "h2"}
    if code == 0:
        (tmp_path / "go").touch()
    running.agents[0].expect(code)
    assert running.events("job_over")[0]["restart_count"] == 2


def test_a_failure_that_follows_its_rank_is_the_programs(job, tmp_path):
    running = with_spares(job, 4, 2, "--max-restarts=7", program=dies_if("[ $RANK = 1 ]"))
    (tmp_path / "sick").touch()
    for process in running.agents.values():
        assert "rank 1 failed in the" in process.expect(137).err
    assert failures(running.events("job_over")[0]["account"]) == {"h2": (6, False), "h1": (2, False)}


@pytest.mark.parametrize("fault", ["kill", "cut", "drain"])
def test_account_and_exclusion_outlive_the_coordinator(job, tmp_path, fault):
    running = with_spares(job, 5, 3, "--node-failure-limit=3", program=dies_if("[ $(hostname) = h1 ]"))
    (tmp_path / "sick").touch()
    assert hosts_of_round(running, 4, 3) == {"h0", "h2", "h3"}
    if fault == "cut":
        running.hosts[0].link("down")
    else:
        running.agents[0].signal(signal.SIGKILL if fault == "kill" else signal.SIGTERM)
    assert hosts_of_round(running, 5, 3) == {"h2", "h3", "h4"}
    account = finish(running, range(1, 5))
    assert failures(account) == {"h1": (3, True)} | ({} if fault == "drain" else {"h0": (1, False)})
    assert fault != "cut" or account["detecting_s"] >= LEASE / 2
    began, ended = (min(event["t_ns"] for event in running.events(kind)) for kind in ("node_joined", "job_over"))
    assert account["total_s"] == pytest.approx((ended - began) / 1e9, abs=TIME_SCALE)
    assert "round 5 begins" in running.agents[2].err
