"""The parts of the benchmarks page that say what faults cost. Each part is a list of Markdown blocks. Pure."""
from sections import figures_table, paragraph, table

RESTART_PLOT = "images/benchmark-ddp-restart-of-2-workers.svg"
GOODPUT_PLOT = "images/benchmark-kept-steps.svg"
KILL_TO_STEP = "From a killed worker to the next step"
LAUNCHERS = ["ddlaunch", "ft_launcher", "torchrun"]


def state_size(goodput):
    return goodput.condition(r"with (\S+ MiB) of weights")


def collective_timeout(section):
    return section.condition(r"collectives fail after (\S+ s)")


def goodput_rows_table(goodput):
    cut, down = goodput.condition(r"A cut lasts (\S+ s)"), goodput.condition(r"returns after (\S+ s)")
    return table(["Row", "Meaning"], [
        ["Killed node", f"All processes of a node end, and its connections close. The node returns after {down}."],
        ["Hang", "One worker waits for data that never comes."],
        ["Cut link", f"A node's network link is down for {cut}."],
        ["Killed coordinator", "The node that coordinates the job is killed. Under ft_launcher and torchrun, the node "
                               "of rank 0 is killed instead."],
        ["Sick node", "A node cannot read its data until the job ends. This is always the last fault."],
        ["Silent node", "A node stops answering, but does not close its connections. This fault was measured in a "
                        "separate job, and does not count towards the goodput."],
        ["Repeated steps", "The number of steps that the job had to compute again after a restart."],
        ["Loss / best peer's", "The time that ddlaunch lost, divided by the time that the best other launcher lost."]])


def goodput_part(goodput):
    step, link = goodput.condition(r"A step sleeps for (\S+ s)"), goodput.condition(r"sends at most (\S+ Gbit/s)")
    faults, every = goodput.condition(r"meets (\d+) faults"), goodput.condition(r"one every (\S+ s)")
    storage, seed = goodput.condition(r"moves (\S+ MB/s)"), goodput.condition(r"from seed (\d+)")
    lines = r"Goodput.*|Killed .*|Hang|Cut link|Sick node|Silent node|Repeated steps.*|Loss / best peer's"
    return ["## Goodput\n",
            paragraph(f"""Goodput is the share of a job's time that went into useful training steps. A step that the
                job had to repeat after a fault counts only once. In this benchmark, Hugging Face's Trainer runs on
                three nodes, and a fourth node is a spare. Each rank has {state_size(goodput)} of weights and optimiser
                state. Each job meets {faults} faults, one every {every}. The order of the faults is drawn with the
                random seed {seed}, unless a column names another seed."""),
            goodput.table(rf"(?P<line>{lines}): (?P<column>.*)"),
            paragraph("""A row that is named after a fault gives the time that the job lost between that fault and the
                next fault. That time includes the cost of saving the state."""),
            goodput_rows_table(goodput),
            f"![Kept steps over time under each launcher](../{GOODPUT_PLOT})\n",
            paragraph("The launchers ran under these conditions:"),
            "".join(paragraph(item, bullet=True) for item in (
                """**Saves.** Under ddlaunch, the script runs unchanged with `--snapshots`. Under ft_launcher and
                torchrun, the script saves in the background with PyTorch's `async_save`. The time between those saves
                is the best one for the benchmark's rate of faults.""",
                """**ft_launcher ran without NVIDIA's local and asynchronous checkpoints,** because they need CUDA. On
                GPUs, ft_launcher may therefore lose less time than it did here.""",
                f"""**Timeouts.** Under every launcher, a collective operation fails after
                {collective_timeout(goodput)}, where a real job would wait for minutes. This short timeout makes a hang
                and a silent node cheaper. ddlaunch's own timeouts are at their defaults, while ft_launcher and torchrun
                have shortened ones.""",
                "**Health checks.** Only ft_launcher is given a health check that finds the sick node.",
                f"""**Hardware.** A training step sleeps for {step} in place of work on a GPU. Each node's link carries
                {link}, and the shared storage moves {storage} for all nodes together. All nodes share the same CPU
                cores, so Python's imports are slow. That costs ft_launcher and torchrun more than ddlaunch, because
                their workers import again at each restart.""",
                """**The C++ columns.** These jobs run a C++ program with NCCL in place of the Trainer. Under ddlaunch,
                the program takes snapshots with the class `Training`. Under torchrun, it writes its own checkpoints
                from a background thread."""))]


def projection_part(goodput, title, heading):
    """Takes one part of the text that projection.py has stored with the goodput benchmark."""
    text = goodput.data["appendix"].split(f"### {title}\n\n")[1]
    return [f"## {heading}\n", text.partition("\n### ")[0]]


def projected(goodput, row):
    """The projection's goodputs in that row, by the heading of their column."""
    lines = [line.strip("|").split("|") for line in goodput.data["appendix"].splitlines() if line.startswith("|")]
    cells = {name.strip(): values for name, *values in lines}[row]
    return {heading.strip(): cell.strip() for heading, cell in zip(lines[0][1:], cells, strict=True)}


