"""Computes the section of goodput.py from the logs of its jobs."""
import itertools
import json
import math
import statistics

import goodput_faults as costs
import goodput_jobs as jobs
import guards
from goodput_runs import OURS, RUNS, SEED, Scenario, folder_of
from goodput_storage import BYTES_PER_SECOND
from measuring import finish, median

MIB, MB_PER_SECOND = 2**20, BYTES_PER_SECOND // 10**6
GOODPUT_GOALS = {"Trainer": 0.9, "C++": guards.CPP_GOODPUT}
FOUR_HOURS = 4 * 3600

METHOD = f"""Goodput is the share of a job's time that went into steps that it kept, each at the mean length of a step
in a run without snapshots, or at the job's own median if that is shorter. Hugging Face's Trainer runs on three hosts
and a spare, with {jobs.STATE_BYTES // MIB} MiB of weights and optimiser state in each rank. The hosts share storage
that moves {MB_PER_SECOND} MB/s in all. Each job meets {{faults}} faults, one every {{every:g}} s, and ran once,
alone on the machine. The faults come from seed {SEED}."""
NOTES = ["""ddlaunch runs the unchanged script with `--snapshots`. torchrun and NVIDIA's ft_launcher have
PyTorch's `async_save` with a reused stager. NVIDIA's asynchronous and local checkpoints need CUDA, so they do not run
here. A C++ program with NCCL has `Training` under ddlaunch, and writes its own checkpoints from a thread under
torchrun. Its GPUs are simulated, and their all-reduce does not use the link.""",
         f"""Each host sends at most {jobs.LINK_MBIT_S / 1000:g} Gbit/s. That link carries an all-reduce of
{jobs.GRADIENT_BYTES // MIB} MiB in each step, the {jobs.OWN_BYTES // MIB} MiB of each snapshot that are a rank's own,
and the whole state when a spare fetches it. The storage does not use it.""",
         """Each program without snapshots resumes from its last complete save, and gets the interval that Daly's
formula gives for the measured cost of a save and the true rate of faults.""",
         f"""Every job has the same hang timeout: its collectives fail after {jobs.TIMEOUT_SECONDS} s, or after
{jobs.START_SECONDS} s before a process's first step. A killed node closes its connections, and returns after
{jobs.DOWN_SECONDS} s. A cut lasts {jobs.CUT_SECONDS} s. The sick node comes last, and cannot read its data until the
end. Only ft_launcher is given a health check for that. A fault's row includes the saves until the next fault. The mean
of repeated steps leaves out the cut link.""",
         f"""ddlaunch has its default timeouts. The peers have shortened ones, and a fifth host that never fails for
their rendezvous service. Their "coordinator" is the node of rank 0. For all, a supervisor restarts dead launchers, and
a job in which no rank has imported, connected, loaded or made a step for {jobs.STUCK_SECONDS} s.
`tests/bench/goodput_jobs.py` has the flags.""",
         f"""A step sleeps for {jobs.STEP_SECONDS} s and changes little of the state, which leaves the CPU as idle as a
GPU would. A job's hosts are network namespaces that share the cores, so imports take longer than on hosts of their own.
That costs the peers more, since they import at each restart."""]
DETAILS = ["""The step log's training time is the steps that were kept, at the job's mean length of a step with its
saves.""",
           """A node's memory is the anonymous and shared memory of all its processes, sampled in turns. Snapshots lie
in its shared memory."""]


