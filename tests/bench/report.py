"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plots. Pure.

The data file gets everything. The page and the README get a few figures, which are looked up in the data together with
their conditions, and rounded by rounding.py. A row or a phrase that is missing there is an error.
"""
import json
import re

import page_costs as costs
import page_faults as faults
from measuring import number
from page_faults import GOODPUT_PLOT, KILL_TO_STEP, LAUNCHERS, RESTART_PLOT
from plots import bar_plot, line_plot
from sections import Section, paragraph, table

PAGE, DATA = "reference/benchmarks.md", "reference/benchmarks.json"
CAVEATS = [
    ["All", "A repeated measurement is given as its median. It is rounded so that its last digit is the first one that "
            "its 95% confidence interval leaves uncertain. A single measurement has two digits at most."],
    ["Goodput", "Each job ran once, alone on the machine. The length of an undisturbed step varies by about 1 % "
                "between runs. So each goodput is uncertain by about 0.01, and each cost of saves by about one "
                "percentage point."],
    ["Goodput", "Each useful step counts with the mean length of a step in a run without snapshots. If the job's own "
                "median step is shorter, that median is used instead."],
    ["Goodput, C++", "The GPUs are simulated, and their all-reduce does not use the network link. The length of a step "
                     "varies by 8 % between runs, which can hide a small cost that every step pays."],
    ["Goodput, C++", "After some faults, torchrun's four agents repeated their rendezvous more than ten times before "
                     "the training went on."],
    ["Hangs", "With the etcd backend, torchrun's agents may repeat their rendezvous dozens of times before the "
              "training goes on."],
    ["Hangs", "Each job ran once. The jobs ran at the same time on one machine, because they mostly wait. Their starts "
              "and their faults came at different moments."],
    ["Watching for hangs", "Each job ran once, and the jobs ran at the same time on one machine."],
    ["Snapshots of Megatron-LM", "The job ran on the CPU, with PyTorch's CUDA calls imitated. That is how NVIDIA's "
                                 "local checkpoint could run in this benchmark."],
]


def introduction(goodput):
    ours, nvidia, torchrun = (goodput[f"{KILL_TO_STEP}: {launcher}"] for launcher in LAUNCHERS)
    return ["# Benchmarks\n",
            paragraph(f"""This page compares ddlaunch with torchrun and NVIDIA's ft_launcher. ddlaunch usually recovers
                sooner from a fault, and it needs more host memory. For example, one worker of a job with Hugging Face's
                Trainer was killed. The job completed its next step after {ours} under ddlaunch, after {torchrun} under
                torchrun, and after {nvidia} under ft_launcher."""),
            paragraph("""Real clusters fail far less often than these benchmarks do. At
                [real failure rates](#goodput-at-real-failure-rates), we calculate that snapshots are only slightly
                better than asynchronous saves. Every benchmark ran on one machine without a GPU, where each node was a
                Linux network namespace. [Limits of the measurements](#limits-of-the-measurements) says how exact the
                figures are."""),
            paragraph("""[benchmarks.json](benchmarks.json) has all results with their methods, software versions and
                95% confidence intervals. That file also covers the key-value store, loading a snapshot on another
                number of ranks, floods of connections, the library's calls, reading stacks, and printing.
                [`tests/bench/run`](../internals/testing.md#benchmarks) writes that file and this page.""")]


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
    return "\n".join([
        *introduction(goodput),
        *faults.goodput_part(goodput),
        *faults.projection_part(goodput, "Projection to thousands of GPUs", "Goodput at real failure rates"),
        *if_measured(faults.defaults_part, sections, "goodput_defaults"),
        *if_measured(costs.watching_part, sections, "watching"),
        *costs.snapshots_part(goodput, link, state),
        *costs.stalls_part(state, sharded, by_name["megatron_stall"]),
        *faults.projection_part(goodput, "Projection to large states", "What a fault loses with a large state"),
        *faults.restart_part(preload, restart, goodput),
        *if_measured(faults.compiled_part, sections, "compiled"),
        *costs.memory_part(preload, state, goodput, startup),
        *costs.launch_part(preload, startup),
        *costs.large_jobs_part(scale, many_ranks),
        "## Limits of the measurements\n", table(["Benchmark", "Limit"], CAVEATS),
        *machines_part(by_name.values())])


def readme_table(goodput, defaults):
    minutes = number(float(goodput.condition(r"one every (\S+) s")) / 60)
    trainer_rows = {f"Goodput (share of time in useful steps) with a fault every {minutes} minutes": "Goodput",
                    KILL_TO_STEP: KILL_TO_STEP}
    hang_rows = {"Time lost to a deadlock": "Deadlock", "Time lost to a node that falls silent": "Silent node"}
    lines = [[label, *(goodput[f"{what}: {name}"] for name in LAUNCHERS)] for label, what in trainer_rows.items()]
    lines += [[label, *(faults.fault_cost(defaults, fault, name) for name in LAUNCHERS)]
              for label, fault in hang_rows.items()]
    return table(["", *LAUNCHERS], lines)


def readme(text, sections):
    """With the section "Measurements" made from the data."""
    goodput, defaults = (Section(name, sections[name]) for name in ("goodput", "goodput_defaults"))
    ours, theirs = (goodput[f"A node's peak memory / its state: {name}"] for name in ("ddlaunch", "torchrun"))
    pause = defaults.condition(r"works alone for (\S+ s)")
    notes = [f"""The first two rows are for Hugging Face's Trainer, with collectives that time out after
                 {faults.collective_timeout(goodput)}. Only ft_launcher and torchrun also had their own timeouts
                 shortened. Without the last fault, a node that cannot read its data, torchrun's goodput was
                 {goodput['Goodput without the sick node: torchrun']}. Under ddlaunch, a node's memory peaked at {ours}
                 times the size of its training state, against {theirs} under torchrun.""",
             f"""The last two rows are for a plain DDP script. For the deadlock, ddlaunch had
                 {faults.hang_flag(defaults)} and PyTorch's default timeout. The other launchers had that timeout cut to
                 {faults.collective_timeout(defaults)}, just above a healthy pause of {pause} in the job. For the silent
                 node, all timeouts were the defaults.""",
             "ft_launcher ran without its local checkpoints, which need CUDA.",
             f"""Real clusters fail far less often. At real failure rates, and if restarts take equally long,
                 [our projection](docs/{PAGE}#goodput-at-real-failure-rates) puts snapshots only slightly ahead of
                 asynchronous saves: {faults.projection_text(goodput)}."""]
    parts = ["## Measurements\n",
             paragraph(f"""Each job ran once, on three nodes and a spare that shared two cores and had no GPU. Sharing
                 cores slows the other launchers' restarts more than ddlaunch's. [Benchmarks](docs/{PAGE}) has the
                 method."""),
             readme_table(goodput, defaults),
             "".join(paragraph(note, bullet=True) for note in notes)]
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
