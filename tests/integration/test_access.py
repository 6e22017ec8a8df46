"""Who can do what to a job: the table in docs/reference/security.md, and the checks of the stores' clients."""
import re
import signal
import tempfile
from dataclasses import dataclass

import pytest
from harness import messages
from harness.accounts import UIDS, SharedHosts
from harness.fixtures import PYTHON, ROOT
from harness.waiting import TIME_SCALE, wait_until

TOKEN = {"DDLAUNCH_TOKEN": "0123456789abcdef"}
STORE_PORT, ENDPOINT_PORT = 31000, 29400

# Exits with 0 if the store at h0 answers, and with 3 if not.
STORE_CLIENT = """
import socket, sys
client = socket.create_connection(("h0", int(sys.argv[1])), 60)
try:
    client.sendall(bytes.fromhex("00cef7853c07"))
    sys.exit(0 if client.recv(8) else 3)
except ConnectionError:
    sys.exit(3)
"""


class Site(SharedHosts):
    """Jobs run on h0 and h1 at first. h2 and h3 are other hosts."""

    def node(self, index, user, *flags, env=None, worker="exec sleep 600", nodes="2:3", before=()):
        conf = f"--rdzv-conf=last_call_timeout=0.2,lease_timeout={5 * TIME_SCALE:g}"
        return self.run(index, user, *before, self.ddlaunch, f"--nnodes={nodes}", "--rdzv-endpoint=h0", conf,
                        f"--store-port={STORE_PORT}", "--max-restarts=3", "--log-dir", f"logs-{user}", "--tee=2",
                        *flags, "--no-python", "sh", "-c", f"echo $RANK of $WORLD_SIZE >&2; {worker}", env=env)

    def job(self, *flags, users=("ann", "ann"), **options):
        self.agents = [self.node(index, user, *flags, **options) for index, user in enumerate(users)]
        for agent in self.agents:
            agent.wait_for_text(f"of {len(users)}\n", 30)
        return self.agents

    def ask(self, index, user, *words, env=None):
        asked = self.run(index, user, self.ddlaunch, *words, env=env)
        assert asked.wait() in (0, 1), asked.describe()
        return asked

    def joins(self, index, user, *flags, env=None, sign):
        """Starts a node of a job of two, and returns it once it has printed `sign`. Returns None if it is refused."""
        node = self.node(index, user, *flags, env=env, nodes="2")
        wait_until(lambda: sign in node.err or not node.running, node.describe, 30)
        if node.running:
            return node
        assert messages.NEEDS_TOKEN in node.expect(2).err, node.describe()
        return None

    def is_served(self, index, user, port):
        client = self.run(index, user, PYTHON, "-c", STORE_CLIENT, port)
        assert client.wait() in (0, 3), client.describe()
        return client.wait() == 0


@pytest.fixture
def site(cluster, ddlaunch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Site(cluster(4), ddlaunch, folder)


def documented_rows(mode):
    """Returns {person: {action: whether it is allowed}}, as the manual's table says for a job of that mode."""
    page = (ROOT / "docs/reference/security.md").read_text()
    lines = page.split("## Who can do what")[1].split("\n## ")[0].splitlines()
    table = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines if line.startswith("|")]
    meanings = {"Yes": True, "No": False, "If open": mode == "open", "Unless strict": mode != "strict"}
    actions = table[0][1:]
    return {person: dict(zip(actions, (meanings[cell] for cell in cells), strict=True)) for person, *cells in table[2:]}


@dataclass
class Person:
    user: str
    host: int
    has_own_home: bool = False  # The person does not see the home that this user has on the job's nodes.


PEOPLE = {"Owner on a node": Person("ann", 1),
          "Owner elsewhere, with the token": Person("ann", 2),
          "Owner elsewhere, without the token": Person("ann", 3, has_own_home=True),
          "Namesake": Person("ann", 3, has_own_home=True),
          "Neighbour": Person("bob", 1),
          "Outsider": Person("bob", 3)}


def end(*agents):
    for agent in agents:
        agent.signal(signal.SIGTERM)
    for agent in agents:
        agent.wait()


