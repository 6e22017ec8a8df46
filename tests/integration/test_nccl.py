"""<ddlaunch/nccl.hpp> and <ddlaunch/nccl.h> on NVIDIA's real libnccl, with simulated GPUs."""
import os
import re

import pytest
from harness.counting import CountingProxy
from harness.fixtures import need
from harness.launching import agent, launch_on, no_trace
from harness.simulated_gpu import build_folder, on_nccl
from harness.waiting import TIME_SCALE

PROBE, FAULT_PROBE, C_PROBE = (f"tests/integration/nccl_{name}" for name in ("probe_real", "fault_probe", "c_probe"))
SHORT_MS = str(int(3000 * TIME_SCALE))  # a timeout that is waited for; a warm initialisation has to fit into it
LIMIT_S = 90
# A frozen rank does not react to SIGTERM.
KILL_AT_ONCE = "--restart-grace=0"
RELEASE = pytest.mark.tier("release")


def variants(*names, in_full_tier=1):
    later = [pytest.param(name, marks=RELEASE) for name in names[in_full_tier:]]
    return pytest.mark.parametrize("variant", [*names[:in_full_tier], *later])


@pytest.fixture
def host(cluster):
    return cluster(1)[0]


@pytest.fixture
def job(gpus, host, ddlaunch):
    """job(program, *arguments, ranks=…, flags=…, NAME=value): the launcher on one host."""

    def start(program, *arguments, ranks=2, flags=(), machine=None, **variables):
        command = agent(ddlaunch, ["--no-python", gpus.program(program), *arguments], *flags, workers_here=ranks)
        return host.run(command, env={**gpus.environment(**{"exchange": True, **(machine or {})}), **variables})

    return start


@pytest.fixture
def fault(job):
    """fault(scenario, variant): what each rank says last."""

    def start(*arguments, code=0, **options):
        process = job(FAULT_PROBE, *arguments, PROBE_TIMEOUT_MS=SHORT_MS, **options).expect(code, LIMIT_S)
        return said(process)

    return start


def said(process):
    """{rank: text} of the last line of each rank."""
    return {int(rank): text for rank, text in re.findall(r"rank (\d+): (.*)", process.out)}


# ---- making ----

def test_sums_on_two_hosts(gpus, cluster, ddlaunch):
    """Each rank takes the device of its local rank."""
    agents = launch_on(cluster(2), ddlaunch, ["--no-python", gpus.program(PROBE), "steps", 3],
                       env=gpus.environment(exchange=True))
    lines = {rank: text for one in agents for rank, text in said(one.expect(0, LIMIT_S)).items()}
    assert lines == {rank: f"3 sums, device {rank % 2}" for rank in range(4)}


@RELEASE
@on_nccl("installed", "newest")
def test_several_communicators_roots_and_operations(job):
    process = job(PROBE, "several", ranks=4).expect(0, LIMIT_S)
    assert said(process) == {rank: f"world 4, again 4, row/{rank // 2} 2" for rank in range(4)}


@RELEASE
def test_colours_told_over_the_store(job):
    assert said(job(PROBE, "colours", ranks=4).expect(0, LIMIT_S)) == {
        0: "no group", 1: "grid/1 1/2 of 3 and 1", 3: "grid/1 0/2 of 3 and 1", 2: "grid/0 0/1 of 2"}


def test_plain_calls_groups_splits_graphs_and_threads(fault):
    assert fault("plain") == {0: "returned", 1: "returned"}


@pytest.mark.parametrize("variables, first_result", [
    ({"PROBE_NON_BLOCKING": "1"}, "in progress"),
    pytest.param({"NCCL_COMM_BLOCKING": "0"}, "in progress", marks=RELEASE),
    pytest.param({"NCCL_COMM_BLOCKING": "1", "PROBE_NON_BLOCKING": "1"}, "launched", marks=RELEASE)])
@on_nccl("installed", "newest")
def test_non_blocking_is_an_option_and_wait_covers_it(job, variables, first_result):
    process = job(FAULT_PROBE, "non-blocking", **variables).expect(0, LIMIT_S)
    assert said(process) == {0: "returned", 1: "returned"} and process.out.count(first_result) == 2, process.describe()


