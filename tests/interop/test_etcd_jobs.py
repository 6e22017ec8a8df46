"""Jobs with --rdzv-backend=etcd in namespaces, beside a real etcd of three members: what a fault costs, and that
nothing stays in etcd. Times run from the fault to the last exec of the next round's workers.
"""
import contextlib
import signal

import pytest
from harness.elastic import Job, now
from harness.etcd import EXPIRY_CHECK, LONG_TTL, TTL, Certificates, Etcd
from harness.fixtures import need
from harness.launching import agent, no_trace
from harness.procfs import assert_nothing_left
from harness.waiting import TIME_SCALE

ENDED = 0.3
CUT = TTL + EXPIRY_CHECK + ENDED  # etcd alone takes the first two, if the lease was renewed just before the fault
HALF_LEFT = TTL + 1  # no majority can end the coordinator's lease: it has to run out, which etcd looks for twice a second
WITH_ETCD = 2 * TTL + 1
LEADER = "/ddlaunch/job/leader"
AT_ONCE = f"lease_timeout={LONG_TTL},last_call_timeout=0"


class EtcdJob(Job):
    """Agents on h0, h1, …, and a member of etcd on each of the three hosts behind them."""

    def __init__(self, hosts, ddlaunch, folder, nodes, environment, *flags, lease=TTL, **options):
        self.etcd = Etcd(folder, environment, hosts=hosts.hosts[-3:])
        rendezvous = ["--rdzv_backend=etcd", f"--rdzv_endpoint={self.etcd.servers()}", "--rdzv-id=job"]
        super().__init__(hosts, ddlaunch, folder, nodes, *flags, lease=lease, rendezvous=rendezvous,
                         agents=hosts.count - 3, **options)

    def leader(self):
        """The index of the coordinator's host, as etcd names it."""
        record = self.etcd.keys(LEADER)[LEADER]
        return next(index for index in self.agents if f'"node":"h{index}"' in record)

    @contextlib.contextmanager
    def goes_on_when_the_lease_ends(self, nodes, after):
        """Around a fault that silences the coordinator: once etcd has deleted its key, it costs no more than a kill."""
        watch = self.etcd.watch_deletion(LEADER)
        try:
            yield
            self.recovers("lease ended", int(watch.expect(0).out), nodes, after, ENDED)
        finally:
            watch.signal(signal.SIGKILL)


@pytest.fixture
def job(cluster, ddlaunch, tmp_path, mark, environment):
    need("etcd")
    jobs = []
    unmarked = {name: value for name, value in environment.items() if value != mark}

    def start(agents, nodes, *flags, **options):
        jobs.append(EtcdJob(cluster(agents + 3), ddlaunch, tmp_path, nodes, unmarked, *flags, **options))
        return jobs[-1]

    yield start
    for one in jobs:
        one.end()
        one.etcd.close()
    assert_nothing_left(mark)


@pytest.mark.alone
def test_coordinators_that_die(job):
    """One after the other in one job: killed, told to stop, paused past its lease, killed together with
    another, killed together with a member of etcd."""
    running = job(4, "2:4")
    number, _ = running.wait_for_round(4)

    victim = running.leader()
    fault = now()
    running.agents[victim].signal(signal.SIGKILL)
    running.recovers(f"coordinator h{victim} killed", fault, 3, number, ENDED)
    number, _ = running.wait_for_round(3, number)
    running.start(victim)
    number, _ = running.wait_for_round(4, number)

    victim = running.leader()
    fault = now()
    running.agents[victim].signal(signal.SIGTERM)
    running.recovers(f"coordinator h{victim} told to stop", fault, 3, number, ENDED)
    assert running.agents[victim].wait(10) == 66
    number, _ = running.wait_for_round(3, number)
    running.start(victim)
    number, _ = running.wait_for_round(4, number)

    victim = running.leader()
    with running.goes_on_when_the_lease_ends(3, number):
        fault = now()
        running.agents[victim].signal(signal.SIGSTOP)
        running.recovers(f"coordinator h{victim} paused", fault, 3, number, CUT)
    number, _ = running.wait_for_round(3, number)
    running.agents[victim].signal(signal.SIGCONT)
    number, _ = running.wait_for_round(4, number)
    far = [entry["generation"] for entry in running.events("round") if entry["node"] == f"h{victim}"]
    assert len(far) == len(set(far)), "no generation was begun by two coordinators"

    victims = [running.leader(), (running.leader() + 1) % 4]
    fault = now()
    for victim in victims:
        running.agents[victim].signal(signal.SIGKILL)
    running.recovers(f"coordinator h{victims[0]} and one more of four killed", fault, 2, number, HALF_LEFT)
    number, _ = running.wait_for_round(2, number)
    for victim in victims:
        running.start(victim)
    number, _ = running.wait_for_round(4, number)

    victim = running.leader()
    fault = now()
    running.etcd.kill(running.etcd.leading_member())
    running.agents[victim].signal(signal.SIGKILL)
    running.recovers(f"coordinator h{victim} and a member of etcd killed", fault, 3, number, WITH_ETCD)


