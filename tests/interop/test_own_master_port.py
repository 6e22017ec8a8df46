"""A script or a wrapper that overwrites MASTER_PORT gets the agent's store at that port."""
import signal

import pytest
from harness.launching import PORT, agent

pytestmark = pytest.mark.warm_start("torch")

HINT = "rank 0 waits in init_process_group, but no worker has connected to the store at "
SCRIPT = """
import os, sys, time, torch.distributed as dist
os.environ.update(word.split("=") for word in sys.argv[1:])
dist.init_process_group("gloo")
dist.barrier()  # the peer may still be connecting
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    sys.exit(1)
print("joined", flush=True)
while not os.path.exists("go"):
    time.sleep(0.02)
dist.destroy_process_group()
"""
# It prints what the store answers to its first request.
STRANGER = """
import socket
with socket.create_connection(("h0", 6001), 5) as store:
    try:
        store.sendall(bytes.fromhex("00cef7853c" "0d01020304"))
        print(store.recv(4).hex())
    except ConnectionError:
        print()
"""


def test_a_wrappers_port_is_served_in_each_round_and_closed_to_other_hosts(cluster, ddlaunch, torch_python, tmp_path):
    (tmp_path / "train.py").write_text(SCRIPT)
    hosts = cluster(3)
    wrapped = ["--no-python", "sh", "-c", f"MASTER_PORT=6001 GLOO_SOCKET_IFNAME=eth0 {torch_python} train.py"]
    line = agent(ddlaunch, wrapped, "--max-restarts=1", nodes=2, workers_here=1, endpoint=f"h0:{PORT}")
    agents = [hosts[index].run(line) for index in (0, 1)]
    agents[0].wait_for_text("joined", 120, "out")
    assert hosts[2].run(["python3", "-c", STRANGER]).expect(0).out == "\n"
    assert hosts[0].run(["python3", "-c", STRANGER]).expect(0).out == "01020304\n"
    (tmp_path / "go").touch()
    for one in agents:
        one.expect(0, 60)


def test_a_port_that_the_script_sets_is_served(run, ddlaunch, torch_python, tmp_path, loopback_port):
    (tmp_path / "train.py").write_text(SCRIPT)
    (tmp_path / "go").touch()
    line = agent(ddlaunch, ["train.py", f"MASTER_PORT={loopback_port}"], f"--python={torch_python}", "--max-restarts=1")
    assert HINT not in run(line).expect(0, 120).err


@pytest.mark.tier("release")
def test_an_address_that_leads_elsewhere_gets_the_hint(cluster, ddlaunch, torch_python, tmp_path):
    (tmp_path / "train.py").write_text(SCRIPT)
    host = cluster(2)[0]
    without_store = host.run(agent(ddlaunch, ["--no-python", torch_python, "-c", "import time; time.sleep(600)"]))
    stuck = host.run(agent(ddlaunch, ["train.py", "MASTER_ADDR=h1"], f"--python={torch_python}"))
    stuck.wait_for_text(HINT, 120)
    assert stuck.running and "MASTER_ADDR" in stuck.err and HINT not in without_store.err
    stuck.signal(signal.SIGTERM)
    stuck.expect(66)
