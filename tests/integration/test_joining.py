"""Which nodes join a job without any set-up, and how a node that was refused gets in. test_pods.py has pods."""
import re
import shutil
import signal
import tempfile

import pytest
from harness import messages
from harness.accounts import SharedHosts
from harness.elastic import LEASE
from harness.environment import NO_HOME
from harness.launching import PORT
from harness.repeats import in_release
from harness.snapshots import Probes, found, holding
from harness.waiting import wait_until

WORKER = ["--no-python", "/bin/sh", "-c", "echo $RANK of $WORLD_SIZE; until [ -e go ]; do sleep 0.05; done"]
STANDARD_FILE = ".config/ddlaunch/token"


class Machines:
    """Hosts with a /dev/shm of their own. Each agent gets a new, empty home, unless the test names one."""

    def __init__(self, hosts, ddlaunch, folder):
        self.hosts, self.ddlaunch, self.folder = hosts, ddlaunch, folder
        self.homes = {}  # The home of each host's last agent.
        for host in hosts:
            host.mount_own_shm()

    def run(self, index, *words, env=None):
        variables = {"HOME": str(self.homes[index]), "XDG_CONFIG_HOME": "", **(env or {})}
        return self.hosts[index].run([self.ddlaunch, *words], env=variables)

    def start(self, index, *flags, nodes=2, home=None, env=None, program=WORKER, is_static=False):
        self.homes[index] = home or self.new_home()
        meeting = ["--master-addr=h0", f"--node-rank={index}"] if is_static else [f"--rdzv-endpoint=h0:{PORT}"]
        conf = f"--rdzv-conf=last_call_timeout=0.2,lease_timeout={5 * LEASE:g}"
        return self.run(index, f"--nnodes={nodes}", *meeting, conf, "--max-restarts=3", *flags, *program, env=env)

    def start_job(self, count=2, **options):
        agents = [self.start(index, **{"nodes": count, **options}) for index in range(count)]
        for agent in agents:
            agent.wait_for_text(f"of {count}\n", 30, "out")
        return agents

    def new_home(self):
        return self.folder / tempfile.mkdtemp(prefix="home", dir=self.folder)

    def finish(self, *agents):
        (self.folder / "go").touch()
        for agent in agents:
            agent.expect(0)


@pytest.fixture
def machines(cluster, ddlaunch, tmp_path):
    return lambda count: Machines(cluster(count), ddlaunch, tmp_path)


def assert_refused(node):
    assert messages.NEEDS_TOKEN in node.expect(2).err and not node.out, node.describe()


def kill(agent):
    agent.signal(signal.SIGKILL)
    agent.wait()


def test_two_fresh_machines_need_no_set_up_and_keep_their_own_tokens(machines):
    site = machines(2)
    agents = site.start_job()
    for index in range(2):
        site.run(index, "status").expect(0)
    site.run(1, "stop", f"h0:{PORT}").expect(0)
    for agent in agents:
        assert "token" not in agent.expect(66).err
    files = [home / STANDARD_FILE for home in site.homes.values()]
    assert {file.stat().st_mode & 0o777 for file in files} == {0o600}
    assert files[0].read_text() != files[1].read_text()


def test_nodes_that_start_at_once_on_a_shared_home_have_one_token(machines):
    """The site requires the token, so a node with another one would be refused."""
    site = machines(6)
    home = site.new_home()
    site.finish(*site.start_job(6, home=home, env={"DDLAUNCH_REQUIRE_TOKEN": "1"}))
    assert list((home / STANDARD_FILE).parent.iterdir()) == [home / STANDARD_FILE]


@pytest.mark.parametrize("strict_node", [0, 1])
@pytest.mark.parametrize("cause", ["made by the user", "required"])
def test_a_strict_node_meets_nobody(machines, cause, strict_node):
    site = machines(2)
    options = [{}, {}]
    if cause == "required":
        options[strict_node] = {"env": {"DDLAUNCH_REQUIRE_TOKEN": "1"}}
    else:
        site.homes[strict_node] = site.new_home()
        site.run(strict_node, "token").expect(0)
        options[strict_node] = {"home": site.homes[strict_node]}
    first = site.start(0, **options[0])
    assert_refused(site.start(1, **options[1]))
    assert first.running


def test_a_node_with_another_command_hears_whose_job_is_at_the_port(machines):
    site = machines(2)
    site.start(0)
    other_program = [*WORKER, "another argument"]
    fresh = site.start(1, program=other_program)
    assert_refused(fresh)
    assert f"h0:{PORT}" in fresh.err and "same command" in fresh.err
    assert "argument 3" in site.start(1, program=other_program, home=site.homes[0]).expect(2).err