class Result:
    """Of one job. Times count from the start of its schedule."""

    def __init__(self, folder):
        self.record = json.loads((folder / "record.json").read_text(encoding="ascii"))
        zero, log = self.record["zero"], jobs.read_log(folder)
        self.seconds = self.record["end"] - zero
        self.kinds = [costs.Kind[kind] for _, kind, _ in self.record["faults"]]
        self.times = [at - zero for at, _, _ in self.record["faults"]]
        self.slots = list(itertools.pairwise([0, *self.times[1:], self.seconds]))  # one for each fault
        self.steps = [step for step in jobs.steps_of(log, zero) if step.at <= self.seconds]
        self.wrong_steps = sum(not line.has_right_state for line in log)
        during_cuts = [at - zero + jobs.CUT_SECONDS / 2 for at, kind, _ in self.record["faults"] if kind == "CUT"]
        self.step_seconds = [length for end, length in costs.durations(self.steps)
                             if end > 0 and not any(end - length < at < end for at in during_cuts)]
        self.repeated = [costs.repeated_steps(self.steps, *slot) for slot in self.slots]


def figure(what, value, unit="", **goal):
    return median(what, [value], unit, **goal)


class Figures:
    def __init__(self, logs):
        self.plan, self.storage = (json.loads((logs / name).read_bytes()) for name in ("plan.json", "storage.json"))
        self.results = {name: Result(folder_of(logs, name)) for name in RUNS if folder_of(logs, name).exists()}

    def names(self, scenario, like=None):
        """The jobs that have run in this scenario; with `like`, only those with the same program as that job."""
        return [name for name in self.results if RUNS[name].scenario is scenario
                and RUNS[name].job.PROGRAM == RUNS[like or name].job.PROGRAM]

    def baseline(self, name):
        """The lengths of the same program's steps without snapshots."""
        if not (found := self.names(Scenario.BASELINE, like=name)):
            raise SystemExit(f"the figures of {name} need a run of its program's baseline")
        return self.results[found[0]].step_seconds

    def peers(self, name):
        return [peer for peer in self.names(Scenario.FAULTS, like=name) if not peer.startswith(OURS)]

    def undisturbed_step(self, name, average=statistics.fmean):
        """A baseline that ran while the machine was slower must not hide a loss."""
        return min(average(self.baseline(name)), statistics.median(self.results[name].step_seconds))

    def lost(self, name):
        step = self.undisturbed_step(name)
        return [costs.lost_seconds(self.results[name].steps, *slot, step) for slot in self.results[name].slots]

    def loss_rows(self, name):
        result, lost = self.results[name], self.lost(name)
        yield figure("Goodput", 1 - sum(lost) / result.seconds, at_least=GOODPUT_GOALS[RUNS[name].job.PROGRAM])
        yield figure("Goodput without the sick node", round(1 - sum(lost[:-1]) / result.slots[-1][0], 2))
        yield figure("Time lost", sum(lost), "s")
        for kind in costs.Kind:
            if some := [seconds for met, seconds in zip(result.kinds, lost, strict=True) if met is kind]:
                yield figure(kind.value, round(statistics.fmean(some)), "s")
        if costs.Kind.WORKER in result.kinds:
            killed_at = result.times[result.kinds.index(costs.Kind.WORKER)]
            seconds = costs.restart_seconds(result.steps, killed_at)
            yield figure("From a killed worker to the next step", float(f"{seconds:.2g}"), "s")
        restarts = len(result.kinds) - result.kinds.count(costs.Kind.CUT)
        yield figure("Repeated steps, mean", sum(result.repeated) / restarts, at_most=8)
        yield figure("Repeated steps, most", max(result.repeated), at_most=20)
        if RUNS[name].job.HAS_SNAPSHOTS and (peers := [self.lost(peer) for peer in self.peers(name)]):
            yield figure("Loss / best peer's", sum(lost) / min(map(sum, peers)), at_most=1 / 3)
            yield figure("The same without the sick node", sum(lost[:-1]) / min(sum(peer[:-1]) for peer in peers))

    def record_rows(self, name):
        result, record = self.results[name], self.results[name].record
        if "save_cost" in record:
            yield figure("Cost of a save", record["save_cost"], "s")
            yield figure("Steps between saves", record["save_steps"])
        if RUNS[name].job.HAS_SNAPSHOTS:
            first, last = (account["training_s"] for account in record["accounts"])
            logged = costs.useful_steps(result.steps, 0, result.seconds) * statistics.fmean(result.step_seconds)
            yield figure("Account's distance from the step log", 100 * abs((last - first) / logged - 1), "%", at_most=5)
        yield figure("A node's peak memory / its state", round(record["node_bytes"] / jobs.STATE_BYTES, 1))
        yield figure("Of that, shared memory", round(record["shared_bytes"] / jobs.STATE_BYTES, 1), at_most=4)
        yield figure("(launches by the supervisor)", record["launches"])
        yield figure("(storage traffic)", record["storage_bytes"] / 1e9, "GB")

    def slowdown(self, name, average):
        """The share of a step's time that the baseline does not need, in percent."""
        return 100 * (1 - self.undisturbed_step(name, average) / average(self.results[name].step_seconds))

    def rows_of(self, name):
        match RUNS[name].scenario:
            case Scenario.FAULTS:
                yield from self.loss_rows(name)
                yield figure("Cost of saves between faults", self.slowdown(name, statistics.fmean), "%")
                yield from self.record_rows(name)
            case Scenario.SILENT_NODE:
                yield figure(costs.Kind.SILENT.value, round(sum(self.lost(name))), "s")
            case Scenario.NO_FAULTS:
                cost, lasting = self.slowdown(name, statistics.fmean), self.slowdown(name, statistics.median)
                # What the median step takes beyond the baseline's is taken to stay. The rest of the cost falls with
                # the square root of the job's age, as the pace of the snapshots does.
                decay = math.sqrt(self.results[name].seconds / FOUR_HOURS)
                yield figure("Cost without faults, first ten minutes", cost, "%", at_most=3)
                yield figure("Cost without faults, first four hours", lasting + (cost - lasting) * decay, "%",
                             at_most=1)
            case Scenario.BASELINE:
                yield figure("A step", 1000 * statistics.fmean(self.baseline(name)), "ms")

    def rows(self):
        """Only jobs with snapshots have goals. A launcher's jobs with one fault or none share its column."""
        for name in self.results:
            has_own_column = RUNS[name].scenario in (Scenario.FAULTS, Scenario.BASELINE)
            for row in self.rows_of(name):
                row.what += f": {name if has_own_column else name.partition(',')[0]}"
                if not RUNS[name].job.HAS_SNAPSHOTS:
                    row.at_least = row.at_most = None
                yield row
        yield figure("(steps with a wrong state)", sum(one.wrong_steps for one in self.results.values()), at_most=0)
        for what, speed in self.storage.items():
            yield figure(f"(storage, {what})", speed, "MB/s", at_least=0.85 * MB_PER_SECOND,
                         at_most=1.02 * MB_PER_SECOND)

    def by_fault(self, name):
        faults = zip(self.results[name].kinds, self.lost(name), self.results[name].repeated, strict=True)
        return f"{name}, seconds lost and steps repeated: " + "; ".join(
            f"{kind.value.lower()} {lost:.1f}, {repeated}" for kind, lost, repeated in faults)

    def chart(self):
        """The kept steps of the Trainer jobs that have met the same faults."""
        ours = self.results[OURS]
        possible = round(ours.seconds / statistics.fmean(self.baseline(OURS)))
        lines = {"without faults": [(0, 0), (round(ours.seconds), possible)]}
        for name in OURS, *self.peers(OURS):
            lines[name] = costs.progress(self.results[name].steps, self.results[name].seconds)
        marks = [(round(begin), kind.value) for (begin, _), kind in zip(ours.slots, ours.kinds, strict=True)]
        return {"title": "Kept steps of a Trainer job", "lines": lines, "marks": marks}


def report(logs):
    figures = Figures(logs)
    finish("Goodput", METHOD.format(**figures.plan), list(figures.rows()), NOTES,
           [*DETAILS, *map(figures.by_fault, figures.names(Scenario.FAULTS))],
           chart=figures.chart() if OURS in figures.results else None)
