"""A job of one agent, or of two agents that share the GPU, for the tests and the benchmark of this folder."""
import json
import os
import signal
import time
import uuid
from pathlib import Path

from harness.waiting import wait_until

SCRIPTS = Path(__file__).resolve().parent / "scripts"
IS_ON_CPU = "GPU_TESTS_ON_CPU" in os.environ
OFFLINE = {"NCCL_SOCKET_IFNAME": "lo", "GLOO_SOCKET_IFNAME": "lo", "NCCL_IB_DISABLE": "1", "HF_HUB_OFFLINE": "1"}
# NCCL lets two ranks use one GPU if each has its own NCCL_HOSTID. Their channels must fit on that GPU together.
SHARING = {"NCCL_MAX_CTAS": "2", "NCCL_NVLS_ENABLE": "0", "NCCL_DEBUG": "WARN"}


def read_marks(folder, what=None):
    """Returns what the programs have noted in that folder; see scripts/marks.py."""
    path = folder / "marks.jsonl"
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [mark for mark in map(json.loads, lines) if what in (None, mark["what"])]


def quoted_line(death, words):
    """Returns the last line with these words among those that the result file quotes for a failure, or ""."""
    lines = [*death["stderr_tail"], *death["message"].splitlines()]
    return next((line for line in reversed(lines) if words in line), "")


class Job:
    """Starts the agents in `folder`. `run` is the fixture of that name, and `port` is the endpoint of two agents."""

    def __init__(self, run, ddlaunch, folder, args, port=None, env=None, name="agent"):
        self._run, self._ddlaunch, self.folder, self._id = run, ddlaunch, folder, uuid.uuid4().hex
        command = [ddlaunch, "--nproc_per_node=1", f"--rdzv_id={self._id}", "--result-file=result.json",
                   "--local_addr=127.0.0.1"]
        env = {**OFFLINE, **(env or {})}
        if port is None:
            self.agents = [run([*command, "--events=events.jsonl", *args], env=env, name=name, cwd=folder)]
            return
        command += ["--nnodes=2", f"--rdzv_endpoint=127.0.0.1:{port}"]
        self.agents = [run([*command, f"--events=events{node}.jsonl", *args], name=f"{name}{node}",
                           env={**env, **SHARING, "NCCL_HOSTID": f"node{node}"}, cwd=folder) for node in range(2)]

    @property
    def out(self):
        return "".join(agent.out for agent in self.agents)

    @property
    def err(self):
        return "".join(agent.err for agent in self.agents)

    def describe(self):
        return "\n".join(agent.describe() for agent in self.agents)

    def marks(self, what=None):
        return read_marks(self.folder, what)

    def status(self):
        """Returns the job's status, or an empty dictionary if it gives none."""
        asked = self._run([self._ddlaunch, "status", "--json", f"--rdzv-id={self._id}"], name="status")
        return json.loads(asked.out.splitlines()[-1]) if asked.wait(30) == 0 else {}

    def until(self, condition, what, seconds=180, every=0.2):
        """Returns the condition's first true value. It fails at once if the job ends before that."""
        def look():
            has_ended = not any(agent.running for agent in self.agents)
            value = condition()
            assert value or not has_ended, f"the job has ended, but not with: {what}\n{self.describe()}"
            return value

        return wait_until(look, lambda: f"{what}\n{self.describe()}", seconds, every)

    def kill_after_a_snapshot(self):
        """Kills the last rank when it has made three steps since the newest snapshot, which the resume can compare."""
        def victim():
            status = self.status()
            saved = (status.get("snapshot") or {}).get("step")
            ranks = [rank for node in status.get("nodes", []) for rank in node["ranks"]]
            if saved and all((rank["step"] or 0) >= saved + 3 for rank in ranks):
                return max(ranks, key=lambda rank: rank["rank"])["pid"]
            return None

        os.kill(self.until(victim, "a snapshot and three more steps"), signal.SIGKILL)

    def result(self, seconds=200):
        """Waits for the job's end, and returns its result file."""
        deadline = time.monotonic() + seconds
        codes = {agent.wait(max(5, deadline - time.monotonic())) for agent in self.agents}
        assert (self.folder / "result.json").exists(), self.describe()
        result = json.loads((self.folder / "result.json").read_text())
        assert codes == {result["exit_code"]}, self.describe()
        return result

    def succeeds(self, restarts=0):
        result = self.result()
        assert (result["exit_code"], result["restart_count"]) == (0, restarts), f"{result['why']}\n{self.describe()}"
        return result