def try_everything(site, person, flags):
    """Returns {action: whether it has worked} for a new job of ann's."""
    env = {"HOME": str(site.folder / "ann/elsewhere")} if person.has_own_home else None
    where = (person.host, person.user)

    def may(*words):
        return site.ask(*where, *words, "h0", env=env).wait() == 0

    def start_first_node():
        node = site.node(0, "ann", *flags, nodes="2")
        wait_until(lambda: site.ask(0, "ann", "status").wait() == 0, node.describe, 30)
        return node

    first = start_first_node()
    early = site.joins(*where, *flags, env=env, sign="of 2\n")
    if early:
        end(first, early)
        first = start_first_node()
    second = site.joins(1, "ann", *flags, sign="of 2\n")

    attempts = {"Join while it gathers": {early is not None},
                "Use its stores": {site.is_served(*where, port) for port in (STORE_PORT, ENDPOINT_PORT)},
                "See it": {may("status"), may("status", "--stacks")}}
    spare = site.joins(*where, *flags, env=env, sign="as a spare")
    attempts["Join later"] = {spare is not None}
    if spare:
        end(spare)
    attempts["Steer it"] = {may("restart"), may("stop")}
    if attempts["Steer it"] == {True}:
        first.expect(66)
    else:
        attempts["Steer it"] |= {may("drain", "h1"), may("resize", "2")}
        assert first.running and first.err.count("of 2\n") == 1, "the job was disturbed"
    end(first, second)
    assert all(len(outcomes) == 1 for outcomes in attempts.values()), attempts
    return {action: outcomes.pop() for action, outcomes in attempts.items()}


@pytest.mark.parametrize("mode", ["default", "strict", "open"])
def test_every_cell_of_the_table(site, mode):
    if mode == "strict":
        site.run(0, "ann", site.ddlaunch, "token").expect(0)
    flags = ["--allow-users=any"] if mode == "open" else []
    seen = {name: try_everything(site, person, flags) for name, person in PEOPLE.items()}
    assert seen == documented_rows(mode)


def test_the_flag_lets_an_account_use_the_store_and_nothing_else(site):
    first, _ = site.job()
    assert not site.is_served(1, "bob", STORE_PORT)
    wait_until(lambda: any(f"--allow-users={UIDS['bob']}" in one.err for one in site.agents), first.describe)
    end(*site.agents)
    site.job(f"--allow-users=carl,{UIDS['bob']}")
    assert site.is_served(0, "bob", STORE_PORT) and site.is_served(1, "bob", STORE_PORT)
    site.ask(1, "bob", "stop", "h0").expect(1)
    site.node(2, "bob").expect(2)


def test_the_token_admits_any_user_and_steering_is_logged_with_its_address(site):
    first, _ = site.job(env=TOKEN, users=("ann", "bob"))
    site.node(2, "bob", env=TOKEN).wait_for_text("of 3\n", 30)
    site.ask(3, "carl", "stop", "h0", env=TOKEN).expect(0)
    assert "carl on h3 (10.77.0.4)" in first.expect(66).err


def test_workers_that_change_their_user_reach_the_store(site):
    (site.folder / "client.py").write_text(STORE_CLIENT)
    worker = f"exec setpriv --reuid={UIDS['carl']} {PYTHON} client.py {STORE_PORT}"
    for agent in site.job("--max-restarts=0", users=("root", "root"), worker=worker):
        agent.expect(0)


def test_the_users_of_a_rootless_container_reach_the_store(site):
    ranges = site.folder / "etc"
    (ranges / "work").mkdir(parents=True)
    (ranges / "upper").mkdir()
    (ranges / "upper/subuid").write_text(f"ann:{UIDS['carl']}:1\n")
    (ranges / "upper/hosts").write_text(site.hosts.hosts_text(1))
    options = f"lowerdir=/etc,upperdir={ranges}/upper,workdir={ranges}/work"
    site.hosts[1].run(["mount", "-t", "overlay", "overlay", "-o", options, "/etc"]).expect(0)
    site.job()
    assert site.is_served(1, "carl", STORE_PORT)
    assert not site.is_served(1, "bob", STORE_PORT) and not site.is_served(0, "carl", STORE_PORT)


