"""How long sharded state takes to load from memory at another world size, and how that grows with the state."""
import collections
import json
import os
import signal

import measuring
from harness.elastic import Log, generation
from harness.snapshots import coordinator, new_job
from harness.waiting import wait_until

CYCLES = 1 if measuring.QUICK else 3
MIB, TENSORS = (10, 100) if measuring.QUICK else (60, 1000)


class ResizedJob:
    """Three nodes with one rank each, of which one leaves and comes back."""

    def __init__(self, hosts, folder, mib, tensors):
        program = ["--no-python", measuring.built("tests/bench/resharding_worker"), str(mib), str(tensors)]
        self.job = new_job(hosts, measuring.launcher(), folder, "2:3", "--shutdown-timeout=1", workers=1,
                           program=program)
        for index in range(3):
            self.job.start(index)
        self.log = Log(folder / "notes")
        self.notes = self.log.in_round("loaded", 3, seconds=60)
        self.leader = coordinator(self.job, measuring.launcher())
        self.victim = (self.leader + 1) % 3

    def has_new_snapshot(self):
        status = self.job.hosts[self.leader].run([measuring.launcher(), "status", "--json"]).expect(0).out
        snapshot = json.loads(status)["snapshot"]
        return snapshot is not None and snapshot["step"] > self.notes[0]["step"]

    def load_after(self, change, ranks):
        """Returns the milliseconds of the slowest rank."""
        wait_until(self.has_new_snapshot, self.job.said, 60, 0.1)
        change()
        self.notes = self.log.in_round("loaded", ranks, generation(self.notes), 60)
        assert all(note["is_right"] for note in self.notes.values()), self.job.said()
        return max(note["ms"] for note in self.notes.values())

    def kill_worker(self):
        os.kill(self.notes[0]["pid"], signal.SIGKILL)

    def lose_node(self):
        self.job.agents[self.victim].signal(signal.SIGKILL)

    def add_node(self):
        self.job.start(self.victim)


def measure(mib, tensors):
    times = collections.defaultdict(list)
    with measuring.sandbox() as (folder, environment), measuring.hosts(3, folder, environment) as hosts:
        job = ResizedJob(hosts, folder, mib, tensors)
        for _ in range(CYCLES):
            times["3 to 3"].append(job.load_after(job.kill_worker, 3))
            times["3 to 2"].append(job.load_after(job.lose_node, 2))
            times["2 to 2"].append(job.load_after(job.kill_worker, 2))
            times["2 to 3"].append(job.load_after(job.add_node, 3))
    return times


def main():
    small, large, many = measure(MIB, TENSORS), measure(10 * MIB, TENSORS), measure(MIB, 10 * TENSORS)
    rows = [measuring.median(f"Loading {10 * MIB} MiB, from {change} nodes", times, "ms")
            for change, times in large.items()]
    rows += [measuring.ratio("From 3 to 2 nodes, against 2 to 2", large["3 to 2"], large["2 to 2"], at_most=2),
             measuring.ratio("From 2 to 3 nodes, against 3 to 3", large["2 to 3"], large["3 to 3"], at_most=2),
             measuring.ratio("Ten times the bytes, from 3 to 2 nodes", large["3 to 2"], small["3 to 2"], at_most=12),
             measuring.ratio("Ten times the tensors, from 3 to 2 nodes", many["3 to 2"], small["3 to 2"], at_most=12)]
    measuring.finish("Loading at another world size", f"""
        A C++ program shards {TENSORS} tensors over one rank on each node. The time is that of the slowest rank's
        `Training` constructor, which loads them from memory. The nodes are network namespaces of one machine, so no
        link limits the ranges that they read from each other.""", rows)


if __name__ == "__main__":
    main()
