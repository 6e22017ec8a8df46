"""Nodes that are pods: they are evicted and replaced, and their names lag behind. Hosts files stand for DNS."""
import signal
import time

import pytest
from harness import messages
from harness.environment import NO_HOME
from harness.waiting import TIME_SCALE, wait_until

POD = {"KUBERNETES_SERVICE_HOST": "10.77.0.200", **NO_HOME}
# Notes its place, and ends as the file "code" says, once that is there.
WORKER = ["--no-python", "/bin/sh", "-c",
          'echo "$RANK/$WORLD_SIZE" >> "was.$POD"; until [ -s code ]; do sleep 0.05; done; exit "$(cat code)"']
STATIC = ["--master-addr=train-0.train", "--master-port=29500"]
DYNAMIC = ["--rdzv-endpoint=train-0.train:29400"]


class Pods:
    """Each pod gets a host, and so an address, of its own. The pods have no token in common."""

    def __init__(self, hosts, ddlaunch, folder):
        self.hosts, self.ddlaunch, self.folder = hosts, ddlaunch, folder
        self._endpoint_records = [""] * hosts.count  # Each host may see other addresses behind the endpoint's name.
        self._published = {}
        self.variables = dict(POD)

    def point(self, addresses, *on, name="train-0.train"):
        records = "".join(f"10.77.0.{host + 1} {name}\n" for host in addresses)
        for host in on or range(self.hosts.count):
            self._endpoint_records[host] = records
        self._write_hosts_files()

    def publish(self, name, host):
        """Makes the name of a pod other than the head resolve to that host."""
        self._published[name] = f"10.77.0.{host + 1} {name}\n"
        self._write_hosts_files()

    def _write_hosts_files(self):
        for host, records in zip(self.hosts, self._endpoint_records, strict=True):
            host.set_hosts("127.0.0.1 localhost\n" + records + "".join(self._published.values()))

    def start(self, host, name, *flags, is_published=True):
        if is_published and not name.endswith("-0"):
            self.publish(f"{name}.train", host)
        self.hosts[host].run(["hostname", name]).expect(0)
        return self.hosts[host].run([self.ddlaunch, *flags, *WORKER], env={**self.variables, "POD": str(host)})

    def start_all(self, *flags):
        """A pod on every host; returns their agents once they form one world."""
        hosts = range(self.hosts.count)
        self.point([0])
        agents = [self.start(host, f"train-{host}", *flags) for host in hosts]
        self.wait_for_world(*hosts)
        return agents

    def places(self, host):
        file = self.folder / f"was.{host}"
        return file.read_text().split() if file.exists() else []

    def wait_for_world(self, *hosts, seconds=30):
        whole = [f"{rank}/{len(hosts)}" for rank in range(len(hosts))]
        wait_until(lambda: sorted(place for host in hosts for place in self.places(host)[-1:]) == whole,
                   lambda: f"one world: {[self.places(host) for host in hosts]}", seconds)

    def finish(self, code=0):
        (self.folder / "code").write_text(str(code))


@pytest.fixture
def pods(cluster, ddlaunch, tmp_path):
    return lambda count: Pods(cluster(count), ddlaunch, tmp_path)


@pytest.mark.parametrize("victim", [0, 1], ids=["head", "other"])
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=["evicted", "killed"])
@pytest.mark.parametrize(("size", "meeting"), [(2, STATIC), (2, DYNAMIC), (3, DYNAMIC)], ids=["static", "two", "three"])
def test_a_fixed_job_waits_for_the_replacement(pods, size, meeting, how, victim):
    job = pods(size + 1)

    def start(host, index):
        rank = [f"--node-rank={index}"] if meeting is STATIC else []
        return job.start(host, f"train-{index}", f"--nnodes={size}", *meeting, *rank)

    job.point([0])
    agents = [start(index, index) for index in range(size)]
    job.wait_for_world(*range(size))
    agents[victim].signal(how)
    agents[victim].expect(128 + how, 20)
    agents[victim] = start(size, victim)
    if victim == 0:
        job.point([size])
    others = [host for host in range(size) if host != victim]
    wait_until(lambda: job.places(size) and all(len(job.places(host)) == 2 for host in others),
               lambda: "a second round\n" + "\n".join(agent.describe() for agent in agents), 30)
    job.wait_for_world(size, *others)
    job.finish()
    for agent in agents:
        agent.expect(0)


def test_a_further_pod_of_a_pytorchjob_joins_once_its_name_leads_to_it(pods):
    job = pods(5)
    flags = ["--nnodes=2:3", "--rdzv-endpoint=bert-worker-0:23456", "--rdzv-conf=last_call_timeout=0.2"]
    job.point([0], name="bert-worker-0")
    head, _, last = (job.start(index, f"bert-worker-{index}", *flags, is_published=False) for index in range(3))
    job.wait_for_world(0, 1, 2)
    last.signal(signal.SIGTERM)
    job.wait_for_world(0, 1)
    job.publish("gpt-worker-4", 4)
    job.start(4, "gpt-worker-4", *flags, is_published=False)
    job.start(3, "bert-worker-3", *flags, is_published=False)
    for address in ("10.77.0.4", "10.77.0.5"):
        head.wait_for_text(f"from {address}")
    job.publish("bert-worker-3", 3)
    job.wait_for_world(0, 1, 3)
    assert not job.places(4)


