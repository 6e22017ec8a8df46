"""Snapshots on several hosts: lost nodes, spares, the copies between nodes, and disks that are not shared."""
import os
import signal

import pytest
from harness import procfs
from harness.fixtures import PYTHON
from harness.process import Process
from harness.repeats import in_release
from harness.snapshots import (
    ONE_MORE,
    coordinator,
    damage,
    found,
    holding,
    memory_files,
    mount,
    parts_on_disk,
    stop_writer,
)
from harness.waiting import wait_until
from test_encryption import CAPTURE

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

BOTH = "replicated=70_000"
ELASTIC = """
def train(current):
    probe = Probe(current, replicated=70_000)
    assert probe.resume() or probe.take_all(1, 2)
    probe.idle()
ddlaunch.run_elastic(train)
"""


def memory_paths(agent):
    return [path for path, _ in memory_files(agent.pid).values()]


@pytest.mark.parametrize("script", [holding(BOTH + ", as_files=True"), ELASTIC], ids=["plain", "run_elastic"])
def test_spares_take_over_until_no_first_node_is_left(probes, cluster, ddlaunch, script):
    """No snapshot is taken in between, so each round must have restored the second copies."""
    probes.launch_on(probes.with_own_disks(cluster(4)), script, workers=[2, 2, 2])
    notes = probes.next_round(6)
    leader = coordinator(probes.job, ddlaunch)
    spare, others = 3, sorted({0, 1, 2} - {leader})
    for victim in (others[0], leader, others[1]):
        probes.add_spare(spare)
        probes.lose(victim)
        before, notes, spare = notes, probes.next_round(6), victim
        assert found(notes) == {("memory", 2)}
        if script == ELASTIC and victim == others[0]:
            assert len({entry["pid"] for entry in before} & {entry["pid"] for entry in notes}) == 4


@pytest.mark.parametrize("victim", [0, in_release(1)])
def test_uneven_nodes(probes, cluster, victim):
    probes.launch_on(cluster(3), holding(BOTH), workers=[3, 1, 2])
    probes.next_round(6)
    probes.lose(victim)
    probes.agents.append(probes.job.start(victim, f"--nproc-per-node={(3, 1)[victim]}"))
    assert found(probes.next_round(6)) == {("memory", 2)}


def test_replicated_state_follows_a_job_that_shrinks_and_grows(probes, cluster, ddlaunch):
    probes.launch_on(cluster(2), holding("own=0, " + BOTH), "--shutdown-timeout=1", nodes="1:2", workers=[1, 1])
    probes.next_round(2)
    victim = 1 - coordinator(probes.job, ddlaunch)
    probes.lose(victim)
    assert found(probes.next_round(1)) == {("memory", 2)}
    probes.agents.append(probes.job.start(victim, "--nproc-per-node=2"))
    assert found(probes.next_round(3)) == {("memory", 2)}


def test_rounds_that_are_stopped_during_a_load_do_not_count_against_the_snapshot(probes, cluster):
    """Nodes join one after the other, and the program takes long to load."""
    probes.save("own=0, " + BOTH)
    probes.launch_on(cluster(3), f"Probe(own=0, {BOTH}).resume()\ntime.sleep(600)", nodes="1:3", workers=[1])
    for ranks in (1, 2):
        probes.next_round(ranks, "resumed")
        probes.agents.append(probes.job.start(ranks))
    assert {step for _, step in found(probes.next_round(3, "resumed"))} == {2}


@pytest.mark.tier("release")
def test_survivors_leave_a_copy_to_a_node_that_has_gone_silent(probes, cluster, ddlaunch):
    hosts = cluster(4)
    probes.launch_on(hosts, """
def train(current):
    probe = Probe(current)
    if not probe.resume():
        assert probe.take_all(1)
        probe.note("began")
        while True:
            probe.take(probe.step + 1)
    probe.idle()
ddlaunch.run_elastic(train)
""", workers=[1, 1, 1])
    before = probes.next_round(3, "began")
    probes.add_spare(3)
    hosts[(coordinator(probes.job, ddlaunch) + 1) % 3].link("down")
    after = probes.next_round(3)
    assert {source for source, _ in found(after)} == {"memory"}
    assert len({entry["pid"] for entry in before} & {entry["pid"] for entry in after}) == 2


def test_the_loss_of_both_holders_leads_to_the_disk(probes, cluster, ddlaunch):
    probes.save(steps="1", ranks=3)
    probes.launch_on(cluster(3), ONE_MORE, workers=[1, 1, 1])
    probes.next_round(3)
    victims = {0, 1, 2} - {coordinator(probes.job, ddlaunch)}
    probes.lose(*victims)
    probes.agents += map(probes.job.start, victims)
    notes = probes.next_round(3)
    assert found(notes) <= {("disk", 1), ("memory", 1)} and probes.lines_with("step 2")


