"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plot. Pure.

The data file gets everything. The page and the README get a few figures, which are looked up in the data together with
their conditions, and rounded by rounding.py. A row or a phrase that is missing there is an error.
"""
import json
import re

import page as parts
import projection
from measuring import number
from page import CPP_JOBS, GOODPUT_PLOT, KILL_TO_STEP, LAUNCHERS
from plots import line_plot
from sections import Section, paragraph, table

PAGE, DATA = "reference/benchmarks.md", "reference/benchmarks.json"


def release_and_machine(sections):
    """Figures of several releases or machines cannot be compared, so they are never published together."""
    found = {name: (data["setup"]["ddlaunch"].split()[1], data["setup"]["Machine"]) for name, data in sections.items()}
    if len(set(found.values())) > 1:
        raise ValueError(f"measure all published benchmarks with one release and on one machine: {found}")
    return found["goodput"]


def named(sections, *names):
    return [Section(name, sections[name]) for name in names]


def page(sections):
    startup, slurm, preload, goodput, defaults, scale = named(
        sections, "startup", "slurm_launch", "preload", "goodput", "goodput_defaults", "scale")
    return "\n".join([*parts.introduction(*release_and_machine(sections)),
                      *parts.launch_part(startup, slurm, preload),
                      *parts.restart_part(preload, goodput),
                      *parts.goodput_part(goodput),
                      *parts.hangs_part(defaults),
                      *parts.memory_part(startup, preload, goodput),
                      *parts.scale_part(scale),
                      *parts.projection_part()])


def beside_best_peer(label, section, rows, best=min):
    """A line of the README's table. `rows` has the name of each launcher's row, and `best` chooses among the values."""
    peers = [name for name in rows if name not in ("ddlaunch", "sh")]
    peer = best(peers, key=lambda name: section.figure(rows[name]).value)
    return [label, section[rows["ddlaunch"]], f"{section[rows[peer]]} ({peer})"]


def goodput_line(label, goodput, what, jobs, best=min):
    return beside_best_peer(label, goodput, {job.partition(",")[0]: f"{what}: {job}" for job in jobs}, best)


def hang_line(label, defaults, fault):
    """A job that was given up counts with its time so far. A deadlock counts only if the healthy pause survived."""
    rows = {what.rpartition(": ")[2]: what for what in defaults.names(f"({fault}.*: .*)") if "/" not in what}
    peers = [name for name in rows if name != "ddlaunch"]
    if fault == "Deadlock":
        peers = [name for name in peers if defaults[f"Pauses ended early: {name}"] == "0"]
    peer = min(peers, key=lambda name: defaults.figure(rows[name]).value)
    ours, theirs = (parts.fault_cost(defaults, fault, name) for name in ("ddlaunch", peer))
    return [label, ours, f"{theirs} ({peer})"]


def readme_table(startup, goodput, defaults):
    minutes = number(float(goodput.condition(r"one every (\S+) s")) / 60)
    return table(["", "ddlaunch", "The best other launcher"], [
        beside_best_peer("Launching two workers", startup, parts.launch_times(startup)),
        goodput_line(f"{KILL_TO_STEP}, C++ with NCCL", goodput, KILL_TO_STEP, CPP_JOBS),
        goodput_line("The same with Hugging Face's Trainer", goodput, KILL_TO_STEP, LAUNCHERS),
        hang_line("Time lost to a deadlock", defaults, "Deadlock"),
        hang_line("Time lost to a node that falls silent", defaults, "Silent node"),
        goodput_line(f"Goodput with a fault every {minutes} minutes, C++ with NCCL", goodput, "Goodput", CPP_JOBS, max),
        goodput_line("The same with Hugging Face's Trainer", goodput, "Goodput", LAUNCHERS, max)])


def readme(text, sections):
    """With the section "Measurements" made from the data."""
    startup, goodput, defaults = named(sections, "startup", "goodput", "goodput_defaults")
    release, machine = release_and_machine(sections)
    storage = goodput.condition(r"moves (\S+ MB/s)")
    gpus = projection.SIZES[-1]
    projected, _ = parts.projected_goodputs(gpus)
    notes = [f"""ddlaunch {release} and the other launchers ran on one machine with {machine.split()[0]} cores and no
                 GPU. Sharing cores slows their restarts more than ddlaunch's. Each job with faults ran once, on three
                 nodes and a spare.""",
             f"""After a killed worker and in the goodput jobs, ddlaunch resumes from snapshots, and the others from
                 checkpoints on storage of {storage}. ft_launcher ran without its local checkpoints, which need
                 CUDA. torchrun's times vary from seconds to minutes, because its agents may repeat their rendezvous
                 many times.""",
             f"""For the deadlock, ddlaunch had {parts.hang_flag(defaults)}, and the others had a timeout just above the
                 job's longest healthy pause.""",
             f"""Goodput is the share of the time in useful steps. Real clusters fail far less often, and for {gpus:,}
                 GPUs we calculate {projected[projection.DEFAULT]:.3f} with snapshots, against
                 {projected[projection.ASYNCHRONOUS]:.3f} with asynchronous saves."""]
    blocks = ["## Measurements\n", readme_table(startup, goodput, defaults),
              "".join(paragraph(note, bullet=True) for note in notes),
              paragraph(f"[Benchmarks](docs/{PAGE}) has the methods, and also memory and scale.")]
    (old,) = re.findall(r"^## Measurements\n.*?(?=\n## )", text, re.MULTILINE | re.DOTALL)
    return text.replace(old, "\n".join(blocks))


def data_file(sections):
    text = json.dumps(sections, indent=1, ensure_ascii=False)
    return re.sub(r"\n {4,}|\n {3}(?=[]}])", " ", text) + "\n"  # a row a line


def files(sections):
    """{path below docs: text}. `sections`: by the name of their script, each with the "setup" of its run."""
    return {GOODPUT_PLOT: line_plot(sections["goodput"]["chart"]), PAGE: page(sections), DATA: data_file(sections)}
