"""The text of the benchmarks page. Each part is a list of Markdown blocks, with figures from the data file. Pure."""
import projection
from sections import figures_table, paragraph, table

GOODPUT_PLOT = "images/benchmark-kept-steps.svg"
KILL_TO_STEP = "From a killed worker to the next step"
LAUNCHERS = ["ddlaunch", "ft_launcher", "torchrun"]
CPP_JOBS = ["ddlaunch, C++", "torchrun, C++"]
LARGE_STATE_GB = 100


def introduction(release, machine):
    return ["# Benchmarks\n",
            paragraph(f"""All figures are for ddlaunch {release}, and were measured beside the other launchers on one
                machine without a GPU: {machine}. Each node was a Linux network namespace. A repeated measurement is
                given as its median, rounded to the first digit that its 95% confidence interval leaves uncertain."""),
            paragraph("""[benchmarks.json](benchmarks.json) has each result with its method, interval and software
                versions. [`tests/bench/run`](../internals/testing.md#benchmarks) writes that file and this page.""")]


def launch_times(startup):
    """The name of each launcher's row, by the launcher."""
    return {what.partition(",")[0]: what for what in startup.names(r"(.*, \d+ runs)")}


def tiny_jobs(preload, what):
    """The results of preload.py for one figure, named as "COLUMN: LAUNCHER"."""
    return {name.replace(f", {what}:", ":"): preload[name] for name in preload.names(rf"(\w+, {what}: [^/]*)")}


def by_launcher(results):
    return figures_table(r"(?P<column>.*): (?P<line>.*)", results)


def launch_part(startup, slurm, preload):
    times = launch_times(startup)
    workers = preload.condition(r"(\d+) workers, with a core")
    return ["## Launch\n",
            paragraph("""Each launcher starts two workers that exit at once. `sh` is a plain shell that does the
                same."""),
            table(times, [[startup[what] for what in times.values()]]),
            paragraph(f"""In a Slurm allocation of four tasks on two nodes, a step takes {slurm['srun']} under plain
                `srun`, {slurm['srun ddlaunch']} with ddlaunch behind `srun`, and {slurm['ddlaunch']} with ddlaunch in
                its place."""),
            paragraph(f"""In the next table, {workers} workers with one core each train a tiny model, with plain DDP or
                with Hugging Face's Trainer. The time runs until the first step is complete."""),
            by_launcher(tiny_jobs(preload, "start"))]


def goodput_jobs(goodput, what):
    """The results of goodput.py for one figure, named as "COLUMN: LAUNCHER"."""
    size = goodput.condition(r"with (\S+ MiB) of weights")
    trainer = {f"Trainer, {size}: {name}": goodput[f"{what}: {name}"] for name in LAUNCHERS}
    return trainer | {f"C++, {size}: {name.partition(',')[0]}": goodput[f"{what}: {name}"] for name in CPP_JOBS}


def restart_part(preload, goodput):
    return ["## Restart\n",
            paragraph("""The time runs from a `kill -9` of one worker until the job has completed a step again. The
                first two columns are the tiny jobs above, which gain from [preloading](preloading.md). The other two
                are the jobs of the next section, which also load their state on three nodes. Each of those times was
                measured once, and torchrun's vary from seconds to minutes."""),
            by_launcher(tiny_jobs(preload, "restart") | goodput_jobs(goodput, KILL_TO_STEP))]


def collective_timeout(section):
    return section.condition(r"collectives fail after (\S+ s)")


