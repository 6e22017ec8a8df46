"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plots. Pure.

The data file gets everything. The page and the README get a few figures, which are looked up in the data together with
their conditions, and rounded by rounding.py. A row or a phrase that is missing there is an error.
"""
import json
import re
import textwrap
from dataclasses import dataclass
from decimal import Decimal

from measuring import number
from plots import bar_plot, line_plot
from rounding import Figure, parse_number

INTRODUCTION = """# Benchmarks

Each benchmark ran on one machine without a GPU, where network namespaces stood for hosts. Repeated measurements are
given as medians, with the digits that their intervals allow. A single measurement has two digits at most.

[benchmarks.json](benchmarks.json) has all rows, methods, versions, goals and 95% intervals. It also covers the store,
resharding, floods of connections, the library's calls, stacks and printing, and projects goodput to thousands of GPUs.
[`tests/bench/run`](../internals/testing.md#benchmarks) writes both files.
"""
PAGE, DATA = "reference/benchmarks.md", "reference/benchmarks.json"
RESTART_PLOT = "images/benchmark-ddp-restart-of-2-workers.svg"
GOODPUT_PLOT = "images/benchmark-kept-steps.svg"
KILL_TO_STEP = "From a killed worker to the next step"
LAUNCHERS = ["ddlaunch", "ft_launcher", "torchrun"]
# Each goodput job runs once, so its rows have no interval. These vary by one point with the undisturbed step.
ONE_POINT = {"Goodput": Decimal("0.01"), "Cost of saves between faults": Decimal(1), "Cost without faults": Decimal(1)}


def table_line(cells):
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def table(header, lines):
    return "".join(map(table_line, (header, ["---"] * len(header), *lines)))


def figures_table(layout, results):
    """Shows the results whose names match `layout`. Its groups `line` and `column` give each its place."""
    lines = {}
    for what, result in results.items():
        if place := re.fullmatch(layout, what):
            lines.setdefault(place["line"], {})[place["column"]] = result
    if not lines:
        raise LookupError(f"no row matches {layout}")
    columns = list(dict.fromkeys(column for cells in lines.values() for column in cells))
    return table(["", *columns], [[line, *[cells.get(column, "") for column in columns]]
                                  for line, cells in lines.items()])


def paragraph(text):
    return textwrap.fill(" ".join(text.split()), 120, break_on_hyphens=False, break_long_words=False) + "\n"


@dataclass
class UnmetGoal:
    side: str  # "at most" or "at least"
    bound: str
    verdict: str  # "missed", or "undecided" if the interval reaches the goal

    def result_text(self, figure):
        """Rounding must not make the result seem to meet the goal."""
        excess = figure.shown_value - parse_number(self.bound)
        if self.side == "at most" and excess <= 0:
            return f"just over {self.bound} {figure.unit}".strip()
        if self.side == "at least" and excess >= 0:
            return f"just under {self.bound} {figure.unit}".strip()
        return str(figure)


@dataclass
class Section:
    """What one benchmark has handed in. `section["Time lost"]` is the rounded result of that row, with its unit."""

    name: str
    data: dict

    def __getitem__(self, what):
        return str(self.figure(what))

    def cells(self, what):
        """The result, the interval and the goals of that row."""
        return {name: cells for name, *cells in self.data["rows"]}[what]

    def figure(self, what):
        figure = Figure.parse(*self.cells(what)[:2])
        for start, margin in ONE_POINT.items():
            if what.startswith(start):
                figure.interval = figure.value - margin, figure.value + margin
        return figure

    def unmet_goal(self, what):
        """The goal that the row's result does not meet, or None."""
        found = re.search(r"(at most|at least) (\S+): (MISSED|undecided)", self.cells(what)[2])
        return found and UnmetGoal(found[1], found[2], found[3].lower())

    def results(self):
        return {what: self[what] for what in self.names("(.*)")}

    def names(self, pattern):
        """The pattern's group in the name of each row that matches."""
        return [found[1] for what, *_ in self.data["rows"] if (found := re.fullmatch(pattern, what))]

    def condition(self, pattern):
        """The pattern's group in the method or the notes."""
        if found := re.search(pattern, " ".join([self.data["method"], *self.data["notes"]])):
            return found[1]
        raise LookupError(f"the texts of {self.name} do not say {pattern}")

    def table(self, layout):
        return figures_table(layout, self.results())

    @property
    def method(self):
        return self.data["method"]


def goodput_part(goodput):
    step, timeout = goodput.condition(r"A step sleeps for (\S+ s)"), goodput.condition(r"fail after (\S+ s)")
    link = goodput.condition(r"sends at most (\S+ Gbit/s)")
    native = goodput.condition(r"(A C\+\+ program .*? link\.)")
    lines = r"Goodput.*|Killed .*|Hang|Cut link|Sick node|Silent node|Repeated steps.*|Loss / best peer's"
    return ["## Goodput\n", paragraph(goodput.method), goodput.table(rf"(?P<line>{lines}): (?P<column>.*)"),
            paragraph(f"""A fault's row gives the time lost from it to the next, with the cost of saves. A killed node
                closes its connections. A silent one does not; it has a job of its own, and is not part of the goodput.
                A step sleeps for {step}, and links carry {link}. Collectives time out after {timeout}, where a real job
                would wait for minutes. The undisturbed step varies by about 1 % between runs, and with it each goodput
                and each cost of saves by about one point."""),
            paragraph("""Under ddlaunch, the script runs unchanged with `--snapshots`. Under the others, it saves in the
                background, at the best interval for the true rate of faults. Only ft_launcher is given a health check
                that finds the sick node. The hosts share the cores, which costs those launchers more, since their
                workers import at each restart."""),
            paragraph(f"""{native} Its step varies by 8 % between runs, so a cost that each step pays may not show.
                After some faults, torchrun's four agents formed over ten rounds before one lasted.""")]


def fault_cost(defaults, fault, launcher):
    """The cell of one job of goodput_defaults.py. It is empty if that launcher had no such job."""
    for what, result, *_ in defaults.data["rows"]:
        if what == f"{fault}, given up after: {launcher}":
            return f"more than {result}"  # A lower bound must not be rounded up.
    return defaults.results().get(f"{fault}: {launcher}", "")


def defaults_table(defaults, launchers):
    def row(label, fault):
        return [label, *(fault_cost(defaults, fault, launcher) for launcher in launchers)]

    pause = defaults.condition(r"works alone for (\S+ s)")
    survived = ["yes" if defaults[f"Pauses ended early: {launcher}"] == "0" else "no" for launcher in launchers]
    return table(["", *launchers], [[f"Survives a healthy pause of {pause}", *survived],
                                    row("Time lost to a later deadlock", "Deadlock"),
                                    row("Time lost to a silent node, with default timeouts", "Silent node")])


def defaults_part(defaults):
    others = [name for name in defaults.names("Pauses ended early: (.*)") if name not in LAUNCHERS]
    ratio = defaults["Deadlock / best peer's: ddlaunch"]
    on_deadlock, on_silent_node = defaults.data["notes"]
    return ["## Hangs of an unchanged script\n", paragraph(defaults.method),
            defaults_table(defaults, LAUNCHERS + others),
            paragraph(f"The deadlock cost ddlaunch **{ratio}** of what the best peer lost. {on_deadlock}"),
            paragraph(on_silent_node),
            paragraph(""""More than" marks a job that was given up. No peer can lose less than its timeout, and the rest
                is its restart. With the etcd backend, torchrun's agents may form dozens of rounds before one
                lasts.""")]


def watching_part(watching):
    return ["## What watching for hangs costs\n", paragraph(watching.method),
            watching.table(r"(?P<line>.*): (?P<column>.*)")]


def default_pace_text(goodput):
    young, older = (goodput[f"Cost without faults, first {span}: ddlaunch"] for span in ("ten minutes", "four hours"))
    return f"""Between its faults, snapshots at the default pace cost the Trainer job above
        **{goodput['Cost of saves between faults: ddlaunch']}** of its time. Without faults they cost {young}
        of its first ten minutes, and by arithmetic {older} of four hours."""


def snapshots_part(goodput, link, state, sharded):
    size, every = state.condition(r"One rank saves (\S+ MiB)"), state["From one snapshot to the next"]
    shard, rate = link.condition(r"a shard of (\S+ MiB)"), link.condition(r"at most (\S+ Mbit/s)")
    stalls = sorted(map(sharded.figure, sharded.names(r"(.*, (?:overlapped|at once))")), key=lambda stall: stall.value)
    return ["## What snapshots cost\n",
            paragraph(default_pace_text(goodput)),
            paragraph(f"""Another job had two nodes with {shard} of state each, which shared a link of {rate} with the
                gradients. It lost {link['Time lost']} of its first {link.condition('runs for (.*? s)')}
                (95% interval: {link.figure('Time lost').interval_text()}). Up to {link['Longest time between two']}
                passed between two snapshots, and a fault would have lost that work."""),
            paragraph(f"""A typed budget fixes the cost. With {size} on each of two nodes and
                {state.condition('(`stall_budget=.*?`)')}, a snapshot was taken every {every}. That cost
                **{state['Share of the time in snapshots']}** of the time."""),
            paragraph(f"""One snapshot stalls a rank for a multiple of the time of a memcpy, which is
                {state['One memcpy']} for {size}. A model of 1,164 tensors under DDP stalled for
                {state['ddlaunch, 1,164 tensors under DDP']}, and sharded trainers for {stalls[0].shown_value} to
                {stalls[-1].shown_value}. On 64 plain tensors, ddlaunch took {state['ddlaunch, 64 tensors']} and
                PyTorch's `async_save` {state['`async_save`']}. Where the copy overlapped a step with Adam, ddlaunch
                took {state['ddlaunch, `resumable` with Adam']}, but `async_save` staged by a thread only
                {state['`async_save` with Adam, staged by a thread']}.""")]


def megatron_text(megatron):
    share, theirs = megatron.condition(r"state, (\S+ MiB)"), megatron["NVIDIA's local checkpoint"]
    return paragraph(f"""Megatron-LM, with {share} on each of two ranks, stalled for {megatron['ddlaunch, overlapped']},
        and for {megatron['ddlaunch, at once']} where the copy could not overlap a step. A local checkpoint of NVIDIA's
        manager took {theirs} without `--async-save`. One memcpy took {megatron['One memcpy']} there.""")


def large_states_part(goodput):
    return ["## What a fault loses with a large state\n",
            goodput.data["appendix"].split("### Projection to large states\n\n")[1]]


def preload_table(preload, what):
    return preload.table(rf"(?P<column>DDP|Trainer), {what}: (?P<line>[^/]*)")


def restart_part(preload, restart, goodput):
    size = goodput.condition(r"with (\S+ MiB) of weights")
    results = preload.results()
    for launcher in LAUNCHERS:
        results[f"Trainer with {size}, restart: {launcher}"] = goodput[f"{KILL_TO_STEP}: {launcher}"]
    return ["## From a killed worker to the next step\n",
            paragraph(f"""{preload.method} The last column is the [goodput](#goodput) job, which also loads {size} on
                each of three nodes that share the cores."""),
            figures_table(r"(?P<column>DDP|Trainer|Trainer with .*), restart: (?P<line>[^/]*)", results),
            f"![The restart of the DDP job under each launcher](../{RESTART_PLOT})\n",
            paragraph(f"""The gain comes from [preloading](preloading.md). ddlaunch itself needs
                {restart['Restart on two nodes']} to restart the workers of two nodes, and
                {restart['Loss of the coordinator, with the election']} after the coordinator's agent is killed.""")]


def compiled_part(compiled):
    return ["### With `torch.compile`\n", paragraph(compiled.method),
            table(["", "Until the next step"], compiled.results().items()),
            paragraph(f"""{compiled.data['notes'][0]} [Failures](failures.md#compiled-models) says how to share the
                cache.""")]


def memory_part(preload, state, goodput, startup):
    snapshots = state["A node's memory for snapshots / its state"]
    peak = goodput["A node's peak memory / its state: ddlaunch"]
    return ["## Memory\n",
            paragraph("""Preloading costs memory. The table gives the proportional set size of all processes of the
                same jobs, in their first round."""),
            preload_table(preload, "memory"),
            paragraph(f"""Snapshots added **{snapshots}** a node's state to its host memory. In the goodput job, all
                processes of a node together reached {peak} times its state. The launcher alone takes
                {startup['Peak memory of agent and helpers']}.""")]


def launch_part(preload, startup):
    times = {name.partition(",")[0]: startup[name] for name in startup.names(r"(.*, \d+ runs)")}
    ours, shell = times.pop("ddlaunch"), times.pop("sh")
    others = ", ".join(f"{name} {time}" for name, time in times.items())
    return ["## Launch\n",
            paragraph("The same jobs take this long from the launch to their first step. Preloading does not help."),
            preload_table(preload, "start"),
            paragraph(f"""With two workers that exit at once, ddlaunch takes **{ours}**, where a plain shell takes
                {shell}. The others take: {others}.""")]


def large_jobs_part(scale, many_ranks):
    ranks = many_ranks.names(r"(.* ranks): NCCL start, with connecting")[-1]
    ours, tls, theirs = (many_ranks[f"{ranks}: {what}"] for what in (
        "NCCL start, with connecting", "the same on ddlaunch with `--store-tls`", "the same on PyTorch"))
    lines = "all join|a worker fails, until the next round|most memory"
    return ["## Large jobs\n",
            paragraph("""The largest jobs were simulated, so they show the load on one coordinator or store, but not a
                real network. For the table, one process played all other nodes, with a token and without workers. The
                memory is the coordinator's."""),
            scale.table(rf"(?P<column>.* nodes): (?P<line>{lines})"),
            paragraph(f"""One store has served the start of NCCL for **{ranks}**, which one thread played with an NCCL
                that does nothing. That took the store {ours} of CPU time, or {tls} with `--store-tls`. PyTorch's
                store took {theirs}.""")]


def goals_part(sections):
    lines = []
    for section in sections:
        for what in section.names("(.*)"):
            if goal := section.unmet_goal(what):
                lines.append([f"`{section.name}`", what, goal.result_text(section.figure(what)),
                              f"{goal.side} {goal.bound}: {goal.verdict}"])
    return ["## Missed goals\n",
            paragraph("All other goals were met. A goal is undecided if it lies within the figure's interval."),
            table(["Benchmark", "Figure", "Result", "Goal"], lines)]


def machines_part(sections):
    names = {}
    for section in sections:
        setup = section.data["setup"]
        release = setup["ddlaunch"].split()[1]
        names.setdefault((setup["Machine"], release), []).append(f"`{section.name}`")
    lines = [[", ".join(some), release, machine] for (machine, release), some in names.items()]
    return ["## Releases and machines\n", table(["Benchmarks", "ddlaunch", "Machine"], lines)]


def if_measured(part, sections, name):
    """Leaves the part out if the data file has no section of that benchmark."""
    return part(Section(name, sections[name])) if name in sections else []


def page(sections):
    by_name = {name: Section(name, data) for name, data in sections.items()}
    goodput, link, state, sharded, preload, restart, startup, scale, many_ranks = (by_name[name] for name in (
        "goodput", "shared_link", "state", "sharded", "preload", "restart", "startup", "scale", "many_ranks"))
    return "\n".join([INTRODUCTION, *goodput_part(goodput), *if_measured(defaults_part, sections, "goodput_defaults"),
                      *if_measured(watching_part, sections, "watching"), *snapshots_part(goodput, link, state, sharded),
                      megatron_text(by_name["megatron_stall"]), *large_states_part(goodput),
                      *restart_part(preload, restart, goodput), *if_measured(compiled_part, sections, "compiled"),
                      *memory_part(preload, state, goodput, startup), *launch_part(preload, startup),
                      *large_jobs_part(scale, many_ranks), *goals_part(by_name.values()),
                      *machines_part(by_name.values())])


def readme_table(goodput):
    def row(label, what):
        return [label, *(goodput[f"{what}: {launcher}"] for launcher in LAUNCHERS)]

    minutes = number(float(goodput.condition(r"one every (\S+) s")) / 60)
    return table(["", *LAUNCHERS], [
        row(f"Goodput with a fault every {minutes} minutes", "Goodput"),
        row("The same without the last fault, a sick node", "Goodput without the sick node"),
        row(KILL_TO_STEP, KILL_TO_STEP),
        row("Time lost to that fault, with repeated steps and saves", "Killed worker"),
        row("Time lost to a node that falls silent", "Silent node"),
        row("Cost of saves between the faults", "Cost of saves between faults"),
        row("A node's peak memory, as a multiple of its state", "A node's peak memory / its state")])


def further_jobs_text(goodput):
    """Tells of the jobs outside the README's table."""
    seeds = " and ".join(goodput[name] for name in goodput.names("(Goodput: ddlaunch, seed .*)"))
    ours, theirs = (goodput[f"Goodput: {launcher}, C++"] for launcher in ("ddlaunch", "torchrun"))
    return f"""With the faults in other orders, ddlaunch reached {seeds}. A C++ program with NCCL reached {ours}, and
        {theirs} with its own checkpoints under torchrun."""


def goal_text(goodput):
    goal = goodput.unmet_goal("Goodput: ddlaunch")
    return f"The Trainer job [misses](docs/{PAGE}#missed-goals) our goal of {goal.bound}." if goal else ""


def readme_defaults_part(defaults):
    flag, timeout = defaults.condition(r"ddlaunch has (`.*?`)"), defaults.condition(r"collectives fail after (\S+ s)")
    return [paragraph(f"""Real jobs have longer timeouts. In a plain DDP script with its own checkpoints, rank 0 once
                worked alone, and another rank later deadlocked. ddlaunch had {flag}. The peers got a collective timeout
                of {timeout}, just enough for that pause. These jobs ran side by side."""),
            defaults_table(defaults, LAUNCHERS)]


def readme(text, sections):
    """With the section "Measurements" made from the data."""
    goodput, preload = (Section(name, sections[name]) for name in ("goodput", "preload"))
    size, timeout = goodput.condition(r"with (\S+ MiB) of weights"), goodput.condition(r"fail after (\S+ s)")
    parts = ["## Measurements\n",
             paragraph(f"""Hugging Face's Trainer ran once under each launcher, with {size} of state on each of three
                 nodes, and a spare. All shared two cores and no GPU, which slows the peers' restarts more. Goodput is
                 the share of the time that went into steps that the job kept. Collectives timed out after {timeout},
                 which shortens a hang and the wait for a silent node."""),
             readme_table(goodput),
             f"![Kept steps over time under each launcher](docs/{GOODPUT_PLOT})\n",
             paragraph(f"""Most of the gain comes from [preloading](docs/reference/preloading.md) and from snapshots in
                 memory. A tiny model on one node restarts in {preload['Trainer, restart: ddlaunch']}, and in
                 {preload['Trainer, restart: torchrun']} under torchrun. {further_jobs_text(goodput)}
                 {goal_text(goodput)} [Benchmarks](docs/{PAGE}) has the method."""),
             *if_measured(readme_defaults_part, sections, "goodput_defaults")]
    (old,) = re.findall(r"^## Measurements\n.*?(?=\n## )", text, re.MULTILINE | re.DOTALL)
    return text.replace(old, "\n".join(parts))


def data_file(sections):
    text = json.dumps(sections, indent=1, ensure_ascii=False)
    return re.sub(r"\n {4,}|\n {3}(?=[]}])", " ", text) + "\n"  # a row a line


def files(sections):
    """{path below docs: text}. `sections`: by the name of their script, each with the "setup" of its run."""
    (restarts,) = sections["preload"]["charts"]
    (kept_steps,) = sections["goodput"]["charts"]
    preload = Section("preload", sections["preload"])
    labels = {name: preload[f"DDP, restart: {name}"] for name in restarts["bars"]}
    return {RESTART_PLOT: bar_plot(restarts, labels), GOODPUT_PLOT: line_plot(kept_steps), PAGE: page(sections),
            DATA: data_file(sections)}
