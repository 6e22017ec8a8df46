"""A job with many trainings behaves like one with two: its agents forget none, and keep no resources for past ones."""
import os
import signal
from pathlib import Path

import pytest
from harness import procfs
from harness.launching import agent
from harness.snapshots import children, found, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Ten thousand real trainings would take minutes, so these scripts put only their notes (src/wire/job_note.hpp).
NOTES = """
import socket, struct
def ask(action, key, size=0):
    with socket.socket(socket.AF_UNIX) as agent:
        agent.connect(os.environ["DDLAUNCH_AGENT_SOCKET"])
        agent.sendall(b"DDLNOTE1" + struct.pack(f"<2Q{len(key)}sQ{size}x3Q", action, len(key), key, size, 1, 0, 0))
        return agent.makefile("rb").read()
def put_notes(count, size):
    for index in range(count):
        ask(2, b"test/%05d" % index, size)
"""


def test_a_restart_finds_each_training_and_the_end_removes_all(run, ddlaunch, tmp_path):
    count = 70
    program = ["--no-python", Path(ddlaunch).parent / "tests/integration/many_trainings", count, "named", "shared"]
    job = run(agent(ddlaunch, list(map(str, program)), "--max-restarts=1", "--restart-backoff=0", workers_here=1))
    restarted = job.expect(0, 120).out.splitlines()[count - 2:]
    assert restarted == [f"1 {index} {3 if index < count - 2 else 0} {10 * index + 3}" for index in range(count)]
    assert [path.suffix for path in (tmp_path / "snapshots").glob("[!.]*")] == [".finished"] * count


def test_a_job_grows_in_spite_of_an_abandoned_training_and_the_new_node_has_all_notes(probes, cluster):
    probes.launch_on(cluster(2), NOTES + """
is_first = ddlaunch.World.from_environment().restart_count == 0
probe = Probe(identity=str(is_first), any_world_size=not is_first)
assert probe.resume() or probe.take_all(1)
if is_first:
    put_notes(10_000, 400)
    die()
probe.note("listed", size=len(ask(3, b"test/")))
probe.train()
""", nodes="1:2", workers=[1])
    probes.next_round(1, "listed")
    probes.agents.append(probes.job.start(1))
    probes.next_round(2, "listed")
    assert {note["size"] for note in probes.log.lines("listed")} == {8 + 10_000 * 442}


def test_the_user_is_told_once_when_notes_are_forgotten(probes):
    probes.launch(NOTES + "put_notes(5000, 3800)", ranks=1).expect(0, 60)
    assert len(probes.lines_with("more trainings than")) == 1


def test_trainings_that_were_left_go_to_disk_and_open_ones_stay(probes):
    job = probes.launch("""
opened = [Probe(identity=str(index)) for index in range(7)]
for index, probe in enumerate(opened):
    assert probe.resume() or index == 1 or probe.take_all(index + 1)
for probe in opened[1:-1]:
    probe.snapshots.close()
opened[0].idle()
""", "--max-restarts=1", ranks=1)
    notes = probes.next_round(1)

    def owners():
        return [procfs.read(f"/proc/{pid}/comm") for pid in children(job.pid)].count(b"ddl-owner\n")

    wait_until(lambda: owners() == 2, probes.describe, 30)
    os.kill(notes[0]["pid"], signal.SIGKILL)
    on_disk = {("disk", step) for step in range(3, 7)}
    assert found(probes.next_round(1)) == {("memory", 1), ("nothing", 0), *on_disk, ("memory", 7)}


def test_a_training_is_found_two_rounds_later_and_one_that_is_never_reopened_stays(probes):
    job = probes.launch("""
restart = ddlaunch.World.from_environment().restart_count
probe = Probe(identity=str(restart % 3))
assert probe.resume() or probe.take_all(restart + 1)
probe.snapshots.finish() if restart == 3 else die()
""", "--max-restarts=3", ranks=1).expect(0, 60)
    assert [note["step"] for note in probes.log.lines("resumed")] == [0, 0, 0, 1]
    assert set(parts_on_disk(probes.directory)) == {2, 3}
    assert "new launch" not in job.err


def test_the_report_of_a_failure_names_only_the_last_trainings(probes):
    probes.launch("""
for index in range(6):
    probe = Probe(directory=f"fold{index}")
    assert probe.resume() or probe.take_all(1)
    probe.snapshots.finish()
die()
""", "--max-restarts=2", ranks=1).wait(60)
    assert [line[-5:] for line in probes.lines_with("snapshots list")] == ["fold3", "fold4", "fold5"]
    assert probes.lines_with("3 earlier trainings")
