"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plots. Pure.

The data file gets everything. The page and the README get a few figures, which are looked up in the data together with
their conditions. A row or a phrase that is missing there is an error.
"""
import json
import re
import textwrap
from dataclasses import dataclass

from measuring import number
from plots import bar_plot, line_plot

INTRODUCTION = """# Benchmarks

Each benchmark ran on one machine without a GPU, where network namespaces stood for hosts. Repeated measurements are
given as medians.

[benchmarks.json](benchmarks.json) has all rows, methods, versions and 95% intervals. It also covers the store,
resharding, floods of connections, the library's calls, stacks and printing, and projects goodput to thousands of GPUs.
[`tests/bench/run`](../internals/testing.md#benchmarks) writes both files.
"""
PAGE, DATA = "reference/benchmarks.md", "reference/benchmarks.json"
RESTART_PLOT = "images/benchmark-ddp-restart-of-2-workers.svg"
GOODPUT_PLOT = "images/benchmark-kept-steps.svg"
LAUNCHERS = ["ddlaunch", "ft_launcher", "torchrun"]


def table_line(cells):
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def table(header, lines):
    return "".join(map(table_line, (header, ["---"] * len(header), *lines)))


def figures_table(layout, rows):
    """Shows the rows whose names match `layout`. Its groups `line` and `column` give each its place."""
    lines = {}
    for what, result, _ in rows:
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
class Section:
    """What one benchmark has handed in. `section["Time lost"]` is the result of that row, with its unit."""

    name: str
    data: dict

    def __getitem__(self, what):
        return {name: result for name, result, _ in self.data["rows"]}[what]

    def interval(self, what):
        return {name: spread for name, _, spread in self.data["rows"]}[what]

    def value(self, what):
        return float(self[what].split()[0].replace(",", ""))

    def rounded(self, what, decimals):
        return " ".join([f"{self.value(what):.{decimals}f}", *self[what].split()[1:]])

    def names(self, pattern):
        """The pattern's group in the name of each row that matches."""
        return [found[1] for what, _, _ in self.data["rows"] if (found := re.fullmatch(pattern, what))]

    def condition(self, pattern):
        """The pattern's group in the method or the notes."""
        if found := re.search(pattern, " ".join([self.data["method"], *self.data["notes"]])):
            return found[1]
        raise LookupError(f"the texts of {self.name} do not say {pattern}")

    def table(self, layout):
        return figures_table(layout, self.data["rows"])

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


def large_snapshots(state):
    """The size of a rank's state, and the time from one snapshot to the next."""
    return state.condition(r"One rank saves (\S+ MiB)"), f"{state.value('From one snapshot to the next'):.0f} s"


def default_pace_text(goodput):
    young, older = (goodput.rounded(f"Cost without faults, first {span}: ddlaunch", 1)
                    for span in ("ten minutes", "four hours"))
    return f"""Between its faults, snapshots at the default pace cost the Trainer job above
        **{goodput.rounded('Cost of saves between faults: ddlaunch', 1)}** of its time. Without faults they cost {young}
        of its first ten minutes, and by arithmetic {older} of four hours."""


def snapshots_part(goodput, link, state, sharded):
    size, every = large_snapshots(state)
    shard, rate = link.condition(r"a shard of (\S+ MiB)"), link.condition(r"at most (\S+ Mbit/s)")
    stalls = [sharded.value(what) for what in sharded.names(r"(.*, (?:overlapped|at once))")]
    return ["## What snapshots cost\n",
            paragraph(default_pace_text(goodput)),
            paragraph(f"""Another job had two nodes with {shard} of state each, which shared a link of {rate} with the
                gradients. It lost {link.rounded('Time lost', 1)} of its first {link.condition('runs for (.*? s)')}
                (95% interval: {link.interval('Time lost')}). Up to {link['Longest time between two']} passed between
                two snapshots, and a fault would have lost that work."""),
            paragraph(f"""A typed budget fixes the cost. With {size} on each of two nodes and
                {state.condition('(`stall_budget=.*?`)')}, a snapshot was taken every {every}. That cost
                **{state['Share of the time in snapshots']}** of the time."""),
            paragraph(f"""One snapshot stalls a rank for a multiple of the time of a memcpy, which is
                {state['One memcpy']} for {size}. A model of 1,164 tensors under DDP stalled for
                {state['ddlaunch, 1,164 tensors under DDP']}, and sharded trainers for {number(min(stalls))} to
                {number(max(stalls))}. On 64 plain tensors, ddlaunch took {state['ddlaunch, 64 tensors']} and PyTorch's
                `async_save` {state['`async_save`']}. Where the copy overlapped a step with Adam, ddlaunch took
                {state['ddlaunch, `resumable` with Adam']}, but `async_save` staged by a thread only
                {state['`async_save` with Adam, staged by a thread']}.""")]


def large_states_part(goodput):
    return ["## What a fault loses with a large state\n",
            goodput.data["appendix"].split("### Projection to large states\n\n")[1]]


def preload_table(preload, what):
    return preload.table(rf"(?P<column>DDP|Trainer), {what}: (?P<line>[^/]*)")


def restart_part(preload, restart, goodput):
    size = goodput.condition(r"with (\S+ MiB) of weights")
    with_state = goodput["From a killed worker to the next step: ddlaunch"]
    return ["## From a killed worker to the next step\n", paragraph(preload.method), preload_table(preload, "restart"),
            f"![The restart of the DDP job under each launcher](../{RESTART_PLOT})\n",
            paragraph(f"""The gain comes from [preloading](preloading.md). A real model adds the time to load its
                state: with {size} on each of three nodes, the [goodput](#goodput) job took **{with_state}**.
                ddlaunch itself needs {restart['Restart on two nodes']} to
                restart the workers of two nodes, and {restart['Loss of the coordinator, with the election']} after
                the coordinator's agent is killed.""")]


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


def machines_part(sections):
    names = {}
    for section in sections:
        names.setdefault(section.data["setup"]["Machine"], []).append(f"`{section.name}`")
    return ["## Machines\n",
            *(paragraph(f"On {machine}: {', '.join(some)}.") for machine, some in names.items())]


def page(sections):
    shown = [Section(name, sections[name]) for name in (
        "goodput", "shared_link", "state", "sharded", "preload", "restart", "startup", "scale", "many_ranks")]
    goodput, link, state, sharded, preload, restart, startup, scale, many_ranks = shown
    return "\n".join([INTRODUCTION, *goodput_part(goodput), *snapshots_part(goodput, link, state, sharded),
                      *large_states_part(goodput), *restart_part(preload, restart, goodput),
                      *memory_part(preload, state, goodput, startup), *launch_part(preload, startup),
                      *large_jobs_part(scale, many_ranks), *machines_part(shown)])


def readme_table(goodput):
    def row(label, what, decimals=None):
        names = [f"{what}: {launcher}" for launcher in LAUNCHERS]
        return [label, *(goodput[name] if decimals is None else goodput.rounded(name, decimals) for name in names)]

    minutes = number(float(goodput.condition(r"one every (\S+) s")) / 60)
    return table(["", *LAUNCHERS], [
        row(f"Goodput with a fault every {minutes} minutes", "Goodput", 2),
        row("The same without the last fault, a sick node", "Goodput without the sick node", 2),
        row("From a killed worker to the next step", "From a killed worker to the next step"),
        row("Time lost to a node that falls silent", "Silent node"),
        row("Cost of saves between the faults", "Cost of saves between faults", 1),
        row("A node's peak memory, as a multiple of its state", "A node's peak memory / its state")])


def further_jobs_text(goodput):
    """Tells of the jobs outside the README's table."""
    seeds = " and ".join(goodput.rounded(name, 2) for name in goodput.names("(Goodput: ddlaunch, seed .*)"))
    ours, theirs = (goodput.rounded(f"Goodput: {launcher}, C++", 2) for launcher in ("ddlaunch", "torchrun"))
    return f"""With the faults in other orders, ddlaunch reached {seeds}. A C++ program with NCCL reached {ours}, and
        {theirs} with its own checkpoints under torchrun."""


def readme(text, sections):
    """With the section "Measurements" made from the data."""
    goodput = Section("goodput", sections["goodput"])
    size = goodput.condition(r"with (\S+ MiB) of weights")
    parts = ["## Measurements\n",
             paragraph(f"""Hugging Face's Trainer ran once under each launcher, with {size} of state on each of three
                 nodes, and a spare. All shared two cores and no GPU, which slows the peers' restarts more. Goodput is
                 the share of the time that went into steps that the job kept."""),
             readme_table(goodput),
             f"![Kept steps over time under each launcher](docs/{GOODPUT_PLOT})\n",
             paragraph(f"""Most of the gain comes from [preloading](docs/reference/preloading.md) and from snapshots in
                 memory. {further_jobs_text(goodput)} [Benchmarks](docs/{PAGE}) has the method.""")]
    (old,) = re.findall(r"^## Measurements\n.*?(?=\n## )", text, re.MULTILINE | re.DOTALL)
    return text.replace(old, "\n".join(parts))


def data_file(sections):
    text = json.dumps(sections, indent=1, ensure_ascii=False)
    return re.sub(r"\n {4,}|\n {3}(?=[]}])", " ", text) + "\n"  # a row a line


def files(sections):
    """{path below docs: text}. `sections`: by the name of their script, each with the "setup" of its run."""
    (restarts,) = sections["preload"]["charts"]
    (kept_steps,) = sections["goodput"]["charts"]
    return {RESTART_PLOT: bar_plot(restarts), GOODPUT_PLOT: line_plot(kept_steps), PAGE: page(sections),
            DATA: data_file(sections)}