def test_a_refused_spare_copies_the_file_that_its_message_names(machines):
    site = machines(3)
    agents = site.start_job()
    refused = site.start(2)
    assert_refused(refused)
    agents[0].wait_for_text(f"from {site.hosts[2].ipv4}, whose agent")
    site.run(2, "status", "h0").expect(1)

    file, host = re.search(r"copy ~/(\S+) from h(\d) to this node", refused.err).groups()
    shutil.copy(site.homes[int(host)] / file, site.homes[2] / file)
    spare = site.start(2, home=site.homes[2])
    spare.wait_for_text("as a spare", 30)
    site.finish(*agents, spare)
    assert [agent.out.count("\n") for agent in agents] == [1, 1]


def test_a_job_that_began_with_one_token_takes_no_replacement_without_it(machines):
    site = machines(2)
    home = site.new_home()
    first, second = site.start_job(home=home)
    kill(second)
    assert_refused(site.start(1))
    second = site.start(1, home=home)
    second.wait_for_text("of 2\n", 30, "out")

    kill(first)
    keyless = site.start(0)
    keyless.wait_for_text(messages.LACKS_TOKEN, 30)
    assert not keyless.out and second.out.count("\n") == 1
    kill(keyless)
    site.finish(site.start(0, home=home), second)


def test_a_vacant_place_is_only_for_the_lost_members_address_or_name(machines):
    site = machines(3)
    first, second = site.start_job()
    kill(second)
    assert_refused(site.start(2))
    site.hosts[2].run(["hostname", "h1"]).expect(0)
    assert_refused(site.start(2))
    site.hosts[0].set_hosts(f"{site.hosts[0].ipv4} h0\n{site.hosts[2].ipv4} h1\n")
    replacement = site.start(2)
    replacement.wait_for_text("of 2\n", 30, "out")
    site.finish(first, replacement)


def test_machines_with_one_name_are_replaced_at_their_addresses(machines):
    site = machines(3)
    for host in site.hosts:
        host.run(["hostname", "ubuntu"]).expect(0)
    agents = site.start_job(3)
    for victim in (1, 2):
        kill(agents[victim])
        agents[victim] = site.start(victim, nodes=3)
        agents[victim].wait_for_text("of 3\n", 30, "out")
    site.finish(*agents)


@pytest.mark.parametrize(("is_static", "size"), [(False, 2), (False, 3), (True, 2), in_release(True, 3)],
                         ids=["two", "three", "static", "static three"])
def test_fresh_replacements_of_each_node_resume_from_the_others_memory(machines, run, is_static, size):
    """The copies between nodes are encrypted, so they only arrive if all nodes have the same key."""
    site = machines(size + 1)
    probes = Probes(site.folder, site.ddlaunch, run)
    probes.with_own_disks(site.hosts)

    def start(index, *flags):
        return site.start(index, *flags, nodes=size, program=probes.program(holding()), is_static=is_static)

    probes.agents = [start(index) for index in range(size)]
    probes.next_round(size)
    for victim in (1, 0, size - 1):
        kill(probes.agents[victim])
        for file in (site.folder / f"disk-h{victim}").iterdir():
            shutil.rmtree(file) if file.is_dir() else file.unlink()
        probes.agents[victim] = start(victim)
        assert found(probes.next_round(size)) == {("memory", 2)}, probes.describe()
    assert not probes.lines_with(messages.LACKS_TOKEN), probes.describe()
    assert_refused(start(size, *["--node-rank=1"] * is_static))


def test_a_node_that_a_platform_has_started_waits_for_the_token(machines):
    site = machines(3)
    agents = site.start_job(nodes="2:3")
    pod = site.start(2, f"--rdzv-endpoint={site.hosts[0].ipv4}:{PORT}", nodes="2:3",
                     env={"KUBERNETES_SERVICE_HOST": "10.77.0.200"})
    pod.wait_for_text(messages.KEEPS_TRYING, 30)
    shutil.copy(site.homes[0] / STANDARD_FILE, site.homes[2] / STANDARD_FILE)
    pod.wait_for_text("of 3\n", 30, "out")
    site.finish(*agents, pod)


def test_a_launch_without_a_home_says_how_to_add_nodes(machines):
    site = machines(3)
    agents = site.start_job(env=NO_HOME)
    assert "DDLAUNCH_TOKEN" in site.start(2, env=NO_HOME).expect(2).err
    site.finish(*agents)


@pytest.mark.parametrize(("part", "mode", "status"), [("", 0o500, 0), (".config", 0, 2), (STANDARD_FILE, 0, 2)],
                         ids=["unwritable home", "unreadable folder", "unreadable file"])
def test_a_launch_needs_no_writable_home_but_never_passes_over_a_token(cluster, ddlaunch, part, mode, status):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        site = SharedHosts(cluster(2), ddlaunch, folder)
        if part:
            site.run(0, "ann", site.ddlaunch, "token").expect(0)
        (site.folder / "ann" / part).chmod(mode)
        line = [site.ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0", "--no-python", "echo", "runs"]
        agents = [site.run(index, "ann", *line) for index in range(2)]
        wait_until(lambda: not any(agent.running for agent in agents), agents[0].describe, 30)
        for agent in agents:
            agent.expect(status)
            assert agent.out == "runs\n" if status == 0 else STANDARD_FILE in agent.err, agent.describe()
