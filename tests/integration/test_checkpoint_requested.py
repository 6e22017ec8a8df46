"""checkpoint_requested(): before nodes leave or join, all ranks write a checkpoint, all after the same step."""
import json
import os
import signal
import time

import pytest

from harness.fixtures import program
from harness.procfs import children, read
from harness.waiting import TIME_SCALE, wait_until


class Notes:
    """What the workers have noted."""

    def __init__(self, path):
        self.path = path

    def of(self, event, ranks, generation=1, seconds=30):
        """{rank: line} of that round, once all ranks have written one."""

        def there():
            text = self.path.read_text() if self.path.exists() else ""
            lines = [json.loads(line) for line in text.splitlines() if line.endswith("}")]
            found = {line["rank"]: line for line in lines
                     if line["event"] == event and line["generation"] % 1_000_000 == generation}
            return found if len(found) == ranks else None

        return wait_until(there, f"{ranks} ranks: {event}", seconds)

    def checkpoint(self, ranks):
        lines = self.of("checkpoint", ranks)
        assert len({line["step"] for line in lines.values()}) == 1, lines
        return lines


@pytest.fixture
def notes(tmp_path):
    return Notes(tmp_path / "notes")


@pytest.fixture
def probe(notes):
    path = program("CHECKPOINT_PROBE_BIN", "build/tests/integration/checkpoint_probe")
    return ["--no-python", path, notes.path]


def workers(agent_pid):
    return [pid for pid in children(agent_pid) if read(f"/proc/{pid}/comm").startswith(b"checkpoint")]


def has_all_pages(running, index):
    return read(f"/proc/{running.agents[index].pid}/maps").count(b"ddlaunch-progress") == running.workers


def wait_until_agents_know(running, notes):
    """An agent that has not yet read its workers' greetings leaves without a checkpoint."""
    notes.of("entered", 4)
    wait_until(lambda: all(has_all_pages(running, index) for index in running.agents),
               "the agents have their workers' progress pages")


def test_before_a_node_leaves(job, probe, notes):
    """SIGTERM to one of two agents: four ranks at four paces stop after one step; then the other node goes on alone."""
    running = job(2, "1:2", program=probe)
    wait_until_agents_know(running, notes)
    running.agents[1].signal(signal.SIGTERM)
    for line in notes.checkpoint(4).values():
        assert 15_000 < line["left_ms"] <= 25_000, "of --shutdown-timeout, 30 s, five are kept for the end"
    running.agents[1].expect(66, 30)
    notes.of("entered", 2, generation=2)
    running.agents[0].expect(0, 30)
    assert "SIGTERM: this node leaves when all workers have saved their state" in running.agents[1].err, running.said()


def test_before_all_leave(job, probe, notes):
    """A scheduler stops every node at once: one checkpoint, and the job ends as it does without."""
    running = job(2, "2", program=probe)
    wait_until_agents_know(running, notes)
    for agent in running.agents.values():
        agent.signal(signal.SIGTERM)
    notes.checkpoint(4)
    for agent in running.agents.values():
        agent.expect(66, 30)


def test_before_a_coordinator_without_workers_leaves(job, probe, notes):
    """A failure on h0 makes the spare take its ranks, but h0 still coordinates. Its leaving ends the round."""
    running = job(3, "2", "--node-failure-limit=1", program=[*probe, "9"], agents=2)
    notes.of("entered", 4)
    running.start(2).wait_for_text("as a spare")
    os.kill(workers(running.agents[0].pid)[0], signal.SIGKILL)
    notes.of("entered", 4, generation=2)
    assert not workers(running.agents[0].pid), running.said()
    wait_until(lambda: all(has_all_pages(running, index) for index in (1, 2)), running.said)
    running.agents[0].signal(signal.SIGTERM)
    assert len({line["step"] for line in notes.of("checkpoint", 4, generation=2).values()}) == 1
    running.agents[0].expect(66, 20)


def test_before_a_node_joins(job, probe, notes):
    """--scale-up=at-checkpoint asks for one as soon as a node waits."""
    running = job(3, "2:3", "--scale-up=at-checkpoint", program=probe, agents=2)
    notes.of("entered", 4)
    running.start(2)
    notes.checkpoint(4)
    notes.of("entered", 6, generation=2)
    for agent in running.agents.values():
        agent.expect(0, 30)


def test_before_a_slurm_jobs_time_is_over(run, ddlaunch, probe, notes):
    """The job goes on afterwards, until Slurm ends it."""
    ends = int(time.time() + 20 + 3 * TIME_SCALE)
    process = run([ddlaunch, "--standalone", "--nproc_per_node=2", "--end-notice=20", *probe],
                  env={"SLURM_JOB_END_TIME": str(ends)})
    for line in notes.checkpoint(2).values():
        assert 10_000 < line["left_ms"] <= 20_000
    assert process.popen.poll() is None and "stopping" not in process.err, process.describe()


@pytest.mark.release_only
@pytest.mark.alone
def test_it_costs_next_to_nothing(run, ddlaunch, probe, notes):
    run([ddlaunch, "--standalone", "--nproc_per_node=1", *probe, "1"]).expect(0, 20)
    nanoseconds = notes.of("entered", 1)[0]["left_ms"]
    print(f"checkpoint_requested: {nanoseconds} ns")
    assert nanoseconds < 1000
