"""Lines that were written for srun, with ddlaunch behind that word or in its place, beside plain srun."""
import contextlib
import json
import shlex
from functools import partial

import pytest
from harness import procfs
from harness.fixtures import PYTHON, python_package, running_slurm
from harness.slurm import DeviceSlurm, Slurm, why_no_freezer, why_no_slurm
from harness.snapshots import memory_files, mount
from harness.waiting import wait_until

release = pytest.mark.tier("release")
TWO_ON_EACH = ["-N2", "--ntasks-per-node=2"]
PLACE = "$SLURMD_NODENAME $SLURM_LOCALID $SLURM_NTASKS ${CUDA_VISIBLE_DEVICES--} $(grep ^Cpus /proc/self/status)"
# It records each signal, and goes on for a second after the first, so that a second one would show.
COUNTS_SIGNALS = """
import os, signal, sys, time
signal.signal(getattr(signal, sys.argv[1]), lambda *_: print("got it", flush=True))
print("ready", flush=True)
signal.pause()
time.sleep(1)
"""
CRASHES_ONCE = """
import ddlaunch, os, time
snapshots = ddlaunch.Snapshots("snapshots", identity="count")
newest = snapshots.resume()
rank = os.environ["RANK"]
if newest:
    print("rank", rank, "resumes with", bytes(newest.own.data).decode(), flush=True)
for step in range(0 if newest else 6000):
    if snapshots.due(step):
        snapshots.take(step, f"state {rank}".encode())
    time.sleep(0.05)
    if step == 40 and rank == "3":
        os.abort()
"""


@pytest.fixture(scope="module")
def slurm_cluster(tmp_path_factory):
    """With cgroups, Slurm signals only its tasks, as on most clusters."""
    kind = partial(DeviceSlurm, proctrack="cgroup", kill_wait=10)
    yield from running_slurm(kind, why_no_slurm() or why_no_freezer(), tmp_path_factory)


@pytest.mark.parametrize("options", [
    "-N2 --ntasks-per-node=2 --gpus-per-task=1",
    pytest.param("-N3 -n5 --distribution=cyclic --gpus-per-node=2", marks=release),
    pytest.param("-N2 -n3", marks=release)])
def test_workers_have_the_places_of_sruns_tasks(slurm, ddlaunch, options):
    def places(launcher, rank):
        step = slurm(["salloc", *options.split(), *launcher, "/bin/sh", "-c", f"echo ${rank} {PLACE}"]).expect(0)
        slurm.cluster.settle()  # Slurm would give the next job other nodes while these are still completing.
        return sorted(step.out.splitlines())

    assert places(["srun", ddlaunch], "RANK") == places([ddlaunch], "RANK") == places(["srun"], "SLURM_PROCID")


def test_the_first_task_waits_for_no_latecomer(slurm, ddlaunch):
    """The coordinator would stay for 2 s if it took the tasks of a machine for one."""
    step = slurm(["srun", *TWO_ON_EACH, "sh", "-c", f"{ddlaunch} /bin/true && date +%s.%N"]).expect(0)
    ends = [float(line) for line in step.out.split()]
    assert max(ends) - min(ends) < 1.5


@release
def test_each_task_is_a_worker_although_there_are_fewer_gpus(slurm, ddlaunch):
    job = slurm(["salloc", *TWO_ON_EACH, "--gres=gpu:1", ddlaunch, "/bin/sh", "-c", "echo $RANK/$WORLD_SIZE"]).expect(0)
    assert sorted(job.out.split()) == [f"{rank}/4" for rank in range(4)]


