"""ddlaunch::nccl: NCCL communicators, on the stand-in for NCCL (tests/support/stand_in_nccl) and, as far as one comes
without a GPU, on the real library."""
import os
import re
import time
from pathlib import Path

import pytest

from harness.counting import CountingProxy
from harness.fixtures import ROOT
from harness.launching import agent, no_trace
from harness.nccl_calls import OnOneDevice
from harness.waiting import TIME_SCALE, wait_until

PROGRAMS = Path(os.environ.get("NCCL_PROGRAMS", ROOT / "build/tests/integration"))
EXAMPLES = Path(os.environ.get("NCCL_EXAMPLES", ROOT / "build/examples"))
REAL = pytest.param("real", marks=pytest.mark.release_only)
SHORT_MS = str(int(1500 * TIME_SCALE))  # a timeout that is waited for; all ranks have to start within it


def built(folder, name):
    if not os.access(folder / name, os.X_OK):
        pytest.skip(f"{name} is not built (the real ones need NCCL: see tests/run)")
    return folder / name


@pytest.fixture
def probe(run, ddlaunch):
    """probe(*words, ranks=…, **env): the probe on the stand-in, under the launcher."""

    def start(*words, ranks=4, **env):
        program = [built(PROGRAMS, "nccl_probe_stand_in"), *words]
        return run(agent(ddlaunch, program, workers_here=ranks), env=env)

    return start


def said(process):
    """{rank: text} of the probe's lines."""
    lines = re.findall(r"rank (\d+): (.*)", process.out)
    assert len(lines) == len(dict(lines)), process.describe()
    return {int(rank): text for rank, text in lines}


def errors(process):
    return re.findall(r"nccl_probe: (.*)", process.err)


def test_sums(probe):
    """Each rank takes the device of its local rank."""
    assert said(probe("steps", 3).expect(0)) == {rank: f"3 sums, device {rank}" for rank in range(4)}


def test_several_communicators_and_all_operations(probe):
    assert said(probe("several").expect(0)) == {rank: f"world 4, again 4, row/{rank // 2} 2" for rank in range(4)}


def test_colours_told_over_the_store(probe):
    assert said(probe("colours", ranks=5).expect(0)) == {
        0: "no group", 1: "grid/1 1/2 of 3 and 1", 3: "grid/1 0/2 of 3 and 1",
        2: "grid/0 1/2 of 4 and 2", 4: "grid/0 0/2 of 4 and 2"}


@pytest.mark.parametrize("absent", [0, 2])
def test_rank_that_never_comes_is_named_in_time(probe, absent):
    start = time.monotonic()
    process = probe("without", absent, PROBE_TIMEOUT_MS=SHORT_MS).expect(3)
    assert time.monotonic() - start < 5 * TIME_SCALE
    found = errors(process)
    assert found and all(f"not made within {SHORT_MS} ms: rank {absent} of the world never came" in text and
                         "communicator world (rank " in text for text in found), process.describe()
    no_trace(process)


def test_rank_that_hangs_in_initialisation(probe):
    """All came, so those that are not ready are named."""
    process = probe("steps", 1, PROBE_TIMEOUT_MS=SHORT_MS, STAND_IN_NCCL_FAULT="absent@1").expect(3)
    assert "all ranks came, not ready: ranks 0, 1, 2 and 3 of the world" in process.err, process.describe()


def test_asynchronous_error_names_the_communicator(probe):
    process = probe("steps", 3, STAND_IN_NCCL_FAULT="error@2:2", PROBE_TIMEOUT_MS="60000").expect(3, 20)
    assert "communicator world (rank 2 of 4): " in process.err, process.describe()
    assert "remote process exited or there was a network error: injected by" in process.err, process.describe()
    no_trace(process)


def test_collective_that_hangs_ends_at_the_deadline(probe):
    process = probe("steps", 3, STAND_IN_NCCL_FAULT="hang@3:2", PROBE_TIMEOUT_MS=SHORT_MS).expect(3, 20)
    assert f"the work on the stream is not done within {SHORT_MS} ms" in process.err, process.describe()


@pytest.mark.parametrize("where, text", [
    ("abort", "communicator world (rank {rank} of 2): wait: the communicator was aborted"),
    ("synchronize", "came back")])
def test_abort_from_another_thread_unblocks(probe, where, text):
    process = probe(where, ranks=2, STAND_IN_NCCL_FAULT="hang@0:2", PROBE_TIMEOUT_MS="60000").expect(0, 20)
    assert said(process) == {rank: text.format(rank=rank) for rank in range(2)}


def test_abort_while_it_is_being_made(probe):
    process = probe("abort-start", ranks=2, STAND_IN_NCCL_FAULT="absent@0", PROBE_TIMEOUT_MS="60000").expect(0, 20)
    assert all("the communicator was aborted" in text for text in said(process).values()), process.describe()


def test_fewer_devices_than_ranks(probe):
    process = probe("steps", 1, ranks=3, STAND_IN_CUDA_DEVICES="2", PROBE_TIMEOUT_MS="2000").expect(3)
    assert "3 ranks on this node and 2 visible devices" in process.err and "share_devices" in process.err
    shared = probe("steps", 1, ranks=3, STAND_IN_CUDA_DEVICES="2", PROBE_SHARE="1").expect(0)
    assert said(shared) == {0: "1 sums, device 0", 1: "1 sums, device 1", 2: "1 sums, device 0"}


