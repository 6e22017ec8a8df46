"""examples/nccl_sharded.cpp on the real NCCL, on three hosts and a spare. Its shards lie in simulated device memory.

Whatever happens, each step of each rank has the checksum that it has in an undisturbed run, and the job resumes from
the newest snapshot that it had to have. DDLAUNCH_FAULT_FIRST is the seed; -rA shows what each fault has hit."""
import contextlib
import itertools
import os
import random
import re
import signal
import time

import pytest
from harness import procfs
from harness.launching import agent
from harness.namespaces import run_checked
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.snapshots import children, coordinator, new_job, parts_on_disk, stop_writer
from harness.waiting import wait_until

NODES = 3
VICTIMS = ("worker", "node", "coordinator")
PHASES = ("snapshot", "copy", "flush", "step")
ENDLESS = 10**9


def checksums(processes):
    """[(rank, step, checksum)]"""
    lines = re.findall(r"rank (\d+): step (\d+), .* checksum (\w+)\n", "".join(process.out for process in processes))
    return [(int(rank), int(step), checksum) for rank, step, checksum in lines]


def unsent_bytes(host):
    """Of its busiest connection."""
    rows = [row.split() for name in ("tcp", "tcp6")
            for row in procfs.read(f"/proc/{host.holder.pid}/net/{name}").splitlines()[1:]]
    return max(int(row[4][:8], 16) for row in rows if row[3] == b"01")


class Training:
    def __init__(self, hosts, ddlaunch, gpus, folder, workers):
        self.hosts, self.ddlaunch, self.gpus, self.directory = hosts, ddlaunch, gpus, folder / "snapshots"
        self.example, self.env = gpus.program("examples/nccl_sharded"), gpus.environment(exchange=True)
        self.ranks = NODES * workers
        self.job = new_job(hosts, ddlaunch, folder, NODES, "--node-failure-limit=0", workers=workers,
                           program=["--no-python", self.example, ENDLESS, 30, 1])
        self.agents = [self.job.start(index, env=self.env) for index in range(NODES)]
        self.generation, self.first_step, self.active = 0, 0, []
        self.next_round()
        self.add_spare(NODES)

    def add_spare(self, index):
        self.agents.append(self.job.start(index, env=self.env))
        self.agents[-1].wait_for_text("as a spare", 30)

    def wait(self, condition, every=0.01):
        return wait_until(condition, self.job.said, 120, every)

    def next_round(self):
        def complete():
            rounds = {}
            for index, process in self.job.agents.items():
                for step, number in re.findall(r"begins at step (\d+), generation (\d+)\n", process.out):
                    rounds.setdefault(int(number), []).append((index, int(step)))
            return [entry for entry in rounds.items() if entry[0] > self.generation and len(entry[1]) == self.ranks]

        self.generation, starts = max(self.wait(complete))
        self.active = sorted({index for index, _ in starts})
        (self.first_step,) = {step for _, step in starts}

    def snapshots(self, index):
        """The steps of those that this host has begun in this round."""
        text = self.job.agents[index].out.rpartition(f"generation {self.generation}\n")[2]
        return sorted(set(map(int, re.findall(r"snapshot at step (\d+)\n", text))))

    def workers(self, index):
        return [pid for pid in children(self.job.agents[index].pid) if procfs.command(pid).startswith(self.example)]

    # Each of these holds the host in a phase, and gives the evidence.

    @contextlib.contextmanager
    def in_snapshot(self, _index, worker):
        before = self.gpus.copy_calls().get(worker, []).count("held")
        with self.gpus.holding_copies(worker):
            self.wait(lambda: self.gpus.copy_calls().get(worker, []).count("held") > before)
            yield "half of a buffer has left the device"

    @contextlib.contextmanager
    def in_copy(self, index, _worker):
        host = self.hosts[index]
        slow = ["tbf", "rate", "2mbit", "burst", "16k", "latency", "50ms"]
        run_checked(*host.holder.inside("tc", "qdisc", "add", "dev", "eth0", "root", *slow))
        yield f"{self.wait(lambda: (unsent := unsent_bytes(host)) > 20_000 and unsent)} bytes wait to be sent"
        run_checked(*host.holder.inside("tc", "qdisc", "del", "dev", "eth0", "root"))

    @contextlib.contextmanager
    def in_flush(self, index, _worker):
        writer, name = self.wait(lambda: stop_writer(self.job.agents[index].pid, self.directory), every=0.001)
        yield f"{name} is being written"
        if self.job.agents[index].running:
            os.kill(writer, signal.SIGCONT)

    @contextlib.contextmanager
    def in_step(self, _index, _worker):
        yield "nothing is held"

    def strike(self, victim, phase, chance):
        leader = coordinator(self.job, self.ddlaunch)
        index = leader if victim == "coordinator" else chance.choice(
            [index for index in self.active if victim == "worker" or index != leader])
        worker, wanted = chance.choice(self.workers(index)), chance.randrange(3)
        self.wait(lambda: len(self.snapshots(index)) >= wanted)
        time.sleep(chance.random() / 4)
        with getattr(self, f"in_{phase}")(index, worker) as evidence:
            begun = self.snapshots(index)
            if victim == "worker":
                os.kill(worker, signal.SIGKILL)
            else:
                self.job.agents[index].signal(signal.SIGKILL)
                self.job.agents[index].wait()
        certain = max([self.first_step, *begun[:-1]])
        self.next_round()
        print(f"{victim} h{index} in a {phase} ({evidence}); begun {begun[-2:]}, resumed at {self.first_step}")
        assert self.first_step >= certain, self.job.said()
        assert phase != "snapshot" or self.first_step < begun[-1] or self.first_step == certain
        if victim != "worker":
            self.add_spare(index)

    def last_step(self):
        return max((step for _, step, _ in checksums(self.agents)), default=-1)

    def let_leave(self, how):
        """The job goes on with the step after the last one that the leaving node has made."""
        index = self.active[0]
        leaver, before = self.job.agents[index], self.last_step()
        self.wait(lambda: self.last_step() > before + 5)
        if how == "drain":
            self.hosts[index].run([self.ddlaunch, "drain", f"h{index}"]).expect(0)
        else:
            leaver.signal(signal.SIGTERM)
        self.next_round()
        leaver.wait(60)
        assert self.first_step == checksums([leaver])[-1][1] + 1, self.job.said()
        self.add_spare(index)

    def stop_and_finish(self):
        """A new launch, with all ranks on one host, makes the last steps. Returns their total number."""
        self.wait(lambda: self.last_step() > self.first_step + 5)
        self.job.end()
        stopped = self.last_step() + 1
        (record,) = self.directory.glob("*.record")
        self.agents.append(self.launch_on_one_host(stopped + 3, f"--name={record.stem}"))
        assert set(re.findall(r"begins at step (\d+)", self.agents[-1].out)) == {str(stopped)}, self.job.said()
        assert not parts_on_disk(self.directory)
        return stopped + 3

    def launch_on_one_host(self, steps, *flags):
        command = agent(self.ddlaunch, ["--no-python", self.example, steps, 0], *flags, workers_here=self.ranks)
        return self.hosts[0].run(command, env=self.gpus.environment(self.ranks, exchange=True)).expect(0, 300)


