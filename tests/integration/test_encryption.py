"""What can be read on the wire between the hosts of a job."""
import secrets
import signal

import pytest
from harness.fixtures import PYTHON, python_package
from harness.process import Process

# Writes all frames that cross the bridge into a file. Its own frame comes last, so that nothing before is missing.
CAPTURE = """
import signal, socket, sys
tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
tap.setsockopt(socket.SOL_SOCKET, 33, 1 << 28)  # SO_RCVBUFFORCE
last = bytes(6 * [255] + 6 * [2]) + b"\\x88\\xb5the end of the capture"
sender = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
signal.signal(signal.SIGTERM, lambda *_: sender.sendto(last, ("br0", 0)))
print("capturing", flush=True)
with open(sys.argv[1], "wb") as file:
    while not (frame := tap.recv(1 << 17)).startswith(last):
        file.write(frame)
"""

# In the first round rank 0 saves on its own disk and rank 1 fails. In the second, rank 1 gets the state from rank 0.
PROGRAM = """
import os, socket, struct, sys, time
for name in os.environ.get("REMOVE", "").split():
    del os.environ[name]
import ddlaunch
world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, f"disk{world.rank}")
state = b"weights of the model " * 100_000
newest = checkpoints.load(60)
store = world.connect_store(60)
if newest:
    print("loaded", bytes(newest.data) == state, flush=True)
elif world.rank == 0:
    checkpoints.save(1, state)
    store.set("saved", "a value in the store")
elif store.get("saved", 60):
    if "TORCH_TCPSTORE_TLS_PSK" not in os.environ:  # Set a value in plain text, as an older PyTorch does.
        plain = socket.create_connection((world.master_addr, world.master_port))
        value = b"a plain client's value"
        plain.sendall(bytes.fromhex("00cef7853c01") + 2 * (struct.pack("<Q", len(value)) + value) + b"\\x07")
        plain.recv(8)
    sys.exit("the loss is not a number")
time.sleep(600)
"""

OF_DDLAUNCH = {"job id": b"project-apollo", "program": b"private_model.py", "host name": b"secret-host",
               "role": b"hidden-role", "error text": b"the loss is not a number", "steering": b"requested by",
               "checkpoint": b"weights of the model", "store value": b"a value in the store"}
OF_PYTORCH = {"plain store value": b"a plain client's value"}


def readable_in_a_job(hosts, ddlaunch, folder, track, *flags, env):
    capture = track(Process(hosts.switch.inside(PYTHON, "-c", CAPTURE, folder / "frames"), folder, "capture",
                            hosts.environment))
    capture.wait_for_text("capturing", 30, "out")
    (folder / "private_model.py").write_text(PROGRAM)
    env = {"PYTHON_EXEC": PYTHON, "PYTHONPATH": python_package(), **env}
    agents = []
    for host in hosts[:2]:
        host.run(["hostname", f"secret-host{host.index}"]).expect(0)
        agents.append(host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", "--rdzv-id=project-apollo",
                                "--role=hidden-role", "--max-restarts=1", "--preload=off", "--test-first",
                                "--test-fail-on=never", *flags,
                                "private_model.py", "--dataset=patients"], env=env))
    for agent in agents:
        agent.wait_for_text("loaded True", 60, "out")
    assert "secret-host1" in hosts[2].run([ddlaunch, "status", "--stacks", "10.77.0.1"], env=env).expect(0).out
    hosts[2].run([ddlaunch, "stop", "10.77.0.1"], env=env).expect(0)
    for agent in agents:
        agent.expect(66)
    capture.signal(signal.SIGTERM)
    capture.expect(0)
    frames = (folder / "frames").read_bytes()
    assert len(frames) > 2_100_000, "the checkpoint has crossed the bridge"
    secret = {**OF_DDLAUNCH, **OF_PYTORCH, "argument": b"patients",
              "token": env.get("DDLAUNCH_TOKEN", "?" * 16).encode()}
    return {name for name, text in secret.items() if text in frames}


TOKEN = {"DDLAUNCH_TOKEN": secrets.token_hex(16)}


