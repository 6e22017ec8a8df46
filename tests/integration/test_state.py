"""Checkpoints with several ranks and hosts."""
import contextlib
import os
import random
import signal
import time
from pathlib import Path

import pytest
from harness import procfs
from harness.launching import agent, launch_on
from harness.namespaces import run_checked
from harness.states import SOURCES, lines, next_loads
from harness.waiting import wait_until

SIZE = 9_000_008  # more than a value of the store
both_restarts = pytest.mark.parametrize("mode", ["plain", "elastic"])


@pytest.fixture
def probe(ddlaunch, tmp_path):
    def command(mode, *actions, directory=tmp_path / "saved"):
        return ["--no-python", Path(ddlaunch).parent / "tests/integration/state_probe", mode, directory, SIZE, *actions]

    return command


def found(loads):
    return {(line.event, line.step) for line in loads}


def states_held_by(process):
    names = []
    for path in Path(f"/proc/{process.pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            names.append(os.readlink(path))
    return sum("memfd:ddlaunch-state" in name for name in names)


@both_restarts
def test_a_checkpoint_outlives_workers_and_the_job(run, ddlaunch, probe, mode):
    command = agent(ddlaunch, probe(mode, "once", "save", "save", "wait"), "--max-restarts=9",
                    "--restart-backoff=0", workers_here=3)
    launcher = run(command)
    loads = next_loads([launcher], 3)
    assert found(loads) == {("nothing", 0)}
    for victims in ([0], [2], [0, 1, 2]):
        procfs.kill_all(loads[rank].pid for rank in victims)
        loads = next_loads([launcher], 3, loads)
        assert found(loads) == {("disk", 2)}
    launcher.signal(signal.SIGTERM)
    launcher.expect(66)
    again = run(command)
    assert found(next_loads([again], 3)) == {("disk", 2)}


def test_kills_at_random_moments_lose_nothing_that_was_saved(job, probe):
    running = job(2, "2", lease=5, program=probe("elastic", "save", "churn"))
    agents, chance = running.agents.values(), random.Random(1)
    loads = next_loads(agents, 4)
    for _ in range(int(os.environ.get("DDLAUNCH_STATE_KILLS", "4"))):
        time.sleep(chance.random() / 20)
        saved = max(line.step for line in lines(agents, "save") if line.rank == 0)
        procfs.kill_all([chance.choice(loads).pid])
        loads = next_loads(agents, 4, loads)
        ((source, step),) = found(loads)
        assert source == "disk" and step >= saved


@pytest.mark.parametrize("owner", ["h0", "h3"])
def test_one_hosts_disk_serves_all_although_its_newest_file_is_torn(run, cluster, ddlaunch, probe, tmp_path, owner):
    run(probe("plain", "save", "save", directory=tmp_path / owner)[1:]).expect(0)
    os.truncate(tmp_path / owner / "run1-gen0-step2.ckpt", SIZE // 2)
    words = " ".join(map(str, probe("plain", directory=tmp_path / "$(uname -n)")[1:]))
    agents = launch_on(cluster(4, debian_style=True), ddlaunch, ["--no-python", "/bin/sh", "-c", words])
    loads = lines([process.expect(0, 60) for process in agents], *SOURCES)
    assert len(loads) == 8 and found(loads) == {("disk", 1)}
    assert "".join(process.err for process in agents).count("step2.ckpt is truncated; trying step 1") == 1


def test_a_broken_round_ends_a_load(run, ddlaunch, probe, mark):
    words = " ".join(map(str, probe("elastic", "wait")[1:]))
    script = f'[ "$RANK$TORCHELASTIC_RESTART_COUNT" = 20 ] && exec sleep 600; exec {words}'
    launcher = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], "--max-restarts=1", "--restart-grace=20",
                         workers_here=3))
    wait_until(lambda: len(lines([launcher], "entered")) == 2, "two ranks load", 30)
    wait_until(lambda: procfs.read(f"/proc/{launcher.pid}/maps").count(b"memfd:ddlaunch-progress") == 2,
               "the agent has read their greetings, and knows that they can stay")
    waiting = {line.pid for line in lines([launcher], "entered")}
    procfs.kill_all([wait_until(lambda: procfs.workers(mark).get(2), "rank 2 runs")])
    assert waiting < {line.pid for line in next_loads([launcher], 3)}


def test_a_broken_round_ends_a_transfer(job, probe):
    running = job(2, "1:2", "--restart-grace=20", agents=1, workers=1, lease=5,
                  program=probe("elastic", "save", "wait"))
    first = next_loads(running.agents.values(), 1)
    slow = ["tc", "qdisc", "add", "dev", "port1n0", "root", "tbf", "rate", "1mbit", "burst", "16k", "latency", "50ms"]
    run_checked(*running.hosts.switch.inside(*slow))
    newcomer = running.start(1)
    (receiver,) = wait_until(lambda: lines([newcomer], "entered"), running.said, 30)
    wait_until(lambda: states_held_by(receiver), "the transfer has begun", 30)
    procfs.kill_all([first[0].pid])
    wait_until(lambda: len(lines([newcomer], "entered")) > 1, running.said, 30)
    assert {line.pid for line in lines([newcomer], "entered")} == {receiver.pid}
    assert not lines([newcomer], *SOURCES)


def test_without_a_launcher_and_with_uninvited_callers(cluster, probe):
    """Rank 0 waits for rank 1, while one connection to its port stays silent and one has a wrong secret."""
    hosts = cluster(2)
    hosts[0].run(probe("plain", "save")[1:]).expect(0)

    def start(rank):
        place = {"RANK": str(rank), "WORLD_SIZE": "2", "MASTER_ADDR": "h0", "MASTER_PORT": "29500"}
        return hosts[rank].run(probe("plain")[1:], env=place)

    def ports():
        rows = [row.split() for name in ("tcp", "tcp6")
                for row in procfs.read(f"/proc/{hosts[0].holder.pid}/net/{name}").splitlines()]
        return {int(row[1][-4:], 16) for row in rows if row[3] == b"0A"} - {29500}

    first = start(0)
    (port,) = wait_until(ports, "rank 0 listens", 30)
    caller = hosts[1].run(["bash", "-c", f"exec 3<>/dev/tcp/h0/{port} 4<>/dev/tcp/h0/{port}; printf %16s >&4; echo in; "
                                         "cat <&4 | wc -c; cat <&3 | wc -c"])
    caller.wait_for_text("in", 30, "out")
    assert found(lines([start(1).expect(0), first.expect(0)], *SOURCES)) == {("disk", 1)}
    assert caller.expect(0).out.split() == ["in", "0", "0"]