@pytest.mark.tier("release")
def test_a_refused_pod_does_not_fail_its_job(pods):
    job = pods(3)
    flags = ["--nnodes=2", *DYNAMIC]
    job.point([0])
    agents = [job.start(index, f"train-{index}", *flags) for index in range(2)]
    job.wait_for_world(0, 1)
    refused = job.start(2, "unknown", *flags, "--rdzv-conf=join_timeout=45")
    refused.wait_for_text(messages.KEEPS_TRYING, 60)
    job.finish()
    for agent in [*agents, refused]:
        agent.expect(0, 60)


def test_an_evicted_static_head_uses_up_no_restart(pods):
    job = pods(3)
    flags = ["--nnodes=2", "--max-restarts=0", *STATIC]
    job.point([0])
    head, other = (job.start(index, f"train-{index}", *flags, f"--node-rank={index}") for index in range(2))
    job.wait_for_world(0, 1)
    head.signal(signal.SIGTERM)
    head.expect(143)
    head = job.start(2, "train-0", *flags, "--node-rank=0")
    job.point([2])
    job.wait_for_world(2, 1)
    job.finish()
    head.expect(0)
    other.expect(0)


def test_a_new_head_does_not_train_alone_while_the_others_have_its_old_address(pods):
    job = pods(4)
    flags = ["--nnodes=1:3", *DYNAMIC, "--rdzv-conf=last_call_timeout=1"]
    job.point([0])
    agents = [job.start(index, f"train-{index}", *flags) for index in range(3)]
    job.wait_for_world(0, 1, 2)
    agents[0].signal(signal.SIGTERM)
    job.wait_for_world(1, 2)
    job.point([3], 3)
    job.start(3, "train-0", *flags)
    time.sleep(6)
    assert not job.places(3)
    job.point([3])
    job.wait_for_world(1, 2, 3)
    assert len(job.places(3)) == 1


@pytest.mark.parametrize(("ids", "has_token"), [(False, True), (True, True), (False, False)])
def test_a_stale_name_does_not_lead_into_another_job(pods, ids, has_token):
    job = pods(4)
    if has_token:
        job.variables["DDLAUNCH_TOKEN"] = "the same in both jobs"
    job.point([0], 0, 1, name="other-0.other")
    others = [job.start(index, f"other-{index}", "--nnodes=2", "--rdzv-endpoint=other-0.other:29400",
                        *["--rdzv-id=other"] * ids) for index in range(2)]
    job.wait_for_world(0, 1)
    flags = ["--nnodes=2", *DYNAMIC, *["--rdzv-id=train"] * ids]
    job.point([0], 2, 3)
    agents = [job.start(2 + index, f"train-{index}", *flags) for index in range(2)]
    others[0].wait_for_text("was refused" if has_token else messages.LACKS_TOKEN)
    job.point([2], 2, 3)
    job.wait_for_world(2, 3)
    job.finish()
    for agent in others + agents:
        agent.expect(0)
    assert [len(job.places(host)) for host in range(4)] == [1] * 4


def test_pods_that_each_saw_only_themselves_behind_a_service_find_each_other(pods):
    job = pods(2)
    for host in range(2):
        job.point([host], host, name="train")
    agents = [job.start(host, f"pod-{host}", "--nnodes=2", "--rdzv-endpoint=train:29400") for host in range(2)]
    for agent in agents:
        agent.wait_for_text("1 of 2 nodes present", 30)
    job.point([0, 1], name="train")
    job.wait_for_world(0, 1)


@pytest.mark.parametrize("in_pod", [False, True])
def test_a_node_hosts_once_the_name_leads_to_it(cluster, ddlaunch, in_pod):
    hosts = cluster(3)
    for host in hosts:
        host.set_hosts("10.77.0.3 head\n")
    agents = [host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=head:29400", "--no-python", "/bin/true"],
                       env=POD if in_pod else {}) for host in hosts[:2]]
    agents[0].wait_for_text("10.77.0.3")
    assert ("headless Service" in agents[0].err) == in_pod, agents[0].describe()
    for host in hosts:
        host.set_hosts("10.77.0.1 head\n")
    for agent in agents:
        agent.expect(0, 30)


def test_a_replacement_joins_a_head_that_shares_its_network(cluster, ddlaunch, tmp_path):
    (host,) = cluster(1)

    def start(pod):
        return host.run([ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", *WORKER], env={**POD, "POD": pod})

    head = start("head")
    head.wait_for_text("1 of 2 nodes present", 30)
    evicted = start("evicted")
    wait_until((tmp_path / "was.evicted").exists, "the first round runs", 30)
    evicted.signal(signal.SIGTERM)
    evicted.expect(143)
    (tmp_path / "code").write_text("0")
    start("replacement").expect(0, 30)
    head.expect(0)


def test_a_stop_on_purpose_is_told_from_an_eviction(pods):
    job = pods(3)
    agents = job.start_all("--nnodes=3", *DYNAMIC)
    job.hosts[1].run([job.ddlaunch, "stop", "train-0.train:29400"]).expect(0, 30)
    for agent in agents:
        agent.expect(69)


def test_all_pods_of_a_deleted_job_end_at_once(pods):
    job = pods(3)
    agents = job.start_all("--nnodes=3", *DYNAMIC)
    began = time.monotonic()
    for agent in agents:
        agent.signal(signal.SIGTERM)
    for agent in agents:
        agent.expect(143)
    assert time.monotonic() - began < 5 * TIME_SCALE