def test_status_and_drain_know_the_real_nodes(slurm, ddlaunch):
    step = slurm(["srun", *TWO_ON_EACH, ddlaunch, "/bin/sh", "-c", "echo $SLURM_JOB_ID; exec sleep 600"])
    wait_until(lambda: step.out.count("\n") == 4, step.describe, 20)
    job = step.out.split()[0]
    nodes = json.loads(slurm([ddlaunch, "status", "--json", job]).expect(0).out)["nodes"]
    assert [(node["name"], [rank["rank"] for rank in node["ranks"]]) for node in nodes] == [("n1", [0, 1]),
                                                                                           ("n2", [2, 3])]
    refusal = slurm([ddlaunch, "drain", "n2", job]).expect(1).err
    assert "without n2" in refusal and "minimum of 2" in refusal
    assert "4 ranks on 2 nodes" in step.err and "4 nodes" not in step.err


def test_kill_on_bad_exit_allows_a_restart_and_keeps_the_code(slurm, ddlaunch):
    worker = "echo round $TORCHELASTIC_RESTART_COUNT; sleep 0.3; [ $RANK = 3 ] && exit 7; exec sleep 600"
    step = slurm(["srun", *TWO_ON_EACH, "--kill-on-bad-exit", ddlaunch, "--max-restarts=1", "--monitor-interval=1",
                  "/bin/sh", "-c", worker]).expect(7)
    assert "round 1" in step.out
    messages = [line.partition(": ")[2] for line in step.err.splitlines() if line.startswith("ddlaunch[")]
    assert len(messages) == len(set(messages)) and step.err.count("--monitor-interval") == 1, step.err


