"""Nothing outlives its reason: not the agent's death, not a failed worker's family, not a zombie."""
import os
import re
import signal
import subprocess

import pytest

from harness import messages
from harness.fixtures import WORKERS
from harness.launching import UNTIL_GO, agent, launch_on, wait_for_workers
from harness.procfs import assert_nothing_left, children, command, marked, pids, read, stat_fields, zombies_below
from harness.waiting import stays_true, wait_until


def family_program(*behaviours):
    """A worker with descendants that try to escape; each writes `<behaviour>` to stdout once it sleeps."""
    return ["--no-python", "/usr/bin/python3", WORKERS / "family.py", *behaviours]


ESCAPES = ["child", "setsid", "double-fork", "grandchildren"]


def need_pid_namespaces():
    tried = subprocess.run(["unshare", "--pid", "--fork", "--mount-proc", "true"], capture_output=True, text=True,
                           check=False)
    if tried.returncode != 0:
        pytest.skip(f"pid namespaces are not permitted here: {tried.stderr.strip()}")


def all_sleep(process, workers, behaviours):
    wait_until(lambda: all(process.out.count(f"sleeps {b}") >= workers for b in behaviours),
               f"all descendants are there\n{process.describe()}", 20)


@pytest.mark.alone
@pytest.mark.parametrize("behaviour", ESCAPES)
def test_killed_agent_leaves_nothing(run, ddlaunch, mark, behaviour):
    process = run(agent(ddlaunch, family_program(behaviour)))
    all_sleep(process, 2, [behaviour])
    os.kill(process.pid, signal.SIGKILL)
    process.wait(5)
    assert_nothing_left(mark, seconds=1)


@pytest.mark.alone
def test_killed_agent_leaves_not_even_those_that_hid(cluster, ddlaunch, mark):
    """A daemon without our environment: only a cgroup finds it."""
    agents = launch_on(cluster(2), ddlaunch, family_program("hidden"), "--rdzv-conf=rejoin_timeout=1")
    for process in agents:
        all_sleep(process, 2, ["hidden"])
    hidden = [int(pid) for pid in re.findall(r"sleeps hidden as pid (\d+)", agents[0].out + agents[1].out)]
    grouped = all(b"/ddlaunch-" in read(f"/proc/{pid}/cgroup") for pid in hidden)
    for process in agents:
        os.kill(process.pid, signal.SIGKILL)
        process.wait(5)
    if not grouped:
        for pid in hidden:
            os.kill(pid, signal.SIGKILL)
        pytest.skip("no writable cgroup version 2 hierarchy with cgroup.kill here")
    wait_until(lambda: all(b") Z " in read(f"/proc/{pid}/stat", b") Z ") for pid in hidden), "they are dead", 1)
    assert_nothing_left(mark, seconds=1)


def test_killed_agent_on_one_of_two_nodes(cluster, ddlaunch, mark):
    """The other node hears of it at once, and the job ends everywhere: nothing hangs."""
    agents = launch_on(cluster(2), ddlaunch, family_program(*ESCAPES), "--rdzv-conf=rejoin_timeout=1")
    all_sleep(agents[0], 2, ESCAPES)
    all_sleep(agents[1], 2, ESCAPES)
    os.kill(agents[1].pid, signal.SIGKILL)
    agents[0].expect(65, 20)
    assert "h1" in agents[0].err, agents[0].describe()
    assert_nothing_left(mark, seconds=1)


def test_guard_may_die_first(run, ddlaunch, mark):
    """Without its guard the agent still ends its workers on a polite stop."""
    process = run(agent(ddlaunch, family_program("child")))
    all_sleep(process, 2, ["child"])
    workers = set(wait_for_workers(mark, 2).values())
    for pid in [pid for pid in children(process.pid) if pid not in workers]:
        os.kill(pid, signal.SIGKILL)
    process.signal(signal.SIGTERM)
    process.expect(66, 20)
    assert_nothing_left(mark)


def guard_of(process):
    found = [pid for pid in children(process.pid) if read(f"/proc/{pid}/comm").strip() == b"ddl-guard"]
    return found[0] if found else None


