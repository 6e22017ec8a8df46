"""`ddlaunch status JOBID` and `stop JOBID` with a real Slurm on the hosts h0 and h1.

h2 is the login node. It runs no daemon of Slurm's, and has its own network and /dev/shm. The jobs belong to ann.
"""
import contextlib
import json
import re
import signal
import tempfile

import pytest
from harness import procfs
from harness.accounts import UIDS, SharedHosts
from harness.environment import clean_environment
from harness.fixtures import PYTHON
from harness.namespaces import Cluster, run_checked
from harness.slurm import Slurm, why_no_slurm
from harness.waiting import wait_until

LOGIN = 2
WORKER = "--no-python sh -c 'echo up; exec sleep 600'"
STEPS = """
import ddlaunch, itertools, time
print("up")
for step in itertools.count():
    ddlaunch.checkpoint_requested(step)
    time.sleep(0.1)
"""


class Site(SharedHosts):
    """Hosts with a Slurm that knows the users."""

    def __init__(self, hosts, ddlaunch, folder):
        super().__init__(hosts, ddlaunch, folder)
        passwd = self.folder / "passwd"
        passwd.write_text("".join(f"{name}:x:{uid}:{uid}::{folder}:/bin/sh\n" for name, uid in UIDS.items()))
        for host in hosts:
            run_checked(*host.holder.inside("mount", "--bind", passwd, "/etc/passwd", mount=True))
        (self.folder / "slurm").mkdir()
        self.slurm = Slurm(self.folder / "slurm", hosts.environment, hosts=hosts[:LOGIN])

    def submit(self, *lines, workers=0):
        """Returns the id of the batch job when that many workers have started."""
        script = self.folder / "job.sh"
        script.write_text("\n".join(["#!/bin/sh", *lines, ""]))
        job = self.run(LOGIN, "ann", "sbatch", "--parsable", script).expect(0).out.strip()
        wait_until(lambda: self.log(job).count("up\n") >= workers, lambda: self.log(job), 30)
        return job

    def log(self, job):
        return "".join(path.read_text() for path in self.folder.glob(f"slurm-{job}[._]*"))

    def ask(self, *words, user="ann", host=LOGIN, code=0, env=None):
        return self.run(host, user, self.ddlaunch, *words, env=env).expect(code)

    def status(self, *words, **options):
        return json.loads(self.ask("status", "--json", *words, **options).out)

    def wait_for_state(self, job, state):
        wait_until(lambda: self.slurm.ask("squeue", "-h", "-tall", "-o%T", "-j", job).strip() == state, state, 20)


@pytest.fixture(scope="module")
def slurm_cluster(ddlaunch):
    if reason := why_no_slurm():
        pytest.skip(reason)
    environment = clean_environment(**{procfs.RUN_VARIABLE: procfs.run_identity()})
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))
        hosts = stack.enter_context(contextlib.closing(Cluster(LOGIN + 1, folder, environment, None)))
        site = Site(hosts, ddlaunch, folder)
        stack.callback(site.slurm.close)
        yield site


@pytest.fixture
def site(slurm_cluster, environment, track, tmp_path):
    hosts = slurm_cluster.hosts
    hosts.track, hosts.folder = track, str(tmp_path)
    hosts.environment = {**environment, "SLURM_CONF": slurm_cluster.slurm.environment["SLURM_CONF"],
                         "PATH": f"{slurm_cluster.folder}:{environment['PATH']}"}
    yield slurm_cluster
    slurm_cluster.slurm.ask("scancel", "--user=ann")  # settle() uses job numbers, which scancel may refuse in an array
    slurm_cluster.slurm.settle()


def test_only_the_owner_sees_and_stops_a_job(site):
    site.add_python_package()
    (site.folder / "steps.py").write_text(STEPS)
    job = site.submit("#SBATCH -N2 --time=5", f"srun ddlaunch --nproc-per-node=1 --no-python {PYTHON} steps.py",
                      workers=2)
    table = wait_until(lambda: "steps/s" in (out := site.ask("status", job).out) and " left" in out and out, "a pace")
    assert f"job {job}.0  running" in table and "2 of 2 ranks" in table
    assert re.search(r"^limit +4m \d\ds left$", table, re.M), table
    assert site.status(f"{job}.0")["slurm_step"] == f"{job}.0"
    inside_other_job = {"SLURM_JOB_ID": "9999", "SLURM_NTASKS": "7", "SQUEUE_PARTITION": "other"}
    assert 0 < site.status(job, host=1, env=inside_other_job)["time_left_s"] < 300

    for user, host in (("bob", LOGIN), ("bob", 0), ("root", LOGIN)):
        for verb in ("status", "stop"):
            assert "belongs to ann" in site.ask(verb, job, user=user, host=host, code=1).err

    watch = site.run(LOGIN, "ann", site.ddlaunch, "status", "--watch", job)
    watch.wait_for_text("2 of 2 ranks", stream="out")
    assert "ann on h2" in site.ask("stop", job).out
    watch.expect(0)
    wait_until(lambda: "is not running" in site.ask("status", job, code=1).err, "the job has ended")


