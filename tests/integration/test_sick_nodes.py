"""`ddlaunch test` and --test-first on four hosts: each seeded fault is found, and on its node alone."""
import json
import os
import re
import subprocess
import sys

import pytest
from harness.fixtures import need
from harness.namespaces import run_checked

MEET = ["--nnodes=4", "--rdzv-endpoint=h0:29400"]
FINDING = re.compile(r"^((?:error|warning) on .+)\n  why: .+\n  fix: .+$", re.MULTILINE)
SHELL = ["--no-python", "/bin/sh", "-c"]


class Job:
    """Four healthy hosts with two GPUs each, whatever this machine's own /dev/shm is like."""

    def __init__(self, hosts, ddlaunch, folder):
        self.hosts, self.ddlaunch, self.folder = hosts, ddlaunch, folder
        (folder / "gpus").write_text("GPU-a 0:1:0 A100\nGPU-b 0:2:0 A100\n")
        self.env = [{"LD_LIBRARY_PATH": f"{folder}/{host.name}:{os.environ['STAND_IN_NVML_DIR']}",
                     "STAND_IN_NVML": str(folder / "gpus"), "STAND_IN_DRIVER": "550.54"} for host in hosts]
        self.before = [[] for _ in hosts]
        self.agents = []
        for host in hosts:
            (folder / host.name).mkdir()
            self.on(host.index, "mount -t tmpfs -o size=1g shm /dev/shm")

    def on(self, index, command):
        run_checked(*self.hosts[index].holder.inside("sh", "-c", command, mount=True))

    def on_switch(self, command):
        run_checked(*self.hosts.switch.inside("sh", "-c", command))

    def firewall(self, index, hook, rule):
        need("nft")
        self.on(index, f"nft 'add table inet t; add chain inet t c {{ type filter hook {hook} priority 0; }}; "
                       f"add rule inet t c tcp flags == syn {rule}'")

    def run(self, status, command, *words, meet=MEET):
        """The first lines of the findings."""
        self.agents = [host.run([*self.before[i], self.ddlaunch, command, *meet, f"--node-rank={i}",
                                 "--nproc-per-node=2", *words], env=self.env[i]) for i, host in enumerate(self.hosts)]
        for agent in self.agents:
            agent.expect(status, 90)
        return FINDING.findall(self.agents[0].err.partition("checked 4 nodes")[0])

    def lines(self):
        return sorted(line for agent in self.agents for line in agent.out.splitlines())


@pytest.fixture
def four(cluster, ddlaunch, tmp_path):
    return Job(cluster(4), ddlaunch, tmp_path)


def stale_name(job):
    job.hosts[2].set_hosts(job.hosts.hosts_text(2).replace("10.77.0.2 h1", "10.77.0.4 h1"))
    return "warning on h2: the name h1 resolves to 10.77.0.4, .* at 10.77.0.2"


def own_name_on_loopback(job):
    job.hosts[0].set_hosts(job.hosts.hosts_text(0).replace("10.77.0.1 h0", "127.0.1.1 h0"))
    return "warning on h0: its own host name .* 127.0.1.1"


def blocked_inwards(job):
    job.firewall(2, "input", "drop")
    return r"error on h2: its port 10.77.0.3:\d+ \(eth0\) cannot be reached from h3, h1, h0: no answer within 8 s"


def blocked_outwards(job):
    job.firewall(1, "output", "tcp dport 32768-65535 reject with tcp reset")
    return "error on h1: it cannot connect to h0, h2, h3: Connection refused"


def missing_interface(job):
    for env in job.env:
        env["GLOO_SOCKET_IFNAME"] = "eth1"
    job.on(3, "ip link set eth1 down")
    return "error on h3: GLOO_SOCKET_IFNAME=eth1 selects no interface that is up .*"


def other_interface(job):
    job.env[1]["NCCL_SOCKET_IFNAME"] = "eth1"
    return "warning on h1: NCCL_SOCKET_IFNAME selects eth1 .*, but eth0 on h0"


def other_mtu(job):
    job.on(0, "ip link set eth0 mtu 1400")
    return "warning on h0: the MTU of eth0 is 1400, but 1500 on h1"


