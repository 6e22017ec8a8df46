"""Stops and drains of real jobs at seeded moments lose no step, and all nodes give one verdict.

DDLAUNCH_FAULT_RUNS runs of each kind, with the seeds from DDLAUNCH_FAULT_FIRST on."""
import os
import random
import signal
import time

import pytest
from harness.launching import PORT
from harness.snapshots import coordinator, found, parts_on_disk
from harness.waiting import wait_until

pytestmark = [pytest.mark.release_only, pytest.mark.tier("release")]

FIRST = int(os.environ.get("DDLAUNCH_FAULT_FIRST", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("DDLAUNCH_FAULT_RUNS", "2")))

# The file `hold` keeps the workers in their start, as slow imports do.
SLOW_START = """
Path(f"started-{os.environ['WORLD_SIZE']}").touch()
while Path("hold").exists():
    time.sleep(0.05)
probe = Probe(stall_budget=1e-9, any_world_size=True)
probe.resume()
probe.train(after=lambda step: time.sleep(0.1))
"""
TWO_TRAININGS = """
first = ddlaunch.Snapshots("first")
first.resume()
for step in range(1000):
    first.due(step)
first.take(1000, b"state")
first.finish()
Path("between").touch()
while not Path("go").exists():
    time.sleep(0.05)
probe = Probe(stall_budget=1e-9)
probe.resume()
probe.train(after=lambda step: time.sleep(0.1))
"""
FINAL_SAVE = """
probe = Probe()
probe.resume()
probe.take_all(1)
probe.snapshots.due(1)
probe.snapshots.finish()
probe.note("finished")
while probe.rank == {saver} and not Path("saved").exists():
    time.sleep(0.05)
"""


def stop_all(probes, hosts, ddlaunch, chance):
    if chance.random() < 0.5:
        chance.choice(hosts).run([ddlaunch, "stop"]).expect(0, 30)
    else:
        for process in chance.sample(probes.agents, len(probes.agents)):
            process.signal(signal.SIGTERM)


@pytest.mark.parametrize("seed", SEEDS)
def test_nodes_leave_while_the_workers_start(probes, cluster, ddlaunch, seed):
    """The nodes that leave have all copies of some part, and their disks leave with them."""
    chance = random.Random(seed)
    hosts = probes.with_own_disks(cluster(4))
    probes.launch_on(hosts, SLOW_START, nodes="1:4", workers=[1] * 4)
    probes.next_round(4, "taken")
    (probes.folder / "hold").touch()
    *leavers, _ = chance.sample(range(4), 4)
    drains = []
    for size, leaver in zip((3, 2, 1), leavers, strict=True):
        if size == 1 and chance.random() < 0.5:
            probes.job.agents[leaver].signal(signal.SIGTERM)
        else:
            drains.append(hosts[leaver].run([ddlaunch, "drain", f"h{leaver}"]))
        wait_until((probes.folder / f"started-{size}").exists, probes.describe, 60)
        time.sleep(chance.random())
    assert all(drain.running for drain in drains), probes.describe()
    reached = probes.log.lines("due")[-1]["step"]
    (probes.folder / "hold").unlink()
    assert found(probes.next_round(1, "resumed")) == {("memory", reached)}, probes.describe()
    for drain in drains:
        drain.expect(0, 30)
    for leaver in leavers:
        probes.job.agents[leaver].expect(66, 30)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_stop_between_two_trainings(probes, cluster, ddlaunch, seed):
    chance = random.Random(seed)
    hosts = cluster(2)
    probes.launch_on(hosts, TWO_TRAININGS, "--shutdown-timeout=120", workers=[1, 1])
    wait_until((probes.folder / "between").exists, probes.describe, 60)
    stop_all(probes, [hosts[0], hosts[1]], ddlaunch, chance)
    time.sleep(chance.random())
    (probes.folder / "go").touch()
    for process in probes.agents:
        process.expect(66, 15)
    assert max(parts_on_disk(probes.directory)) == len(probes.steps().get(0, [])) < 10


@pytest.mark.parametrize("seed", SEEDS)
def test_a_stop_during_the_final_save(probes, cluster, ddlaunch, seed):
    chance = random.Random(seed)
    hosts = cluster(3)
    probes.launch_on(hosts, FINAL_SAVE.format(saver=chance.randrange(2)), workers=[1, 1])
    probes.next_round(2, "finished")
    probes.add_spare(2)
    stop_all(probes, [hosts[index] for index in range(3)], ddlaunch, chance)
    time.sleep(3 * chance.random())
    (probes.folder / "saved").touch()
    assert len({process.wait(60) for process in probes.agents}) == 1, probes.describe()


@pytest.mark.parametrize("seed", SEEDS)
def test_a_stop_while_a_link_is_down(probes, cluster, ddlaunch, seed):
    chance = random.Random(seed)
    hosts = cluster(3)
    probes.launch_on(hosts, SLOW_START, "--max-restarts=3", nodes="2:3", workers=[1] * 3)
    probes.next_round(3, "taken")
    asked, cut_off = coordinator(probes.job, ddlaunch), hosts[chance.randrange(3)]
    cut_off.link("down")
    stop = hosts[asked].run([ddlaunch, "stop", *chance.choice([[], [f"h{asked}:{PORT}"]])])
    time.sleep(chance.uniform(1, 10))
    assert stop.running, stop.describe()
    cut_off.link("up")
    for process in probes.agents:
        process.expect(66, 60)
    assert stop.wait(30) in (0, 1)