def test_tasks_of_an_array_on_one_node(site):
    job = site.submit("#SBATCH --array=1-3%2 --nodelist=h0", f"ddlaunch --nproc-per-node=1 {WORKER}", workers=2)
    assert f"such as {job}_1" in site.ask("stop", job, code=1).err
    assert "pending" in site.ask("status", f"{job}_3", code=1).err
    first = site.status(f"{job}_1")["job_id"]
    assert site.status(f"{job}_2")["job_id"] != first
    site.slurm.ask("scancel", f"{job}_3")
    site.ask("stop", f"{job}_2")
    site.wait_for_state(f"{job}_2", "FAILED")
    assert site.status(f"{job}_1")["job_id"] == first


def test_ended_tasks_and_steps_are_asked_from_the_login_node(site):
    home = {"HOME": str(site.folder)}
    launch = "srun ddlaunch --nproc-per-node=1 --no-python sh -c"
    job = site.submit("#SBATCH -N1 --array=1-2", f"export HOME={site.folder}", f"{launch} true",
                      f'{launch} "exit 1$SLURM_ARRAY_TASK_ID"')
    for task in (1, 2):
        site.wait_for_state(f"{job}_{task}", "FAILED")
    for name, codes in (("_1", {"0", "11"}), ("_2.0", {"0"}), ("_2.1", {"12"}), ("", {"0", "11", "12"})):
        assert set(re.findall(r"exit code (\d+)", site.ask("status", job + name, code=1, env=home).err)) == codes


def test_a_heterogeneous_job(site):
    job = site.submit("#SBATCH --nodelist=h0", "#SBATCH hetjob", "#SBATCH --nodelist=h1",
                      f"srun --het-group=0,1 ddlaunch --nproc-per-node=1 {WORKER}", workers=2)
    for name in (job, f"{job}+0", f"{job}+1"):
        assert site.status(name)["world_size"] == 2
    assert "ann on h2" in site.ask("stop", f"{job}+1").out


def test_several_steps_with_their_own_endpoint_and_token(site):
    launch = "srun --overlap ddlaunch --nproc-per-node=1 --nnodes=2"
    job = site.submit("#SBATCH -N2", "export DDLAUNCH_TOKEN=0123456789abcdef",
                      f"{launch} --rdzv_endpoint=h1:29400 --rdzv_id=one {WORKER} &",
                      f"{launch} --rdzv_endpoint=h0:29401 --rdzv_id=two {WORKER}; wait", workers=4)
    step = re.search(rf"({job}\.\d) = two ", site.ask("stop", job, code=1).err)[1]
    assert site.status(job, "--rdzv-id=one")["job_id"] == "one"
    assert "job two" in site.ask("stop", step).out


def test_jobs_that_cannot_be_asked(site):
    assert "sacct -j 99999" in site.ask("status", "99999", code=1).err
    job = site.submit("echo up; sleep 600", workers=1)
    assert "no ddlaunch job" in site.ask("stop", job, code=1).err
    only_here = site.folder / "login"
    only_here.mkdir()
    run_checked(*site.hosts[LOGIN].holder.inside("sh", "-c", f"mount -t tmpfs none {only_here}; "
                                                 f"cp {site.ddlaunch} {only_here}", mount=True))
    assert "execve" in site.run(LOGIN, "ann", only_here / "ddlaunch", "status", job).expect(1).err


@pytest.mark.tier("release")  # the command waits 7 s for the node
def test_a_node_that_hangs_is_left_out(site):
    job = site.submit("#SBATCH -N2", f"srun ddlaunch --nproc-per-node=1 {WORKER}", workers=2)
    slurmd = site.slurm.daemons["slurmd-h0"]
    slurmd.send_signal(signal.SIGSTOP)
    try:
        assert site.status(job)["world_size"] == 2
    finally:
        slurmd.send_signal(signal.SIGCONT)


def test_a_node_without_squeue_finds_its_own_agent(site):
    job = site.submit("#SBATCH --nodelist=h0", f"srun ddlaunch --nproc-per-node=1 {WORKER}", workers=1)
    without_slurm = ["env", "PATH=/none", site.ddlaunch, "status", job]
    assert "1 of 1 rank" in site.run(0, "ann", *without_slurm).expect(0).out
    assert "squeue" in site.run(LOGIN, "ann", *without_slurm).expect(1).err
