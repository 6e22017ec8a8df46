"""A real coordinator with up to 2,000 nodes. Nothing is timed here: tests/bench/scale.py does that."""
import pytest
from harness.many_nodes import LargeJob
from harness.procfs import children, read, status_value
from harness.repeats import in_release
from harness.waiting import wait_until

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]  # only that build has tests/bench

PATIENT = "--rdzv-conf=lease_timeout=120"


# `slack`, in bytes: numbers get longer, and the stack of the one real worker may or may not be taken in time.
@pytest.mark.parametrize(("last", "said", "slack"), [("cascade", "exited with", 100),
                                                     in_release("hang", "hung and was stopped", 1000)])
def test_no_message_grows_with_the_job(ddlaunch, tmp_path, environment, last, said, slack):
    sizes = {}
    for nodes in (300, 2000):
        with LargeJob(ddlaunch, nodes, tmp_path, environment, PATIENT, "--max-restarts=2") as job:
            results = [job.do(command) for command in ("join", "fail", "lose", last)]
            report = job.coordinator.expect(results[-1]["exit_code"]).err
        assert [result["round"] for result in results] == [1, 2, 3, 0]
        assert results[0]["links_lost"] == 0, "all may prove the token at once"
        assert f"first failure: rank {8 * (nodes - 2) + 1} on node{nodes - 1} (pid 1000) {said}" in report
        sizes[nodes] = max(result["largest"] for result in results)
    assert sizes[2000] < sizes[300] + slack < 4000


def test_no_helper_keeps_a_copy_of_the_coordinators_memory(ddlaunch, tmp_path, environment):
    with LargeJob(ddlaunch, 500, tmp_path, environment, PATIENT) as job:
        pid = job.coordinator.pid

        def kib_by_child():
            return {read(f"/proc/{child}/comm"): status_value(child, "RssAnon") for child in children(pid)}

        job.do("join")
        wait_until(lambda: b"ddl-mpi-watch\n" in kib_by_child(), "the last helper runs")
        assert max(kib_by_child().values()) < status_value(pid, "RssAnon") / 4


def test_a_store_on_another_node_is_told_networks(ddlaunch, tmp_path, environment):
    with LargeJob(ddlaunch, 2000, tmp_path, environment, PATIENT, "--node-rank=1", "--rdzv-backend=c10d") as job:
        assert 5_000 < job.do("join")["largest"] < 20_000
        job.coordinator.wait_for_text("the workers' store accepts their networks")


@pytest.mark.tier("release")
def test_all_find_a_coordinator_that_is_started_again(ddlaunch, tmp_path, environment):
    with LargeJob(ddlaunch, 2000, tmp_path, environment, PATIENT, "--max-restarts=1") as job:
        job.do("join")
        job.kill_coordinator()
        job.ask("wait")
        job.start_coordinator()
        assert job.answer()["round"] == 2