@pytest.mark.alone
def test_killed_guard_is_replaced(run, ddlaunch, mark):
    """The new guard knows of workers that were started before it: even a wiped environment is found by its session."""
    script = "env -i sleep 60 & echo ready; wait"
    process = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script]))
    wait_until(lambda: process.out.count("ready") == 2, "workers run", 20)
    sessions = set(wait_for_workers(mark, 2).values())
    for count in (1, 2):
        first = wait_until(lambda: guard_of(process), "the guard has named itself")
        os.kill(first, signal.SIGKILL)
        wait_until(lambda: guard_of(process) not in (None, first), "another guard runs", 5)
        wait_until(lambda count=count: process.err.count(messages.HELPER_REPLACED) == count, "it was said once", 5)
    assert not zombies_below(process.pid)
    os.kill(process.pid, signal.SIGKILL)
    process.wait(5)
    assert_nothing_left(mark, seconds=1)

    def members():
        return [fields for fields in map(stat_fields, pids()) if fields and int(fields[3]) in sessions
                and fields[0] != "Z"]

    wait_until(lambda: not members(), "the sessions are empty", 1)


def test_job_ends_well_after_its_guard_was_killed(run, ddlaunch, mark, tmp_path):
    process = run(agent(ddlaunch, UNTIL_GO))
    wait_for_workers(mark, 2)
    os.kill(wait_until(lambda: guard_of(process), "the guard has named itself"), signal.SIGKILL)
    (tmp_path / "go").touch()
    process.expect(0, 10)
    assert_nothing_left(mark)


@pytest.mark.alone
def test_private_directory_goes_with_a_killed_agent(run, ddlaunch, mark, tmp_path):
    """Error files outside a log directory: removed by the guard, and links in there are not followed."""
    (tmp_path / "tmp").mkdir()
    (tmp_path / "kept").mkdir()
    (tmp_path / "kept" / "file").touch()
    script = f'ln -s {tmp_path}/kept "$(dirname "$TORCHELASTIC_ERROR_FILE")/link.$RANK"; echo ready; exec sleep 60'
    process = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script]), env={"TMPDIR": "tmp"}, cwd=tmp_path)
    wait_until(lambda: process.out.count("ready") == 2, f"workers run {process.describe()}", 20)
    made = list((tmp_path / "tmp").glob("ddlaunch-*"))
    assert len(made) == 1 and (made[0].stat().st_mode & 0o777) == 0o700
    os.kill(process.pid, signal.SIGKILL)
    process.wait(5)
    assert_nothing_left(mark)
    wait_until(lambda: not made[0].exists(), "the guard removes it", 2)
    assert (tmp_path / "kept" / "file").exists()


def test_failed_workers_family_is_gone_before_the_next_round(run, ddlaunch, tmp_path, mark):
    program = [*family_program(*ESCAPES, "deaf", "hidden"), f"--fail-once={tmp_path / 'pids'}"]
    process = run(agent(ddlaunch, program, "--max_restarts=1", "--restart-grace=1"))
    process.expect(0, 30)
    seen = (tmp_path / "pids.seen").read_text().split()
    assert seen == ["0", "0"], f"members of the old families alive when the new workers started: {seen}"
    assert_nothing_left(mark)


def is_dead(pid):
    return stat_fields(pid)[0:1] in ([], ["Z"])


def test_a_stopped_agent_finds_all_that_hide(run, ddlaunch, mark):
    """As long as the agent lives it needs neither environment nor session: every orphan is given to it."""
    process = run(agent(ddlaunch, family_program("deaf", "hidden", "double-fork"), "--shutdown-timeout=1"))
    all_sleep(process, 2, ["deaf", "hidden", "double-fork"])
    hidden = [int(pid) for pid in re.findall(r"sleeps hidden as pid (\d+)", process.out)]
    assert len(hidden) == 2 and not any(is_dead(pid) for pid in hidden)
    process.signal(signal.SIGTERM)
    process.expect(66, 10)
    assert all(is_dead(pid) for pid in hidden)
    assert_nothing_left(mark)


