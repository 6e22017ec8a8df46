"""When --requeue and requeue.sbatch requeue a job and when it ends; and the manual's chains and arrays."""
import re
import shlex
import signal

import pytest
from harness.fixtures import PYTHON, python_package
from harness.slurm import KILL_WAIT
from harness.waiting import wait_until

WAITS = "echo up; exec sleep 600"
LOSES_ITS_NODE = "kill -9 $PPID"


class Job:
    def __init__(self, slurm, submitted):
        sbatch, self.log = submitted
        self.cluster = slurm.cluster
        self.number = wait_until(lambda: re.search(r"Submitted batch job (\d+)", sbatch.out), sbatch.describe)[1]

    def said(self):
        return self.log.read_text() if self.log.exists() else ""

    def await_runs(self, count):
        wait_until(lambda: self.said().count("up\n") == count, self.said, 20)

    def await_end(self, state, restarts=0):
        wait_until(lambda: self.cluster.job(self.number)["JobState"] == state, self.said, 20, every=0.05)
        assert self.cluster.job(self.number)["Restarts"] == str(restarts)


@pytest.fixture
def requeueing(submit, slurm):
    def start(text, *options, example="requeue"):
        return Job(slurm, submit(example, text, "--nproc-per-node=1", options=["-N1", *options]))

    return start


@pytest.fixture
def training(tmp_path):
    """The shell text that runs a training of 500 steps. It is slow until it has resumed."""
    (tmp_path / "train.py").write_text("""
import ddlaunch, time
snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
for step in range(newest.step if newest else 0, 500):
    if snapshots.due(step):
        snapshots.take(step, b"state")
    time.sleep(0 if newest else 0.05)
    print("step", step, flush=True)
snapshots.finish()
""")
    return f"PYTHONPATH={python_package()} exec {PYTHON} -B train.py"


def test_a_job_that_a_person_has_stopped_is_not_requeued(requeueing, slurm, ddlaunch):
    job = requeueing(WAITS)
    job.await_runs(1)
    slurm([ddlaunch, "stop", job.number]).expect(0)
    job.await_end("FAILED")
    assert "it was stopped with `ddlaunch stop`" in job.said()


def test_nor_is_one_that_was_cancelled(requeueing, slurm):
    job = requeueing(WAITS)
    job.await_runs(1)
    slurm.cluster.ask("scancel", job.number)
    job.await_end("CANCELLED")
    assert "it was cancelled" in job.said()


def test_one_that_preemption_has_cancelled_is_requeued_until_a_person_cancels_it(requeueing, slurm):
    job = requeueing(WAITS, "-p", "cancelling", "-w", "n1")
    job.await_runs(1)
    slurm(["srun", "-p", "urgent", "-w", "n1", "--exclusive", "true"]).expect(0)
    slurm.cluster.start_requeued(job.number)
    job.await_runs(2)
    slurm.cluster.ask("scancel", job.number)
    job.await_end("CANCELLED", restarts=1)


def test_a_job_whose_program_has_failed_is_not_requeued(requeueing):
    job = requeueing("exit 3")
    job.await_end("FAILED")
    assert "is not requeued: another try" in job.said()
    assert job.cluster.job(job.number)["ExitCode"] == "67:0"


def test_a_planned_stop_and_a_killed_agent_are_requeued(requeueing, slurm, tmp_path):
    job = requeueing(f"case ${{SLURM_RESTART_COUNT:-0}} in 1) {LOSES_ITS_NODE} ;; 2) exit ;; esac; {WAITS}")
    job.await_runs(1)
    slurm.cluster.ask("scancel", "--signal=TERM", job.number)
    for restarts in (1, 2):
        slurm.cluster.start_requeued(job.number, restarts)
    job.await_end("COMPLETED", restarts=2)
    assert not list(tmp_path.glob("*.requeue"))


@pytest.fixture
def with_flag(slurm, ddlaunch, tmp_path):
    """with_flag(shell text, sbatch's options, ddlaunch's flags): a job with nothing but the flag."""
    def start(text, options, *flags):
        line = shlex.join(["srun", ddlaunch, "--requeue", *flags, "/bin/sh", "-c", text])
        log = tmp_path / "log"
        return Job(slurm, (slurm(["sbatch", "-o", log, "--open-mode=append", *options.split(), "--wrap", line]), log))

    return start


