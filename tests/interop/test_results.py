"""A small training meets seeded faults under each way to recover, and must end with the bits of an undisturbed run.

The training runs in C++, C and Python, on Gloo and on NCCL with simulated GPUs. harness/results.py describes the
variants and the faults. Each job meets four faults, and passes if all of these hold:

- It exits with 0, and each rank has the bits that the test has computed. A program that keeps different state on each
  rank may have other bits if it was warned.
- Each fault has hit, and the job has resumed from the newest state that it had to have.
- Under run_elastic, survivors keep their processes, unless they use NCCL's results before checking them or wait for
  PyTorch to connect with NCCL.

To test another build, set DDLAUNCH_BIN. Its folder also provides the Python package, the simulated GPUs and the C++
training.

DDLAUNCH_RESULT_FAULTS faults, in jobs with the seeds from DDLAUNCH_FAULT_FIRST on. The seed selects the variant.
DDLAUNCH_RESULT_VARIANTS is a regular expression that leaves out the seeds of other variants."""
import contextlib
import itertools
import json
import os
import random
import re
import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent
from harness.procfs import assert_nothing_left, read
from harness.results import IN_RECOVERY, Fault, Plan, Variant, draw, earliest_resumption, right_results
from harness.simulated_gpu import on_nccl
from harness.waiting import TIME_SCALE, wait_until

SCRIPT = Path(__file__).parent / "scripts" / "results_probe.py"
FAULTS_PER_JOB = 4
JOB_SECONDS = 120
# After a failed collective, PyTorch's flight recorder imports modules for seconds, and the abort waits for it.
LEAN = {"TORCH_FR_BUFFER_SIZE": "0", "NCCL_RAS_ENABLE": "0", "OMP_NUM_THREADS": "1"}


def variants(*patterns):
    """Each pattern is a variant's name, with commas between alternatives."""
    return [Variant(*parts) for pattern in patterns
            for parts in itertools.product(*(part.split(",") for part in pattern.split("-")))]


SHORT_RUN = variants(
    "python-nccl-elastic-unchecked-source_save", "python-nccl-elastic-checked-source",
    "python-gloo-elastic-unchecked-shards_snapshot", "python-gloo-plain-unchecked-snapshot_save",
    "cpp-gloo-plain-unchecked-restart,snapshot,save,shards,shards_snapshot,own_snapshot",
    "cpp-gloo-elastic-unchecked-source,snapshot,save,shards,tagged_save",
    "cpp-nccl-plain-unchecked-snapshot_save", "cpp-nccl-elastic-unchecked-source,snapshot",
    "cpp-nccl-elastic-checked-source", "cpp-nccl-elastic-waited-shards", "cpp-nccl-elastic-top-snapshot_save",
    "cpp-nccl-elastic-late-snapshot", "c-nccl-elastic-unchecked-snapshot_save")
# The styles top and late make the same calls as the style checked, so the library cannot know that their state is
# spoilt. They do not use state_source.
OTHERS = variants(
    "cpp-gloo-plain-unchecked-snapshot_save,tagged_save",
    "cpp-gloo-elastic-unchecked-source_save,snapshot_save,shards_snapshot,own_snapshot",
    "cpp-nccl-plain-unchecked,waited-restart,snapshot,save,shards",
    "cpp-nccl-elastic-unchecked,checked,waited-source,source_save,snapshot,save,shards,shards_snapshot",
    "cpp-nccl-elastic-top,late-snapshot,save,shards", "c-nccl-elastic-unchecked,checked-source,snapshot,save,shards",
    "python-gloo-plain-unchecked-restart,shards,own_snapshot", "python-gloo-elastic-unchecked-source,tagged_save",
    "python-nccl-plain-unchecked-snapshot_save", "python-nccl-elastic-unchecked-snapshot,shards",
    "python-nccl-elastic-checked,top,late-snapshot_save")
VARIANTS = list(dict.fromkeys(SHORT_RUN + OTHERS))


