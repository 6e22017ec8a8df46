"""Trainer resumes with the same bits under each sharding, with mixed precision, PEFT and offloading."""
import json
from pathlib import Path

import pytest
from harness.fixtures import python_package
from harness.launching import agent

pytestmark = pytest.mark.warm_start("trainers")

SCRIPT = Path(__file__).resolve().parent / "scripts/sharded_cases.py"
RANKS = 2
EMBEDDING_SHARE = 3 * 600 * 36 * 4  # the bytes of a rank's half of the embedding, with its two moments


def matrix(shardings, precisions):
    return [f"{sharding}-{precision}{peft}" for sharding in shardings for precision in precisions
            for peft in ("", "-lora")]


# Two set-ups of FSDP1 are missing, since their first step in a process differs from later ones, also without ddlaunch.
# With flat bfloat16 parameters, LoRA's first dropout runs in float32. And if the CPU computes, offloaded original
# parameters keep their gradients through zero_grad().
CASES = {
    "fsdp": [*matrix(["fsdp1", "fsdp2"], ["fp32", "bf16"]), "fsdp1-bf16-flat", "fsdp1-fp32-flat-lora",
             "fsdp1-bf16-flat-lora-no_dropout", "fsdp1-fp32-hybrid-tied", "fsdp1-fp32-grad_op-accumulated",
             "fsdp1-bf16-flat-cpu_offload", "fsdp2-bf16-tied-gathered", "fsdp2-fp32-cpu_offload",
             "fsdp2-bf16-recomputed-accumulated", "fsdp2-bf16-pretrained-lora"],
    "zero": matrix(["zero1", "zero2", "zero3"], ["fp32", "bf16", "fp16"]),
    "zero_options": ["zero0-fp32", "zero0-fp16-configured", "zero1-bf16-fp32_gradients", "zero2-fp32-autocast",
                     "zero2-bf16-offload_optimizer-tied", "zero2-bf16-reference-accumulated", "zero3-bf16-reference",
                     "zero3-bf16-offload_optimizer-offload_param", "zero3-bf16-offload_optimizer-offload_param-lora",
                     "zero3-fp16-subgroups-tied-configured-accumulated", "zero2-bf16-pretrained-lora",
                     "zero3-bf16-pretrained-lora"],
    # With these versions, ZeRO-3 on the CPU gives large pretrained weights other values from run to run, also without
    # snapshots. So such runs cannot be compared.
    "earliest": ["fsdp1-bf16", "zero2-fp16", "zero2-bf16-reference", "zero3-bf16-reference",
                 "zero3-fp16-offload_optimizer", "zero3-bf16-lora"],
}


@pytest.mark.tier("release")
@pytest.mark.parametrize("group", CASES)
def test_each_set_up_overlaps_its_copy_and_resumes_exactly(run, ddlaunch, request, group):
    python = request.getfixturevalue("earliest_python" if group == "earliest" else "finetuning_python")
    env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": python, "TRAINING_STEPS": "5",
           "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1"}
    job = run(agent(ddlaunch, [SCRIPT, *CASES[group]], "--max-restarts=1", workers_here=RANKS), env=env).expect(0, 400)
    outcomes = [json.loads(line) for line in job.out.splitlines() if line.startswith('{"case"')]
    assert sorted(one["case"] for one in outcomes) == sorted(RANKS * CASES[group]), job.describe()
    assert job.err.count("step 3 was exact") == len(CASES[group]), job.err
    for one in outcomes:
        plain = one["plain"]
        assert plain["3"] != plain["4"] != plain["5"], one
        assert one["broken"] == plain, one
        assert one["resumed"] == {step: plain[step] for step in "45"}, (one, job.err)
        assert "lora" in one["case"] or one["later"] >= EMBEDDING_SHARE, one
