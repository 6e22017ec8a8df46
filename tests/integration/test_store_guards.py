"""What the workers' store does where it cannot tell at once who a client is. See "Store access" in security.md."""
import shutil
import signal
import tempfile
import time

import pytest
from harness.accounts import UIDS, SharedHosts
from harness.fixtures import PYTHON
from harness.waiting import wait_until

TOKEN = {"DDLAUNCH_TOKEN": "0123456789abcdef"}
STORE_PORT, ENDPOINT_PORT = 31000, 29400
OWN_PROCESSES = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]

# The client speaks as PyTorch does, without a key. It prints "served" or "refused".
CLIENT = """
import socket, sys
client = socket.create_connection((sys.argv[1], int(sys.argv[2])), 120)
print("connected", flush=True)
try:
    client.sendall(bytes.fromhex("00cef7853c07"))
    print("served" if client.recv(8) else "refused", flush=True)
except ConnectionError:
    print("refused", flush=True)
"""
USES_THE_STORE = f"{PYTHON} client.py $MASTER_ADDR $MASTER_PORT"


def outcome(client):
    return client.expect(0).out.split()[-1]


def become(user):
    return f"setpriv --clear-groups --regid=1 --reuid={UIDS[user]}"


class Site(SharedHosts):
    """Jobs have two nodes. The first node runs on h0 and serves the store."""

    def node(self, index, user="ann", *flags, worker="true", before=(), endpoint="h0", env=None):
        conf = f"--rdzv-conf=lease_timeout=300,is_host={int(index == 0 and user != 'bob')}"
        return self.run(index, user, *before, self.ddlaunch, "--nnodes=2", f"--rdzv-endpoint={endpoint}", conf,
                        f"--store-port={STORE_PORT}", *flags, "--no-python", "sh", "-c",
                        f"{worker}; echo running; exec sleep 600", env={**TOKEN, **(env or {})})

    def started(self, *agents):
        for agent in agents:
            agent.wait_for_text("running", 60, "out")
        return agents

    def client(self, index, user, port=STORE_PORT):
        return self.run(index, user, PYTHON, "client.py", "10.77.0.1", port)

    def shell(self, index, script):
        self.hosts[index].run(["sh", "-ec", script]).expect(0)

    def translate(self, index, sources, destinations=""):
        """Makes the host a router with these nftables rules for the source and the destination of connections."""
        if not shutil.which("nft"):
            pytest.skip("the program nft is missing (package nftables)")
        (self.folder / "rules").write_text(
            "table ip nat {\n"
            f"chain before {{ type nat hook prerouting priority -100; {destinations}\n}}\n"
            f"chain after {{ type nat hook postrouting priority 100; {sources}\n}}\n}}\n")
        self.shell(index, f"cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects; "
                          f"nft -f {self.folder}/rules")

    def route_to_h0(self, index, through):
        self.shell(index, f"ip route add 10.77.0.1 via {self.hosts[through].ipv4}")
        self.translate(through, "masquerade")


@pytest.fixture
def site(cluster, ddlaunch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        made = Site(cluster(4), ddlaunch, folder)
        (made.folder / "client.py").write_text(CLIENT)
        yield made


def test_clients_wait_for_an_agent_that_is_silent(site):
    _, second = site.started(site.node(0), site.node(1))
    second.signal(signal.SIGSTOP)
    own, neighbours = site.client(1, "ann"), site.client(1, "bob")
    for client in (own, neighbours):
        client.wait_for_text("connected", 30, "out")
    time.sleep(7)  # The question is repeated twice in this time.
    assert own.running and neighbours.running
    second.signal(signal.SIGCONT)
    assert (outcome(own), outcome(neighbours)) == ("served", "refused")


@pytest.mark.parametrize("port", [STORE_PORT, ENDPOINT_PORT])
def test_another_host_needs_store_allow(site, port):
    site.started(*[site.node(index, "ann", "--store-allow=10.77.0.2/31") for index in (0, 1)])
    assert outcome(site.client(3, "ann", port)) == "refused"
    assert outcome(site.client(2, "bob", port)) == "served"
    assert outcome(site.client(1, "bob", port)) == "refused", "a node's users are still checked"


@pytest.mark.parametrize(("worker", "expected"), [("true", "refused"), ("(unshare --net sleep 600 &)", "served")],
                         ids=["no worker has another network", "a worker has another network"])
def test_a_client_that_a_node_only_forwards(site, worker, expected):
    site.route_to_h0(2, through=1)
    site.started(*[site.node(index, "root", worker=worker) for index in (0, 1)])
    assert outcome(site.client(2, "bob")) == expected


def test_a_node_behind_nat_reaches_the_store_and_other_hosts_do_not(site):
    site.route_to_h0(1, through=2)
    agents = site.started(site.node(0, "root", worker=USES_THE_STORE, before=OWN_PROCESSES),
                          site.node(1, worker=USES_THE_STORE))
    assert all("served" in agent.out for agent in agents)
    assert outcome(site.client(3, "ann")) == "refused"


def test_a_container_reaches_its_own_store_through_a_published_port(site):
    """h0 stands for a container, and h2 for its host, which publishes the container's ports at 10.99.0.1."""
    for index in (0, 1):
        site.shell(index, "ip route add default via 10.77.0.3")
    site.shell(2, "ip address add 10.77.0.99/16 dev eth0")
    site.translate(2, "ip saddr 10.77.0.2 snat to 10.77.0.99; masquerade", "ip daddr 10.99.0.1 dnat to 10.77.0.1")
    agents = site.started(site.node(0, "root", worker=USES_THE_STORE, before=OWN_PROCESSES, endpoint="10.99.0.1"),
                          site.node(1, worker=USES_THE_STORE, endpoint="10.99.0.1"))
    assert all("served" in agent.out for agent in agents)
    assert outcome(site.client(3, "ann")) == "refused"


def test_agents_of_two_accounts_on_one_machine_admit_each_others_workers(site):
    agents = site.started(*[site.node(0, user, worker=USES_THE_STORE) for user in ("ann", "bob")])
    assert all("served" in agent.out for agent in agents)
    assert outcome(site.client(0, "carl")) == "refused"


def test_a_docker_worker_admits_only_the_users_of_containers(site):
    shutil.copy(shutil.which("sleep"), site.folder / "docker")
    shutil.copy(shutil.which("timeout"), site.folder / "containerd-shim")
    container = site.run(1, "root", "./containerd-shim", "--foreground", "600", *become("carl").split(), "sh", "-c",
                         "echo running; exec sleep 600")
    site.started(container, *[site.node(index, worker="(./docker 600 &)") for index in (0, 1)])
    wait_until(lambda: outcome(site.client(1, "carl")) == "served", "the container's user is served", 30)
    assert outcome(site.client(1, "bob")) == "refused"


def test_a_pod_admits_its_other_containers_but_not_another_user_of_its_own(site):
    """Only the clients that start inside the agent's PID namespace are visible to the agent."""
    script = f'(until [ -e go ]; do sleep 0.1; done; {become("bob")} {PYTHON} client.py h0 {STORE_PORT}) & "$@"; exit'
    pod = site.node(1, "root", before=[*OWN_PROCESSES, "sh", "-c", script, "sh"],
                    env={"KUBERNETES_SERVICE_HOST": "kubernetes.invalid"})
    site.started(site.node(0), pod)
    assert outcome(site.client(1, "carl")) == "served"
    (site.folder / "go").touch()
    pod.wait_for_text("refused", 30, "out")