@pytest.mark.parametrize(("env", "flags", "readable"), [
    ({}, [], set(OF_PYTORCH)),
    ({**TOKEN, "REMOVE": "DDLAUNCH_CHECKPOINT_KEY"}, ["--rdzv-backend=static"], set(OF_PYTORCH)),
    (TOKEN, ["--store-tls"], set()),
    (TOKEN, ["--store-tls", "--rdzv-backend=static"], set()),
], ids=["default", "without the key's variable", "store-tls", "static"])
def test_what_a_capture_on_the_bridge_shows(cluster, ddlaunch, tmp_path, track, env, flags, readable):
    assert readable_in_a_job(cluster(3), ddlaunch, tmp_path, track, *flags, env=env) == readable


def test_a_worker_that_cannot_get_the_key_sends_no_checkpoint(cluster, ddlaunch):
    env = {"PYTHONPATH": python_package(), "REMOVE": "DDLAUNCH_CHECKPOINT_KEY DDLAUNCH_AGENT_SOCKET"}
    agents = [host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", "--no-python", PYTHON, "-c", PROGRAM],
                       env=env) for host in cluster(2)]
    assert "DDLAUNCH_CHECKPOINT_KEY: this variable is missing" in "".join(agent.expect(1).err for agent in agents)


def test_a_programs_own_store_on_another_node_gets_no_tls(cluster, ddlaunch):
    hosts = cluster(2)
    hosts[0].run([ddlaunch, "store", "--port=29700", "--everywhere"])
    program = ("import os, ddlaunch; os.environ['MASTER_PORT'] = '29700'\n"
               "ddlaunch.World.from_environment().connect_store(30).barrier('met', 2, 30)")
    agents = [host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", "--no-python", PYTHON, "-c", program],
                       env={"PYTHONPATH": python_package()}) for host in hosts]
    for agent in agents:
        agent.expect(0)


USES_THE_STORE = """
import ddlaunch
world = ddlaunch.World.from_environment()
store = world.connect_store(30)
store.set(f"large{world.rank}", bytes([world.rank]) * 3_000_000)
assert store.get(f"large{1 - world.rank}", 30) == bytes([1 - world.rank]) * 3_000_000
store.barrier("read", 2, 30)
"""


@pytest.fixture
def two_workers(run, ddlaunch):
    def launch(*flags, program=USES_THE_STORE, env=None):
        return run([ddlaunch, "--standalone", "--nproc-per-node=2", *flags, "--no-python", PYTHON, "-c", program],
                   env={"PYTHONPATH": python_package(), **(env or {})})

    return launch


def test_one_node_needs_no_token_for_an_encrypted_store(two_workers):
    two_workers("--store-tls").expect(0)


def test_a_client_without_the_stores_key_is_refused_and_named(two_workers):
    for change, said in (("del os.environ[KEY]", "does not speak TLS"), ("os.environ[KEY] = 'x' * 32", "key is wrong")):
        program = f"import os; KEY = 'TORCH_TCPSTORE_TLS_PSK'; {change}\n{USES_THE_STORE}"
        assert said in two_workers("--store-tls", program=program).expect(1).err


def test_rank_0_serves_tls_with_a_key_of_the_users(two_workers, tmp_path):
    key = tmp_path / "key"
    key.write_text("k" * 32 + "\n")
    key.chmod(0o644)
    assert "mode 600" in two_workers(env={"TORCH_TCPSTORE_TLS_PSK_FILE": str(key)}).expect(1).err
    key.chmod(0o600)
    two_workers(env={"TORCH_TCPSTORE_TLS_PSK_FILE": str(key), "TORCH_TCPSTORE_TLS_REQUIRE": "1"}).expect(0)


@pytest.mark.parametrize(("required", "status"), [("0", 0), ("1", 1)])
def test_a_worker_with_a_key_uses_a_plain_store_unless_tls_is_required(two_workers, required, status):
    program = (f"import os; os.environ.update(TORCH_TCPSTORE_TLS_PSK='k' * 32, TORCH_TCPSTORE_TLS_REQUIRE='{required}')"
               + USES_THE_STORE)
    two_workers(program=program).expect(status)


def test_a_job_forms_where_only_p384_is_allowed(cluster, ddlaunch, tmp_path):
    """The dialling node offers a cheaper group first, and is asked for this one."""
    (tmp_path / "openssl.cnf").write_text("openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\n"
                                          "system_default = tls\n[tls]\nGroups = P-384\n")
    env = {"DDLAUNCH_TOKEN": secrets.token_hex(16), "OPENSSL_CONF": str(tmp_path / "openssl.cnf")}
    agents = [host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", "--no-python", "/bin/true"], env=env)
              for host in cluster(2)]
    for agent in agents:
        agent.expect(0)
