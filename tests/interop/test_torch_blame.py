"""Generated failures of real PyTorch on two nodes: a sample of the rounds that tests/sim/blame_test.cpp simulates.

The rounds are the restarts of one job, and all its culprits are on one node. Only rounds whose evidence holds on a
slow machine are made: the culprit says its error, or dies, before its connections close."""
import json
import os
import random
from pathlib import Path

import pytest
from harness.launching import launch_on
from harness.repeats import in_release
from harness.waiting import TIME_SCALE

SCRIPT = Path(__file__).parent / "scripts" / "generated_failures.py"
RANKS_PER_NODE = 2

ERRORS = {"exception": "shard 17 is damaged", "wrong_shape": "shapes cannot be multiplied"}
SIGNALS = ["killed", "segfault"]
SUDDEN_ENDS = [*SIGNALS, "terminate", "exit_code", "reason_on_stdout"]
HANDLERS = ["raises", "records", "logs", "wraps", "fails_in_clean_up", "aborts"]
OUTPUT = ["nothing", "info", "progress_bar", "warning", "summary"]

FIRST = int(os.environ.get("DDLAUNCH_FAULT_FIRST", "1"))
ROUNDS = int(os.environ.get("DDLAUNCH_BLAME_ROUNDS", "40"))
# Even seeds have their culprit on the coordinator's node, and odd ones on the other.
JOBS = [
    pytest.param([1, 7, 9, 27], id="short"),
    *(in_release(range(FIRST + job, FIRST + ROUNDS, 2), id=f"long-{job}") for job in range(min(2, ROUNDS))),
]


def make_round(seed):
    dice = random.Random(seed)
    fault = dice.choice(dice.choice([list(ERRORS), [*SUDDEN_ENDS, "hang"]]))
    culprit = seed % 2 * RANKS_PER_NODE + dice.randrange(RANKS_PER_NODE)
    # A silent exit may be noticed first. Only a culprit that a signal has ended is sure to be noticed at all then.
    handlers = [*HANDLERS, "exits_silently"] if fault in SIGNALS else HANDLERS
    ranks = [{"before": dice.choice(OUTPUT), "handler": dice.choice(handlers), "after": dice.choice(OUTPUT),
              "exit_delay": dice.choice([0, 0, 0.1, 0.5])} for _ in range(2 * RANKS_PER_NODE)]
    return {"seed": seed, "fault": fault, "culprit": culprit, "ranks": ranks}


def has_silent_survivor(plan):
    return any(own["handler"] == "exits_silently" for rank, own in enumerate(plan["ranks"]) if rank != plan["culprit"])


def is_right(plan, restart):
    if has_silent_survivor(plan):
        return True  # either may be named, but the healthy node must not be counted
    return restart["rank"] == plan["culprit"] and ERRORS.get(plan["fault"], "") in restart["text"]


@pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
@pytest.mark.parametrize("seeds", JOBS)
def test_each_culprit_is_named_and_the_healthy_node_is_never_counted(seeds, torch_python, cluster, ddlaunch, tmp_path):
    plans = [make_round(seed) for seed in seeds]
    (tmp_path / "plan").write_text(json.dumps(plans))
    flags = [f"--python={torch_python}", "--preload=torch", f"--max-restarts={len(plans)}", "--restart-backoff=0",
             "--crash-loop-window=0", f"--result-file={tmp_path}/result"]
    agents = launch_on(cluster(2), ddlaunch, [SCRIPT, tmp_path / "plan"], *flags, workers_per_host=[RANKS_PER_NODE] * 2,
                       env={"TIME_SCALE": str(TIME_SCALE)})
    for agent in agents:
        agent.expect(0, 60 + 15 * len(plans))

    result = json.loads((tmp_path / "result").read_text())
    restarts = [event for event in result["history"] if event["event"] == "restart"]
    wrong = []
    for plan, restart in zip(plans, restarts, strict=True):
        print(f"seed {plan['seed']}, {plan['fault']} of rank {plan['culprit']}: {restart['text']}")
        if not is_right(plan, restart):
            wrong.append(f"{plan}\n  {restart['text']}")
    counted = {node["name"]: node["failures"] for node in result["account"]["nodes"]}
    of_sick_node = counted.pop(f"h{seeds[0] % 2}", 0)
    print(f"{len(plans) - len(wrong)} of {len(plans)} right; counted against the sick node: {of_sick_node}, "
          f"against the healthy one: {sum(counted.values())}")
    assert not wrong, "\n".join(wrong)
    assert not counted
    assert of_sick_node >= sum(plan["fault"] in SUDDEN_ENDS and not has_silent_survivor(plan) for plan in plans)