def test_the_flag_stops_the_job_before_its_limit_and_waits_for_all_tasks(with_flag, slurm, tmp_path):
    """Rank 3 saves for longer than Slurm would wait after a requeue."""
    save = f"[ $RANK = 3 ] && sleep {KILL_WAIT + 1}; touch saved$RANK; exit"
    job = with_flag(f"[ $SLURM_RESTART_COUNT ] && exit; trap '{save}' TERM; echo up; sleep 600 & wait",
                    "-N2 --ntasks-per-node=2 --time=1")
    job.await_runs(4)
    wait_until(lambda: "is requeued" in job.said(), job.said, 45, every=0.2)
    slurm.cluster.start_requeued(job.number)
    job.await_end("COMPLETED", restarts=1)
    assert len(list(tmp_path.glob("saved*"))) == 4 and "TIME LIMIT" not in job.said()


FAILS_ON_N2 = "[ $SLURMD_NODENAME = n2 ] && exit 1; [ $SLURM_RESTART_COUNT ] || sleep 600"


@pytest.mark.parametrize("tasks, text, flag", [(1, "true", "--node-check=test $SLURMD_NODENAME != n2"),
                                               (2, "true", "--node-check=sleep 1; test $SLURMD_NODENAME != n2"),
                                               (1, FAILS_ON_N2, "--max-restarts=1")],
                         ids=["check", "check of two tasks", "failures"])
def test_a_sick_node_is_excluded(with_flag, slurm, tasks, text, flag):
    job = with_flag(text, f"-N2 --ntasks-per-node={tasks}", flag)
    wait_until(lambda: "for the administrators: node n2" in job.said(), job.said, 30)
    slurm.cluster.start_requeued(job.number)
    job.await_end("COMPLETED", restarts=1)
    assert [slurm.cluster.job(job.number)[key] for key in ("ExcNodeList", "NodeList")] == ["n2", "n[1,3]"]


@pytest.mark.parametrize("waits", [False, True], ids=["at once", "stopped while it waits"])
@pytest.mark.parametrize("node", ["n1", "n2"], ids=["coordinator", "member"])
def test_a_node_that_falls_sick_is_excluded_before_rejoin_timeout(with_flag, slurm, node, waits):
    """SIGWINCH is what the first task sends to the step before the time limit."""
    text = f"[ $SLURMD_NODENAME = {node} ] && sleep 1 && touch {node}.sick && exit 1; exec sleep 600"
    job = with_flag(text, "-N2 --ntasks-per-node=2", "--max-restarts=1", "--node-check=test ! -e $SLURMD_NODENAME.sick",
                    *["--rdzv-conf=rejoin_timeout=600"] * waits)
    if waits:
        wait_until(lambda: "waiting for nodes" in job.said(), job.said, 20)
        slurm.cluster.ask("scancel", f"--signal={signal.SIGWINCH:d}", f"{job.number}.0")
    wait_until(lambda: "is requeued" in job.said(), job.said, 20)
    print(job.said())
    assert slurm.cluster.job(job.number)["ExcNodeList"] == node, job.said()


def test_a_node_that_no_other_can_replace_is_not_excluded(with_flag, slurm):
    job = with_flag(FAILS_ON_N2, "-N3", "--max-restarts=1")
    job.await_end("FAILED")
    assert slurm.cluster.job(job.number)["ExcNodeList"] == "(null)"


def test_the_flag_says_at_the_start_if_the_job_cannot_be_requeued(with_flag, slurm, ddlaunch):
    job = with_flag(WAITS, "-N2 --no-requeue")
    wait_until(lambda: "cannot be requeued, because it was submitted without" in job.said(), job.said, 20)
    step = slurm(["srun", ddlaunch, "--requeue", "/bin/sleep", "600"])
    step.wait_for_text("only jobs that were submitted with sbatch")
    assert "cannot be requeued" in slurm([ddlaunch, "--requeue", "/bin/true"]).expect(0).err


