"""One binary, unchanged, under ddlaunch, torchrun, srun and mpirun: its place, the store, and a sum over all ranks."""
import os
import re

import pytest

from harness import messages
from harness.fixtures import ROOT, need, program
from harness.launching import agent
from harness.repeats import in_release

DDLAUNCH, TORCHRUN, SLURM, OPEN_MPI, ENVIRONMENT = 1, 2, 3, 4, 6
MPIRUN = ["mpirun", "--allow-run-as-root", "--oversubscribe"]
EIGHT = ["srun", "-N3", "-n8", "--overcommit"]


@pytest.fixture
def probe():
    return program("WORLD_PROBE_BIN", "build/tests/interop/world_probe")


@pytest.fixture
def plain_c():
    return program("PLAIN_C_BIN", "build/examples/plain_c/plain_c")


@pytest.fixture
def torchrun():
    python = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs" / "torch" / "bin" / "python")
    if not os.access(python, os.X_OK):
        pytest.skip("no PyTorch 2.16 (set TORCH_PYTHON, or run tests/run --full)")
    return [python, "-m", "torch.distributed.run"]


def places(process, ranks, source):
    """[(local rank, local size, node, nodes)] by rank, after all have said that all is well."""
    lines = re.findall(r"rank (\d+) of (\d+), local (\d+) of (\d+) on node (\d+) of (\d+), from (\d+): all told, sum (\d+)",
                       process.out)
    found = {int(rank): tuple(map(int, rest)) for rank, *rest in lines}
    assert sorted(found) == list(range(ranks)) and len(lines) == ranks, process.describe()
    assert {(place[0], place[5], place[6]) for place in found.values()} == {(ranks, source, ranks)}, process.describe()
    return [found[rank][1:5] for rank in range(ranks)]


def on_one_node(ranks, nodes=1):
    return [(rank, ranks, 0, nodes) for rank in range(ranks)]


def test_ddlaunch(run, ddlaunch, probe):
    done = run(agent(ddlaunch, ["--no-python", probe], workers_here=4)).expect(0)
    assert places(done, 4, DDLAUNCH) == on_one_node(4)


@pytest.mark.parametrize("store", ["of the agent", in_release("of rank 0")])
def test_torchrun(run, torchrun, probe, store):
    env = {"TORCH_DISABLE_SHARE_RDZV_TCP_STORE": "1"} if store == "of rank 0" else {}
    command = [*torchrun, "--standalone", "--nproc-per-node=4", "--no-python", probe]
    assert places(run(command, env=env).expect(0, 60), 4, TORCHRUN) == on_one_node(4)


def test_srun(slurm, probe):
    step = slurm([*EIGHT, probe]).expect(0, 30)
    assert places(step, 8, SLURM) == [(local, size, node, 3) for node, size in enumerate((3, 3, 2))
                                      for local in range(size)]


def test_srun_on_one_node(slurm, probe):
    assert places(slurm(["srun", "-n4", "-N1", "--overcommit", probe]).expect(0, 30), 4, SLURM) == on_one_node(4)


def test_srun_with_a_given_master(slurm, probe):
    step = slurm(["srun", "-N2", probe], env={"MASTER_ADDR": "n1", "MASTER_PORT": "29123"}).expect(0, 30)
    places(step, 2, SLURM)


def test_srun_of_two_components(slurm, probe):
    step = slurm(["srun", "-N1", "-n1", ":", "-N2", "-n3", "--overcommit", probe]).expect(0, 30)
    assert places(step, 4, SLURM) == [(0, 1, 0, 3), (0, 2, 1, 3), (1, 2, 1, 3), (0, 1, 2, 3)]


def test_batch_script(slurm, probe, tmp_path):
    """Itself alone, though its variables speak of four tasks; with srun inside of it, the step's tasks."""
    script = tmp_path / "script"
    script.write_text(f"#!/bin/sh\n{probe} && srun -n3 {probe}\n", encoding="ascii")
    slurm(["sbatch", "--wait", "-N2", "-n4", "--overcommit", f"--output={tmp_path}/out", script]).expect(0, 30)
    first, *others = (tmp_path / "out").read_text().splitlines()
    assert first == "alone" and sorted(line.split(",")[0] for line in others) == [f"rank {i} of 3" for i in range(3)]


def test_srun_by_half(slurm, probe):
    step = slurm(["srun", "-n1", "env", "-u", "SLURM_STEP_NODELIST", "-u", "SLURM_LOCALID", probe])
    assert "SLURM_STEP_NODELIST, SLURM_LOCALID missing" in step.expect(1).err, step.describe()


def test_rank_zero_must_be_on_the_master(slurm, probe):
    step = slurm(["srun", "-n1", "env", "SLURM_STEP_NODELIST=203.0.113.[7-8]", "SLURM_STEP_TASKS_PER_NODE=1,1",
                  "SLURM_STEP_NUM_TASKS=2", "SLURM_NTASKS=2", probe])
    step.expect(1)
    assert f"rank 0: 203.0.113.7 is {messages.NOT_OUR_ADDRESS}" in step.err, step.describe()


def test_mpirun(run, probe):
    need("mpirun")
    assert places(run([*MPIRUN, "-np", "8", probe]).expect(0, 30), 8, OPEN_MPI) == on_one_node(8)


def test_mpirun_in_an_allocation(slurm, probe):
    """Its daemons are the tasks of a step, whose variables the ranks inherit: three tasks, six ranks."""
    need("mpirun")
    env = {"MASTER_ADDR": "n1", "MASTER_PORT": "29444", "OMPI_MCA_oob_tcp_if_include": "lo"}
    command = ["salloc", "-N3", "-n6", "--overcommit", *MPIRUN, "-np", "6", "-x", "MASTER_ADDR", "-x", "MASTER_PORT"]
    assert places(slurm([*command, probe], env=env).expect(0, 30), 6, OPEN_MPI) == [(rank % 2, 2, 0, 0)
                                                                                  for rank in range(6)]


@pytest.mark.parametrize("end", ["_Exit", "quick_exit"])
def test_rank_zero_leaves_last(run, slurm, probe, end):
    """Also where the program skips its destructors, and with them what the library does at exit()."""
    need("mpirun")
    assert places(run([*MPIRUN, "-np", "4", probe, end]).expect(0, 30), 4, OPEN_MPI) == on_one_node(4)
    assert len(places(slurm([*EIGHT, probe, end]).expect(0, 30), 8, SLURM)) == 8


@pytest.mark.tier("release")
def test_digits_again_and_again(run, slurm, digits):
    need("mpirun")
    for _ in range(3):
        assert "ranks=4" in run([*MPIRUN, "-np", "4", digits, "--epochs=1"]).expect(0, 30).out
        assert "ranks=8" in slurm([*EIGHT, digits, "--epochs=1"]).expect(0, 30).out


def test_plain_variables(run, probe):
    ranks = [run([probe], env={"RANK": str(rank), "WORLD_SIZE": "3", "MASTER_ADDR": "127.0.0.1",
                               "MASTER_PORT": "29231"}) for rank in range(3)]
    for rank, process in enumerate(ranks):
        assert f"rank {rank} of 3, local 0 of 1 on node {rank} of 3, from {ENVIRONMENT}: all told, sum 3" in \
            process.expect(0, 30).out


def test_the_c_program(run, slurm, plain_c):
    need("mpirun")
    assert run([*MPIRUN, "-np", "4", plain_c]).expect(0, 30).out.count("all squares are there") == 4
    assert slurm([*EIGHT, plain_c]).expect(0, 30).out.count("all squares are there") == 8
