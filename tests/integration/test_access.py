"""Who can do what to a job: the table in docs/reference/security.md, and the ways of allowing more."""
import json
import re
import signal
import tempfile

import pytest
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

    def joins(self, index, user, env=None, of=3):
        node = self.node(index, user, env=env)
        wait_until(lambda: f"of {of}\n" in node.err or not node.running, node.describe, 30)
        assert node.running or node.wait() == 2, node.describe()
        return node.running

    def is_served(self, index, user, port):
        client = self.run(index, user, PYTHON, "-c", STORE_CLIENT, port)
        assert client.wait() in (0, 3), client.describe()
        return client.wait() == 0


@pytest.fixture
def site(cluster, ddlaunch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Site(cluster(4), ddlaunch, folder)


def documented_cells(heading):
    """{row: whether it says yes} of one column of the manual's table."""
    page = (ROOT / "docs/reference/security.md").read_text()
    lines = page.split("## Who can do what")[1].split("\n## ")[0].splitlines()
    table = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines if line.startswith("|")]
    column = table[0].index(heading)
    return {row[0]: row[column].startswith("Yes") for row in table[2:]}


@pytest.mark.parametrize("has_token", [False, True], ids=["plain", "token"])
@pytest.mark.parametrize(("who", "user", "indices"),
                         [("Owner", "ann", (0, 1)), ("Neighbour", "bob", (0, 1)), ("Outsider", "bob", (2,))])
def test_every_cell_of_the_table(site, who, user, indices, has_token):
    token = TOKEN if has_token else None
    known = token if user == "ann" else None
    agents = site.job(env=token)

    def everywhere(attempt):
        outcomes = {attempt(index) for index in indices}
        assert len(outcomes) == 1, "the store's node and another one differ"
        return outcomes.pop()

    def may(*words):
        return everywhere(lambda index: site.ask(index, user, *words, "h0", env=known).wait() == 0)

    seen = {"See its status": may("status"),
            "Read its stacks": may("status", "--stacks"),
            "Use the worker store": everywhere(lambda index: site.is_served(index, user, STORE_PORT)),
            "Use the store on the rendezvous port": everywhere(lambda index: site.is_served(index, user,
                                                                                            ENDPOINT_PORT)),
            "Restart its workers": may("restart"),
            "Resize it": may("resize", "3"),
            "Join it": site.joins(indices[-1], user, known)}
    seen["Drain a node"] = site.ask(indices[-1], user, "drain", "2" if seen["Join it"] else "h1", "h0",
                                    env=known).wait() == 0
    seen["Stop it"] = site.ask(indices[-1], user, "stop", "h0", env=known).wait() == 0
    assert seen == documented_cells(who + (", token" if has_token else ""))
    if seen["Stop it"]:
        agents[0].expect(66)
    else:
        assert json.loads(site.ask(0, "ann", "status", "--json").out)["generation"] == 1, "the job was not disturbed"


def test_refusals_name_both_users_and_the_flag_and_steering_is_logged_with_its_address(site):
    first, _ = site.job()
    for refused in (site.ask(2, "bob", "stop", "h0"), site.node(2, "bob").expect(2)):
        assert re.search("ann.*bob.*--allow-users=bob", refused.err), refused.describe()
    first.wait_for_text("bob on h2 (10.77.0.3)")
    assert not site.is_served(1, "bob", STORE_PORT)
    first.wait_for_text(f"--allow-users={UIDS['bob']}")
    site.ask(3, "ann", "stop", "h0").expect(0)
    assert "ann on h3 (10.77.0.4)" in first.expect(66).err


def test_users_of_the_first_round_stay_admitted_after_a_takeover_and_nobody_else_is(site):
    agents = site.job(users=("ann", "bob", "bob"), nodes="3")
    agents[1].wait_for_text("bob on h")
    assert site.is_served(1, "bob", STORE_PORT) and not site.is_served(1, "carl", STORE_PORT)
    agents[0].signal(signal.SIGKILL)
    wait_until(lambda: any("is the new coordinator" in one.err for one in agents), agents[1].describe, 30)
    site.node(0, "carl", nodes="3").expect(2)
    site.node(0, "ann", nodes="3").wait_for_text("of 3\n", 30)


@pytest.mark.parametrize("allowed", [f"carl,{UIDS['bob']}", "any"])
def test_the_flag_allows_a_user_everything(site, allowed):
    first, _ = site.job(f"--allow-users={allowed}")
    assert site.is_served(0, "bob", STORE_PORT) and site.is_served(1, "bob", STORE_PORT)
    assert site.joins(2, "bob")
    site.ask(3, "bob", "stop", "h0").expect(0)
    first.expect(66)


def test_the_token_admits_any_user(site):
    first, _ = site.job(env=TOKEN)
    assert site.joins(2, "bob", TOKEN)
    site.ask(3, "carl", "stop", "h0", env=TOKEN).expect(0)
    first.expect(66)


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


def test_a_token_in_the_standard_place_is_used_without_a_flag(site):
    earlier = site.job()
    makers = [site.run(index, "ann", site.ddlaunch, "token") for index in range(4)]
    assert sum(maker.expect(0).out.startswith("Wrote") for maker in makers) == 1
    (path,) = (site.folder / "ann/.config/ddlaunch").iterdir()
    assert (path.name, path.stat().st_mode & 0o777) == ("token", 0o600)
    assert str(path) in site.node(2, "ann").expect(2).err
    site.ask(2, "ann", "stop", "h0").expect(0)
    for agent in earlier:
        agent.expect(66)

    first, _ = site.job(env={"DDLAUNCH_REQUIRE_TOKEN": "1"})
    site.ask(2, "bob", "status", "h0").expect(1)
    site.ask(2, "bob", "status", "h0", env={"DDLAUNCH_TOKEN": path.read_text()}).expect(0)
    site.node(2, "bob", env={"DDLAUNCH_REQUIRE_TOKEN": "1"}).expect(2)
    site.ask(1, "ann", "stop").expect(0)
    first.expect(66)

    old = path.read_text()
    site.run(0, "ann", site.ddlaunch, "token", "--force").expect(0)
    assert len(path.read_text()) == len(old) and path.read_text() != old


def resident_megabytes(process):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) / 1024


@pytest.mark.parametrize("token", [None, TOKEN], ids=["plain", "token"])
def test_a_flood_leaves_the_job_its_descriptors(site, token):
    worker = "[ $TORCHELASTIC_RESTART_COUNT = 0 ] || exit 0; until [ -e go ]; do sleep 0.1; done; exit 3"
    agents = site.job("--nproc-per-node=1", env=token, worker=worker, before=["prlimit", "--nofile=256"])
    flood = site.hosts[2].run([PYTHON, ROOT / "tests/integration/workers/flood.py", "h0", 2000, 0, ENDPOINT_PORT])
    flood.wait_for_text("open 2000", 60, "out")
    site.ask(3, "ann", "status", "h0", env=token).expect(0)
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
