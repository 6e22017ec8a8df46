"""Computes the section of goodput.py from the logs of its jobs."""
import itertools
import json
import re
import statistics

import goodput_faults as costs
import goodput_jobs as jobs
import projection
from goodput_storage import BYTES_PER_SECOND
from measuring import chart, finish, median

OURS, UNCHANGED = "ddlaunch", "ddlaunch without --snapshots"
SEED, SECOND_SEED = 1, 7
OURS_AGAIN = f"ddlaunch with seed {SECOND_SEED}"
WITH_SNAPSHOTS = OURS, OURS_AGAIN
MIB, MB_PER_SECOND = 2**20, BYTES_PER_SECOND // 10**6

METHOD = f"""Goodput is the share of a job's time that went into steps that it kept, each at the length of an
undisturbed step. Hugging Face's Trainer runs on three hosts and a spare, with {jobs.STATE_BYTES // MIB} MiB of weights
and optimiser state in each rank. The hosts share storage that moves {MB_PER_SECOND} MB/s in all. Each job meets
{{faults}} faults, one every {{every:g}} s, and ran once. The faults come from seed {SEED}, unless a column names
another."""
NOTES = ["""ddlaunch runs the unchanged script with `--snapshots`. torchrun and NVIDIA's ft_launcher have
PyTorch's `async_save` with a reused stager. {others} NVIDIA's asynchronous and local checkpoints need CUDA, so they do
not run here.""",
         f"""Each host sends at most {jobs.LINK_MBIT_S / 1000:g} Gbit/s. That link carries an all-reduce of
{jobs.GRADIENT_BYTES // MIB} MiB in each step, the {jobs.OWN_BYTES // MIB} MiB of each snapshot that are a rank's own,
and the whole state when a spare fetches it. The storage does not use it.""",
         """Each script without snapshots resumes from its last complete save, and gets the interval that Daly's formula
gives for the measured cost of a save.""",
         f"""Every job has the same hang timeout: its collectives fail after {jobs.TIMEOUT_SECONDS} s. A killed node
returns after {jobs.DOWN_SECONDS} s, and a cut lasts {jobs.CUT_SECONDS} s. The sick node cannot read its data until the
end, and no launcher has a health check for that. A fault's row includes the saves until the next fault.""",
         f"""ddlaunch has its default timeouts. The peers have shortened ones, and a fifth host that never fails for
their rendezvous service. Their "coordinator" is the node of rank 0. For all, a supervisor restarts dead launchers, and
a job that has neither connected nor made a step for {jobs.STUCK_SECONDS} s. `tests/bench/goodput_jobs.py` has the
flags.""",
         f"""A step sleeps for {jobs.STEP_SECONDS} s and changes little of the state, which leaves the CPU as idle as a
GPU would. A job's hosts are network namespaces that share the cores, so imports take longer than on hosts of their own.
That costs the peers more, since they import at each restart. {{order}}"""]
SIDE_BY_SIDE = """Jobs with figures about other jobs ran side by side, each with its own storage, and took turns to meet
their faults. The delay of their restarts is an estimate from CPU times."""
OTHERS = {UNCHANGED: "Without `--snapshots`, ddlaunch has Trainer's own checkpoints.",
          "DLRover": "DLRover has its flash checkpoint."}
WITHOUT_PEERS = ("The peers were not part of this run. With unlimited links, ten faults and two cores of AMD EPYC, "
                 "release 0.3.0 reached 0.88, ft_launcher 0.61 and torchrun 0.53.")
DETAILS = ["""The step log's training time is the steps that were kept, at the job's mean length of a step with its
saves. Without `--snapshots`, the account has no steps and calls the training time unknown.""",
           """A node's memory is the anonymous and shared memory of all its processes, sampled in turns. Its shared
memory, where snapshots and flash checkpoints lie, is sampled every second."""]


def seed_of(name):
    return SECOND_SEED if name == OURS_AGAIN else SEED


def folder_of(logs, name):
    return logs / re.sub(r"\W+", "-", name)


class Result:
    """Of one job. Times count from the start of its schedule."""

    def __init__(self, folder):
        self.record = json.loads((folder / "record.json").read_text(encoding="ascii"))
        self.zero, log = self.record["zero"], jobs.read_log(folder)
        self.seconds = self.record["end"] - self.zero
        self.kinds = [costs.Kind[kind] for _, kind, _ in self.record["faults"]]
        times = [at - self.zero for at, _, _ in self.record["faults"]]
        self.slots = list(itertools.pairwise([0, *times[1:], self.seconds]))  # one for each fault
        self.steps = [step for step in jobs.steps_of(log, self.zero) if step.at <= self.seconds]
        self.wrong_steps = sum(not line.has_right_state for line in log)
        self.durations = [(at, length) for at, length in costs.durations(self.steps) if at > 0]
        self.restarts = costs.restarts(self.steps, self.seconds)
        self.cpu = [(at - self.zero, own, total) for at, own, total in self.record["cpu"]]


def figure(what, value, unit="", **goal):
    return median(what, [value], unit, **goal)