def switch_port_without_jumbo_frames(job):
    for index in range(4):
        job.on(index, "ip link set eth0 mtu 9000 gso_max_segs 1")  # a veth lets unsegmented packets pass
        job.on_switch(f"ip link set port{index}n0 mtu {1500 if index == 3 else 9000}")
    return r"error on h3: large packets are lost between its eth0 \(MTU 9000\) and h2, h0, h1"


def clock_ahead(job):
    """No namespace has a wall clock of its own."""
    shifted = library(job.folder / "clock.so", """
        #include <sys/syscall.h>
        #include <time.h>
        #include <unistd.h>
        int clock_gettime(clockid_t clock, struct timespec* now) {
            int result = syscall(SYS_clock_gettime, clock, now);
            now->tv_sec += clock == CLOCK_REALTIME ? 95 : 0;
            return result;
        }""")
    job.env[1].update(LD_PRELOAD=shifted,
                      ASAN_OPTIONS=job.hosts.environment.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
    return r"warning on h1: the clock is 9\d s ahead of that of h[023]"


def tiny_shm(job):
    job.on(3, "mount -t tmpfs -o size=64m shm /dev/shm")
    return "warning on h3: /dev/shm holds only 64 MiB"


def read_only_shm(job):
    job.on(3, "mount -t tmpfs -o ro,size=1g shm /dev/shm")
    return "warning on h3: /dev/shm is read-only"


def few_descriptors(job):
    job.before[2] = ["prlimit", "--nofile=256:"]
    return r"warning on h2: .* open files is 256, but \d+ on h0"


def other_driver(job):
    job.env[0]["STAND_IN_DRIVER"] = "535.10"
    return "warning on h0: the NVIDIA driver is 535.10, but 550.54 on h1"


def library(path, source):
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", path], input=source, text=True, check=True)
    return str(path)


def other_nccl(job):
    for index, version in enumerate((22809, 22809, 22105, 22809)):
        library(job.folder / f"h{index}/libnccl.so.2", f"int ncclGetVersion(int* v) {{ *v = {version}; return 0; }}")
    return "warning on h2: NCCL is 2.21.5, but 2.28.9 on h0"


def other_torch(job):
    for index, version in enumerate(("2.9.0", "2.8.1", "2.9.0", "2.9.0")):
        venv = job.folder / f"h{index}"
        (venv / f"lib/python3/site-packages/torch-{version}.dist-info").mkdir(parents=True)
        (venv / "bin").mkdir()
        (venv / "bin/python").symlink_to(sys.executable)
        job.env[index]["PYTHON_EXEC"] = str(venv / "bin/python")
    return "warning on h1: torch is 2.8.1, but 2.9.0 on h0"


def leftover_on_a_gpu(job):
    job.env[3]["STAND_IN_PROCESS"] = f"1 4711 {30 << 30}"
    job.env[1].update(STAND_IN_PROCESS=f"1 4712 {30 << 30}", CUDA_VISIBLE_DEVICES="0")  # somebody else's GPU
    return "warning on h3: process 4711 holds 30 GiB of GPU 1"


def slow_link(job):
    job.on_switch("tc qdisc add dev port2n0 root tbf rate 30mbit burst 128k limit 4m")
    return r"warning on h2: its link \(eth0\) carries \d\d Mbit/s at best with h3, h1, h0; other nodes reach .*"


@pytest.mark.parametrize("seed", [
    stale_name, own_name_on_loopback, blocked_inwards, blocked_outwards, missing_interface, other_interface, other_mtu,
    switch_port_without_jumbo_frames, clock_ahead, tiny_shm, few_descriptors, other_driver, other_nccl, other_torch,
    leftover_on_a_gpu, pytest.param(slow_link, marks=pytest.mark.alone), read_only_shm])
def test_a_fault_is_found_on_its_node(four, seed):
    expected = seed(four)
    severity, _, sick = expected.partition(":")[0].split()
    findings = four.run(1 if severity == "error" else 0, "test")
    assert re.fullmatch(expected, findings[0]), findings
    assert all(finding.startswith(f"{severity} on {sick}: ") for finding in findings), findings
    for host, agent in zip(four.hosts, four.agents, strict=True):
        if severity == "error":
            assert agent.out == "" and agent.err.endswith(f" on {sick} failed\n"), agent.describe()
        else:
            assert agent.out.startswith(f"test passed on {host.name}: "), agent.describe()


@pytest.mark.parametrize("failing", [0, 3], ids=["inwards", "outwards"])
def test_long_messages_pass_a_port_without_jumbo_frames(four, failing):
    switch_port_without_jumbo_frames(four)
    four.run(7, *SHELL, f'[ $RANK = {2 * failing} ] || exec sleep 60; seq -f "line %0200g" 10 >&2; exit 7')
    for agent in four.agents:
        assert "0010" in agent.err, agent.describe()


def test_healthy_nodes_have_no_finding_though_one_hardly_gets_a_processor(four):
    pinned = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    for _ in range(3):
        four.hosts[2].run([*pinned, "timeout", "90", "sh", "-c", "while :; do :; done"])
    four.before[2] = pinned
    assert four.run(0, "test", "--test-fail-on=warning", meet=["--nnodes=4", "--master-addr=h0"]) == []
    assert "checked 4 nodes: 0 errors, 0 warnings; TCP links carry " in four.agents[0].err
    assert len(four.lines()) == 4


def test_healthy_nodes_on_ipv6(four):
    assert four.run(0, "test", meet=["--nnodes=4", "--rdzv-endpoint=[fd77::1]:29400"]) == []
    assert "TCP links carry " in four.agents[0].err


def test_a_node_that_cannot_reach_the_store(four, ddlaunch):
    """The test's worker is started by hand, to give it less than a minute."""
    four.firewall(3, "output", "tcp dport 31000 drop")
    four.run(1, "--store-port=31000", *SHELL,
             'exec "$0" work-for-test patience=$((GROUP_RANK == 3 ? 1 : 60))', ddlaunch)
    said = four.agents[0].err
    assert re.search(r"test failed on h3, rank [67]: .*h0:31000", said) and "--store-port" in said, said
    assert said.endswith(" on h3 failed\n")


def test_first_another_script_keeps_the_program_from_starting(four, tmp_path):
    for index in range(4):
        (tmp_path / f"h{index}/train.py").write_text(f"print({2 if index == 1 else 1})\n")
        four.before[index] = ["env", "-C", f"h{index}"]
    [finding] = four.run(67, "--test-first", "--test-fail-on=warning", "--max-restarts=3", "--result-file=end",
                         "train.py")
    assert re.fullmatch(r"warning on h1: train.py is 9 bytes with digest \w+, but 9 bytes .* on h0", finding)
    assert four.lines() == []
    result = json.loads((tmp_path / "h3/end").read_text())
    assert result["restart_count"] == 0 and "test failed on h1, rank 2: train.py is" in result["why"]


def test_first_an_error_stops_the_launch_unless_told_otherwise(four):
    blocked_outwards(four)
    assert len(four.run(67, "--test-first", "--worker-store=worker", *SHELL, "echo $RANK")) == 1
    assert four.lines() == []
    assert len(four.run(0, "--test-first", "--test-fail-on=never", *SHELL, "echo $RANK")) == 1
    assert four.lines() == list("01234567")


def test_first_is_not_repeated_after_a_restart(four):
    four.run(0, "--test-first", "--max-restarts=1", *SHELL, "[ $TORCHELASTIC_RESTART_COUNT = 1 ] && echo $RANK")
    assert four.lines() == list("01234567")
    assert len(re.findall("^checked 4 nodes", four.agents[0].err, re.MULTILINE)) == 1


def test_first_leaves_the_port_to_a_program_that_serves_it(four, tmp_path):
    (tmp_path / "serve.py").write_text("import os, socket\nsocket.create_server(('', int(os.environ['MASTER_PORT'])))")
    program = [*SHELL, f"[ $RANK != 0 ] || {sys.executable} serve.py && echo $RANK"]
    for meet in (MEET, [*MEET, "--store-port=31000"]):
        assert four.run(0, "--test-first", "--worker-store=worker", "--worker-variables=deepspeed", *program,
                        meet=meet) == []
        assert four.lines() == list("01234567")


def test_first_leaves_no_trace_in_the_program(run, ddlaunch):
    show = [*SHELL, 'echo "$@"; env | cut -d= -f1 | sort; ls /proc/self/fd; grep ^Sig[BI] /proc/self/status; ulimit -a',
            "sh", "--", "node=x", "${local_rank}"]
    assert run([ddlaunch, "--test-first", *show]).expect(0).out == run([ddlaunch, *show]).expect(0).out
    assert "not one of error, warning, never" in run([ddlaunch, "test", "--test-fail-on=all"]).expect(2).err
