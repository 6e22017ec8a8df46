"""The parts of the benchmarks page that say what ddlaunch costs a healthy job. Each is a list of blocks. Pure."""
from sections import paragraph, table

RESTART_JOBS = "the two tiny jobs of the [restart benchmark](#from-a-killed-worker-to-the-next-step)"


def watching_part(watching):
    workers, seconds = watching.condition(r"has (\d+) healthy workers"), watching.condition(r"processes over (\S+ s)")
    return ["## What watching for hangs costs\n",
            paragraph(f"""The table gives the CPU time that ddlaunch and its helper processes use on one node, as a
                share of one core. It was measured for {seconds} early in the job. The node has {workers} healthy
                workers that report no steps and print nothing. The workers either sleep for 0.5 s between all-reduces
                on Gloo, or compute without a break."""),
            watching.table(r"(?P<line>.*): (?P<column>.*)"),
            paragraph("""Release 0.5.0 did not watch for hangs. So the cost of watching, in the last column, is the
                difference between the present release and 0.5.0. Both releases spend most of their other CPU time on
                noticing a dying worker early, and on checking during the first minutes whether the workers use
                MPI.""")]


def stalls_part(state, sharded, megatron):
    size, share = state.condition(r"One rank saves (\S+ MiB)"), megatron.condition(r"state, (\S+ MiB)")
    stalls = sorted(map(sharded.figure, sharded.names(r"(.*, (?:overlapped|at once))")), key=lambda stall: stall.value)
    return [paragraph(f"""Each snapshot makes the training wait for a moment. The next table gives that wait
                for one snapshot, as a multiple of the time that a plain `memcpy` of the same number of bytes takes. A
                `memcpy` of {size} took {state['One memcpy']}. In the Megatron-LM job, each of two ranks has {share} of
                state, and the `memcpy` took {megatron['One memcpy']}."""),
            table(["State", "Wait under ddlaunch", "For comparison"], [
                ["64 plain tensors", state["ddlaunch, 64 tensors"], f"PyTorch's `async_save`: {state['`async_save`']}"],
                ["A model with Adam, copied while the next step runs", state["ddlaunch, a loop with Adam"],
                 f"`async_save` that copies in a thread: {state['`async_save` with Adam, staged by a thread']}"],
                ["A model of 1,164 tensors under DDP", state["ddlaunch, 1,164 tensors under DDP"], ""],
                ["Trainers with sharded state", f"{stalls[0].shown_value} to {stalls[-1]}", ""],
                ["Megatron-LM, copied while the next step runs", megatron["ddlaunch, overlapped"], ""],
                ["Megatron-LM, copied before the next step begins", megatron["ddlaunch, at once"],
                 "NVIDIA's local checkpoint without `--async-save`: " + megatron["NVIDIA's local checkpoint"]]])]


def snapshots_part(goodput, link, state):
    young, older = (goodput[f"Cost without faults, first {span}: ddlaunch"] for span in ("ten minutes", "four hours"))
    size, every = state.condition(r"One rank saves (\S+ MiB)"), state["From one snapshot to the next"]
    shard, rate = link.condition(r"a shard of (\S+ MiB)"), link.condition(r"at most (\S+ Mbit/s)")
    return ["## What snapshots cost\n",
            paragraph(f"""By default, ddlaunch chooses how often to take a snapshot. In the Trainer job of the
                [goodput](#goodput) benchmark, snapshots cost **{goodput['Cost of saves between faults: ddlaunch']}** of
                the time between the faults. The asynchronous saves cost
                {goodput['Cost of saves between faults: ft_launcher']} under ft_launcher and
                {goodput['Cost of saves between faults: torchrun']} under torchrun. When the same job ran without
                faults, snapshots cost {young} of its first ten minutes. Snapshots become rarer while no fault happens,
                so we calculate that they would cost {older} of a job of four hours."""),
            paragraph(f"""A snapshot is also copied to another node, and that copy can compete with the gradients for
                the network. In one job, two nodes had {shard} of state each, and their snapshots and gradients shared
                a link of {rate}. Snapshots cost that job {link['Time lost']} of its first
                {link.condition('runs for (.*? s)')} (95% confidence interval:
                {link.figure('Time lost').interval_text()} %). Up to {link['Longest time between two']} passed between
                two snapshots, so a fault could have lost that much work."""),
            paragraph(f"""You can also set the share of the time that snapshots may take. With
                {state.condition('(`stall_budget=.*?`)')} and {size} on each of two nodes, ddlaunch took a snapshot
                every {every}. Those snapshots cost **{state['Share of the time in snapshots']}** of the time.""")]


def preload_table(preload, what):
    return preload.table(rf"(?P<column>DDP|Trainer), {what}: (?P<line>[^/]*)")


def memory_part(preload, state, goodput, startup):
    snapshots = state["A node's memory for snapshots / its state"]
    ours, nvidia, torchrun = (goodput[f"A node's peak memory / its state: {launcher}"]
                              for launcher in ("ddlaunch", "ft_launcher", "torchrun"))
    return ["## Memory\n",
            paragraph(f"""[Preloading](preloading.md) costs host memory. The table gives the memory of all processes
                of {RESTART_JOBS}, before any restart. Memory that several processes share is counted once (the
                proportional set size)."""),
            preload_table(preload, "memory"),
            paragraph(f"""Snapshots cost host memory too. On each node, they took **{snapshots}** the size of that
                node's training state. In the [goodput](#goodput) benchmark, all processes of a node together needed
                up to {ours} times the size of the state under ddlaunch. They needed {nvidia} times that size under
                ft_launcher, and {torchrun} times under torchrun. The launcher itself takes
                {startup['Peak memory of agent and helpers']}.""")]


def launch_part(preload, startup):
    times = {name.partition(",")[0]: startup[name] for name in startup.names(r"(.*, \d+ runs)")}
    ours, shell = times.pop("ddlaunch"), times.pop("sh")
    others = ", ".join(f"{name} {time}" for name, time in times.items())
    return ["## Launch\n",
            paragraph(f"""The table gives the time from the launch until the first training step is complete, for
                {RESTART_JOBS}. Preloading does not make this first start faster."""),
            preload_table(preload, "start"),
            paragraph(f"""A job of two workers that exit at once shows the time that the launcher itself needs. That job
                takes **{ours}** under ddlaunch, and {shell} if a plain shell starts the workers. The other launchers
                take longer: {others}.""")]


def large_jobs_part(scale, many_ranks):
    ranks = many_ranks.names(r"(.* ranks): NCCL start, with connecting")[-1]
    ours, tls, theirs = (many_ranks[f"{ranks}: {what}"] for what in (
        "NCCL start, with connecting", "the same on ddlaunch with `--store-tls`", "the same on PyTorch"))
    lines = "all join|a worker fails, until the next round|most memory"
    return ["## Large jobs\n",
            paragraph("""The largest jobs were simulated. They show the load on the node that coordinates the job, but
                not the behaviour of a real network. For the table, one process acted as all the other nodes. Those
                nodes proved their membership with a token, and started no workers. The rows give the time until all
                nodes have joined, the time from a worker's failure until the restart, and the coordinator's peak
                memory."""),
            scale.table(rf"(?P<column>.* nodes): (?P<line>{lines})"),
            paragraph(f"""Ranks find each other through ddlaunch's key-value store when they start NCCL. One store has
                served that start for **{ranks}**. A single thread acted as all those ranks, with a stand-in for NCCL
                that does nothing. The start took the store {ours} of CPU time, or {tls} with `--store-tls`. The same
                start took PyTorch's store {theirs}.""")]