def projection_text(goodput):
    ours, theirs = (float(projected(goodput, row)["16,000 GPUs, Llama 3"])
                    for row in ("Snapshots by default", "Asynchronous saves at the best interval"))
    return f"a goodput of {ours:.3f} against {theirs:.3f} on 16,000 GPUs"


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


def hang_flag(defaults):
    return defaults.condition(r"ddlaunch has (`.*?`)")


def defaults_part(defaults):
    others = [name for name in defaults.names("Pauses ended early: (.*)") if name not in LAUNCHERS]
    ratio, pause = defaults["Deadlock / best peer's: ddlaunch"], defaults.condition(r"works alone for (\S+ s)")
    saves, repeated = defaults.condition(r"checkpoint every (.*? s)\."), defaults.condition(r"with (\d+) repeated")
    return ["## Hangs of an unchanged script\n",
            paragraph(f"""This benchmark shows what a hang costs when the timeouts are minutes long. A plain
                DDP script trains a tiny model on the same nodes as the [goodput](#goodput) benchmark. The script calls
                no launcher's library, and saves a checkpoint every {saves}. The time lost runs from the fault until
                the training is back at the step that it had reached, and includes {repeated} repeated steps. "More
                than" means that the job had not recovered when the benchmark stopped waiting for it."""),
            defaults_table(defaults, LAUNCHERS + others),
            paragraph(f"""**The pause and the deadlock** happen in the same job. First, rank 0 works alone for {pause},
                uses a fifth of a core and prints nothing. A launcher should not end this healthy pause. Later, rank 1
                deadlocks on a lock, and the launcher should restart the job. The deadlock cost ddlaunch **{ratio}**
                times as much time as it cost the best other launcher."""),
            paragraph(f"""For the deadlock, ddlaunch has the flag {hang_flag(defaults)}, and the script keeps PyTorch's
                default timeout for collective operations. Under the other launchers, the script sets that timeout to
                {collective_timeout(defaults)}, which is just long enough for the healthy pause. A real user would have
                to guess the length of such a pause. The other launchers lose at least that timeout, and the rest of
                their time goes into the restart. ft_launcher's heartbeats and sections are not used, because they need
                calls in the script."""),
            paragraph("""**The silent node** stops answering without closing its connections. In this job, all
                launchers and the script keep their default timeouts. PyTorch's default timeout for collective
                operations is 30 minutes with Gloo, which the script uses, and 10 minutes with NCCL. ddlaunch waits for
                a silent node on purpose, so that a short network outage only pauses the job.
                `--rdzv-conf interruption_timeout` shortens that wait.""")]


def restart_part(preload, restart, goodput):
    size, workers = state_size(goodput), preload.condition(r"(\d+) workers, with a core")
    results = preload.results()
    for launcher in LAUNCHERS:
        results[f"Trainer with {size}, restart: {launcher}"] = goodput[f"{KILL_TO_STEP}: {launcher}"]
    return [f"## {KILL_TO_STEP}\n",
            paragraph(f"""The table gives the time from a `kill -9` of one worker until all workers have completed a
                training step again. In the first two columns, {workers} workers with one core each train a tiny model
                over Gloo. They use either plain DDP, or Hugging Face's Trainer and `datasets`. The last column is the
                job of the [goodput](#goodput) benchmark. That job also loads {size} on each of three nodes, and its
                nodes share the cores."""),
            figures_table(r"(?P<column>DDP|Trainer|Trainer with .*), restart: (?P<line>[^/]*)", results),
            f"![The restart of the DDP job under each launcher](../{RESTART_PLOT})\n",
            paragraph(f"""ddlaunch restarts faster because of [preloading](preloading.md), which spares the new workers
                their Python imports. The launcher's own share of a restart is small. ddlaunch needs
                {restart['Restart on two nodes']} to restart the workers of two nodes. If the ddlaunch process that
                coordinates the job is killed, electing a new coordinator and restarting takes
                {restart['Loss of the coordinator, with the election']}.""")]


def compiled_part(compiled):
    return ["### With `torch.compile`\n",
            paragraph("""A restarted worker has to compile its model again, unless it finds the compiled code in
                PyTorch's cache. Here two nodes train a model of three layers with DDP and `torch.compile`, which
                compiles for the CPU. A third node is a spare. Each time was measured once, from a `kill -9` until both
                workers had completed a step. Preloading had finished before each fault."""),
            table(["", "Until the next step"], compiled.results().items()),
            paragraph("""In the first two rows, each node keeps the compiler's cache in its own temporary folder, so
                the spare's cache is empty. In the last row, all nodes share one cache folder on the machine's disk. A
                cache on a file server would be slower. [Failures](failures.md#compiled-models) says how to share the
                cache.""")]
