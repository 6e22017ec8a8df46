"""Names those pipelines and experts that snapshots must refuse, on two ranks. Each rank prints the errors.

A refusal by Training ends the job, so only the last engine goes to one.
"""
import json
import os

import ddlaunch
import torch
import transformers
from ddlaunch.pytorch.state import NamedState, Unsupported
from model_parallel_engines import Texts, deepspeed, make_config, make_mixture, make_pipeline, new_experts

OPTIONS = ["zero0"]


def with_auto_ep():
    model = transformers.MixtralForCausalLM(transformers.MixtralConfig(
        vocab_size=8, hidden_size=16, intermediate_size=16, num_hidden_layers=1, num_attention_heads=2,
        num_key_value_heads=2, num_local_experts=2))
    config = {**make_config(OPTIONS), "expert_parallel": {"enabled": True, "autoep_size": 2, "preset_model": "mixtral"}}
    return deepspeed.initialize(model=model, optimizer=torch.optim.AdamW, config=config)[0]


def one_stage(tensor_ranks):
    return deepspeed.runtime.pipe.topology.PipeModelDataParallelTopology(1, tensor_ranks, 2 // tensor_ranks)


def with_split_experts():
    return make_mixture(OPTIONS, mpu=deepspeed.runtime.pipe.topology.PipelineParallelGrid(one_stage(2)))


ENGINES = {
    "auto_ep": with_auto_ep,
    "pipeline_of_experts": lambda: make_pipeline(OPTIONS, [new_experts(OPTIONS)], one_stage(1)),
    "split_experts": with_split_experts,
    "split_pipeline": lambda: make_pipeline(OPTIONS, topology=one_stage(2)),
}
errors = {}
for name, make_engine in ENGINES.items():
    try:
        NamedState({"engine": make_engine()})
    except Unsupported as error:
        errors[name] = str(error)
os.write(1, json.dumps({"errors": errors}).encode() + b"\n")
torch.distributed.barrier()
ddlaunch.Training("snapshots", engine=make_pipeline(OPTIONS, training_data=Texts(1)))
