"""What a survivor offers and stores after its NCCL collective was aborted, in C++ and C. PyTorch's is in tests/interop.

Three all-reduces of two ones have finished by then, so the only right state is 6.

| Communicator | Collectives are launched with |
|---|---|
| call | Communicator::call() |
| get | Communicator::get() |
| c | The handle of ddl_nccl_init_in_round() |
| own | A handle that the program makes and aborts itself |
"""
import pytest
from harness import messages
from harness.launching import agent
from harness.simulated_gpu import on_nccl


@pytest.fixture
def second_round(gpus, cluster, ddlaunch):
    def start(*words):
        probe = gpus.program("tests/integration/aborted_probe")
        command = agent(ddlaunch, [probe, *words], "--max-restarts=1", "--restart-grace=60")
        return cluster(1)[0].run(command, env=gpus.environment(exchange=True)).expect(0, 90)

    return start


@on_nccl("installed", "newest")
@pytest.mark.parametrize("communicator, check, store", [
    ("call", "never", "nothing"), ("get", "never", "save"), ("c", "never", "save"), ("own", "never", "shards"),
    ("c", "never", "nothing"), ("get", "in_a_loader", "nothing"), ("call", "at_first", "nothing"),
    ("c", "at_first", "save"), ("get", "too_late", "save")])
def test_a_survivor_in_doubt_is_restarted_and_has_stored_no_garbage(second_round, communicator, check, store):
    job = second_round(communicator, check, store)
    assert f"source -1, state 0, stored {0 if store == 'nothing' else 6}\n" in job.out, job.describe()
    (line,) = [line for line in job.err.splitlines() if messages.STATE_IN_DOUBT in line]
    assert "rank 0" in line
    assert "check()" in line


@on_nccl("installed", "newest")
@pytest.mark.parametrize("communicator, check", [
    ("call", "wait"), ("get", "each_step"), ("c", "each_step"), ("own", "each_step")])
def test_a_survivor_that_checks_keeps_its_process_and_its_state(second_round, communicator, check):
    job = second_round(communicator, check, "save")
    assert "source 0, state 6, stored 6\n" in job.out, job.describe()
    assert messages.STATE_IN_DOUBT not in job.err