@pytest.fixture
def small_disk(slurm, tmp_path):
    """The directory for snapshots has room for 1 MiB."""
    directory = tmp_path / "snapshots"
    directory.mkdir()
    slurm(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", directory]).expect(0)
    yield directory
    slurm(["umount", "--lazy", directory]).expect(0)


@pytest.mark.tier("release")
@pytest.mark.parametrize("stop, restarts", [(["scancel", "--signal=TERM"], 3), (["scontrol", "requeue"], 4)])
def test_it_gives_up_when_snapshots_keep_missing_the_disk(requeueing, slurm, training, small_disk, tmp_path, stop,
                                                          restarts):
    """Only the first run's state fits. A job that Slurm has requeued ends at its next start."""
    (tmp_path / "train.py").write_text("""
import ddlaunch, time
snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
for count, step in enumerate(range(newest.step if newest else 0, 9999)):
    if snapshots.due(step):
        snapshots.take(step, b"x" * (2_000_000 if newest else 1))
    time.sleep(0.05)
    if count == 5:
        print("up", flush=True)
""")
    job = requeueing(training)
    for run in range(1, 5):
        job.await_runs(run)
        slurm.cluster.ask(*stop, job.number)
        if run <= restarts:
            slurm.cluster.start_requeued(job.number, run)
    job.await_end("FAILED", restarts)
    assert re.search("giving up.* 3 runs .*No space left", job.said().splitlines()[-1]), job.said()


@pytest.mark.tier("release")
def test_it_gives_up_when_its_own_directory_is_full(requeueing, slurm, small_disk):
    job = requeueing(f"head -c 2M /dev/zero >> filler; {WAITS}", f"--chdir={small_disk}")
    for run in (1, 2, 3):
        job.await_runs(run)
        slurm.cluster.ask("scancel", "--signal=TERM", job.number)
        if run < 3:
            slurm.cluster.start_requeued(job.number, run)
    job.await_end("FAILED", restarts=2)
    assert re.search("giving up.*wrote no result", job.said().splitlines()[-1]), job.said()


def test_a_task_of_an_array_requeues_only_itself(requeueing, slurm):
    """The last task has the job id of the array."""
    job = requeueing(f"[ $SLURM_RESTART_COUNT ] && exit; {WAITS}", "--array=1-2")
    job.await_runs(2)
    slurm.cluster.ask("scancel", "--signal=TERM", f"{job.number}_2")
    slurm.cluster.start_requeued(f"{job.number}_2")
    wait_until(lambda: slurm.cluster.job(f"{job.number}_2")["JobState"] == "COMPLETED", job.said, 20, every=0.05)
    first = slurm.cluster.job(f"{job.number}_1")
    assert (first["JobState"], first["Restarts"]) == ("RUNNING", "0")


def test_a_task_does_not_continue_one_that_waits_for_its_requeue(requeueing, slurm, training):
    job = requeueing(training, "--array=1-2%1")
    wait_until(lambda: "step 3\n" in job.said(), job.said, 20)
    slurm.cluster.ask("scancel", "--signal=TERM", f"{job.number}_1")
    wait_until(lambda: job.said().count("step 0\n") == 2, job.said, 20)
    assert "continues the training" not in job.said()


def test_an_allocation_for_more_tasks_gets_one_launcher_on_each_node(requeueing):
    job = requeueing("echo rank $RANK of $WORLD_SIZE", "-N2", "--ntasks-per-node=2")
    job.await_end("COMPLETED")
    assert sorted(re.findall("^rank .*", job.said(), re.M)) == ["rank 0 of 2", "rank 1 of 2"]


def test_a_chain_goes_on_and_its_surplus_jobs_do_nothing(submit, slurm, training):
    options = ["-N1", "--dependency=singleton", "--signal=TERM@120"]
    chain = [Job(slurm, submit("static", training, "--nproc-per-node=1", "--resume=latest", options=options, name=name))
             for name in ("first", "second", "third")]
    wait_until(lambda: "step 3\n" in chain[0].said(), chain[0].said, 20)
    slurm.cluster.ask("scancel", "--signal=TERM", chain[0].number)
    for job, state in zip(chain, ("FAILED", "COMPLETED", "COMPLETED"), strict=True):
        job.await_end(state)
    steps = [re.findall(r"^step (\d+)$", job.said(), re.M) for job in chain]
    assert list(map(int, steps[0] + steps[1])) == list(range(500))
    assert not steps[2]
    assert "has finished" in chain[2].said()
