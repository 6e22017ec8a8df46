"""How often snapshots are due, and how fast their copies are sent."""
import pytest

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]  # the shared library is built without sanitizers


# Notes the pause between the last of some snapshots and the step at which the next is due.
PAUSE_AFTER = """
probe = Probe()
probe.resume()
def pause_after(count, write, lateness=0):
    for _ in range(count):
        time.sleep(lateness)
        probe.snapshots.take(probe.step, write)
        probe.work()
    began = time.monotonic()
    while not probe.snapshots.due(probe.step):
        probe.work()
    probe.note("over", pause=time.monotonic() - began)
"""


def pauses(probes, script, *flags, **options):
    probes.launch(PAUSE_AFTER + script, *flags, **options).expect(0, 60)
    return [note["pause"] for note in probes.log.lines("over")]


def test_a_cost_that_recurs_sets_the_pace_and_faults_quicken_it(probes):
    """At a cost of 1 s, Young's interval is at least 5.5 s at first, and about 2 s after eight faults."""
    before, after = pauses(probes, """
if probe.world.restart_count in (0, 8):
    pause_after(2, lambda file: time.sleep(1))
if probe.world.restart_count < 8:
    die()
""", "--max-restarts=8", ranks=1)
    assert before > 5 and after < before


@pytest.mark.parametrize("script", [
    pytest.param("pause_after(1, lambda file: time.sleep(3))", id="one slow snapshot"),
    pytest.param("pause_after(2, lambda file: ddlaunch.barrier(), lateness=2.5 * probe.rank)", id="a late rank")])
def test_other_delays_do_not_set_the_pace(probes, script):
    """Taken for a snapshot's cost, either would put off the next by over 13 s."""
    assert max(pauses(probes, script)) < 10


def test_a_copy_is_paced_until_the_training_waits_for_it(probes, cluster):
    """The copy needs 3.4 s of the link, and 34 s at a tenth of it."""
    hosts = cluster(2)
    for host in hosts:
        host.limit_link(40)
    probes.launch_on(hosts, """
probe = Probe(own=16 << 20)
probe.resume()
began = time.monotonic()
def share_of_link():
    sent = int(Path("/proc/net/dev").read_text().partition("eth0:")[2].split()[8])
    return sent / 5e6 / (time.monotonic() - began)
probe.take(1)
time.sleep(4)
paced = share_of_link()
assert probe.snapshots.wait()
probe.note("over", paced=paced, in_all=share_of_link())
""", workers=[1, 1])
    for agent in probes.agents:
        agent.expect(0, 60)
    first, second = probes.log.lines("over")
    assert max(first["paced"], second["paced"]) < 0.3
    assert min(first["in_all"], second["in_all"]) > 0.15


def test_a_typed_budget_covers_the_time_on_the_link(probes, cluster):
    """The copy needs over 0.3 s of the link, and a quarter of that at least is charged. Its stall is far shorter."""
    hosts = cluster(2)
    for host in hosts:
        host.limit_link(10)
    probes.launch_on(hosts, """
probe = Probe(own=600_000, stall_budget=0.005)
probe.resume()
began = time.monotonic()
assert probe.take_all(1)
for _ in range(300):
    assert not probe.snapshots.due(probe.step) or time.monotonic() - began > 0.3 / 4 / 0.005
    probe.work()
""", workers=[1, 1])
    for agent in probes.agents:
        agent.expect(0, 60)
