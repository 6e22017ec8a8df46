"""PyTorch 2.16's TCPStore with TORCH_TCPSTORE_TLS_* speaks TLS to its rank 0, or with --store-tls to the agent."""
import os

import pytest

from harness import messages
from harness.etcd import Certificates
from harness.fixtures import program
from harness.launching import PORT, agent, launch_on
from harness.repeats import in_release

pytestmark = [pytest.mark.parametrize("torch_python", ["newest"], indirect=True), pytest.mark.warm_start("torch")]

ALL_REDUCE = """
import datetime, os, sys, torch, torch.distributed as d
d.init_process_group("gloo", timeout=datetime.timedelta(seconds=60))
n = int(os.environ["TORCHELASTIC_RESTART_COUNT"]); t = torch.tensor([1.0]); d.all_reduce(t)
if n == 0 and d.get_rank() == 1: os._exit(3)
d.barrier(); sys.stdout.write(f"sum {t.item():.0f} in round {n}\\n"); sys.stdout.flush()
"""


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    return Certificates(tmp_path_factory.mktemp("tls"))


@pytest.fixture(params=[pytest.param("certificates", marks=pytest.mark.tier("release")), "key file"])
def tls(request, certificates, tmp_path):
    if request.param == "certificates":
        return {"TORCH_TCPSTORE_TLS_CERT": str(certificates.certificate),
                "TORCH_TCPSTORE_TLS_KEY": str(certificates.key),
                "TORCH_TCPSTORE_TLS_CA": str(certificates.authority)}
    path = tmp_path / "psk"
    path.write_text(os.urandom(32).hex())
    path.chmod(0o600)
    return {"TORCH_TCPSTORE_TLS_PSK_FILE": str(path), "TORCH_TCPSTORE_TLS_REQUIRE": "1"}


@pytest.fixture
def command(torch_python, tmp_path):
    path = tmp_path / "all_reduce.py"
    path.write_text(ALL_REDUCE)
    return ["--no-python", torch_python, path]


@pytest.mark.tier("release")
def test_one_node_and_a_restart(run, ddlaunch, command, tls):
    process = run(agent(ddlaunch, command, "--max_restarts=1"), env=tls).expect(0, 200)
    assert process.out.count("sum 2 in round 1") == 2
    assert messages.RANK_0_SERVES_TLS in process.err


@pytest.mark.parametrize("backend", ["c10d", in_release("static")])
def test_two_nodes_and_a_restart(cluster, ddlaunch, command, tls, backend):
    hosts = cluster(2)
    if backend == "c10d":
        agents = launch_on(hosts, ddlaunch, command, "--max_restarts=1", workers_per_host=(1, 1), env=tls)
    else:
        agents = [host.run([ddlaunch, "--nnodes=2", "--nproc_per_node=1", f"--node_rank={i}", "--master_addr=h0",
                            f"--master_port={PORT}", "--max_restarts=1", *map(str, command)], env=tls)
                  for i, host in enumerate(hosts)]
    for process in agents:
        process.expect(0, 200)
    assert "".join(process.out for process in agents).count("sum 2 in round 1") == 2


@pytest.mark.tier("release")
@pytest.mark.parametrize("backend", ["c10d", "static"])
def test_the_flag_makes_the_agent_serve_tls(cluster, ddlaunch, command, backend):
    agents = [host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0", f"--rdzv-backend={backend}", "--store-tls",
                        "--max_restarts=1", *command], env={"DDLAUNCH_TOKEN": "t" * 16}) for host in cluster(2)]
    for process in agents:
        assert "sum 2 in round 1" in process.expect(0, 200).out
        assert messages.RANK_0_SERVES_TLS not in process.err


def test_a_plain_store_refuses_at_once(run, ddlaunch, torch_python, tls):
    server = run([ddlaunch, "store", "--port", "0"], name="store")
    server.wait_for_text("listening on port", stream="out", seconds=60)
    client = ("import datetime, sys, time, torch.distributed as d\n"
              "begun = time.monotonic()\n"
              "try: d.TCPStore('127.0.0.1', int(sys.argv[1]), None, False, timeout=datetime.timedelta(seconds=60))\n"
              "except Exception as error: print('TLS' in str(error), time.monotonic() - begun < 20)\n")
    process = run([torch_python, "-c", client, server.out.split()[-1]], name="client", env=tls).expect(0, 90)
    assert process.out.split() == ["True", "True"]
    assert "the client uses TLS, but this store does not" in server.err


def test_our_client_names_a_store_that_wants_tls(run, torch_python, tls):
    store_client = program("STORE_CLIENT_BIN", "build/tests/interop/store_client")
    server = run([torch_python, "-c", "import sys, time, torch.distributed as d\n"
                  "s = d.TCPStore('127.0.0.1', 0, None, True, wait_for_workers=False)\n"
                  "print('port', s.port, flush=True); time.sleep(60)"], name="server", env=tls)
    server.wait_for_text("\n", stream="out", seconds=60)  # print() writes word by word
    client = run([store_client, "127.0.0.1", server.out.split()[-1]], name="client")
    client.expect(1, 20)
    assert messages.STORE_SPEAKS_TLS in client.err
    if "TORCH_TCPSTORE_TLS_PSK_FILE" in tls:
        run([store_client, "127.0.0.1", server.out.split()[-1]], name="client with the key", env=tls).expect(0, 60)
    server.signal(9)
