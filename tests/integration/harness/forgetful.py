"""Launches and steers workers/forgetful_training.cpp."""
import json
import secrets
from pathlib import Path

from harness.snapshots import Probes
from harness.waiting import wait_until


class Forgetful(Probes):
    """Launches of workers/forgetful_training.cpp."""

    name = ()  # the flag that names the job; a host of a cluster has no other

    def launch(self, script, *flags):
        self.name = [f"--rdzv-id={secrets.token_hex(8)}"]
        return super().launch(script, *self.name, *flags)

    def program(self, _script):
        return ["--no-python", Path(self.ddlaunch).absolute().parent / "tests/integration/forgetful_training"]

    def order(self, *names):
        for name in names:
            (self.folder / name).touch()

    def wait_until(self, condition):
        return wait_until(condition, self.describe, 60, 0.1)

    def pass_snapshot(self, after=0):
        """Waits for a later snapshot and the steps that the check needs, and returns its step."""
        run = self.job.hosts[0].run if self.job else self._run

        def step_of_snapshot():
            status = run([self.ddlaunch, "status", "--json", *self.name]).expect(0, 60)
            step = (json.loads(status.out).get("snapshot") or {}).get("step") or 0
            return step > after and step

        self.wait_until(lambda: "step" in self.agents[0].out)
        step = self.wait_until(step_of_snapshot)
        printed = self.agents[0].out.count("step")
        self.wait_until(lambda: self.agents[0].out.count("step") > printed + 8)
        return step

    def verdict(self, step):
        return self.wait_until(lambda: self.lines_with(f"resume from step {step} "))[0]

    def end(self, code=0):
        self.order("end")
        for process in self.agents:
            process.expect(code, 60)

    def manage(self, verb, *words):
        return self._run([self.ddlaunch, "snapshots", verb, self.directory, *words]).expect(0, 60).out