def test_missing_gpu_is_told_at_once(run, ddlaunch):
    """Neither the rank that keeps away nor the notice timeout of run_elastic, 10 s, is waited for."""
    script = f'[ $RANK = 0 ] || exec sleep 60; exec {built(PROGRAMS, "nccl_elastic_stand_in")}'
    process = run(agent(ddlaunch, ["/bin/sh", "-c", script], "--no-python", workers_here=2),
                  env={"STAND_IN_CUDA_DEVICES": "0"})
    process.wait_for_text("nccl_elastic: communicator world (rank 0 of 2): ", seconds=8)
    assert "device" in process.expect(1).err


class TestOnOneDevice(OnOneDevice):
    @pytest.fixture
    def programs(self):
        return built(PROGRAMS, "nccl_probe_stand_in"), built(PROGRAMS, "nccl_elastic_stand_in")

    @pytest.fixture
    def one_device(self):
        return {"STAND_IN_CUDA_DEVICES": "1", "PROBE_SHARE": "1", "NCCL_MULTI_RANK_GPU_ENABLE": "1"}


def test_lost_rank_is_an_error_for_the_others(run, ddlaunch):
    """With a transport that notices; the launcher starts the job anew, and it ends well."""
    program = ["/bin/sh", "-c", f'[ "$RANK$TORCHELASTIC_RESTART_COUNT" != 20 ] || export STAND_IN_NCCL_FAULT=hang@2:2; '
                           f'exec {built(PROGRAMS, "nccl_probe_stand_in")} steps 5']
    process = run(agent(ddlaunch, program, "--no-python", "--max_restarts=1", workers_here=3),
                  env={"STAND_IN_NCCL_PEER_DEATH": "error", "PROBE_TIMEOUT_MS": SHORT_MS}).expect(0)
    assert len(said(process)) == 3, process.describe()


def loss(process):
    return re.findall(r"^.*loss ([\d.]+) after 50 steps$", process.out, re.MULTILINE)


def test_hybrid_grid(run, ddlaunch):
    """Two rows of two: each communicator has its own two ranks, and the loss is that of a single rank."""
    grid = built(PROGRAMS, "hybrid_grid_stand_in")
    alone = run([grid, "1"]).expect(0)
    process = run(agent(ddlaunch, [grid, "2"], workers_here=4)).expect(0)
    places = re.findall(r"rank (\d): tensor/(\d) rank (\d) of 2, data/(\d) rank (\d) of 2", process.out)
    assert sorted(places) == [(str(r), str(r // 2), str(r % 2), str(r % 2), str(r // 2)) for r in range(4)]
    assert [float(x) for x in loss(process)] == pytest.approx([float(x) for x in loss(alone)], rel=1e-3)
    assert float(loss(alone)[0]) < 1


def test_allreduce_example(run, ddlaunch):
    program = [built(PROGRAMS, "nccl_allreduce_stand_in"), "--max-bytes", "4096", "--iterations", "4"]
    process = run(agent(ddlaunch, program, workers_here=3)).expect(0)
    rows = [line.split() for line in process.out.splitlines() if " float " in line]
    assert [int(row[-8]) for row in rows] == [8 << i for i in range(10)], process.describe()
    assert all(row[-1] == "0" and float(row[-4]) > 0 for row in rows), process.describe()


def listening_sockets(pid):
    """Local ports on which the process listens, of IPv4 and IPv6."""
    own = {os.readlink(f"/proc/{pid}/fd/{fd}") for fd in os.listdir(f"/proc/{pid}/fd")}
    rows = [line.split() for table in ("tcp", "tcp6") for line in Path(f"/proc/net/{table}").read_text().splitlines()[1:]]
    return [row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in own]


@pytest.mark.parametrize("library", ["stand_in", REAL])
@pytest.mark.parametrize("members, roots", [(16, 1), (256, 2)])
def test_bootstrap_costs_a_few_round_trips(run, ddlaunch, library, members, roots):
    """Up to NCCL's initialisation, which needs a GPU: the ids of real bootstrap roots reach all members, at a number of
    store round trips that does not depend on how many there are."""
    program = built(PROGRAMS, f"nccl_members_{library}")
    store = run([ddlaunch, "store", "--port", "0"])
    store.wait_for_text("listening on port", stream="out")
    proxy = CountingProxy(int(store.out.split()[-1]))
    process = run([program, "127.0.0.1", proxy.port, members], env={"NCCL_SOCKET_IFNAME": "lo"})
    process.wait_for_text("\n", stream="out", seconds=60)
    assert process.out == f"members {members} answers 1 roots {roots} different {roots}\n", process.describe()
    wait_until(lambda: len(listening_sockets(process.pid)) == roots, "each root listens", 5)
    trips = proxy.trips()
    print(f"{library}, {members} members: at most {max(trips)} round trips each")
    assert len(trips) == members and max(trips) <= 5


@pytest.mark.release_only
def test_real_library_without_a_gpu(run, ddlaunch):
    """Linked and started for real; what is missing is said in one line."""
    program = built(EXAMPLES, "hybrid_grid")
    process = run(agent(ddlaunch, [program, "1"], workers_here=1), env={"CUDA_VISIBLE_DEVICES": ""}).expect(1)
    assert "hybrid_grid: communicator tensor/0 (rank 0 of 1): counting the devices: " in process.err, process.describe()
    no_trace(process)