def test_a_damaged_part_is_replaced_by_its_copy(probes, cluster):
    probes.launch_on(cluster(2), holding(BOTH), "--shutdown-timeout=1", workers=[1, 1])
    notes = probes.next_round(2)
    for turn, owner in enumerate(["rank 0", "rank 0", "all"]):  # the second needs the first to be mended
        assert damage(memory_paths(probes.agents[turn % 2]), owner, 2) == 1
        notes = probes.kill_worker(notes)
        assert found(notes) == {("memory", 2)}


def test_a_connection_that_breaks_does_not_cost_the_only_copy(probes, cluster):
    """The spare ends the first connection on which much data arrives.

    SO_LINGER makes that a reset. Without one, a sender that waits for a full window notices only after 100 s."""
    probes.launch_on(cluster(3), """
import contextlib, socket, struct, threading
def holds_much_data(one):
    is_tcp = one.getsockopt(socket.SOL_SOCKET, socket.SO_DOMAIN) != socket.AF_UNIX
    return is_tcp and len(one.recv(1 << 14, socket.MSG_PEEK | socket.MSG_DONTWAIT)) == 1 << 14
def break_one():
    while True:
        for fd in os.listdir("/proc/self/fd"):
            with contextlib.suppress(OSError, ValueError), contextlib.ExitStack() as cleanup:
                copy = os.dup(int(fd))  # socket.fromfd() would leak its copy of a descriptor that is no socket
                cleanup.callback(os.close, copy)
                one = socket.socket(fileno=copy)
                cleanup.callback(one.detach)
                if holds_much_data(one):
                    one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    one.shutdown(socket.SHUT_RDWR)
                    return probe.note("broken")
probe = Probe(own=64 << 20)
if socket.gethostname() == "h2":
    threading.Thread(target=break_one, daemon=True).start()
assert probe.resume() or probe.take_all(1)
probe.idle()
""", workers=[1, 1])
    probes.next_round(2)
    probes.add_spare(2)
    probes.lose(1)
    assert found(probes.next_round(2)) == {("memory", 1)} and probes.log.lines("broken")


@pytest.mark.tier("release")
def test_a_disk_that_hangs_is_named(probes):
    script = "probe = Probe(own=8 << 20, disk_interval=1, stall_budget=1)\nprobe.resume()\nprobe.train()"
    launcher = probes.launch(script, ranks=1)
    wait_until(lambda: stop_writer(launcher.pid, probes.directory), probes.describe, 60, 0.001)
    launcher.wait_for_text("has made no progress for a minute", 90)
    launcher.signal(signal.SIGKILL)


def test_replicated_parts_that_differ_are_reported(probes, cluster):
    probes.launch_on(cluster(2), """
probe = Probe()
probe.resume()
probe.snapshots.take_replicated(17, bytes([probe.rank]))
probe.snapshots.wait()
""", workers=[1, 1])
    for process in probes.agents:
        process.expect(0, 60)
    assert probes.lines_with("replicated", "17")


@pytest.mark.parametrize("disks", [in_release("shared"), "own"])
def test_a_new_launch_resumes_with_other_ranks_on_each_node(probes, cluster, disks):
    hosts = cluster(4) if disks == "shared" else probes.with_own_disks(cluster(4))
    probes.launch_on(hosts, holding(BOTH), "--shutdown-timeout=1", workers=[2, 2, 2])
    probes.next_round(6)
    probes.stop()
    probes.launch_on(hosts, holding(BOTH), workers=[1, 2, 1, 2])
    assert {step for _, step in found(probes.next_round(6))} == {2}
    assert "garbage" not in probes.log.path.read_text()


def test_a_new_launch_refuses_or_waits_until_its_nodes_have_all_parts(probes, cluster):
    hosts, script = probes.with_own_disks(cluster(3)), holding("any_world_size=True")
    probes.launch_on(hosts, script, "--shutdown-timeout=1", workers=[1, 1, 1])
    probes.next_round(3)
    probes.stop()
    probes.launch_on(hosts, script, workers=[1])
    probes.agents[0].expect(67, 60)
    assert probes.lines_with("step 2", "--resume=never")
    probes.launch_on(hosts, script, nodes="1:3", workers=[1])
    probes.agents[0].wait_for_text("needs more nodes", 60)
    probes.agents.append(probes.job.start(1))
    assert found(probes.next_round(2)) == found(probes.log.lines("resumed")) == {("disk", 2)}