def plans():
    faults = int(os.environ.get("DDLAUNCH_RESULT_FAULTS", FAULTS_PER_JOB * len(SHORT_RUN)))
    wanted = [one for one in VARIANTS if re.search(os.environ.get("DDLAUNCH_RESULT_VARIANTS", ""), str(one))]
    assert wanted, "no variant matches DDLAUNCH_RESULT_VARIANTS"
    seeds = itertools.count(int(os.environ.get("DDLAUNCH_FAULT_FIRST", "0")))
    drawn = (draw(seed, VARIANTS[seed % len(VARIANTS)], FAULTS_PER_JOB) for seed in seeds)
    return list(itertools.islice((plan for plan in drawn if plan.variant in wanted), -(-faults // FAULTS_PER_JOB)))


class Job:
    """One plan's launchers, and what they and their workers have written."""

    def __init__(self, plan, folder):
        self.plan, self.folder, self.launchers = plan, folder, []
        self.second_victim = self.lost_node = None
        folder.mkdir()
        (folder / "begun").touch()
        (folder / "faults").write_text("".join(" ".join(map(str, fault)) + "\n" for fault in plan.faults))

    def start(self, hosts, ddlaunch, program, variables):
        """The spare comes last, so that the ranks of the other nodes are known."""
        for node, workers in enumerate([*self.plan.workers, *self.plan.workers[-1:] * self.plan.has_spare]):
            if node == len(self.plan.workers):
                self.wait_until(lambda: self.events("round"), "the first round")
            command = agent(ddlaunch, program, f"--max-restarts={len(self.plan.faults) + 1}", "--restart-backoff=0",
                            "--node-failure-limit=0", f"--restart-grace={10 * TIME_SCALE}",
                            f"--rdzv-conf=lease_timeout={30 * TIME_SCALE}", f"--events={self.folder}/events{node}",
                            nodes=len(self.plan.workers), workers_here=workers,
                            endpoint=f"h0:{20000 + self.plan.seed % 8000}")
            self.launchers.append(hosts[node].run(command, env={**variables, **self.plan.variables(self.folder)},
                                                  name=f"{self.folder.name}-{node}"))

    def wait_until(self, condition, what):
        """Returns None if the job ends first."""
        wait_until(lambda: condition() or not self.launchers[0].running, what, JOB_SECONDS)
        return condition() or None

    def events(self, *kinds):
        lines = [line for path in self.folder.glob("events*") for line in read(path).split(b"\n")[:-1]]
        return [event for event in map(json.loads, lines) if event["event"] in kinds]

    def begun(self):
        """(generation, pid, step) of each fault."""
        return [tuple(map(int, line.split())) for line in read(self.folder / "begun").split(b"\n")[:-1]]

    def printed(self, word):
        out = "".join(launcher.out for launcher in self.launchers)
        return [tuple(map(int, line.split())) for line in re.findall(rf"^{word} ([\d ]+)\n", out, re.MULTILINE)]

    def workers(self, generation):
        """{pid: event}, once all are in the files."""

        def found():
            events = {event["pid"]: event for event in self.events("worker_exec", "worker_kept")
                      if event["generation"] == generation}
            return len(events) == self.plan.ranks and events

        return wait_until(found, f"the workers of generation {generation}", JOB_SECONDS)

    def send_faults(self):
        for index, fault in enumerate(self.plan.faults):
            if not self.wait_until(lambda index=index: len(self.begun()) > index, f"the job reaches {fault}"):
                return
            generation, pid, _ = self.begun()[index]
            if fault.kind == "kill":
                time.sleep(fault.delay_us / 1e6)
                os.kill(pid, signal.SIGKILL)
            elif fault.kind == "two":
                self.kill_two(fault, generation, pid)
            elif fault.kind == "node":
                self.wait_until(lambda: any(event["host"] == "h2" for event in self.events("node_joined")), "the spare")
                time.sleep(fault.delay_us / 1e6)
                self.lost_node = self.workers(generation)[pid]["node"]
                self.launchers[int(self.lost_node[1:])].signal(signal.SIGKILL)

    def kill_two(self, fault, generation, pid):
        others = sorted((event["rank"], other) for other, event in self.workers(generation).items() if other != pid)
        _, self.second_victim = random.Random(self.plan.seed).choice(others)
        second = os.pidfd_open(self.second_victim)  # it may end by itself, and another process may get its pid
        os.kill(pid, signal.SIGKILL)
        time.sleep(fault.delay_us / 1e6)
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(second, signal.SIGKILL)
        os.close(second)

    def judge_result(self):
        statuses = [launcher.wait(JOB_SECONDS) for launcher in self.launchers]
        assert statuses == [128 + signal.SIGKILL if f"h{node}" == self.lost_node else 0
                            for node in range(len(statuses))], f"exit codes {statuses}"
        results = set(self.printed("result"))
        assert {rank for rank, *_ in results} == set(range(self.plan.ranks)), "a rank has no result"
        assert results == right_results(self.plan), "wrong bits with exit code 0"

    def judge_recovery(self):
        begun, resumed = self.begun(), self.printed("resumes")
        assert len(begun) == len(self.plan.faults), f"only {len(begun)} faults have begun"
        ends = {event["pid"]: (bool(event["signalled"]), event["status"]) for event in self.events("worker_reaped")}
        stopped = {event["pid"] for event in self.events("worker_reaped") if event["stopped"]}
        for fault, (generation, pid, step) in zip(self.plan.faults, begun, strict=True):
            hit = {"exception": (False, 1), "node": None}.get(fault.kind, (True, signal.SIGKILL))
            is_overtaken = fault.kind == "exception" and pid in stopped  # the round broke before the victim exited
            assert ends.get(pid) == hit or is_overtaken, f"{fault} ended as {ends.get(pid)}"
            later = [at for number, _, at in resumed if number > generation]
            assert later, f"no round after {fault}"
            if fault.moment not in IN_RECOVERY and not self.has_finished_twice():
                assert min(later) >= earliest_resumption(self.plan, step), \
                    f"resumed at step {min(later)} after a fault at step {step}"
        if self.plan.survivors_stay:
            victims = {pid for _, pid, _ in begun} | {self.second_victim}
            replaced = {pid for _, pid, _ in resumed if ends.get(pid, (False, 0)) != (False, 0)} - victims
            assert not replaced - self.beginners(), f"survivors {replaced} were replaced"

    def beginners(self):
        """Processes that have not made two steps, and so have not shown yet that they check their NCCL results."""
        resumed, found = self.printed("resumes"), set()
        for pid in {pid for _, pid, _ in resumed} if self.plan.variant.backend == "nccl" else ():
            own = [(generation, step) for generation, other, step in resumed if other == pid]
            _, next_step = min([(generation, step) for generation, _, step in resumed if generation > max(own)[0]],
                               default=(0, self.plan.steps))
            found |= {pid} if next_step - min(own)[1] < 2 else set()
        return found

    def has_finished_twice(self):
        """On a busy machine the second of two kills may come when the other ranks have exited with their state."""
        last_generation = max(generation for generation, _, _ in self.printed("resumes"))
        return any(event["generation"] < last_generation and not event["signalled"] and event["status"] == 0
                   for event in self.events("worker_reaped"))

    def stop(self):
        for launcher in self.launchers:
            launcher.signal(signal.SIGKILL)


@pytest.fixture
def train(gpus, torch_python, cluster, ddlaunch, tmp_path, mark):
    """train(plans): runs the jobs, and fails unless all end well."""
    hosts, package, probe = cluster(3), python_package(), gpus.program("tests/interop/results_probe")

    def outcome(plan):
        job = Job(plan, tmp_path / f"{plan.seed}-{plan.variant}")
        is_python = plan.variant.language == "python"
        program = [f"--python={torch_python}", "--preload=torch", SCRIPT] if is_python else ["--no-python", probe]
        variables = gpus.torch_environment(package) if plan.variant.backend == "nccl" else {"PYTHONPATH": package}
        try:
            job.start(hosts, ddlaunch, program, {**variables, **LEAN})
            job.send_faults()
            job.judge_result()
            job.judge_recovery()
        except (AssertionError, ProcessLookupError) as error:
            job.stop()
            return "failed", "\n".join([f"seed {plan.seed}, {plan.variant}: {error}", str(plan),
                                        *(launcher.describe() for launcher in job.launchers)])
        return "right", ""

    def run(some):
        with ThreadPoolExecutor(3) as pool:
            outcomes = list(pool.map(outcome, some))
        failures = [text for _, text in outcomes if text]
        print("jobs:", dict(Counter(verdict for verdict, _ in outcomes)))
        print("faults:", dict(Counter(f"{fault.kind} {fault.moment}" for plan in some for fault in plan.faults)))
        if failures:
            pytest.fail("\n".join([*(text.splitlines()[0] for text in failures), "", failures[0]]), pytrace=False)
        assert_nothing_left(mark, 5)

    return run


pytestmark = [on_nccl("installed"), pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]


def test_an_undisturbed_run_has_the_computed_result(train):
    undisturbed = variants("cpp-gloo,nccl-plain-unchecked-shards")
    train([draw(seed, variant, 0) for seed, variant in enumerate(undisturbed)])


def test_faults_do_not_change_the_result_in_any_language(train):
    chosen = variants("python-nccl-elastic-checked-source", "cpp-gloo-plain-unchecked-snapshot,save",
                      "cpp-gloo-elastic-unchecked-shards", "cpp-nccl-elastic-checked-source",
                      "c-nccl-elastic-unchecked-snapshot_save")
    train([draw(VARIANTS.index(variant), variant, FAULTS_PER_JOB) for variant in chosen])


@pytest.mark.tier("release")
def test_faults_do_not_change_the_result(train):
    train(plans())


def test_a_process_that_never_got_the_state_is_no_state_source(train):
    """The new rank 0 survives its first round, but that round breaks before the broadcast."""
    faults = (Fault("kill", 0, "reducing", 6, 0), Fault("exception", 1, "loading", 0, 0))
    train([Plan(0, *variants("cpp-gloo-elastic-unchecked-source"), (3,), faults)])
