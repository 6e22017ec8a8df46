"""A real coordinator on loopback, with all other nodes of its job in one process (tests/bench/many_nodes.cpp)."""
import contextlib
import json
import secrets
import select
import subprocess
from pathlib import Path

from .ports import reserved_port
from .process import Process, die_with_parent
from .waiting import TIME_SCALE


class LargeJob:
    def __init__(self, ddlaunch, nodes, folder, environment, *flags):
        self._ports = contextlib.ExitStack()
        port = self._ports.enter_context(reserved_port())
        build = Path(ddlaunch).parent
        self._folder = folder
        self._environment = {**environment, "DDLAUNCH_TOKEN": secrets.token_hex(16)}
        self._command = [ddlaunch, f"--nnodes={nodes}", "--nproc-per-node=1", f"--rdzv-endpoint=127.0.0.1:{port}",
                         "--rdzv-id=large", "--restart-backoff=0", *flags, "--no-python", "/bin/sleep", "1000"]
        self.start_coordinator()
        self._others = subprocess.Popen([build / "tests" / "bench" / "many_nodes", str(port)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=self._environment,
                                        preexec_fn=die_with_parent)

    def start_coordinator(self):
        self.coordinator = Process(self._command, self._folder, "coordinator", self._environment)

    def do(self, command):
        """The figures of one of the commands of many_nodes."""
        self.ask(command)
        return self.answer()

    def ask(self, command):
        print(command, file=self._others.stdin, flush=True)

    def answer(self):
        answer = self._line(90)
        assert answer, f"no round has begun: {self.missing()}\n{self.coordinator.err[-3000:]}"
        return json.loads(answer)

    def missing(self):
        """The state of the nodes that the last command still waits for."""
        if self._others.poll() is not None:
            return f"many_nodes has exited with {self._others.returncode}"
        self.ask("missing")
        return self._line(10)

    def _line(self, limit):
        return select.select([self._others.stdout], [], [], limit * TIME_SCALE)[0] and self._others.stdout.readline()

    def kill_coordinator(self):
        self.coordinator.signal(9)
        self.coordinator.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill_coordinator()
        self._others.kill()
        self._others.communicate()
        self._ports.close()