def test_a_family_that_forks_while_it_is_killed(run, ddlaunch, mark):
    process = run(agent(ddlaunch, family_program("on-stop"), "--shutdown-timeout=1"))
    all_sleep(process, 2, ["on-stop"])
    process.signal(signal.SIGTERM)
    process.expect(66, 10)
    assert_nothing_left(mark)


@pytest.mark.alone
def test_a_family_that_forks_while_the_agent_dies(run, ddlaunch, mark):
    process = run(agent(ddlaunch, family_program("storm")))
    wait_until(lambda: "sleeps storm" in process.out, "it has begun", 20)
    os.kill(process.pid, signal.SIGKILL)
    process.wait(5)
    assert_nothing_left(mark, seconds=2)


HOLDS_THE_PIPE = '(trap "" HUP TERM; echo ready; exec sleep 600) & while [ ! -e end ]; do sleep 0.05; done; echo last'


def test_a_child_that_holds_its_workers_output(run, ddlaunch, mark, tmp_path):
    """The end of a worker is its own end, not that of the pipe that it shares."""
    script = f"{HOLDS_THE_PIPE}; exit 3"
    process = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], "--shutdown-timeout=1"))
    wait_until(lambda: process.out.count("ready") == 2, "the children hold it", 20)
    (tmp_path / "end").touch()
    process.expect(3, 10)
    assert_nothing_left(mark)


def test_a_child_that_is_kept_holds_its_workers_output(run, ddlaunch, mark, tmp_path):
    process = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", HOLDS_THE_PIPE]))
    wait_until(lambda: process.out.count("ready") == 2, "the children hold it", 20)
    (tmp_path / "end").touch()
    process.expect(0, 10)
    assert process.out.count("last") == 2, process.describe()
    wait_until(lambda: [command(pid) for pid in marked(mark)].count("sleep 600") >= 2, "both have come to their exec")
    names = sorted(read(f"/proc/{pid}/comm").strip() for pid in marked(mark))
    assert names == [b"ddl-relay"] * 2 + [b"sleep"] * 2


def test_no_zombies_while_running(run, ddlaunch, mark):
    process = run(agent(ddlaunch, [*family_program("short-lived")]))
    all_sleep(process, 2, ["short-lived"])
    wait_until(lambda: not zombies_below(process.pid), "adopted processes are reaped", 3)
    process.signal(signal.SIGTERM)
    process.expect(66, 10)
    assert_nothing_left(mark)


