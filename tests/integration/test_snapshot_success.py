"""The end of a job keeps the final state unless it is safe to remove, and leaves room for the program's final save."""
import pytest
from harness.launching import agent
from harness.snapshots import mount, parts_on_disk

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

FINISHES = """
probe = Probe()
probe.resume()
assert probe.take_all(1, 2)
probe.snapshots.finish()
"""


def in_a_child(ending):
    """The worker ignores how its child ends, as a wrapper script may."""
    return f"if os.fork():\n    os.wait()\n    os._exit(0)\n{FINISHES}{ending}"


@pytest.mark.parametrize(("ending", "stays"), [
    ("", False), ("os._exit(0)", False), ("raise SystemExit(probe.rank)", True), ("probe.rank and die()", True)])
def test_the_process_that_has_finished_must_end_well(probes, ending, stays):
    probes.launch(in_a_child(ending)).expect(0, 60)
    assert parts_on_disk(probes.directory) == ({2: {"rank0", "rank1"}} if stays else {})


@pytest.mark.tier("release")
@pytest.mark.parametrize("rank", [0, 1])
def test_all_nodes_keep_their_parts_after_a_hidden_crash_on_one(probes, cluster, rank):
    probes.launch_on(cluster(2), in_a_child(f"probe.rank == {rank} and die()"), workers=[1, 1])
    for node in probes.agents:
        node.expect(0, 60)
    assert parts_on_disk(probes.directory) == {2: {"rank0", "rank1"}}


@pytest.mark.tier("release")
def test_the_final_save_fits_beside_one_snapshot(probes, cluster, ddlaunch):
    (host,) = cluster(1)
    probes.directory.mkdir()
    mount(host, "-t", "tmpfs", "-o", "size=36m", "none", probes.directory)
    script = """
probe = Probe(own=16 << 20, disk_interval=1)
probe.resume()
for step in range(1, 60):
    probe.take_all(step)
    time.sleep(0.05)
probe.snapshots.finish()
disk = Path("snapshots").absolute()
(disk / "weights").write_bytes(bytes(16 << 20))
assert len(list(disk.glob("*.rank0"))) == 1
"""
    host.run(agent(ddlaunch, probes.program(script), workers_here=1)).expect(0, 60)
