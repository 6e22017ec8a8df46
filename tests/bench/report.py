"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plot. Pure.

The data file gets everything. The page and the README get a few figures, which are looked up in the data together with
their conditions. A row or a phrase that is missing there is an error.
"""
import json
import math
import re
import textwrap
from dataclasses import dataclass
from xml.sax.saxutils import escape

from measuring import number

INTRODUCTION = """# Benchmarks

Each benchmark ran on one machine without a GPU, where network namespaces stood for hosts. Repeated measurements are
given as medians.

[benchmarks.json](benchmarks.json) has all rows, methods, versions and 95% intervals. It also covers the store,
resharding, floods of connections, the library's calls, stacks and printing, and projects goodput to thousands of GPUs
and to large states. [`tests/bench/run`](../internals/testing.md#benchmarks) writes both files.
"""
PAGE, DATA = "reference/benchmarks.md", "reference/benchmarks.json"
RESTART_PLOT = "images/benchmark-ddp-restart-of-2-workers.svg"
LINE, BAR_WIDTH, CHARACTER = 26, 380, 7.5  # pixels
OURS, OTHERS = "#0969da", "#8c959f"


def table_line(cells):
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def table(header, lines):
    return "".join(map(table_line, (header, ["---"] * len(header), *lines)))


def bar_lengths(values):
    """From 0 to 1, and whether the scale is logarithmic: it is where the shortest bar could not be seen otherwise."""
    least, most = min(values), max(values)
    if least > 0 and most / least > 200:
        return [math.log(2 * value / least, 2 * most / least) for value in values], True
    return [value / (most or 1) for value in values], False


def plot(chart):
    bars = sorted(chart["bars"].items(), key=lambda bar: bar[1])
    lengths, logarithmic = bar_lengths([value for _, value in bars])
    left = round(20 + CHARACTER * max(map(len, chart["bars"])))
    title = escape(chart["title"]) + (" (logarithmic scale)" if logarithmic else "")
    parts = [(f'<svg xmlns="http://www.w3.org/2000/svg" width="{left + BAR_WIDTH + 100}" '
              f'height="{LINE * len(bars) + 44}" font-family="sans-serif" font-size="13">'),
             '<rect width="100%" height="100%" fill="white"/>',
             f'<text x="10" y="22" font-weight="bold">{title}</text>']
    for index, ((name, value), length) in enumerate(zip(bars, lengths, strict=True)):
        top, width = 36 + LINE * index, round(BAR_WIDTH * length)
        colour = OURS if name.startswith("ddlaunch") else OTHERS
        parts += [f'<text x="{left - 8}" y="{top + 14}" text-anchor="end">{escape(name)}</text>',
                  f'<rect x="{left}" y="{top}" width="{width}" height="19" fill="{colour}"/>',
                  f'<text x="{left + width + 6}" y="{top + 14}">{number(value)} {escape(chart["unit"])}</text>']
    return "\n".join([*parts, "</svg>\n"])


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


def goodput_of_each(goodput):
    return {name: f"{goodput.value(f'Goodput: {name}'):.2f}" for name in goodput.names("Goodput: (.*)")}


def has_peers(goodput):
    return any(not name.startswith("ddlaunch") for name in goodput_of_each(goodput))


def goodput_part(goodput):
    step, timeout = goodput.condition(r"A step sleeps for (\S+ s)"), goodput.condition(r"fail after (\S+ s)")
    link = goodput.condition(r"sends at most (\S+ Gbit/s)")
    if has_peers(goodput):
        peers = "save at their best interval."
    else:
        peers = goodput.condition(r"The peers (were not .*? torchrun [\d.]+\.)")
    lines = r"Goodput|Killed worker|Killed node|Killed coordinator|Hang|Cut link|Sick node|Most work lost in a fault"
    return ["## Goodput\n", paragraph(goodput.method),
            goodput.table(rf"(?P<line>({lines})( \(\d+\))?): (?P<column>.*)"),
            paragraph(f"""A fault's row gives the time lost to it, and the number of such faults. The script runs
                unchanged under `--snapshots`. A step sleeps for {step}, collectives time out after {timeout}, and
                links carry {link}."""),
            paragraph(f"Other launchers {peers} The hosts share the cores, which costs those launchers more.")]


def large_snapshots(state):
    """The size of a rank's state, and the time from one snapshot to the next."""
    return state.condition(r"One rank saves (\S+ MiB)"), f"{state.value('From one snapshot to the next'):.0f} s"


def snapshots_part(link, state, sharded):
    size, every = large_snapshots(state)
    shard, rate = link.condition(r"a shard of (\S+ MiB)"), link.condition(r"at most (\S+ Mbit/s)")
    stalls = [sharded.value(what) for what in sharded.names(r"(.*, (?:overlapped|at once))")]
    return ["## What snapshots cost\n",
            paragraph(f"""Without faults, snapshots at the default pace cost a job **{link['Time lost']}** of its time
                (95% interval: {link.interval('Time lost')}). That job had two nodes with {shard} of state each, which
                shared a link of {rate} with the gradients. Up to {link['Longest time between two']} passed between
                two snapshots, and a fault would have lost that work."""),
            paragraph(f"""Larger and more frequent snapshots cost more. With {size} on each of two nodes and
                {state.condition('(`stall_budget=.*?`)')}, a snapshot was taken every {every}. That cost
                **{state['Share of the time in snapshots']}** of the time."""),
            paragraph(f"""One snapshot stalls a rank for a multiple of the time of a memcpy, which is
                {state['One memcpy']} for {size}. A model of 1,164 tensors under DDP stalled for
                {state['ddlaunch, 1,164 tensors under DDP']}, and sharded trainers for {number(min(stalls))} to
                {number(max(stalls))}. On 64 plain tensors, ddlaunch took {state['ddlaunch, 64 tensors']} and PyTorch's
                `async_save` {state['`async_save`']}. Where the copy overlapped a step with Adam, ddlaunch took
                {state['ddlaunch, `resumable` with Adam']}, but `async_save` staged by a thread only
                {state['`async_save` with Adam, staged by a thread']}.""")]


def preload_table(preload, what):
    return preload.table(rf"(?P<column>DDP|Trainer), {what}: (?P<line>[^/]*)")


def restart_part(preload, restart):
    return ["## From a killed worker to the next step\n", paragraph(preload.method), preload_table(preload, "restart"),
            f"![The restart of the DDP job under each launcher](../{RESTART_PLOT})\n",
            paragraph(f"""The gain comes from [preloading](preloading.md). A real model adds the time to load its
                state, as under [Goodput](#goodput). ddlaunch itself needs {restart['Restart on two nodes']} to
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
    return "\n".join([INTRODUCTION, *goodput_part(goodput), *snapshots_part(link, state, sharded),
                      *restart_part(preload, restart), *memory_part(preload, state, goodput, startup),
                      *launch_part(preload, startup), *large_jobs_part(scale, many_ranks), *machines_part(shown)])


def goodput_row(goodput):
    others = goodput_of_each(goodput)
    ours, torchrun = (others.pop(name, "not run") for name in ("ddlaunch", "torchrun"))
    every, size = float(goodput.condition(r"one every (\S+) s")), goodput.condition(r"with (\S+ MiB) of weights")
    faults = goodput.condition(r"meets (\d+) faults")
    sentences = [f"One run of Trainer with {faults} faults and {size} per rank.",
                 *(f"{re.sub('ddlaunch with seed .*', 'A second run with other random faults', name)} reached {value}."
                   for name, value in others.items()),
                 *([] if has_peers(goodput) else ["Other launchers were not part of this run."])]
    return [f"Goodput with a fault every {number(every / 60)} minutes", ours, torchrun, " ".join(sentences)]


def cost_row(link, state):
    size, every = large_snapshots(state)
    shard, memory = link.condition(r"a shard of (\S+ MiB)"), state["A node's memory for snapshots / its state"]
    return ["Cost of snapshots without faults", f"{link.value('Time lost'):.1f} % of the time", "not run",
            f"With {shard} per rank at the default pace; {state.value('Share of the time in snapshots'):.1f} % with "
            f"{size} every {every}. Snapshots took {memory} the state in memory."]


def readme_rows(sections):
    goodput, link, state = (Section(name, sections[name]) for name in ("goodput", "shared_link", "state"))
    return [goodput_row(goodput), cost_row(link, state)]


def readme(text, sections):
    """With each generated row in place of the row that begins with the same word."""
    for cells in readme_rows(sections):
        (old,) = re.findall(rf"^\| {cells[0].split()[0]} .*\n", text, re.MULTILINE)
        text = text.replace(old, table_line(cells))
    return text


def data_file(sections):
    text = json.dumps(sections, indent=1, ensure_ascii=False)
    return re.sub(r"\n {4,}|\n {3}(?=[]}])", " ", text) + "\n"  # a row a line


def files(sections):
    """{path below docs: text}. `sections`: by the name of their script, each with the "setup" of its run."""
    (restarts,) = sections["preload"]["charts"]
    return {RESTART_PLOT: plot(restarts), PAGE: page(sections), DATA: data_file(sections)}
