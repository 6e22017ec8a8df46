"""What the tasks of a real Slurm step print: a native program's lines, and the message for several tasks on a node."""
import pytest

ROWS = 25
TWO_ON_EACH = ["srun", "-N2", "--ntasks-per-node=2"]
SHOW = ["--nproc-per-node=1", "--no-python", "/bin/sh", "-c", "echo rank $RANK of $WORLD_SIZE"]


@pytest.fixture
def probe(build_native):
    return build_native("printing_probe.cpp", "c++ -O2")


@pytest.mark.parametrize("printing", ["printf", "cout"])
def test_printed_lines_outlive_a_kill(printing, slurm, ddlaunch, probe, tmp_path):
    line = f"srun {ddlaunch} --nproc-per-node=1 {probe} {printing} kill"
    slurm(["sbatch", "--wait", "-o", tmp_path / "log", "--wrap", line]).wait()
    lines = (tmp_path / "log").read_text().splitlines()
    rows = [line for line in lines if line.startswith("row")]
    assert len(rows) == ROWS, lines
    assert any(line.startswith("ddlaunch:") and line.endswith(rows[-1]) for line in lines), lines


def test_a_pipeline_in_a_task_keeps_its_buffer(slurm, ddlaunch, probe):
    line = f"{ddlaunch} --nproc-per-node=1 {probe} printf flush printf kill | wc -l"
    assert slurm(["srun", "sh", "-c", line]).expect(0).out == f"{ROWS}\n"


@pytest.mark.parametrize("meeting", ["--nnodes=2 --rdzv-endpoint=n1:6000", "--nnodes=1 --master-port=6000"])
def test_tasks_that_want_one_port_are_named(meeting, slurm, ddlaunch, tmp_path):
    """Each node's second task starts only when the job runs. An earlier one would join as a spare."""
    late = f'until [ $SLURM_LOCALID = 0 ] || [ -e {tmp_path}/runs ]; do sleep 0.05; done; exec "$@"'
    step = slurm([*TWO_ON_EACH, "sh", "-c", late, "-", ddlaunch, *meeting.split(), "--nproc-per-node=1", "--no-python",
                  "sh", "-c", f"touch {tmp_path}/runs; exec sleep 600"])
    step.wait_for_text("exit code 68", 20)
    verdict = next(line for line in step.err.splitlines() if "exit code 68" in line)
    assert "4 tasks on 2 nodes" in verdict and "--ntasks-per-node=1" in verdict, step.describe()


def test_each_task_may_be_a_node(slurm, ddlaunch):
    step = slurm([*TWO_ON_EACH, ddlaunch, "--nnodes=4", "--rdzv-endpoint=n1:6000", *SHOW]).expect(0)
    assert sorted(step.out.splitlines()) == [f"rank {rank} of 4" for rank in range(4)]
    assert "--ntasks-per-node" not in step.err