def test_an_older_start_leaves_a_further_snapshot_alone_and_gives_way_to_it(probes):
    for step in ("1", "50"):
        probes.save(steps=step)
    (part,) = probes.directory.glob("*-step50-*.rank1")
    away = part.rename(probes.folder / part.name)
    for step in "23":
        probes.save(steps=step)
    probes.launch(holding(), "--max-restarts=1", "--shutdown-timeout=1")
    notes = probes.next_round(2)
    away.rename(part)
    notes = probes.kill_worker(notes)
    assert found(notes) == {("disk", 50)} and probes.lines_with("step 50", "step 3")
    probes.stop()
    assert probes.load() == {("disk", 50)}


@pytest.mark.parametrize("disks", [in_release("shared"), "own"])
def test_killed_agents_leave_a_periodic_flush_and_nothing_else(probes, cluster, mark, disks):
    hosts = cluster(2) if disks == "shared" else probes.with_own_disks(cluster(2))
    folders = [probes.directory] if disks == "shared" else [probes.folder / f"disk-{host.name}" for host in hosts]

    def on_disk():
        """The steps that are complete."""
        parts = [parts_on_disk(folder) for folder in folders]
        return {step for step in set().union(*parts) if len(set().union(*(one.get(step, ()) for one in parts))) == 3}

    probes.launch_on(hosts, f"probe = Probe({BOTH}, disk_interval=1)\nprobe.resume()\nprobe.train()", workers=[1, 1])
    seen = set()
    wait_until(lambda: seen.update(on_disk()) or len(seen) >= 4, probes.describe, 90, 0.02)
    probes.lose(0, 1)
    procfs.assert_nothing_left(mark, 5)
    assert all(len(parts_on_disk(folder)) <= 6 for folder in folders)
    newest = max(on_disk())
    probes.launch_on(hosts, holding(BOTH), workers=[1, 1])
    assert found(probes.next_round(2)) == {("disk", newest)} and newest >= max(seen)


@pytest.mark.tier("release")
def test_one_nodes_broken_disk_does_not_fill_the_others(probes, cluster):
    hosts = probes.with_own_disks(cluster(2))
    mount(hosts[1], "-t", "tmpfs", "-o", "ro", "none", probes.directory)
    probes.launch_on(hosts, "probe = Probe(disk_interval=1)\nprobe.resume()\nprobe.train()", workers=[1, 1])
    seen = set()
    wait_until(lambda: seen.update(parts_on_disk(probes.folder / "disk-h0")) or len(seen) >= 4, probes.describe, 90)
    assert len(parts_on_disk(probes.folder / "disk-h0")) <= 3


def test_a_node_that_was_set_aside_writes_nothing_after_finish(probes, cluster, ddlaunch):
    hosts = cluster(2)
    probes.launch_on(hosts, f"""
probe = Probe(own=0, {BOTH})
if not probe.resume():
    probe.train()
probe.snapshots.finish()
""", nodes="1:2", workers=[1, 1])
    probes.next_round(2, "taken")
    hosts[0].run([ddlaunch, "resize", "1"]).expect(0)
    for process in probes.agents:
        process.expect(0, 60)
    assert not parts_on_disk(probes.directory)


@pytest.mark.tier("full")
def test_a_disk_that_hangs_holds_up_neither_a_restart_nor_the_memory_of_a_killed_agent(probes, mark):
    script = "probe = Probe(own=8 << 20, disk_interval=1, stall_budget=1)\nprobe.resume()\nprobe.train()"
    launcher = probes.launch(script, "--max-restarts=1", ranks=1)
    wait_until(lambda: stop_writer(launcher.pid, probes.directory), probes.describe, 60, 0.001)
    os.kill(probes.next_round(1, "resumed")[0]["pid"], signal.SIGKILL)
    assert probes.next_round(1, "resumed")[0]["source"] == "memory"
    probes.wait_for_steps()
    launcher.signal(signal.SIGKILL)
    procfs.assert_nothing_left(mark, 5)


def test_a_killed_agent_leaves_nothing_in_shared_memory(probes, cluster, mark):
    """One rank is writing into its folder, and the other holds the folder of a loaded snapshot."""
    probes.save("as_files=True")
    (host,) = hosts = cluster(1)
    probes.launch_on(hosts, """
probe = Probe()
newest = probe.snapshots.resume()
with probe.snapshots.taking(3) as writer:
    folder = Path((writer.own if probe.rank else newest.own).folder())
    (folder / "more").write_bytes(bytes(1_000_000))
    probe.note("writing", folder=str(folder))
    time.sleep(600)
""")
    wait_until(lambda: len(probes.log.lines("writing")) == 2, probes.describe, 60)
    root = f"/proc/{host.holder.pid}/root"
    folders = [root + entry["folder"] for entry in probes.log.lines("writing")]
    assert [os.stat(folder).st_uid for folder in folders] == [0, 0]
    probes.lose(0)
    procfs.assert_nothing_left(mark, 5)
    assert not any(map(os.path.exists, folders))
    assert all(name.startswith("ddlaunch-ports-") for name in os.listdir(f"{root}/dev/shm"))  # empty files to lock