def test_coordinators_host_is_cut(job):
    running = job(3, "2:3")
    first, _ = running.wait_for_round(3)
    victim = running.leader()
    with running.goes_on_when_the_lease_ends(2, first):
        running.outlives_a_cut(victim, 3, first, CUT)


def on_one_machine(ddlaunch, etcd, *flags, program=("--no-python", "/bin/true"), nodes="1:2"):
    command = agent(ddlaunch, program, f"--nnodes={nodes}", f"--rdzv_endpoint={etcd}", "--rdzv_backend=etcd",
                    "--rdzv-id=one", *flags)
    command.remove("--standalone")
    return command


def test_a_job_leaves_nothing_in_etcd(run, ddlaunch, tmp_path, environment):
    need("etcd")
    etcd = Etcd(tmp_path, None)
    try:
        done = run(on_one_machine(ddlaunch, etcd.servers(), f"--rdzv-conf={AT_ONCE}"))
        assert done.wait(20) == 0, done.describe()
        assert etcd.keys("/ddlaunch/") == {}
        etcd.enable_users("secret")
        refused = run(on_one_machine(ddlaunch, etcd.servers(), f"--rdzv-conf=user=root,{AT_ONCE}"),
                      env={"DDL_ETCD_PASSWORD": "wrong"})
        assert refused.wait(20) == 2, refused.describe()
        assert "user root: etcdserver: authentication failed" in refused.err, refused.describe()
        no_trace(refused)
        let_in = run(on_one_machine(ddlaunch, etcd.servers(), f"--rdzv-conf=user=root,{AT_ONCE}"),
                     env={"DDL_ETCD_PASSWORD": "secret"})
        assert let_in.wait(20) == 0, let_in.describe()
    finally:
        etcd.close()


@pytest.mark.alone
def test_tls(run, ddlaunch, tmp_path):
    need("etcd")
    certificates = Certificates(tmp_path)
    etcd = Etcd(tmp_path, None, certificates)
    try:
        keys = f"cacert={certificates.authority},cert={certificates.certificate},key={certificates.key}"
        done = run(on_one_machine(ddlaunch, etcd.servers(), f"--rdzv-conf={AT_ONCE},{keys}"))
        assert done.wait(20) == 0, done.describe()
        # With this lease or a longer one, connecting may take 0.5 s. That includes loading the system's authorities.
        stranger = run(on_one_machine(ddlaunch, etcd.servers(), "--rdzv-conf=lease_timeout=10,protocol=https",
                                      f"--join-timeout={4 * TIME_SCALE:g}"))
        assert stranger.wait(20) == 64, stranger.describe()
        assert "certificate" in stranger.err, stranger.describe()
    finally:
        etcd.close()


def test_no_etcd_at_all(run, ddlaunch):
    gone = run(on_one_machine(ddlaunch, "127.0.0.1:1", f"--join-timeout={2 * TIME_SCALE:g}"))
    assert gone.wait(20) == 64, gone.describe()
    assert "etcd at 127.0.0.1:1: " in gone.err, gone.describe()
    no_trace(gone)