def goodput_conditions(goodput):
    step, link = goodput.condition(r"A step sleeps for (\S+ s)"), goodput.condition(r"sends at most (\S+ Gbit/s)")
    storage = goodput.condition(r"moves (\S+ MB/s)")
    return "".join(paragraph(item, bullet=True) for item in (
        """Under ddlaunch, the Trainer script runs unchanged with `--snapshots`, and the C++ program uses `Training`.
        Under the other launchers, both write checkpoints in the background, at the best interval for this rate of
        faults.""",
        """ft_launcher ran without NVIDIA's local and asynchronous checkpoints, which need CUDA. It alone was given a
        health check that finds the sick node.""",
        """torchrun meets through etcd, so that it survives the loss of any node. Its agents sometimes repeat their
        rendezvous many times, also in the next section.""",
        f"""Collective operations fail after {collective_timeout(goodput)}, where a real job would wait for minutes.
        ddlaunch's own timeouts are the defaults, while the other launchers have shortened ones.""",
        f"""A step sleeps for {step} in place of work on a GPU. Each node's link carries {link}, and the shared storage
        moves {storage} in all. The C++ job's NCCL runs on simulated GPUs.""",
        """All nodes share the CPU cores, so Python starts slowly. That costs the other launchers more than
        ddlaunch."""))


def goodput_part(goodput):
    faults, every = goodput.condition(r"meets (\d+) faults"), goodput.condition(r"one every (\S+ s)")
    cut = goodput.condition(r"A cut lasts (\S+ s)")
    lines = r"Goodput.*|Killed .*|Hang|Cut link|Sick node|Cost of saves between faults"
    return ["## Goodput\n",
            paragraph(f"""Goodput is the share of a job's time that went into steps that it kept. Hugging Face's
                Trainer, or a C++ program with NCCL, runs on three nodes and a spare. Each job meets the same {faults}
                faults, one every {every}. Each job ran once, so a goodput is uncertain by about 0.01, and a cost of
                saves by about one percentage point."""),
            goodput.table(rf"(?P<line>{lines}): (?P<column>.*)"),
            paragraph(f"""A fault's row gives the time lost until the next fault, including saves and repeated steps.
                A cut link is down for {cut}, and a sick node cannot read its data until the job ends. Under the other
                launchers, the killed coordinator is the node of rank 0."""),
            f"![Kept steps over time under each launcher](../{GOODPUT_PLOT})\n",
            goodput_conditions(goodput)]


def fault_cost(defaults, fault, launcher):
    """The cell of one job of goodput_defaults.py. It is empty if that launcher had no such job."""
    for what, result, *_ in defaults.data["rows"]:
        if what == f"{fault}, given up after: {launcher}":
            return f"more than {result}"  # A lower bound must not be rounded up.
    return defaults.results().get(f"{fault}: {launcher}", "")


def hang_flag(defaults):
    return defaults.condition(r"ddlaunch has (`.*?`)")


def hangs_part(defaults):
    launchers = LAUNCHERS + [name for name in defaults.names("Pauses ended early: (.*)") if name not in LAUNCHERS]
    pause, repeated = defaults.condition(r"works alone for (\S+ s)"), defaults.condition(r"with (\d+) repeated")
    survived = ["yes" if defaults[f"Pauses ended early: {name}"] == "0" else "no" for name in launchers]
    costs = [[label, *(fault_cost(defaults, fault, name) for name in launchers)] for label, fault in (
        ("Time lost to a later deadlock", "Deadlock"), ("Time lost to a silent node", "Silent node"))]
    return ["## Hangs and silent nodes\n",
            paragraph(f"""A plain DDP script, which calls no launcher's library, runs on three nodes and a spare. The
                time lost runs until the training is back at the step of the fault, and includes {repeated} repeated
                steps. Each job ran once. "More than" means that the job had not recovered by then."""),
            table(["", *launchers], [[f"Survives a healthy pause of {pause}", *survived], *costs]),
            paragraph(f"""In the first job, rank 0 works alone and silently for {pause}, and rank 1 later deadlocks.
                ddlaunch has {hang_flag(defaults)}, and the script keeps PyTorch's default timeout. Under the other
                launchers, the script cuts that timeout to {collective_timeout(defaults)}, just above the pause."""),
            paragraph("""In the second job, a node stops answering without closing its connections, and all timeouts
                are the defaults. ddlaunch waits for a silent node on purpose, so that a short network outage only
                pauses the job. `--rdzv-conf interruption_timeout` shortens that wait.""")]


