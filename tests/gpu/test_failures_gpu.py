"""What ddlaunch says of errors, hangs and healthy pauses on a real GPU.

The watch for hangs takes any use of the GPU's memory for work, even another job's. So its cases run alone, and only
the hangs that a duration in --hang-timeout ends can run beside other cases.
"""
import json
import re
import time

import pytest
from harness.real_gpus import needs_a_gpu
from jobs import IS_ON_CPU, quoted_line

pytestmark = [] if IS_ON_CPU else needs_a_gpu

WARNING = r"warning: .* hung for \d+ s: (.*)"
OWN_FRAME = r"\S+ \(trouble\.py:\d+\)"


def begin_of_trouble(job):
    return job.until(lambda: job.marks("trouble"), "the first steps")[0]["t"]


@pytest.mark.parametrize(("kind", "agents"), [("skipped_collective", 2),
                                              pytest.param("endless_kernel", 1, marks=needs_a_gpu)])
def test_a_silent_job_is_ended_and_its_place_is_named(launch_script, judged, kind, agents):
    job = launch_script(f"--hang-timeout=15 trouble.py {kind}", agents=agents)
    result = job.result()
    assert job.marks("trouble") and result["deaths"], job.describe()
    first, traces = result["deaths"][0], result.get("traces", [])
    places = [f"{one['ranks']} in {''.join(re.findall(OWN_FRAME, one['what'])[:1])}" for one in traces]
    judged(f"{first['kind']}, rank {first['rank']}: {', '.join(places)}")
    assert first["kind"] == "hung" and kind in json.dumps(traces), job.describe()
    if kind == "skipped_collective":
        assert (first["rank"], first["undecided"]) == (1, False), job.describe()


@needs_a_gpu
@pytest.mark.parametrize(("kind", "in_message", "in_hint"), [
    pytest.param("failed_assertion", "device-side assert", "", id="failed_assertion"),
    pytest.param("out_of_memory", "out of memory", "GPU's memory", id="out_of_memory"),
])
def test_an_error_is_named(launch_script, judged, kind, in_message, in_hint):
    job = launch_script(f"trouble.py {kind}")
    result = job.result()
    assert job.marks("trouble") and result["deaths"], job.describe()
    first = result["deaths"][0]
    judged(f"{first['kind']}: {quoted_line(first, in_message)[:90]}; hint: {first['hint']}")
    assert result["origin"] == "worker" and first["rank"] == 0, job.describe()
    assert quoted_line(first, in_message) and in_hint in first["hint"], job.describe()


@needs_a_gpu
@pytest.mark.alone
@pytest.mark.parametrize("kind", ["small_graphs", pytest.param("large_graphs", marks=pytest.mark.tier("release"))])
def test_a_replay_of_graphs_is_no_hang(launch_script, judged, kind):
    """A warning would come within 90 s. The case ends sooner if the watch sees work long after the last step."""
    job = launch_script(f"--hang-timeout=auto trouble.py {kind} --busy-start")
    began = begin_of_trouble(job)

    def verdict():
        if warning := re.search(WARNING, job.err):
            return f"hung: {warning[1]}"
        seconds = time.time() - began
        ranks = [rank for node in job.status().get("nodes", []) for rank in node["ranks"]]
        if seconds > 22 and any(rank.get("activity") and rank["activity"]["since_work_s"] < 7 for rank in ranks):
            return f"healthy: the watch still saw work after {seconds:.0f} s"
        return "healthy: no warning came within 90 s" if seconds > 90 else None

    found = job.until(verdict, "a verdict", every=1)
    judged(found)
    assert found.startswith("healthy"), job.describe()


@needs_a_gpu
@pytest.mark.alone
@pytest.mark.tier("release")
def test_the_watch_names_hangs(launch_script, judged):
    """These jobs use none of the GPU's memory while they hang, so they can share the minute of waiting."""
    jobs = {kind: launch_script(f"--hang-timeout=auto trouble.py {kind} --busy-start", agents=agents, name=kind)
            for kind, agents in (("skipped_collective", 2), ("endless_kernel", 1))}
    deadline = max(begin_of_trouble(job) for job in jobs.values()) + 95
    while time.time() < deadline and not all(re.search(WARNING, job.err) for job in jobs.values()):
        time.sleep(0.5)
    warnings = {kind: "".join(re.findall(WARNING, job.err)[:1]) for kind, job in jobs.items()}
    diagnoses = {kind: job.status().get("diagnosis") or {} for kind, job in jobs.items()}
    judged("; ".join(warning[:95] or "no warning" for warning in warnings.values()))
    for kind, job in jobs.items():
        assert diagnoses[kind].get("pace") == "hung" and kind in warnings[kind], job.describe()
    assert diagnoses["skipped_collective"]["ranks"] == [1] and "GPU" in warnings["endless_kernel"], warnings