@pytest.mark.tier("full")
def test_as_the_first_process_of_a_container(run, ddlaunch, mark):
    """As pid 1 it reaps everybody's orphans and still gives the job's status."""
    need_pid_namespaces()
    inside = agent(ddlaunch, [*family_program("short-lived", "double-fork")])
    process = run(["unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *inside])
    all_sleep(process, 2, ["short-lived", "double-fork"])
    first = wait_until(lambda: next((pid for pid in children(process.pid)), None), "pid 1 of the namespace runs")
    assert "ddlaunch" in command(first)
    wait_until(lambda: not zombies_below(first), "orphans are reaped", 3)
    os.kill(first, signal.SIGTERM)
    process.expect(66, 15)
    assert_nothing_left(mark)


@pytest.mark.tier("full")
def test_foreign_orphans_of_a_container(run, ddlaunch, mark, tmp_path):
    """What others start beside it (an exec into the container) falls to it as well, and disturbs no job."""
    need_pid_namespaces()
    inside = agent(ddlaunch, ["--no-python", "/bin/sh", "-c", "echo ready; exec sleep 60"], workers_here=1)
    process = run(["unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *inside])
    process.wait_for_text("ready", 20, stream="out")
    first = children(process.pid)[0]
    foreign = f"for i in 1 2 3; do (until [ -e {tmp_path}/go ]; do sleep 0.05; done; exit 5) & done; sleep 60 &"
    run(["nsenter", f"--target={first}", "--pid", "--mount", "/bin/sh", "-c", foreign]).expect(0)
    before = len(children(first))
    assert before >= 2 + 4, "guard, worker, and four that were adopted"
    (tmp_path / "go").touch()
    wait_until(lambda: len(children(first)) == before - 3, "three have ended and are reaped", 5)
    assert process.running and not zombies_below(first)
    os.kill(first, signal.SIGINT)
    process.expect(66, 10)
    assert_nothing_left(mark)


@pytest.mark.tier("full")
def test_exit_status_as_the_first_process(run, ddlaunch):
    need_pid_namespaces()
    inside = agent(ddlaunch, ["--no-python", "/bin/sh", "-c", 'test "$RANK" != 1 || exit 7; sleep 60'])
    run(["unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *inside]).expect(7, 20)


def test_workers_have_no_foreign_descriptors(run, ddlaunch):
    """Only 0, 1 and 2 get into a worker: no socket of the launcher, and stdin is empty."""
    script = 'ls /proc/self/fd | tr "\\n" " "; readlink /proc/$$/fd/0; echo'
    process = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], workers_here=1)).expect(0)
    assert process.out.split() == ["0", "1", "2", "3", "/dev/null"]  # the fourth is ls reading the folder


def test_an_agent_that_loses_its_own_parent_goes_on(run, ddlaunch, mark, tmp_path):
    """nohup and batch systems: the shell that started it may go away."""
    inside = agent(ddlaunch, ["--no-python", "/bin/sh", "-c", f"sleep 1; touch {tmp_path}/done.$RANK"])
    words = " ".join(f"'{word}'" for word in inside)
    run(["/bin/sh", "-c", f"{words} & exit 0"]).expect(0, 5)
    wait_until(lambda: (tmp_path / "done.0").exists() and (tmp_path / "done.1").exists(), "the job went on", 15)
    wait_until(lambda: not marked(mark), "and ended", 5)


def test_other_processes_are_left_alone(run, ddlaunch, mark):
    """A process of the same user that only looks like a worker is not touched by the clean-up."""
    bystander = run(["/bin/sh", "-c", "exec sleep 30"], env={"RANK": "0", "DDLAUNCH_SPAWN_ID": "someone-else.0"})
    process = run(agent(ddlaunch, family_program("setsid")))
    all_sleep(process, 2, ["setsid"])
    os.kill(process.pid, signal.SIGKILL)
    wait_until(lambda: marked(mark) == [bystander.pid], "only the bystander is left", 3)
    stays_true(lambda: bystander.running, "the bystander lives", 0.3)
    assert bystander.pid in pids() and read(f"/proc/{bystander.pid}/comm").strip() == b"sleep"


INHERITED = {
    "child": "sleep 600 & echo $! >inherited",
    "later daemon": "(until [ -e began ]; do sleep 0.01; done; (setsid sleep 600 & echo $! >pid); mv pid inherited) &",
}


@pytest.mark.parametrize("own", ["setsid sleep", "setsid env -i sleep"])
@pytest.mark.parametrize("kind", INHERITED)
def test_what_the_agent_has_inherited_outlives_a_restart_and_the_job(run, ddlaunch, tmp_path, kind, own):
    worker = f"""touch began; until [ -s inherited ]; do sleep 0.01; done; echo round $TORCHELASTIC_RESTART_COUNT
                 [ -e own ] && {{ ! kill -0 $(cat own); exit; }}; {own} 60 & echo $! >own
                 until [ "$(cat /proc/$!/comm)" = sleep ]; do sleep 0.01; done; exit 3"""
    process = run(["bash", "-c", f'{INHERITED[kind]}\nexec > >(tee log) 2>&1; exec "$@"', "bash", ddlaunch,
                   "--max-restarts=1", "--no-python", "sh", "-c", worker])
    process.expect(0)
    wait_until(lambda: "round 1" in (tmp_path / "log").read_text(), "tee has written the second round")
    inherited = int((tmp_path / "inherited").read_text())
    assert "sleep 600" in command(inherited)
    os.kill(inherited, signal.SIGKILL)
