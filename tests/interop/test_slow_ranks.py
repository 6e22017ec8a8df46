"""Slow and stuck ranks of real PyTorch are named: by `status --sample`, and when somebody's timer runs out.

DDLAUNCH_CULPRIT_RUNS repeats each fault within one job, on a random rank each time."""
import collections
import contextlib
import json
import os
import random
from pathlib import Path

import pytest
from harness import procfs
from harness.culprits import RUNS
from harness.fixtures import python_package
from harness.repeats import mostly_in_release
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.parametrize("torch_python", ["newest"], indirect=True)

SCRIPT = Path(__file__).parent / "scripts" / "paced_training.py"
PACES = {"1": "even", "1.5": "slow", "5": "slow", "inf": "hung"}


@pytest.mark.tier("release")
@pytest.mark.alone  # the launcher compares the ranks' speeds
@pytest.mark.parametrize(("kind", "ranks"), [(kind, ranks) for kind in ("ddp", "fsdp") for ranks in (2, 4, 8)])
def test_sampling_names_the_rank(kind, ranks, torch_python, run, ddlaunch, tmp_path, mark):
    def set_fault(*words):
        (tmp_path / "next").write_text(" ".join(map(str, words)))
        (tmp_path / "next").replace(tmp_path / "fault")

    os.mkfifo(tmp_path / "release")
    set_fault(-1, 0, 1)
    job = run([ddlaunch, f"--rdzv-id={mark}", f"--nproc-per-node={ranks}", f"--python={torch_python}", SCRIPT, kind],
              env={"GLOO_SOCKET_IFNAME": "lo"})
    job.wait_for_text("training", 180, "out")
    draw, right, wrong = random.Random(f"{kind}{ranks}"), collections.Counter(), []
    for trial, (factor, pace) in enumerate(list(PACES.items()) * RUNS):
        rank = draw.randrange(ranks)
        set_fault(trial, rank, factor)
        wait_until(lambda said=f"trial {trial}.": said in job.out, job.describe, 30, 0.1)
        status = json.loads(run([ddlaunch, "status", "--sample=5", "--json", mark]).expect(0).out)
        found, faulty = status["diagnosis"], pace != "even"
        if (found["pace"], found["ranks"], "load_batch" in found["stack"]) == (pace, [rank] * faulty, faulty):
            right[factor] += 1
        else:
            wrong.append((trial, rank, factor, found))
        if pace == "hung":
            set_fault(-1, 0, 1)
            (tmp_path / "release").write_text("")
    print(f"right, of {RUNS} for each factor: {dict(right)}")
    assert not wrong


@pytest.mark.parametrize(("kind", "ranks", "timer"), mostly_in_release(
    [(kind, 4, timer) for kind in ("ddp", "fsdp", "pipeline", "barrier", "work") for timer in ("silence", "sections")]
    + [(kind, 2, timer) for kind in ("ddp", "fsdp") for timer in ("silence", "sections", "gloo")]
    + [("pipeline", 2, "silence"), ("ddp", 8, "silence"), ("fsdp", 8, "silence"), ("fsdp", 4, "gloo")],
    in_full=[("fsdp", 2, "sections")]))
def test_the_waiting_ranks_are_not_blamed(kind, ranks, timer, torch_python, run, ddlaunch, tmp_path, mark):
    stuck = random.Random(f"{kind}{ranks}{timer}").choices(range(ranks), k=RUNS)
    limit = 2 * TIME_SCALE
    flags = [f"--hang-timeout={limit:g}"] if timer == "silence" else []
    job = run([ddlaunch, f"--nproc-per-node={ranks}", f"--python={torch_python}", f"--max-restarts={RUNS - 1}",
               "--restart-backoff=0", "--result-file=result", *flags, SCRIPT, kind, timer],
              env={"GLOO_SOCKET_IFNAME": "lo", "PYTHONPATH": python_package(), "LIMIT": str(limit),
                   "STUCK_RANKS": " ".join(map(str, stuck))})

    def has_ended():
        """Speaks for workers that still start, which may be silent for longer than --hang-timeout."""
        for pid in procfs.workers(mark).values():
            if flags and f"training in {pid}." not in job.out:
                with contextlib.suppress(OSError), open(f"/proc/{pid}/fd/1", "a") as stdout:
                    stdout.write("\n")
        return not job.running

    wait_until(has_ended, job.describe, 180 * RUNS, 0.5)
    result = json.loads((tmp_path / "result").read_text())
    causes = [*(one for one in result["history"] if one["event"] == "restart"), result["deaths"][0]]
    assert [one.get("rank") for one in causes] == stuck, job.describe()
