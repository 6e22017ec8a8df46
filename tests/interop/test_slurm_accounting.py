"""What `sacct` shows of a job's end: the table of docs/reference/platforms.md, read from a real slurmdbd."""
import re

import pytest

from harness.accounting import AccountedSlurm, why_no_accounting
from harness.fixtures import running_slurm
from harness.waiting import wait_until

pytestmark = pytest.mark.tier("release")

WAITS = "echo up; exec sleep 600"
FLUSH = 20  # seconds: slurmctld hands jobs on every five


@pytest.fixture(scope="module")
def slurm_cluster(tmp_path_factory):
    """In this file the cluster keeps accounts."""
    yield from running_slurm(AccountedSlurm, why_no_accounting(), tmp_path_factory)


def number_of(job):
    return wait_until(lambda: re.search(r"Submitted batch job (\d+)", job.out), f"a number\n{job.describe()}")[1]


def wait_for_accounts(cluster, expected):
    """{job number: [state and exit code of the job, the same of its step, ...]}: of each run, if it was requeued."""

    def shown():
        found = {}
        for line in cluster.ask("sacct", "-DnP", "-S", "now-1hour", "-o", "JobID,State,ExitCode").splitlines():
            name, state, code = line.split("|")
            if not name.endswith(".batch"):
                found.setdefault(name.partition(".")[0], []).append(f"{state} {code}")
        return {number: found.get(number, [])[:len(lines)] for number, lines in expected.items()}

    try:
        wait_until(lambda: shown() == expected, "", FLUSH, every=0.2)
    except AssertionError:
        assert shown() == expected


def test_exit_codes(slurm, submit):
    """Up to Slurm 25.05 sacct takes 128 off ExitCode, not off DerivedExitCode; that knows the steps that ended before."""
    killed = ("srun ddlaunch --no-python sh -c 'kill -9 $$'; status=$?; "
              "while squeue -hs -j $SLURM_JOB_ID -o %i | grep -q '[.]0$'; do sleep 0.1; done; exit $status")
    killed = number_of(slurm(["sbatch", "-N2", "--ntasks-per-node=1", "--wrap", killed]))
    expected = {killed: ["FAILED 9:0"] * 2}
    ends = [("static", 2, "true", [], "COMPLETED 0:0"),
            ("static", 2, "exit 7", [], "FAILED 7:0"),
            ("static", 2, "exit 7", ["--exit-code=class"], "FAILED 67:0"),
            ("static", 2, "exit 7", ["--no-restart-exit-codes=7"], "FAILED 67:0"),
            ("static", 1, "true", ["--nnodes=2", "--rdzv-endpoint=192.0.2.1:1", "--join-timeout=1"], "FAILED 64:0"),
            ("static", 2, "true", ["--nnodes=3"], "FAILED 2:0"),
            ("elastic", 3, "true", ["--nnodes=4"], "FAILED 2:0")]  # where no result was written
    for i, (example, nodes, text, flags, shown) in enumerate(ends):
        job, _ = submit(example, text, *flags, options=[f"-N{nodes}"], name=f"end{i}")
        expected[number_of(job)] = [shown] * 2
    wait_for_accounts(slurm.cluster, expected)
    assert slurm.cluster.ask("sacct", "-XnP", "-j", killed, "-o", "DerivedExitCode") == "137:0\n"


def test_stopped_from_outside(slurm, submit):
    """scancel, a lost node, a requeued job, and a job that goes on without one of its launchers."""

    def start(name, example="static", options=("-N2",), text=WAITS, count=2):
        job, out = submit(example, text, "--nproc-per-node=1", "--shutdown-timeout=0.2", options=options, name=name)
        wait_until(lambda: out.exists() and out.read_text().count("up\n") == count,
                   f"workers of {name}\n{job.describe()}", 20)
        return number_of(job)

    ask = slurm.cluster.ask
    lost = start("lost", options=["-N1", "-w", "n3", "--no-requeue"], count=1)
    ask("scontrol", "update", "NodeName=n3", "State=DOWN", "Reason=test")
    ask("scontrol", "update", "NodeName=n3", "State=RESUME")
    requeued = start("requeued", "requeue", ["-N1", "-w", "n1"], f"[ $SLURM_RESTART_COUNT ] && exit; {WAITS}", 1)
    ask("scancel", "--signal=TERM", f"{requeued}.0")
    slurm.cluster.start_requeued(requeued)
    job = start("job")
    step = start("step", options=["-N1"], count=1)  # of more nodes one may see the others die first, and say 65
    ask("scancel", job)
    ask("scancel", f"{step}.0")
    elastic, _ = submit("elastic", "[ $DDLAUNCH_GENERATION = 1 ] || exit 0; [ $RANK = 1 ] && kill -9 $PPID; exec sleep 600",
                        "--nproc-per-node=1")
    wait_for_accounts(slurm.cluster, {
        lost: ["NODE_FAIL 0:0"],  # of the step only what its other nodes could still say
        requeued: ["REQUEUED 0:0", "FAILED 65:0", "COMPLETED 0:0", "COMPLETED 0:0"],
        job: ["CANCELLED by 0 0:0", "FAILED 66:0"],
        step: ["FAILED 9:0", "CANCELLED by 0 0:9"],
        number_of(elastic): ["COMPLETED 0:0", "CANCELLED 0:9"]})