# Sets a key and closes the connection while the agent is stopped; prints how many keys the store has afterwards.
SETS_AND_LEAVES = """
import os, signal, socket, struct, subprocess, sys
def connect():
    client = socket.create_connection(("127.0.0.1", int(os.environ["MASTER_PORT"])))
    client.sendall(bytes.fromhex("00cef7853c"))
    return client
os.kill(os.getppid(), signal.SIGSTOP)
with connect() as client:
    client.sendall(b"\\x01" + 2 * (struct.pack("<Q", 1) + b"k"))
os.kill(os.getppid(), signal.SIGCONT)
for _ in range(2):
    client = connect()
    client.sendall(b"\\x07")
    keys = client.recv(8)[0]
print(keys)
"""


@pytest.mark.parametrize(("neighbour", "keys"), [("ann", "1"), ("bob", "0")])
def test_a_connection_that_was_closed_at_once_counts_only_on_a_node_without_other_users(site, neighbour, keys):
    become = "setpriv --clear-groups --regid=1 --reuid="
    script = (f"{become}{UIDS[neighbour]} sh -c 'touch here; exec sleep 600' & until [ -e here ]; do sleep 0.01; done; "
              f'{become}{UIDS["ann"]} "$@"')
    done = site.run(0, "root", "unshare", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-c", script, "sh",
                    site.ddlaunch, "--standalone", "--no-python", PYTHON, "-c", SETS_AND_LEAVES)
    assert done.expect(0).out == keys + "\n"


def test_a_worker_that_proc_hides_reaches_the_store(site):
    become = f"setpriv --clear-groups --regid=1 --reuid={UIDS['ann']} --inh-caps=+setuid --ambient-caps=+setuid"
    worker = ["setpriv", f"--reuid={UIDS['carl']}", PYTHON, "-c", STORE_CLIENT.replace('"h0"', '"127.0.0.1"')]
    site.run(0, "root", "unshare", "--pid", "--fork", "--mount", "--kill-child", "sh", "-c",
             f'mount -t proc -o hidepid=2 proc /proc && {become} "$@"', "sh", site.ddlaunch, "--standalone",
             f"--store-port={STORE_PORT}", "--no-python", *worker, STORE_PORT).expect(0)


def test_the_command_makes_one_token_and_keeps_the_secret_that_a_launch_has_made(site):
    makers = [site.run(index, "bob", site.ddlaunch, "token") for index in range(4)]
    assert sum(maker.expect(0).out.startswith("Wrote") for maker in makers) == 1
    (path,) = (site.folder / "bob/.config/ddlaunch").iterdir()
    assert (path.name, path.stat().st_mode & 0o777) == ("token", 0o600)

    first, _ = site.job()
    site.run(0, "ann", site.ddlaunch, "token").expect(0)
    site.ask(2, "ann", "status", "h0").expect(0)
    site.run(0, "ann", site.ddlaunch, "token", "--force").expect(0)
    site.ask(2, "ann", "status", "h0").expect(1)
    site.ask(1, "ann", "stop").expect(0)
    first.expect(66)


def resident_megabytes(process):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) / 1024


def test_a_flood_leaves_the_job_its_descriptors(site):
    worker = "[ $TORCHELASTIC_RESTART_COUNT = 0 ] || exit 0; until [ -e go ]; do sleep 0.1; done; exit 3"
    agents = site.job("--nproc-per-node=1", worker=worker, before=["prlimit", "--nofile=256"])
    flood = site.hosts[2].run([PYTHON, ROOT / "tests/integration/workers/flood.py", "h0", 2000, 0, ENDPOINT_PORT])
    flood.wait_for_text("open 2000", 60, "out")
    site.ask(3, "ann", "status", "h0").expect(0)
    (site.folder / "go").touch()
    for agent in agents:
        assert "cannot accept" not in agent.expect(0).err


@pytest.mark.release_only
def test_an_outsider_cannot_fill_the_agents_memory(site):
    site.add_python_package()
    first, _ = site.job()
    fill = ("import ddlaunch\nstore = ddlaunch.Store.connect('h0', 29400, 20)\n"
            "for key in range(20): store.set(str(key), bytes(8_000_000), 20); store.try_get('none', 20)\n")
    assert "ddlaunch." in site.run(2, "bob", PYTHON, "-c", fill).expect(1).err
    assert resident_megabytes(first) < 100
    site.run(1, "ann", PYTHON, "-c", fill).expect(0, 60)