def draw(chance, count):
    """Twelve faults in a row have each victim in each phase."""
    faults = []
    while len(faults) < count:
        faults += chance.sample(list(itertools.product(VICTIMS, PHASES)), len(VICTIMS) * len(PHASES))
    return faults[:count]


@on_nccl("installed")
@pytest.mark.parametrize("count", [3, in_release(20)])
def test_the_same_bits_after_faults_and_no_step_lost_at_stops(gpus, cluster, ddlaunch, tmp_path, mark, count):
    chance = random.Random(int(os.environ.get("DDLAUNCH_FAULT_FIRST", "0")))
    is_short = count == len(VICTIMS)
    training = Training(cluster(NODES + 1), ddlaunch, gpus, tmp_path, workers=1 if is_short else 2)
    for victim, phase in zip(VICTIMS, PHASES, strict=False) if is_short else draw(chance, count):
        training.strike(victim, phase, chance)
    for how in ("drain", "SIGTERM"):
        training.let_leave(how)
    steps = training.stop_and_finish()

    right = set(checksums([training.launch_on_one_host(steps)]))
    assert set(checksums(training.agents)) == right
    assert len({checksum for _, _, checksum in right}) > (steps - 2) * training.ranks, "each shard changes in each step"
    print(f"{steps} steps on {training.ranks} ranks have the undisturbed run's checksums")
    calls = [" ".join(calls) for calls in gpus.copy_calls().values()]
    assert all("synchronize" in one.partition("to_host")[0] for one in calls if "to_host" in one)
    assert sum("to_device" in one for one in calls) > training.ranks
    procfs.assert_nothing_left(mark)
