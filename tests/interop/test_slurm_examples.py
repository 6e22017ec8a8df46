"""examples/slurm/*.sbatch, submitted as a user would. requeue.sbatch has test_slurm_requeue.py."""
from harness.waiting import TIME_SCALE


def lines(out):
    return sorted(line for line in out.read_text().splitlines() if not line.startswith(("ddlaunch", "srun", "slurm")))


def test_static(submit):
    job, out = submit("static", "echo $RANK/$WORLD_SIZE on $SLURMD_NODENAME")
    job.expect(0)
    assert lines(out) == [f"{rank}/6 on n{rank // 2 + 1}" for rank in range(6)], out.read_text()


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


def test_container(submit, tmp_path):
    """`apptainer exec IMAGE ...` gives the same view as a container without a name of its own."""
    runtime = tmp_path / "bin" / "apptainer"
    runtime.write_text('#!/bin/sh\nshift 2\nexec unshare --uts sh -c \'hostname container; exec "$@"\' sh "$@"\n')
    runtime.chmod(0o755)
    job, out = submit("container", "echo $(hostname) $RANK on $SLURMD_NODENAME", "--nproc-per-node=1")
    job.expect(0)
    assert lines(out) == [f"container {rank} on n{rank + 1}" for rank in range(3)], out.read_text()