def test_memory_is_reused_and_stays_within_four_times_the_state(probes, cluster):
    """A node leaves and comes back, so the ranks are reshuffled. The parts outlast the smaller round in between."""
    size = 4 << 20
    probes.launch_on(cluster(3), f"""
probe = Probe(own={size}, any_world_size=True)
probe.resume()
for _ in range(2 if probe.world.world_size == 3 else 0):
    assert probe.take_all(*range(probe.step + 1, probe.step + 6))
    probe.note(f"at {{probe.step}}")
    while not os.path.exists(f"after {{probe.step}}"):
        time.sleep(0.01)
time.sleep(600)
""", nodes="2:3", workers=[1, 1, 1])
    peaks = []

    def held():
        """Only files that two looks in a row have found existed at the same time."""
        looks = [(memory_files(agent.pid), memory_files(agent.pid)) for agent in probes.agents if agent.running]
        sizes = [{inode: used for inode, (_, used) in first.items() if used > 100_000 and inode in second}
                 for first, second in looks]
        peaks.extend(sum(one.values()) for one in sizes)
        return sizes

    def held_at(step):
        wait_until(lambda: held() and len(probes.log.lines(f"at {step}")) == 3, probes.describe, 60)
        sizes = held()
        (probes.folder / f"after {step}").touch()
        return sizes

    assert held_at(5) == held_at(10)
    before = probes.next_round(3, "resumed")
    victim = int(before[1]["host"][1:])
    probes.lose(victim)
    probes.next_round(2, "resumed")
    probes.agents.append(probes.job.start(victim))
    assert held_at(15) == held_at(20)
    after = probes.next_round(3, "resumed")
    assert found(after) == {("memory", 10)} and after[1]["host"] != before[1]["host"]
    assert 3 * size < max(peaks) < 4.1 * size


def test_the_copies_are_encrypted(probes, cluster, track):
    hosts = cluster(2)
    capture = track(Process(hosts.switch.inside(PYTHON, "-c", CAPTURE, probes.folder / "frames"), probes.folder,
                            "capture", hosts.environment))
    capture.wait_for_text("capturing", 30, "out")
    probes.launch_on(hosts, holding(), workers=[1, 1])
    probes.next_round(2)
    capture.signal(signal.SIGTERM)
    capture.expect(0)
    frames = (probes.folder / "frames").read_bytes()
    assert len(frames) > 4 * 300_000 and b"<rank 1 at step 2>" not in frames


CALLER = """
import contextlib, socket, sys
silent = [socket.create_connection(("h0", int(port))) for port in sys.argv[1:]]
for port in sys.argv[1:]:
    for request in (bytes(200), b"GET / HTTP/1.0\\r\\n\\r\\n" * 20):
        with socket.create_connection(("h0", int(port))) as connection, contextlib.suppress(ConnectionError):
            connection.sendall(request)
            assert len(connection.makefile("rb").read()) < 100  # an alert of TLS
print("refused", flush=True)
open("go", "w")
silent[0].recv(1)
"""


def listening_ports(pid):
    sockets = {os.readlink(entry) for entry in os.scandir(f"/proc/{pid}/fd")}
    rows = [row.split() for name in ("tcp", "tcp6")
            for row in procfs.read(f"/proc/{pid}/net/{name}").decode().splitlines()]
    return [int(row[1][-4:], 16) for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]


def test_a_caller_without_the_secret_gets_nothing_and_delays_nothing(probes, cluster):
    hosts = cluster(2)
    probes.launch_on(hosts, """
probe = Probe()
probe.resume()
assert probe.take_all(1)
probe.note("waiting")
while not os.path.exists("go"):
    time.sleep(0.01)
assert probe.take_all(2, 3)
probe.idle()
""", workers=[1, 1])
    (worker,) = [entry["pid"] for entry in probes.next_round(2, "waiting") if entry["host"] == "h0"]
    ports = listening_ports(worker)
    assert ports
    hosts[1].run([PYTHON, "-c", CALLER, *ports]).wait_for_text("refused", 30, "out")
    wait_until(lambda: len(probes.log.lines("idle")) == 2, probes.describe, 30)
