"""DeepSpeed's pipelines and experts resume with the same bits after a kill, or are refused at the start."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent

pytestmark = pytest.mark.tier("release")

SCRIPTS = Path(__file__).resolve().parent / "scripts"
STEPS, RESUMED_STEP, BREAK_STEP = 8, 4, 7
PRECISIONS = ("fp32", "bf16", "fp16")

# Four ranks hold two copies of two stages, or four stages if the pipeline is `deep`.
PIPELINES = [*(f"pipeline-zero{stage}-{precision}" for stage in (0, 1) for precision in PRECISIONS),
             "pipeline-zero1-bf16-fp32_gradients", "pipeline-zero1-bf16-offload", "pipeline-zero0-fp32-seeded",
             "pipeline-zero1-fp32-deep"]
# Each expert is on two of four ranks, or on one if the experts are `spread`.
EXPERTS = [*(f"experts-zero{stage}-{precision}" for stage in (0, 1, 2) for precision in PRECISIONS),
           "experts-zero1-bf16-fp32_gradients", "experts-zero2-bf16-offload", "experts-zero2-fp32-spread-top2",
           "experts-zero1-fp32-jitter-residual"]
TRAINERS = ["lightning-zero1", "lightning-zero2", "trainer-zero0-fp32", "trainer-zero1-fp32", "trainer-zero2-bf16"]


def environment(python):
    return {"PYTHONPATH": python_package(), "PYTHON_EXEC": python, "TRAINING_STEPS": str(STEPS),
            "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1", "DDL_PRELOAD": "torch._dynamo"}


@pytest.mark.parametrize(("script", "python", "ranks", "cases"), [
    pytest.param("model_parallel_loops.py", "deepspeed_python", 4, PIPELINES, id="pipelines"),
    pytest.param("model_parallel_loops.py", "deepspeed_python", 4, EXPERTS, id="experts"),
    pytest.param("model_parallel_trainers.py", "finetuning_python", 2, TRAINERS, id="trainers")])
def test_each_set_up_resumes_exactly(run, ddlaunch, request, script, python, ranks, cases):
    command = agent(ddlaunch, [SCRIPTS / script, *cases], "--max-restarts=1", workers_here=ranks)
    job = run(command, env=environment(request.getfixturevalue(python))).expect(0, 400)
    outcomes = [json.loads(line) for line in job.out.splitlines() if line.startswith('{"case"')]
    assert sorted(one["case"] for one in outcomes) == sorted(ranks * cases), job.describe()
    for one in outcomes:
        plain = one["plain"]
        assert len(set(plain.values())) == STEPS, one
        assert one["broken"] == {step: plain[step] for step in plain if int(step) <= BREAK_STEP}, one
        assert one["resumed"] == {step: plain[step] for step in plain if int(step) > RESUMED_STEP}, (one, job.err)
        assert one["later"] > 0, one
    assert job.err.count(f"step {RESUMED_STEP} was exact") == len(cases), job.err


def test_other_set_ups_are_refused_with_their_cause(run, ddlaunch, finetuning_python):
    causes = {"auto_ep": "AutoEP", "pipeline_of_experts": "pipeline and experts",
              "split_experts": "experts and tensor", "split_pipeline": "pipeline and tensor"}
    job = run(agent(ddlaunch, [SCRIPTS / "model_parallel_refusals.py"]), env=environment(finetuning_python))
    lines = [json.loads(line) for line in job.expect(67, 120).out.splitlines() if line.startswith('{"errors"')]
    assert len(lines) == 2 and "`training_data`" in job.err, job.describe()
    for line in lines:
        assert [name for name, cause in causes.items() if cause not in line["errors"].get(name, "")] == [], line
