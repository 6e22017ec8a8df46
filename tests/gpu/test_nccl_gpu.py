"""ddlaunch::nccl on real GPUs: one is enough, several ranks share it then."""
import os
import re
import signal
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.libtorch import compile_probe, errors
from harness.real_gpus import GPUS, needs_a_gpu
from harness.survivors import survives

PROGRAMS = Path(os.environ.get("NCCL_PROGRAMS", ROOT / "build/tests/integration"))
EXAMPLES = Path(os.environ.get("NCCL_EXAMPLES", ROOT / "build/examples"))

pytestmark = needs_a_gpu

# Several ranks on one device: NCCL 2.30 has a variable for it; the probe tells older ones that each rank is a host of
# its own (NCCL_HOSTID), and they reach each other over the loopback interface.
# NCCL hangs if the ranks' channels do not fit on the device, which by default holds two ranks; NVLS cannot be shared.
SHARED = {"PROBE_SHARE": "1", "NCCL_MULTI_RANK_GPU_ENABLE": "1", "NCCL_MAX_CTAS": "2", "NCCL_NVLS_ENABLE": "0",
          "NCCL_SOCKET_IFNAME": "lo", "NCCL_IB_DISABLE": "1", "PROBE_TIMEOUT_MS": "60000"}


@pytest.fixture
def probe(run, ddlaunch):
    def start(*words, ranks=2, **env):
        program = [PROGRAMS / "nccl_probe_real", *words]
        return run(agent(ddlaunch, program, workers_here=ranks), env={**SHARED, **env})

    return start


def lines(process):
    return re.findall(r"rank \d+: (.*)", process.out)


@pytest.mark.parametrize("ranks", [1, 2, 4])
def test_sums(probe, ranks):
    said = lines(probe("steps", 5, ranks=ranks).expect(0, 120))
    assert sorted(said) == sorted(f"5 sums, device {rank % len(GPUS)}" for rank in range(ranks))


def test_several_communicators_and_all_operations(probe):
    said = lines(probe("several", ranks=4).expect(0, 180))
    assert sorted(said) == sorted(f"world 4, again 4, row/{rank // 2} 2" for rank in range(4))


def test_colours_told_over_the_store(probe):
    assert "grid/1 0/2 of 3 and 1" in lines(probe("colours", ranks=4).expect(0, 120))


def test_rank_that_never_comes_is_named_in_time(probe):
    process = probe("without", 1, PROBE_TIMEOUT_MS="3000").expect(3, 60)
    assert "rank 1 of the world never came" in process.err, process.describe()


def test_allreduce_on_all_gpus(run, ddlaunch):
    program = [EXAMPLES / "nccl_allreduce", "--max-bytes", str(64 << 20)]
    process = run(agent(ddlaunch, program, workers_here=len(GPUS))).expect(0, 180)
    rows = [line.split() for line in process.out.splitlines() if " float " in line]
    assert len(rows) == 24 and all(row[-1] == "0" for row in rows), process.describe()


def test_the_node_test_tries_nccl(run, ddlaunch):
    program = EXAMPLES / "nccl_allreduce"
    process = run([ddlaunch, "test", "--standalone", "--nproc-per-node=gpu", program]).expect(0, 600)
    (count,) = re.findall(r"^NCCL [\d.]+ .* (\d+) GPUs?\b.*libnccl", process.err, re.MULTILINE)
    assert "all-reduce" not in process.err, process.describe()
    assert ("bus bandwidth" in process.err) == (int(count) > 1 and "MIG" not in process.err), process.describe()


def test_the_node_test_copies_a_snapshot_into_pinned_memory(run, ddlaunch):
    program = EXAMPLES / "nccl_allreduce"
    process = run([ddlaunch, "test", "--standalone", "--nproc-per-node=gpu", program]).expect(0, 600)
    assert re.search(r"one GPU: \d.*B/s", process.err), process.describe()
    assert "round trip" not in process.err and "pinned" not in process.err, process.describe()