def memory_part(startup, preload, goodput):
    peaks = goodput_jobs(goodput, "A node's peak memory / its state")
    return ["## Memory\n",
            paragraph(f"""The launcher and its helper processes take {startup['Peak memory of agent and helpers']}.
                [Preloading](preloading.md) and snapshots cost more. The first two columns give the memory of all
                processes of the tiny jobs, with shared pages counted once. The other two give a node's peak in the
                goodput jobs, as a multiple of its training state."""),
            by_launcher(tiny_jobs(preload, "memory") | {what: f"{peak} times" for what, peak in peaks.items()})]


def scale_part(scale):
    ranks = scale.names(r"NCCL start of (.* ranks): PyTorch")[0]
    ours, theirs = (scale[f"NCCL start of {ranks}: {name}"] for name in ("ddlaunch", "PyTorch"))
    rows = {"all join": "Until all nodes have joined", "most memory": "The coordinator's peak memory",
            "a worker fails, until the next round": "From a worker's failure to the restart"}
    columns, results = scale.names(r"(.* nodes.*): all join"), scale.results()
    lines = [[label, *(results.get(f"{column}: {what}", "") for column in columns)] for what, label in rows.items()]
    return ["## Scale\n",
            paragraph("""One process played all nodes but the coordinating one, and started no workers. So the table
                shows the load on that node, and not the behaviour of a real network. torchrun's nodes were threads of
                one Python process, so its time is an upper bound. Snapshots were not measured at these sizes."""),
            table(["", *columns], lines),
            paragraph(f"""Starting NCCL on {ranks} took ddlaunch's store {ours} of CPU time, and PyTorch's store
                {theirs}. One thread played those ranks, with a stand-in for NCCL.""")]


def projected_goodputs(gpus):
    """The projection's column for that many GPUs, and the seconds between its faults."""
    between_faults = 1 / (gpus * projection.FAULTS_PER_GPU_SECOND)
    return projection.goodputs(gpus, between_faults), between_faults


def projection_table():
    columns, gaps = zip(*map(projected_goodputs, projection.SIZES), strict=True)
    hours = ["Hours between faults", *(f"{float(f'{gap / 3600:.2g}'):,g}" for gap in gaps)]
    lines = [[way, *(f"{column[way]:.4f}" for column in columns)] for way in columns[0]]
    return table(["", *(f"{gpus:,} GPUs" for gpus in projection.SIZES)], [hours, *lines])


def projection_part():
    free, full = (round(projection.lost_node_seconds(LARGE_STATE_GB, speed, contention) / 60) for speed, contention in (
        (projection.OWN_LINK_GBIT_S, 0), (projection.SHARED_LINK_GBIT_S, 1)))
    return ["## Goodput at real failure rates\n",
            paragraph("""Real clusters fail far less often than these benchmarks do. Snapshots then give about the same
                goodput as well-tuned asynchronous saves: slightly less on few GPUs, and slightly more on many. The
                table is calculated, not measured. It has the failure rate of
                [Llama 3](https://arxiv.org/abs/2407.21783), which met 419 interruptions in 54 days on 16,384 GPUs."""),
            projection_table(),
            paragraph(f"""Each GPU has {projection.STATE_GB} GB of state, and a job has at least two nodes. A save to
                the storage or a load takes {projection.STORAGE:g} s, because each GPU gets an equal share of that
                training's 2 TB/s. We assume {projection.COPY:g} s for a copy to the host's memory,
                {projection.NETWORK:g} s for a copy to another node, and {projection.RESTART_SECONDS // 60} minutes for
                a restart under every launcher. A fault costs the restart, the load, and the work since the last usable
                save."""),
            paragraph(f"""The best interval requires knowing the failure rate. By default, ddlaunch learns that rate
                during a job, here one of {projection.JOB_DAYS} days. On a full link, the gradients use the whole
                network, so each copy also delays the training."""),
            paragraph(f"""A large state makes snapshots rarer. With {LARGE_STATE_GB} GB on each node, the first node
                that a day-old job loses costs it about {free} minutes besides the restart, on a free link of
                {projection.OWN_LINK_GBIT_S} Gbit/s. It costs about {full} minutes on a full link of
                {projection.SHARED_LINK_GBIT_S} Gbit/s.""")]
