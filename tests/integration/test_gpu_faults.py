"""Broken GPUs, ports and drivers, on simulated GPUs: what is said, who is blamed, and who runs next."""
import json
import os
import signal

import pytest
from harness.infiniband import Adapter
from harness.procfs import children, read
from harness.simulated_gpu import on_nccl
from harness.waiting import wait_until

pytestmark = on_nccl("installed")

POD = {"KUBERNETES_SERVICE_HOST": "10.77.0.200"}
GIB = 1 << 30
# The first round fails when the test says so, and always in rank 0. Later rounds succeed. Workers use mlx5_0.
WORKER = """exec 9> $0/uverbs0
echo "$(hostname) $RANK" >> $0/ran
[ -e $0/failed ] && exit 0
until [ -e $0/fail -a $RANK = 0 ]; do sleep 0.05; done; touch $0/failed; exit 3"""


def has_first_reading(agent):
    """Its helper waits in recvfrom(), which is system call 45 on x86-64."""
    return any(read(f"/proc/{pid}/comm") == b"ddl-hardware\n" and read(f"/proc/{pid}/syscall").startswith(b"45 ")
               for pid in children(agent.pid))


class Job:
    """Two nodes with two workers and four GPUs each; a third host is a spare."""

    def __init__(self, hosts, ddlaunch, gpus, folder):
        self.hosts, self.ddlaunch, self.gpus, self.folder = hosts, ddlaunch, gpus, folder
        self.agents = []

    def launch(self, index, *flags, nodes=2, env=None):
        meeting = ["--nnodes=2", "--rdzv-endpoint=h0:29400"] if nodes == 2 else ["--standalone"]
        self.agents.append(self.hosts[index].run(
            [self.ddlaunch, *meeting, "--nproc-per-node=2", f"--result-file={self.folder}/result{index}",
             f"--events={self.folder}/events{index}", *flags, "--no-python", "/bin/sh", "-c", WORKER, str(self.folder)],
            env={**self.gpus.environment(), **(env or {})}))
        return self.agents[-1]

    def start(self, *flags, nodes=2, spare=False, env=None):
        for index in range(nodes):
            self.launch(index, *flags, nodes=nodes, env=env)
        wait_until(lambda: len(self.ran()) == 2 * nodes, "the workers run", 30)
        if spare:
            self.launch(2, *flags, env=env).wait_for_text("spare", 30)
        for agent in self.agents:
            wait_until(lambda agent=agent: has_first_reading(agent), "the hardware has been read", 30)

    def ran(self):
        path = self.folder / "ran"
        return path.read_text().splitlines() if path.exists() else []

    def fail(self, status=None):
        (self.folder / "fail").touch()
        for agent in self.agents if status is not None else []:
            agent.expect(status)

    def last_hosts(self):
        return {line.split()[0] for line in self.ran()[-4:]}

    def result(self):
        return json.loads((self.folder / "result0").read_text())


@pytest.fixture
def job(cluster, ddlaunch, gpus, tmp_path):
    return Job(cluster(3), ddlaunch, gpus, tmp_path)


@pytest.mark.parametrize("fault, value, sign", [("lost", 1, "is lost"), ("recovery", 1, "reset"), ("ecc", 1, "ECC"),
                                                ("xid", 74, "Xid 74")])
def test_a_spare_replaces_a_broken_node_whichever_rank_failed_first(job, fault, value, sign):
    job.start("--max-restarts=1", "--teardown-timeout=2", spare=True)
    job.gpus.inject(job.hosts[1], 1, fault, value)
    job.fail(0)
    assert job.last_hosts() == {"h0", "h2"}
    events = {event["event"]: event for event in map(json.loads, (job.folder / "events0").read_text().splitlines())}
    assert events["restart"]["text"].startswith("rank 3 on h1")
    for text in (events["restart"]["text"], events["node_excluded"]["text"], job.agents[0].err):
        assert "GPU 1 (0000:c1:00.0)" in text and sign in text


def test_old_counters_the_programs_xids_and_other_gpus_exclude_nobody(job):
    job.gpus.inject(job.hosts[1], 0, "ecc", 5)
    job.gpus.inject(job.hosts[1], 0, "xid", 48)
    job.start("--max-restarts=1", spare=True)
    for xid in (13, 31, 43):
        job.gpus.inject(job.hosts[1], 1, "xid", xid)
    job.gpus.inject(job.hosts[1], 3, "lost")
    job.fail(0)
    assert job.last_hosts() == {"h0", "h1"}
    assert "hardware" not in job.agents[0].err + job.agents[1].err


def test_the_last_report_names_a_port_that_went_down(job):
    used, storage = Adapter(job.hosts[1]), Adapter(job.hosts[1], 1)
    job.start("--teardown-timeout=2", env={"NCCL_IB_DISABLE": "0"})
    used.wait_until_seen_in_use()
    used.set_port("1: DOWN")
    storage.set_port("1: DOWN")
    job.fail(3)
    first = job.result()["deaths"][0]
    assert first["node"] == "h1" and "mlx5_0:1" in first["hardware"]
    assert first["hardware"] in job.agents[0].err
    assert "mlx5_1" not in first["hardware"]


@pytest.mark.parametrize("fault, value", [("recovery", 3), ("lost", 1)])
def test_a_pod_stays_if_its_gpu_recovers(job, fault, value):
    job.start("--max-restarts=1", nodes=1, env=POD)
    job.gpus.inject(job.hosts[0], 1, fault, value)
    job.fail()
    job.agents[0].wait_for_text("up to 10 s to see whether that lasts")
    job.gpus.repair(job.hosts[0], 1, fault)
    job.fail(0)
    assert "hardware" not in job.agents[0].err


