"""examples/slurm/*.sbatch, submitted as a user would. requeue.sbatch has test_slurm_requeue.py."""
import re

import pytest
from harness.fixtures import ROOT, running_slurm
from harness.slurm import BindingSlurm, why_no_slurm
from harness.waiting import TIME_SCALE, wait_until

SHOW_RESOURCES = ("echo cpus=$(env -u OMP_NUM_THREADS nproc) "
                  "$(scontrol -d show job $SLURM_JOB_ID | grep -om1 ' Mem=[0-9]*')")
WHOLE_NODE = "cpus=2 Mem=100"
EXAMPLES = {path.stem for path in (ROOT / "examples/slurm").glob("*.sbatch")}


@pytest.fixture(scope="module")
def slurm_cluster(tmp_path_factory):
    yield from running_slurm(BindingSlurm, why_no_slurm(), tmp_path_factory)


@pytest.fixture
def apptainer(submit, tmp_path):
    """`apptainer exec IMAGE ...` gives the same view as a container without a name of its own."""
    runtime = tmp_path / "bin" / "apptainer"
    runtime.write_text('#!/bin/sh\nshift 2\nexec unshare --uts sh -c \'hostname container; exec "$@"\' sh "$@"\n')
    runtime.chmod(0o755)


def lines(out):
    return sorted(line for line in out.read_text().splitlines() if not line.startswith(("ddlaunch", "srun", "slurm")))


@pytest.mark.parametrize("example", sorted(EXAMPLES - {"tasks"}))
def test_each_script_gets_the_cpus_and_memory_of_its_nodes(submit, apptainer, example):
    job, out = submit(example, SHOW_RESOURCES, "--nproc-per-node=2", options=["--gpus-per-node=2"])
    job.expect(0)
    assert set(lines(out)) == {WHOLE_NODE}, out.read_text()


@pytest.mark.parametrize("options, granted", [("--cpus-per-task=2 --mem=0", WHOLE_NODE), ("", "cpus=1 Mem=10")])
def test_the_line_of_the_guide_gets_them_or_is_told(slurm, ddlaunch, options, granted):
    guide = (ROOT / "docs/guide/schedulers.md").read_text()
    srun = re.search(r"^(srun .*) --cpus-per-task=2 --mem=0 ddlaunch", guide, re.M)[1]
    worker = ["--nproc-per-node=gpu", "/bin/sh", "-c", SHOW_RESOURCES]
    step = slurm([*srun.split(), *options.split(), ddlaunch, *worker]).expect(0)
    assert set(step.out.splitlines()) == {granted}
    assert step.err.count("--cpus-per-task") == (not options)


def test_a_script_gets_part_of_a_node_as_its_comment_says(submit, tmp_path):
    script = (ROOT / "examples/slurm/static.sbatch").read_text()
    (tmp_path / "part.sbatch").write_text(script.replace("--exclusive --mem=0", "--cpus-per-task=2 --mem=50"))
    job, out = submit(tmp_path / "part", SHOW_RESOURCES, options=["--gpus-per-node=2"])
    job.expect(0)
    assert set(lines(out)) == {"cpus=2 Mem=50"}, out.read_text()


def test_a_job_that_has_all_cpus_and_memory_can_be_asked(submit, slurm, ddlaunch):
    job, out = submit("static", "echo up; exec sleep 600", "--nproc-per-node=1", options=["--parsable", "-N1"])
    wait_until(lambda: out.exists() and "up" in lines(out), job.describe, 20)
    slurm([ddlaunch, "status", job.out.strip()]).expect(0)


def test_static(submit):
    job, out = submit("static", "echo $RANK/$WORLD_SIZE on $SLURMD_NODENAME", options=["--gpus-per-node=2"])
    job.expect(0)
    assert lines(out) == [f"{rank}/6 on n{rank // 2 + 1}" for rank in range(6)], out.read_text()


def test_tasks(submit):
    job, out = submit("tasks", f"echo $RANK $SLURMD_NODENAME $({SHOW_RESOURCES})")
    job.expect(0)
    assert lines(out) == [f"{rank} n{rank // 2 + 1} cpus=1 Mem=100" for rank in range(6)], out.read_text()


def test_heterogeneous(submit):
    job, out = submit("heterogeneous", "echo $RANK/$WORLD_SIZE on $SLURMD_NODENAME")
    job.expect(0)
    assert lines(out) == ["0/5 on n1", "1/5 on n1", "2/5 on n1", "3/5 on n2", "4/5 on n3"], out.read_text()


def test_elastic(submit, mark, tmp_path):
    """A node's agent dies in the first round; the spare takes its place and the job ends well."""
    text = ("if [ $DDLAUNCH_GENERATION = 1 ]; then [ $RANK = 1 ] && kill -9 $PPID; sleep 600; fi; "
            f"echo $RANK/$WORLD_SIZE > {tmp_path}/second.$SLURMD_NODENAME")
    job, out = submit("elastic", text, "--nproc-per-node=1", f"--rdzv-conf=lease_timeout={2 * TIME_SCALE:g}")
    job.expect(0, 40)
    second = sorted(path.read_text().strip() for path in tmp_path.glob("second.*"))
    assert second == ["0/2", "1/2"], out.read_text()


def test_container(submit, apptainer):
    job, out = submit("container", "echo $(hostname) $RANK on $SLURMD_NODENAME", "--nproc-per-node=1")
    job.expect(0)
    assert lines(out) == [f"container {rank} on n{rank + 1}" for rank in range(3)], out.read_text()
