"""An elastic job in namespaces: an agent on each host, and what its events tell about rounds and times."""
import json
import signal
import time

from .launching import PORT, agent
from .waiting import TIME_SCALE, wait_until

SLEEP = ["--no-python", "/bin/sleep", "600"]

# In seconds. An agent that a busy machine stalls for longer is taken for lost, so the lease scales like a deadline.
LEASE = 1.0 * TIME_SCALE
LAST_CALL = 3.0 * TIME_SCALE


def now():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Log:
    """What the workers have noted."""

    def __init__(self, path):
        self.path = path

    def lines(self, event):
        text = self.path.read_text() if self.path.exists() else ""
        return [entry for entry in map(json.loads, filter(lambda line: line.endswith("}"), text.splitlines()))
                if entry["event"] == event]

    def in_round(self, event, ranks, after=0, seconds=20):
        """The lines of all ranks of the first round later than `after`."""

        def there():
            found = {}
            for entry in self.lines(event):
                if entry["generation"] > after:
                    found.setdefault(entry["generation"], {})[entry["rank"]] = entry
            full = [entries for _, entries in sorted(found.items()) if len(entries) == ranks]
            return full[0] if full else None

        return wait_until(there, f"{ranks} ranks: {event} after {after}\n{self.lines('entered')}", seconds)


def generation(entries):
    return next(iter(entries.values()))["generation"]


class Job:
    """One agent on each host of a cluster, each with its events file."""

    def __init__(self, hosts, ddlaunch, folder, nodes, *flags, workers=2, lease=LEASE, rendezvous=None, agents=None,
                 program=None, rejoin=30):
        self.hosts, self.ddlaunch, self.folder, self.nodes, self.flags = hosts, ddlaunch, folder, nodes, flags
        self.workers, self.lease, self.program = workers, lease, program or SLEEP
        self.rejoin = rejoin  # seconds
        self.rendezvous = rendezvous or [f"--rdzv_endpoint=h0:{PORT}", "--rdzv_backend=c10d"]
        self.agents, self.files = {}, []
        for index in range(hosts.count if agents is None else agents):
            self.start(index)

    def start(self, index, *flags, env=None):
        path = self.folder / f"h{index}.{len(self.files)}.events"
        self.files.append(path)
        lease = "" if self.lease is None else f"lease_timeout={self.lease:g},"
        command = agent(self.ddlaunch, self.program, f"--events={path}", f"--nnodes={self.nodes}",
                        "--max-restarts=50", "--restart-backoff=0", "--rdzv-conf",
                        f"{lease}last_call_timeout={LAST_CALL:g},rejoin_timeout={self.rejoin:g}", *self.flags,
                        *flags, workers_here=self.workers)
        command.remove("--standalone")
        command[1:1] = self.rendezvous
        self.agents[index] = self.hosts[index].run(command, env=env, name=f"agent-h{index}.{len(self.files)}")
        return self.agents[index]

    def events(self, kind):
        found = []
        for path in self.files:
            if path.exists():
                lines = [json.loads(line) for line in path.read_text().splitlines() if line.endswith("}")]
                found += [entry for entry in lines if entry["event"] == kind]
        return found

    def rounds(self):
        """{generation: stamps of its workers' execs}"""
        table = {}
        for entry in self.events("worker_exec"):
            table.setdefault(entry["generation"], []).append(entry["t_ns"])
        return table

    def wait_for_round(self, nodes, after=-1, seconds=30):
        """The number of the first later round that runs on `nodes` nodes, and when its last worker was started."""

        def there():
            full = {number: stamps for number, stamps in self.rounds().items()
                    if number > after and len(stamps) == nodes * self.workers}
            return min(full.items()) if full else None

        try:
            number, stamps = wait_until(there, f"a round after {after} with {nodes} nodes", seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.rounds()}\n{self.said()}") from None
        return number, max(stamps)

    def said(self):
        return "\n".join(process.describe() for process in self.agents.values())

    def recovers(self, what, fault, nodes, after, limit):
        _, started = self.wait_for_round(nodes, after)
        taken = (started - fault) / 1e9
        print(f"{what}: new workers after {taken * 1000:.0f} ms")
        assert taken <= limit * TIME_SCALE, f"{what}: {taken:.3f} s\n{self.said()}"

    def outlives_a_cut(self, victim, nodes, first, limit):
        """The others go on within the limit, after the workers on the far side are dead; then it is let in again."""
        fault = now()
        self.hosts[victim].link("down")
        self.recovers(f"cut h{victim}", fault, nodes - 1, first, limit)
        second, started = self.wait_for_round(nodes - 1, first)
        far = [entry["t_ns"] for entry in self.events("worker_reaped")
               if entry["node"] == f"h{victim}" and entry["generation"] == first]
        assert len(far) == 2 and max(far) < started, f"{far} {started}\n{self.said()}"
        self.hosts[victim].link("up")
        self.wait_for_round(nodes, second)

    def end(self):
        for process in self.agents.values():
            process.signal(signal.SIGTERM)
            process.signal(signal.SIGCONT)  # a test that failed may have left it paused
        for process in self.agents.values():
            process.wait(20)