@pytest.mark.tier("release")
def test_a_node_stays_if_its_port_comes_back(job):
    adapter = Adapter(job.hosts[1])
    job.start("--max-restarts=1", spare=True, env={"NCCL_IB_DISABLE": "0"})
    adapter.wait_until_seen_in_use()
    adapter.set_port("1: DOWN")
    job.fail()
    job.agents[1].wait_for_text("mlx5_0:1")
    adapter.set_port("4: ACTIVE")
    job.fail(0)
    assert job.last_hosts() == {"h0", "h1"}


def test_without_a_spare_the_job_tries_again(job):
    job.start("--max-restarts=1")
    job.gpus.inject(job.hosts[1], 1, "recovery")
    job.fail(0)
    assert len(job.ran()) == 8


@pytest.mark.parametrize("broken", [0, 1])
def test_a_pod_exits_and_its_replacement_takes_over_without_a_restart(job, broken):
    job.start("--rdzv-id=job", env=POD)
    job.gpus.inject(job.hosts[broken], 1, "recovery")
    job.fail()
    job.agents[broken].expect(193)
    assert "GPU 1" in job.agents[broken].err
    job.gpus.repair(job.hosts[broken], 1, "recovery")
    job.launch(broken, "--rdzv-id=job", env=POD).expect(0, 60)
    job.agents[1 - broken].expect(0)


def test_a_jobs_only_pod_exits_with_the_code_for_a_new_pod(job):
    job.start(nodes=1, env=POD)
    job.gpus.inject(job.hosts[0], 0, "ecc")
    job.fail(193)
    assert "ECC" in job.result()["why"]


@pytest.mark.parametrize("comes_free", [True, False])
def test_late_memory_is_waited_for_within_the_teardown_timeout(job, comes_free):
    job.start("--max-restarts=1", f"--teardown-timeout={600 if comes_free else 2}")
    job.gpus.inject(job.hosts[1], 1, "used", 12 * GIB)
    job.fail()
    job.agents[1].wait_for_text("12 GiB of GPU 1")
    if comes_free:
        assert len(job.ran()) == 4
        job.gpus.repair(job.hosts[1], 1, "used")
    job.fail(0)
    assert job.result()["restart_count"] == 1


def test_memory_that_stays_used_on_a_numa_node_is_not_waited_for(job):
    job.gpus.inject(job.hosts[0], 1, "numa_node", 2)
    job.start("--max-restarts=1", nodes=1)
    job.gpus.inject(job.hosts[0], 1, "used", 12 * GIB)
    job.fail(0)
    assert "12 GiB" not in job.agents[0].err


def test_a_driver_that_hangs_holds_up_neither_the_restart_nor_the_exit(job):
    job.start("--max-restarts=1", nodes=1)
    job.gpus.inject(job.hosts[0], 0, "hung")
    job.fail(0)
    assert "not answered" in job.agents[0].err


def test_a_crash_of_the_process_that_reads_devices_is_reported(job):
    job.start("--max-restarts=1", nodes=1)
    [reader] = [pid for pid in children(job.agents[0].pid) if read(f"/proc/{pid}/comm") == b"ddl-hardware\n"]
    os.kill(reader, signal.SIGKILL)
    job.agents[0].wait_for_text("no longer checked")
    job.fail(0)


def test_counting_gpus_says_that_it_waits_and_can_be_interrupted(job):
    job.gpus.inject(job.hosts[0], 0, "hung")
    agent = job.launch(0, "--nproc-per-node=gpu", nodes=1)
    agent.wait_for_text("GPU driver")
    agent.signal(signal.SIGTERM)
    agent.expect(143)


@pytest.mark.tier("release")
def test_counting_gpus_gives_up_on_a_driver_that_hangs(job):
    job.gpus.inject(job.hosts[0], 0, "hung")
    job.launch(0, "--nproc-per-node=gpu", nodes=1, env={"CUDA_VISIBLE_DEVICES": "0,1,2"})
    wait_until(lambda: len(job.ran()) == 3, "the listed GPUs have workers", 60)
    job.fail(3)
    assert "the GPU driver does not answer" in (job.folder / "events0").read_text()


@pytest.mark.parametrize("lost, listed, named",
                         [(2, {}, "GPU 2"), (None, {"CUDA_VISIBLE_DEVICES": "1,2,3,4"}, "1,2,3,4")])
def test_fewer_workers_than_gpus_are_never_silent(job, lost, listed, named):
    if lost:
        job.gpus.inject(job.hosts[0], lost, "lost")
    (job.folder / "failed").touch()
    agent = job.launch(0, "--nproc-per-node=gpu", nodes=1, env=listed)
    agent.expect(0)
    assert len(job.ran()) == 3
    assert [line for line in agent.err.splitlines() if named in line and "--nproc-per-node" in line]


def test_the_node_test_fails_for_a_broken_gpu_but_not_for_old_errors(job):
    def node_test():
        return job.hosts[0].run([job.ddlaunch, "test", "--standalone"], env=job.gpus.environment())

    job.gpus.inject(job.hosts[0], 0, "ecc", 3)
    Adapter(job.hosts[0]).set_port("1: DOWN", downs=1)
    passed = node_test()
    passed.expect(0, 90)
    assert "mlx5_0:1" in passed.err
    job.gpus.inject(job.hosts[0], 3, "recovery")
    failed = node_test()
    failed.expect(1, 90)
    assert "error on h0: GPU 3" in failed.err
