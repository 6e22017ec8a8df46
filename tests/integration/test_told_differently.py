"""Nodes that were told different or odd things about each other: one job, or both say within seconds why not.

The whole table is a unit test (tests/unit/plan/hosting_test.cpp); here are its rows that people meet, with real hosts.
"""
import pytest

PORT = 29531

# Reaches the store as a program would, and says what it was told.
WORKER = ["--no-python", "/usr/bin/python3", "-c", """
import os, socket
master = (os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"]))
socket.create_connection(master, 5).close()
print("rank", os.environ["RANK"], "of", os.environ["WORLD_SIZE"], "reaches", master[0], flush=True)
"""]


def c10d(endpoint, *more):
    return ["--nnodes=2", "--rdzv_backend=c10d", f"--rdzv_endpoint={endpoint}:{PORT}", *more]


def static(address, *more):
    return ["--nnodes=2", f"--master_addr={address}", f"--master_port={PORT}", *more]


ONE_JOB = {
    "c10d_same_rank": (c10d("h0", "--node_rank=0"), c10d("h0", "--node_rank=0")),
    "c10d_all_host": (c10d("h0", "--rdzv_conf=is_host=1"), c10d("h0", "--rdzv_conf=is_host=1")),
    "c10d_none_hosts": (c10d("h0", "--rdzv_conf=is_host=0"), c10d("h0", "--rdzv_conf=is_host=0")),
    "c10d_localhost_on_first": (c10d("localhost"), c10d("h0")),
    "c10d_all_addresses_on_first": (c10d("0.0.0.0"), c10d("h0")),
    "static_same_rank": (static("h0", "--node_rank=0"), static("h0", "--node_rank=0")),
    "static_no_rank": (static("h0"), static("h0")),
    "static_localhost_on_first": (static("localhost", "--node_rank=0"), static("h0", "--node_rank=1")),
    "static_127_0_1_1_on_first": (static("127.0.1.1", "--node_rank=0"), static("h0", "--node_rank=1")),
}


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("name", ONE_JOB)
def test_one_job(cluster, ddlaunch, name, first):
    """Whoever comes first; and every worker reaches rank 0's store under the address that it was told."""
    hosts = cluster(2)
    agents = {}
    for node in (first, 1 - first):
        agents[node] = hosts[node].run([ddlaunch, "--nproc_per_node=1", *ONE_JOB[name][node], *WORKER])
        if node == first:
            agents[node].wait_for_text("waiting for")
    said = sorted(agents[node].expect(0, 30).out.split(" reaches ")[0] for node in (0, 1))
    assert said == ["rank 0 of 2", "rank 1 of 2"]


def test_a_name_that_all_nodes_share(cluster, ddlaunch):
    """As that of a headless service, which leads every pod to itself, too."""
    hosts = cluster(3)
    for host in hosts:
        host.set_hosts("127.0.0.1 localhost\n" + "".join(f"10.77.0.{i} service\n" for i in (3, 1, 2)))
    line = ["--nnodes=3", f"--rdzv_endpoint=service:{PORT}"]
    agents = [hosts[node].run([ddlaunch, "--nproc_per_node=1", *line, *WORKER]) for node in (2, 1, 0)]
    said = sorted(agent.expect(0, 30).out for agent in agents)
    assert said == [f"rank {rank} of 3 reaches 10.77.0.1\n" for rank in range(3)]


SEPARATE = {
    "each_names_itself": (c10d("h0"), c10d("h1"), f"--rdzv-endpoint h0:{PORT}", f"--rdzv-endpoint h1:{PORT}"),
    "localhost_on_both": (c10d("localhost"), c10d("localhost"), f"start them with --rdzv-endpoint h0:{PORT}",
                          f"start them with --rdzv-endpoint h1:{PORT}"),
    "each_names_the_other": (c10d("h1"), c10d("h0"), f"--rdzv-endpoint h1:{PORT}", f"--rdzv-endpoint h0:{PORT}"),
    "static_ranks_swapped": (static("h0", "--node_rank=1"), static("h0", "--node_rank=0"), "--master-addr h0",
                             "--master-addr h0"),
}


@pytest.mark.parametrize("name", SEPARATE)
def test_both_say_why_not(cluster, ddlaunch, name):
    hosts = cluster(2)
    agents = [hosts[node].run([ddlaunch, "--nproc_per_node=1", *SEPARATE[name][node], *WORKER]) for node in (0, 1)]
    for node in (0, 1):
        agents[node].wait_for_text(SEPARATE[name][2 + node], 10)


def test_two_agents_of_one_machine(cluster, ddlaunch):
    """Two terminals, one line: the second finds the port taken, by an agent of its own job."""
    host = cluster(1)[0]
    for line in (c10d("localhost"), c10d("h0")):
        agents = [host.run([ddlaunch, "--nproc_per_node=1", *line, *WORKER]) for _ in range(2)]
        for agent in agents:
            agent.expect(0, 30)


def test_a_refused_node_is_named_where_it_is_waited_for(cluster, ddlaunch):
    hosts = cluster(3)
    right = ["--nnodes=3", f"--rdzv_endpoint=h0:{PORT}"]
    agents = [hosts[node].run([ddlaunch, "--nproc_per_node=1", *right, *WORKER]) for node in (0, 1)]
    agents[0].wait_for_text("2 of 3 nodes present")
    wrong = hosts[2].run([ddlaunch, "--nproc_per_node=1", "--nnodes=2", right[1], *WORKER])
    assert "--nnodes is 2 on h2 but 3 on h0; try --nnodes 3 on h2" in wrong.expect(2, 20).err
    for agent in agents:
        agent.wait_for_text("h2 (10.77.0.3) was refused: --nnodes is 2 on h2")
    agents.append(hosts[2].run([ddlaunch, "--nproc_per_node=1", *right, *WORKER]))
    for agent in agents:
        agent.expect(0, 30)