@variants("absent", "on-start")
def test_failed_attempts_name_the_rank_and_leave_nothing(job, variant):
    """The probe counts threads and files, and then uses an older communicator and a new one."""
    # RAS opens its connections at a time of its own.
    process = job(FAULT_PROBE, "retries", variant, PROBE_TIMEOUT_MS=SHORT_MS, NCCL_RAS_ENABLE="0").expect(0, LIMIT_S)
    why = {"absent": "rank 1 of the world never came",
           "on-start": "not ready: rank 1 of the world (did not enter NCCL)"}
    assert process.out.count(why[variant]) == 3 and said(process) == {0: "returned", 1: "returned"}, process.describe()


@variants("timeout", "abort")
def test_rank_that_freezes_in_initialisation(fault, variant):
    text = fault("frozen-in-init", variant, ranks=3, flags=[KILL_AT_ONCE], code=3)[0]
    assert text.endswith({"timeout": "not ready: rank 1 of the world (stopped responding inside NCCL)",
                          "abort": "initialisation: the communicator was aborted"}[variant])


@pytest.mark.parametrize("members, roots", [(16, 1), (256, 2)])
def test_bootstrap_costs_a_few_round_trips(run, ddlaunch, members, roots):
    """The ids of all roots reach all members, at a number of store round trips that does not depend on their count."""
    store = run([ddlaunch, "store", "--port", "0"])
    store.wait_for_text("listening on port", stream="out")
    proxy = CountingProxy(int(store.out.split()[-1]))
    process = run([build_folder() / "tests/integration/nccl_members", "127.0.0.1", proxy.port, members]).expect(0, 60)
    assert process.out == f"answers 1 roots {roots}\n", process.describe()
    trips = proxy.trips()
    # More are for a root, the rank that combines the ids, and the last rank of each step.
    assert len(trips) == members and sorted(trips)[members // 2] <= 6 and max(trips) <= 16


# ---- devices ----

@variants("index", "uuid", "mig")
@on_nccl("installed")
def test_each_rank_sees_its_own_device_only(job, gpus, host, variant):
    names = {"index": ["2", "3"], "uuid": [gpus.uuid(host, 3), gpus.uuid(host, 1)],
             "mig": [gpus.uuid(host, 0, 1), gpus.uuid(host, 1, 1)]}[variant]
    process = job(PROBE, "steps", 1, flags=["--virtual-local-rank"], machine={"mig_instances": int(variant == "mig")},
                  CUDA_VISIBLE_DEVICES=",".join(names))
    assert said(process.expect(0, LIMIT_S)) == {0: "1 sums, device 0", 1: "1 sums, device 0"}


@on_nccl("installed")
def test_each_rank_takes_the_first_of_its_own_devices(job):
    process = job(PROBE, "steps", 1, flags=["--gpus-per-worker=2"])
    assert said(process.expect(0, LIMIT_S)) == {0: "1 sums, device 0", 1: "1 sums, device 0"}


@pytest.mark.parametrize("nccl_version, kind", [
    pytest.param("installed", "gpu", marks=pytest.mark.release_only),
    pytest.param("newest", "mig", marks=[pytest.mark.release_only, RELEASE])], indirect=["nccl_version"])
def test_local_ranks_count_on_while_each_sees_one_device(gpus, host, ddlaunch, kind):
    """As under srun --gpus-per-task=1. A new NCCL takes two MIG instances of one GPU when told to."""
    first, second = (gpus.uuid(host, 0, 1), gpus.uuid(host, 0, 2)) if kind == "mig" else ("0", "1")
    script = f'[ $RANK = 0 ] && d={first} || d={second}; CUDA_VISIBLE_DEVICES=$d exec {gpus.program(PROBE)} steps 1'
    process = host.run(agent(ddlaunch, ["/bin/sh", "-c", script], "--no-python"),
                       env={**gpus.environment(mig_instances=2 * (kind == "mig"), exchange=True),
                            "NCCL_MULTI_RANK_GPU_ENABLE": "1"})
    assert said(process.expect(0, LIMIT_S)) == {0: "1 sums, device 0", 1: "1 sums, device 0"}


@pytest.mark.parametrize("devices", [1, 2])
@on_nccl("installed")
def test_ranks_that_would_share_a_device_are_refused(job, devices):
    process = job(PROBE, "steps", 1, ranks=3, machine={"count": devices}).expect(3, LIMIT_S)
    assert (f"3 ranks on this node and {devices} visible devices: ranks 0, 1 and 2 of the world would share a GPU"
            in process.err), process.describe()


@on_nccl("newest")
def test_ranks_share_a_device_when_told_to(job):
    process = job(PROBE, "steps", 1, machine={"count": 1}, PROBE_SHARE="1", NCCL_MULTI_RANK_GPU_ENABLE="1")
    assert said(process.expect(0, LIMIT_S)) == {0: "1 sums, device 0", 1: "1 sums, device 0"}


@on_nccl("installed")
def test_missing_gpu_is_told_at_once(gpus, host, ddlaunch):
    """The rank that keeps away is not waited for. The CUDA runtime is the real one here."""
    script = f'[ $RANK = 0 ] || exec sleep 600; exec {gpus.program("tests/integration/nccl_elastic")}'
    process = host.run(agent(ddlaunch, ["/bin/sh", "-c", script], "--no-python"), env={"CUDA_VISIBLE_DEVICES": ""})
    assert "nccl_elastic: communicator world (rank 0 of 2): counting the devices: " in process.expect(1, LIMIT_S).err
    no_trace(process)


# ---- deadlines and aborts ----

@variants("wait", "exception", "close", "destructor")
def test_two_communicators_stuck_on_one_stream(fault, variant):
    expected = {"wait": "timeout: .*: the work on the stream is not done within 100 ms",
                "exception": "threw: the program's own error", "close": "timeout: .*: close: not done within",
                "destructor": "returned"}[variant]
    lines = fault("stuck", variant, machine={"exchange": False})
    assert len(lines) == 2 and all(re.match(expected, text) for text in lines.values()), lines


@variants("close", "abort")
def test_graph_that_is_never_destroyed(fault, variant):
    expected = {"close": "timeout: .*CUDA graphs", "abort": "returned"}[variant]
    lines = fault("graph", variant)
    assert len(lines) == 2 and all(re.match(expected, text) for text in lines.values()), lines


@variants("call", "group", "abort", "close", "plain", in_full_tier=2)
def test_frozen_peer(fault, gpus, variant):
    text = fault("frozen-peer", variant, flags=[KILL_AT_ONCE], code=3)[0]
    assert re.match({"call": f"timeout: .*: send: the NCCL call is not done within {SHORT_MS} ms",
                     "group": f"timeout: .*: ncclGroupEnd: the NCCL call is not done within {SHORT_MS} ms",
                     "abort": "error: .*: send: the communicator was aborted",
                     "close": "returned" if gpus.version == "oldest" else "timeout: .*: close: not done within",
                     "plain": "error: .*: check: the communicator was aborted"}[variant], text)


@variants("queued", "global", "c", "local", in_full_tier=3)
def test_rank_that_fails_with_an_open_communicator_ends_the_job(job, variant):
    """Its peer would close after two minutes."""
    job(FAULT_PROBE, "leave", variant).expect(3, 20)


def test_rank_that_is_merely_late_gets_its_sum(fault):
    assert fault("late") == {0: "returned", 1: "returned"}


@on_nccl("installed")
def test_unequal_numbers_of_devices_are_refused(fault):
    assert fault("unequal")[0].endswith("this process has 2 devices, and another has a different number")


# ---- rounds ----

@on_nccl("installed")
def test_threads_of_a_round_make_communicators_at_once(fault):
    assert fault("crossing") == {0: "returned", 1: "returned"}


def test_survivor_keeps_its_process_its_handle_and_its_gpu(job):
    process = job(FAULT_PROBE, "survivor", flags=["--max-restarts=1", "--restart-grace=30"]).expect(0, LIMIT_S)
    assert "rank 1: state of 1, contexts 2\n" in process.out, process.describe()


@RELEASE
def test_ranks_die_during_and_after_initialisation(job):
    flags = ["--max-restarts=4", "--restart-backoff=0", "--restart-grace=30"]
    process = job(PROBE, "rounds", 4, ranks=3, flags=flags).expect(0, 2 * LIMIT_S)
    assert process.out.count("done after 4 restarts") == 3, process.describe()


# ---- C ----

@on_nccl("installed")
def test_c_without_a_launcher(gpus, host):
    process = host.run([gpus.program(C_PROBE)], env=gpus.environment(exchange=True)).expect(0, LIMIT_S)
    assert said(process) == {0: "0/1 on device 0, sum 1"}


@on_nccl("installed")
def test_ranks_meet_although_torchrun_has_counted_their_restarts_differently(gpus, host):
    """torchrun counts a restart only on the nodes whose own worker has failed."""
    place = {**gpus.environment(exchange=True), "WORLD_SIZE": "2", "LOCAL_WORLD_SIZE": "2", "GROUP_RANK": "0",
             "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": "29500", "TORCHELASTIC_USE_AGENT_STORE": "False"}
    numbered = "RANK", "LOCAL_RANK", "TORCHELASTIC_RESTART_COUNT"
    ranks = [host.run([gpus.program(C_PROBE)], env=place | dict.fromkeys(numbered, str(rank))) for rank in range(2)]
    for rank, process in enumerate(ranks):
        assert said(process.expect(0, LIMIT_S)) == {rank: f"{rank}/2 on device {rank}, sum 3"}


@RELEASE
@on_nccl("installed")
def test_c_under_mpirun(gpus, host):
    need("mpirun")
    variables = [f"{name}={value}" for name, value in gpus.environment(exchange=True).items()]
    process = host.run(["mpirun", "-np", "2", "env", *variables, gpus.program(C_PROBE)],
                       env={"OMPI_ALLOW_RUN_AS_ROOT": "1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1",
                            "OMPI_MCA_rmaps_base_oversubscribe": "1", "PATH": os.environ["PATH"]})
    assert said(process.expect(0, LIMIT_S)) == {rank: f"{rank}/2 on device {rank}, sum 3" for rank in range(2)}


def test_c_colours(job):
    assert said(job(C_PROBE, "colours", ranks=4).expect(0, LIMIT_S)) == {
        1: "1/2 on device 1, sum 6", 2: "0/1 on device 2, sum 3", 3: "0/2 on device 3, sum 6"}


@on_nccl("installed")
def test_c_timeout_names_the_rank(job):
    process = job(C_PROBE, "without", int(1000 * TIME_SCALE)).expect(0, LIMIT_S)
    assert said(process)[0].endswith("rank 1 of the world never came")


@on_nccl("installed", "newest")
def test_c_survivor_leaves_a_blocked_sum(job):
    process = job(C_PROBE, "rounds", flags=["--max-restarts=1", "--restart-grace=30"]).expect(0, LIMIT_S)
    assert said(process) == {0: "sum 2 in entry 1", 1: "sum 2 in entry 2"}


# ---- examples ----

@RELEASE
@on_nccl("installed")
def test_hybrid_grid(job):
    """Two rows of two: each communicator has its own two ranks, and the loss is that of a single rank."""
    alone, grid = (job("examples/hybrid_grid", columns, ranks=columns**2).expect(0, LIMIT_S) for columns in (1, 2))
    places = re.findall(r"rank (\d): tensor/(\d) rank (\d) of 2, data/(\d) rank (\d) of 2", grid.out)
    assert sorted(places) == [(str(r), str(r // 2), str(r % 2), str(r % 2), str(r // 2)) for r in range(4)]
    expected, found = (float(re.search(r"loss ([\d.]+) after 50 steps", one.out)[1]) for one in (alone, grid))
    assert found == pytest.approx(expected, rel=1e-3) and expected < 1


@on_nccl("installed")
def test_allreduce_example(job):
    process = job("examples/nccl_allreduce", "--max-bytes", "4096", "--iterations", "4").expect(0, LIMIT_S)
    rows = [line.split() for line in process.out.splitlines() if " float " in line]
    assert [int(row[-8]) for row in rows] == [8 << i for i in range(10)], process.describe()
    assert all(row[-1] == "0" for row in rows), process.describe()