class Figures:
    def __init__(self, logs, names):
        self.run, self.storage = (json.loads((logs / name).read_bytes()) for name in ("plan.json", "storage.json"))
        self.results = {name: Result(folder_of(logs, name)) for name in names if folder_of(logs, name).exists()}
        self.shared_cores = [name for name, result in self.results.items() if not result.record["is_alone"]]
        self.peers = self.results.keys() - {*WITH_SNAPSHOTS, UNCHANGED}
        self.step = min(costs.plain_step(result.steps) for result in self.results.values())

    def lost(self, name):
        return [costs.lost_seconds(self.results[name].steps, *slot, self.step) for slot in self.results[name].slots]

    def repeated(self, name):
        return [costs.repeated_steps(self.results[name].steps, *slot) for slot in self.results[name].slots]

    def goodput(self, name):
        return 1 - sum(self.lost(name)) / self.results[name].seconds

    def given_up(self, name):
        samples = [sample for sample in self.results[name].cpu if sample[0] > 0 and name in self.shared_cores]
        return costs.time_given_up(samples, self.results[name].restarts, self.run["cores"])

    def loss_rows(self, name):
        lost, worst, ours = self.lost(name), max(self.repeated(name)), name in WITH_SNAPSHOTS
        yield figure("Goodput", self.goodput(name), at_least=0.9 if ours else None)
        yield figure("Time lost", sum(lost), "s")
        for kind in costs.Kind:
            if some := [seconds for met, seconds in zip(self.results[name].kinds, lost, strict=True) if met is kind]:
                yield figure(f"{kind.value} ({len(some)})", round(sum(some), 1), "s")
        yield figure("Most steps lost in a fault", worst)
        yield figure("Most work lost in a fault", worst * self.step, "s", at_most=5 if ours else None)

    def record_rows(self, name):
        result, ours = self.results[name], name in WITH_SNAPSHOTS
        record, seconds = result.record, result.seconds
        if "save_cost" in record:
            yield figure("Cost of a save", record["save_cost"], "s")
            yield figure("Work between saves", record["save_steps"] * self.step, "s")
        if ours:
            first, last = (account["training_s"] for account in record["accounts"])
            mean_step = statistics.mean(length for _, length in result.durations)
            logged = costs.useful_steps(result.steps, 0, seconds) * mean_step
            yield figure("Training by the account", (last - first) / seconds)
            yield figure("Account's distance from the step log", 100 * abs((last - first) / logged - 1), "%",
                         at_most=5 if ours else None)
        yield figure("A node's peak memory / its state", record["node_bytes"] / jobs.STATE_BYTES)
        yield figure("Of that, shared memory", round(record["shared_bytes"] / jobs.STATE_BYTES, 1),
                     at_most=4 if ours else None)
        yield figure("(steps with a wrong state)", result.wrong_steps, at_most=0)
        yield figure("(launches by the supervisor)", record["launches"])
        yield figure("(storage traffic)", record["storage_bytes"] / 1e9, "GB")
        yield figure("(CPU)", sum(own for at, own, _ in result.cpu if 0 < at <= seconds) / seconds, "cores")

    def disturbance_rows(self, name):
        result = self.results[name]
        yield figure("Restarts delayed by other jobs", self.given_up(name), "s")
        others = [(begin + other.zero - result.zero, end + other.zero - result.zero)
                  for other in self.results.values() if other is not result for begin, end in other.restarts]
        beside, alone = ([length for at, length in result.durations if costs.is_within(at, others) == wanted]
                         for wanted in (True, False))
        if beside and alone:
            slowdown = statistics.median(beside) / statistics.median(alone)
            yield figure("A step while other jobs restart", slowdown, "times")

    def comparison_rows(self):
        if OURS not in self.results or not self.peers:
            return

        def against_best(loss):
            return loss(OURS) / min(map(loss, self.peers))

        yield figure("Loss / best peer's", against_best(lambda name: sum(self.lost(name))), at_most=0.25)
        yield figure("The same without the sick node", against_best(lambda name: sum(self.lost(name)[:-1])))
        if self.shared_cores:
            yield figure("The same without delays by other jobs",
                         against_best(lambda name: sum(self.lost(name)) - self.given_up(name)))

    def rows(self):
        for name in self.results:
            for row in [*self.loss_rows(name), *self.record_rows(name),
                        *(self.disturbance_rows(name) if name in self.shared_cores else [])]:
                row.what += f": {name}"
                yield row
        for row in self.comparison_rows():
            row.what += f": {OURS}"
            yield row
        for what, speed in self.storage.items():
            yield figure(f"(storage, {what})", speed, "MB/s", at_least=0.85 * MB_PER_SECOND,
                         at_most=1.02 * MB_PER_SECOND)

    def by_fault(self, name):
        faults = zip(self.results[name].kinds, self.lost(name), self.repeated(name), strict=True)
        return f"{name}, seconds lost and steps repeated: " + "; ".join(
            f"{kind.value.lower()} {lost:.1f}, {repeated}" for kind, lost, repeated in faults)


def report(logs, names):
    figures = Figures(logs, names)
    order = SIDE_BY_SIDE if figures.shared_cores else "The jobs ran one after the other."
    others = " ".join(text for name, text in OTHERS.items() if name in figures.results)
    notes = [note.format(order=order, others=others) for note in NOTES]
    if not figures.peers:
        notes.insert(0, WITHOUT_PEERS)
    bars = {name: [figures.goodput(name)] for name in figures.results}
    finish("Goodput", METHOD.format(**figures.run), list(figures.rows()), [chart("Goodput under faults", "", bars)],
           notes, [*DETAILS, *map(figures.by_fault, figures.results)],
           appendix=projection.markdown())