@pytest.mark.parametrize("memory", ["device", "pool"])
def test_ranks_share_an_overlapped_copy(run, ddlaunch, memory):
    def launch(*commands):
        return run(agent(ddlaunch, [PROGRAMS / "overlap_probe_cuda", memory, *commands], workers_here=2)).expect(0, 180)

    assert launch(*5 * ["next", "replicated", "copied", "wait"]).out.count("counts") == 10
    assert launch().out.count("resumed 5") == 2


def test_hybrid_grid_alone(run, ddlaunch):
    process = run(agent(ddlaunch, [EXAMPLES / "hybrid_grid", "1"], workers_here=1)).expect(0, 120)
    assert "after 50 steps" in process.out


def test_snapshots_of_device_memory(run, ddlaunch):
    def launch(steps):
        return run(agent(ddlaunch, [EXAMPLES / "nccl_sharded", steps], workers_here=len(GPUS)))

    undisturbed = launch(100).expect(0, 180)
    stopped = launch(10**9)
    stopped.wait_for_text("step 10,", 180, "out")
    stopped.signal(signal.SIGTERM)
    stopped.expect(66, 60)
    resumed = launch(100).expect(0, 180)
    assert "begins at step 0," not in resumed.out
    last = [set(re.findall(r"rank \d+: step 99, .*", process.out)) for process in (undisturbed, resumed)]
    assert last[0] == last[1] and len(last[0]) == len(GPUS)


def test_libtorch_example_ends_as_with_gloo(run, ddlaunch, tmp_path):
    python = os.environ.get("TORCH_PYTHON") or ROOT / ".venvs/torch/bin/python"
    if not os.access(python, os.X_OK):
        pytest.skip("set TORCH_PYTHON, or run tests/run --full")
    if "C10D_PROBE_BIN" not in os.environ and not (Path(ddlaunch).parent / "src/worker").exists():
        pytest.skip("the probe is compiled against a build of ddlaunch, and with the newest PyTorch")
    example = compile_probe(ddlaunch, python, tmp_path)
    (expected,) = errors(run([example, "gloo"]).expect(0, 60))
    process = run(agent(ddlaunch, [example, "nccl"], workers_here=len(GPUS))).expect(0, 180)
    assert errors(process) == pytest.approx([expected] * len(GPUS), abs=1e-3)


class TestOnOneDevice:
    @pytest.fixture
    def programs(self, run):
        if int(run([PROGRAMS / "nccl_probe_real", "version"]).expect(0, 60).out) < 23000:
            pytest.skip("several ranks on one device need NCCL 2.30")
        return PROGRAMS / "nccl_probe_real", PROGRAMS / "nccl_elastic"

    @pytest.fixture
    def one_device(self):
        return {**SHARED, "CUDA_VISIBLE_DEVICES": os.environ.get("CUDA_VISIBLE_DEVICES", "0").split(",")[0]}

    @pytest.mark.parametrize("ranks", [2, 4])
    def test_ranks_share_it(self, run, ddlaunch, programs, one_device, ranks):
        process = run(agent(ddlaunch, [programs[0], "steps", 5], workers_here=ranks), env=one_device).expect(0, 120)
        assert process.out.count("5 sums, device 0") == ranks, process.describe()

    def test_again_after_a_timeout_and_under_one_name(self, run, ddlaunch, programs, one_device):
        process = run(agent(ddlaunch, [programs[0], "again"], workers_here=3), env=one_device).expect(0, 120)
        assert sorted(re.findall(r"made after (\d) timeouts", process.out)) == ["0", "2", "2"], process.describe()

    def test_a_round_aborts_its_communicators(self, run, ddlaunch, programs, one_device, tmp_path):
        process = survives(run, ddlaunch, tmp_path, [programs[0], "rounds", 4], faults=4, ranks=3, env=one_device)
        assert process.out.count("done after 4 restarts") == 3, process.describe()

    def test_the_elastic_training(self, run, ddlaunch, programs, one_device):
        alone = run([programs[1], 20], env=one_device).expect(0, 120)
        shared = run(agent(ddlaunch, [programs[1], 20], workers_here=2), env=one_device).expect(0, 120)
        losses = [float(loss) for loss in re.findall(r"loss ([\d.]+) after 20", alone.out + shared.out)]
        assert losses == pytest.approx([losses[0]] * 3, abs=1e-4)
