"""Computes the figures of tests/gpu/benchmark from the marks of its runs, and judges them by the goals."""
import statistics
from itertools import pairwise

PEERS = {"loop": "loop_peer", "cpp": "loop_peer", "trainer": "trainer_peer"}
RESTART_MARKS = ("gone", "start", "imported", "context", "group", "built", "loaded", "step")
# The first steps of a process also allocate memory and choose kernels.
WARM_UP_STEPS = 2
# A snapshot is counted only if so many steps have followed it before the kill.
FOLLOWING_STEPS = 4
# So many steps after a snapshot wait for its copy, or record samples for the check of a resume.
CHECKED_STEPS = 2
# Each row of the table has a figure's key, its title, its factor and its decimals.
ROWS = (("state", "State, GB", 1e-9, 1), ("usual", "Usual step, ms", 1e3, 1), ("count", "Snapshots or saves", 1, 0),
        ("period", "Steps from one to the next", 1, 1),
        ("first", "Lost by each of the first two, ms", 1e3, 0), ("later", "Lost by each later one, ms", 1e3, 0),
        ("gone", "After kill -9: old process gone, s", 1, 2),
        *((what, f"  {what}", 1, 2) for what in RESTART_MARKS[1:-1]), ("step", "  first step done", 1, 2),
        ("load", "Load, GB/s", 1e-9, 1), ("shared", "Peak of shared host memory, GB", 1e-9, 1))


def gaps_of(steps):
    """Maps each number of completed steps to the time until the next step was complete."""
    return {before["step"]: after["t"] - before["t"] for before, after in pairwise(steps)}


def snapshot_costs(gaps, snapshots):
    """All time beyond the usual step counts, from the warm-up to the kill, and belongs to the snapshot before it."""
    end = max(gaps) + 1
    if snapshots and snapshots[-1] + FOLLOWING_STEPS > end:
        end = snapshots.pop()
    if not snapshots:
        return {}
    begin = min(WARM_UP_STEPS, snapshots[0])
    # The usual step comes from the end of each period. If all periods are too short for that, it is the fastest step.
    quiet = [gaps[step] for first, last in pairwise([*snapshots, end])
             for step in range(max(first + CHECKED_STEPS, last - 2), last)]
    usual = statistics.median(quiet) if quiet else min(gaps.values())
    border = snapshots[2] if len(snapshots) > 2 else end

    def lost(first, last):
        return sum(gaps[step] - usual for step in range(first, last))

    costs = {"usual": usual, "count": len(snapshots), "period": (end - snapshots[0]) / len(snapshots),
             "first": lost(begin, border) / len(snapshots[:2])}
    return costs | ({"later": lost(border, end) / len(snapshots[2:])} if snapshots[2:] else {})


def restart_times(marks, killed_at, state_bytes):
    later = [mark for mark in marks if mark["t"] > killed_at]
    loaded = next((mark for mark in later if mark["what"] == "loaded"), None)
    if not loaded or loaded["step"] == 0:  # The job has not resumed.
        return {}
    times = {}
    for mark in later:
        if mark["what"] in RESTART_MARKS and mark["pid"] in (0, loaded["pid"]):
            times.setdefault(mark["what"], mark["t"] - killed_at)
    return times | {"load": state_bytes / (times["loaded"] - times["built"])}


def figures_of(record):
    marks = record.get("marks", [])
    killed_at = next((mark["t"] for mark in marks if mark["what"] == "kill"), float("inf"))
    steps = [mark for mark in marks if mark["what"] == "step" and mark["t"] < killed_at]
    steps = [mark for mark in steps if mark["pid"] == steps[0]["pid"]]
    if len(steps) <= WARM_UP_STEPS + 1:
        return {}
    state_bytes = next(mark["state_bytes"] for mark in marks if mark["what"] == "built")
    snapshots = [mark["step"] for mark in marks if mark["what"] == "snapshot" and mark["t"] < killed_at
                 and mark["pid"] in (0, steps[0]["pid"])]
    return {"state": state_bytes, "shared": record["shared_peak_bytes"],
            "usual": statistics.median(gaps_of(steps[WARM_UP_STEPS:]).values()),
            **snapshot_costs(gaps_of(steps), snapshots), **restart_times(marks, killed_at, state_bytes)}


def goals_of(figures):
    """Yields each goal's text, the figure and the bound, with None for what was not measured."""
    def part_of(name, key, share):
        value = figures.get(name, {}).get(key)
        return None if value is None else share * value

    for name, peer in PEERS.items():
        own = figures.get(name, {})
        for key, which in (("first", "each of the first two snapshots"), ("later", "a later snapshot")):
            yield f"{name}: {which} loses at most half of the peer's, s", own.get(key), part_of(peer, key, 1 / 2)
        yield f"{name}: a later snapshot loses at most 2 ms/GB, s", own.get("later"), part_of(name, "state", 2e-12)
        load_seconds = own["loaded"] - own["built"] if "load" in own else None
        yield f"{name}: the state is back at 25 GB/s, s", load_seconds, part_of(name, "state", 1 / 25e9)
        yield f"{name}: a fault costs at most a third of the peer's, s", own.get("step"), part_of(peer, "step", 1 / 3)
        if name != "trainer":  # from_pretrained() builds the Trainer's model on the host.
            yield f"{name}: a fault costs at most 3 s", own.get("step"), 3
    yield ("steps: they take at most 0.2 % longer than under torchrun, s", part_of("steps", "usual", 1),
           part_of("steps_peer", "usual", 1.002))


def line_of(name, record):
    """Sums up one run, so that its figures are not lost if the benchmark is cut short."""
    figures = figures_of(record)
    shown = [f"{key} {figures[key] * factor:.{places}f}" for key, _, factor, places in ROWS if key in figures]
    error = record["error"] and f"\n  FAILED: {record['error'][:200]} ... {record['error'][200:][-1200:]}"
    return f"{name} took {record['seconds']:.0f} s: {', '.join(shown)}{error}"


def table_of(records):
    figures = {name: figures_of(record) for name, record in records.items() if name != "limits"}
    lines = [records.get("limits", {}).get("text", ""), 36 * " " + "".join(f"{name:>13}" for name in figures)]
    for key, title, factor, places in ROWS:
        cells = [f"{own[key] * factor:13.{places}f}" if key in own else f"{'-':>13}" for own in figures.values()]
        lines.append(f"{title:36}" + "".join(cells))
    lines.append("")
    for text, value, bound in goals_of(figures):
        if value is not None and bound is not None:
            lines.append(f"{'met' if value <= bound else 'missed':8}{value:8.4f} against {bound:8.4f}  {text}")
    failed = [name for name, record in records.items() if record["error"]]
    return "\n".join(lines + ([f"These runs have failed: {', '.join(failed)}"] if failed else []))
