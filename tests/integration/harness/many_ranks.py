"""Thousands of the library's ranks on one host (tests/bench/many_ranks.cpp), and a store on another."""
import json
import select
import signal
import subprocess
import threading
from pathlib import Path

from .process import die_with_parent
from .waiting import TIME_SCALE, wait_until

PORT = 29500
TLS_VARIABLES = "TORCH_TCPSTORE_TLS"
# It notes every pause: the agent continues a worker that it has stopped.
WORKER = ("env > env.$RANK.new; mv env.$RANK.new env.$RANK; trap 'echo $RANK >> paused' CONT; "
          "while :; do sleep 1000 & wait; done")


def traffic(pid):
    """The bytes that the host of this process has received and sent."""
    lines = Path(f"/proc/{pid}/net/dev").read_text(encoding="ascii").splitlines()
    fields = next(line for line in lines if line.split()[0] == "eth0:").split()
    return int(fields[1]), int(fields[9])


class WatchedJob:
    """Real agents on two hosts, with the store on the first. The second vouches for each connection from there."""

    def __init__(self, ddlaunch, hosts, *flags, env=None, prefix=()):
        self._ddlaunch, self._hosts, self._env = ddlaunch, hosts, env
        self._folder = Path(hosts[0].cluster.folder)
        self.agents = [host.run([*prefix, ddlaunch, "--nnodes=2", f"--node-rank={host.index}",
                                 f"--rdzv-endpoint=h0:{PORT}", *flags, "--no-python", "sh", "-c", WORKER], env)
                       for host in hosts]
        self.pid = self.agents[0].pid
        wait_until(lambda: all((self._folder / f"env.{rank}").exists() for rank in (0, 1)), "the workers run")
        self.statuses = []

    def variables(self, prefix):
        """Of a worker."""
        lines = (self._folder / "env.1").read_text(encoding="utf-8").splitlines()
        return dict(line.split("=", 1) for line in lines if line.startswith(prefix))

    def status(self):
        """Asked on the second host, so over the network. True if both nodes have answered."""
        asked = self._hosts[1].run([self._ddlaunch, "status", f"h0:{PORT}", "--json"], self._env)
        return asked.wait() == 0 and [len(node["ranks"]) for node in json.loads(asked.out)["nodes"]] == [1, 1]

    def asking_for_status(self, action):
        """The result of `action`. Meanwhile `statuses` grows, once a second."""
        done = threading.Event()

        def ask():
            while True:
                self.statuses.append(self.status())
                if done.wait(1):
                    return

        asker = threading.Thread(target=ask)
        asker.start()
        try:
            return action()
        finally:
            done.set()
            asker.join()

    def disturbances(self):
        """What a healthy job must not show."""
        found = ["a worker was paused"] * (self._folder / "paused").exists()
        found += ["a status was incomplete"] * (not all(self.statuses))
        return found + [line for agent in self.agents for line in agent.err.splitlines()
                        if "lease" in line or "round 2" in line]

    def end(self):
        """Then another can run in the same folder."""
        for agent in self.agents:
            agent.signal(signal.SIGTERM)
        for agent in self.agents:
            agent.wait()
        for path in [*self._folder.glob("env.*"), *self._folder.glob("paused"), *self._folder.glob("h?.*.*")]:
            path.unlink()


class ManyRanks:
    def __init__(self, ddlaunch, host, port, ranks, env=None):
        program = Path(ddlaunch).parent / "tests" / "bench" / "many_ranks"
        command = host.holder.inside(program, "10.77.0.1", str(port), str(ranks))
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                         cwd=host.cluster.folder, env={**host.cluster.environment, **(env or {})},
                                         preexec_fn=die_with_parent)
        self.pid = self._process.pid

    def do(self, command):
        """The figures of one of the commands of many_ranks."""
        print(command, file=self._process.stdin, flush=True)
        output = self._process.stdout
        answer = select.select([output], [], [], 120 * TIME_SCALE)[0] and output.readline()
        assert answer, f"the ranks have not finished '{command}'"
        return json.loads(answer)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.communicate()