@pytest.mark.parametrize("distribution", ["block", pytest.param("cyclic", marks=release)])
def test_snapshots_outlive_a_crash(slurm, ddlaunch, tmp_path, distribution):
    (tmp_path / "train.py").write_text(CRASHES_ONCE)
    step = slurm(["srun", *TWO_ON_EACH, f"--distribution={distribution}", ddlaunch, "--max-restarts=1", "train.py"],
                 {"PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON}).expect(0, 60)
    assert sorted(step.out.splitlines()) == [f"rank {rank} resumes with state {rank}" for rank in range(4)]


@release
@pytest.mark.parametrize("name, target", [("USR1", "--batch"), ("USR1", ""), ("TERM", "--batch"), ("TERM", "")])
def test_a_signal_reaches_each_worker_once(slurm, ddlaunch, tmp_path, name, target):
    log = tmp_path / "log"
    log.touch()
    (tmp_path / "count.py").write_text(COUNTS_SIGNALS)
    line = "exec " + shlex.join([ddlaunch, f"--python={PYTHON}", "count.py", f"SIG{name}"])
    job = slurm(["sbatch", "--parsable", *TWO_ON_EACH, "-o", log, "--wrap", line]).expect(0).out.strip()
    wait_until(lambda: log.read_text().count("ready") == 4, log.read_text, 30)
    status = json.loads(slurm([ddlaunch, "status", "--json", job]).expect(0).out)
    assert sum(len(node["ranks"]) for node in status["nodes"]) == 4
    slurm.cluster.ask("scancel", f"--signal={name}", *target.split(), job)
    wait_until(lambda: slurm.cluster.job(job)["JobState"] in ("COMPLETED", "FAILED"), log.read_text, 30, every=0.1)
    assert log.read_text().count("got it") == 4, log.read_text()


HOLDS_A_SNAPSHOT = """
import ddlaunch, os, signal
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
snapshots.take(1, f"<state of rank {os.environ['RANK']}>".encode())
assert snapshots.wait()
print(os.environ["SLURMD_NODENAME"], os.getppid(), flush=True)
signal.pause()
"""


HOLDS_REPLICATED_STATE = """
import ddlaunch, os, signal
snapshots = ddlaunch.Snapshots("snapshots" + os.environ["SLURM_JOB_ID"])
snapshots.resume()
with snapshots.taking(1) as writer:
    writer.own.write(b"o" * (1 << 20))
    if writer.replicated.is_wanted:
        writer.replicated.write(b"r" * (8 << 20))
assert snapshots.wait()
os.write(1, b"%d %d\\n" % (os.getpid(), os.getppid()))
signal.pause()
"""


def test_the_tasks_of_a_node_keep_one_copy_of_replicated_state(slurm, ddlaunch, tmp_path):
    def bytes_held(*launch):
        step = slurm(["srun", "-N1", *launch, "train.py"], {"PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON})
        wait_until(lambda: step.out.count("\n") == 4, step.describe, 30)
        files = {inode: size for pid in step.out.split() for inode, (_, size) in memory_files(int(pid)).items()}
        return sum(files.values())

    (tmp_path / "train.py").write_text(HOLDS_REPLICATED_STATE)
    one_task = bytes_held("-n1", ddlaunch, "--nproc-per-node=4")
    assert 12 << 20 <= bytes_held("-n4", "--overcommit", ddlaunch) <= 1.2 * one_task


def test_kill_on_bad_exit_does_not_cut_the_write_of_the_first_task(slurm, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(HOLDS_REPLICATED_STATE.replace("8 << 20", "256 << 20"))
    step = slurm(["srun", "-N1", "-n2", "--kill-on-bad-exit", ddlaunch, "train.py"],
                 {"PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON})
    wait_until(lambda: step.out.count("\n") == 2, step.describe, 30)
    slurm.cluster.ask("scancel", "--signal=TERM", slurm.cluster.ask("squeue", "-h", "-o", "%i").strip() + ".0")
    step.expect(66, 60)
    assert sorted(path.suffix for path in tmp_path.glob("snapshots*/run*")) == [".rank0", ".rank1", ".replicated"]


FINISHES = """
import ddlaunch, os, sys, time
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
snapshots.take(1, b"state")
snapshots.finish()
if os.environ["RANK"] == "1":
    time.sleep(0.5)
    if sys.argv[1] == "crashes":
        os.abort()
"""


@pytest.mark.parametrize("final_save", ["succeeds", "crashes"])
def test_a_finished_training_stays_if_another_tasks_wrapper_hides_a_crash(slurm, ddlaunch, tmp_path, final_save):
    (tmp_path / "train.py").write_text(FINISHES)
    slurm(["srun", "-N1", "-n2", ddlaunch, "/bin/sh", "-c", f"{PYTHON} train.py {final_save}; true"],
          {"PYTHONPATH": python_package()}).expect(0, 60)
    assert len(list(tmp_path.glob("snapshots/*.rank*"))) == (2 if final_save == "crashes" else 0)


def test_the_library_finds_the_store_behind_a_wrapper_with_its_own_port(slurm, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(FINISHES)
    slurm(["srun", *TWO_ON_EACH, ddlaunch, "/bin/sh", "-c", f"MASTER_PORT=6001 exec {PYTHON} train.py succeeds"],
          {"PYTHONPATH": python_package()}).expect(0, 30)


@release
@pytest.mark.parametrize("distribution", ["block", "cyclic"])
def test_a_snapshots_copy_goes_to_another_machine(cluster, ddlaunch, environment, track, tmp_path, distribution):
    if reason := why_no_slurm():
        pytest.skip(reason)
    hosts = cluster(2)
    for host in hosts:
        (tmp_path / host.name).write_text(host.name)
        mount(host, "--bind", tmp_path / host.name, "/proc/sys/kernel/random/boot_id")
    (tmp_path / "train.py").write_text(HOLDS_A_SNAPSHOT)
    (tmp_path / "slurm").mkdir()
    with contextlib.closing(Slurm(tmp_path / "slurm", environment, hosts=hosts.hosts)) as slurm:
        step = slurm.run(["srun", *TWO_ON_EACH, f"--distribution={distribution}", ddlaunch, "train.py"], track,
                         {**environment, "PYTHONPATH": python_package(), "PYTHON_EXEC": PYTHON}, tmp_path)
        wait_until(lambda: step.out.count("\n") == 4, step.describe, 30)
        held = dict.fromkeys((host.name for host in hosts), b"")
        for node, agent in map(str.split, step.out.splitlines()):
            held[node] += b"".join(procfs.read(path) for path, _ in memory_files(int(agent)).values())
        assert [(node, rank) for node in held for rank in range(4)
                if b"<state of rank %d>" % rank not in held[node]] == []
