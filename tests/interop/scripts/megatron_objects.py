"""Names megatron-core's objects in Training: `plain|distributed|overlapped`. The model has dropout."""
import cpu_as_gpu  # noqa: F401, I001  (it must come before Megatron)

import logging
import sys

import ddlaunch
import step_log
import torch
from megatron.core import distributed, optimizer, parallel_state, tensor_parallel, transformer
from megatron.core.models.gpt import GPTModel, gpt_layer_specs

logging.disable(logging.WARNING)
torch.distributed.init_process_group("gloo")
parallel_state.initialize_model_parallel()
torch.manual_seed(0)
tensor_parallel.model_parallel_cuda_manual_seed(1)

half = {"bf16": True, "params_dtype": torch.bfloat16}
is_overlapped = sys.argv[1] == "overlapped"
sharding = {"use_distributed_optimizer": sys.argv[1] != "plain", "overlap_param_gather": is_overlapped}
config = transformer.TransformerConfig(num_layers=1, hidden_size=128, num_attention_heads=4, **half)
model = GPTModel(config, gpt_layer_specs.get_gpt_layer_local_spec(), 64, 16).bfloat16()
wrapping = distributed.DistributedDataParallelConfig(grad_reduce_in_fp32=True, overlap_grad_reduce=is_overlapped,
                                                     **sharding)
model = distributed.DistributedDataParallel(config, wrapping, model)
adam = optimizer.get_megatron_optimizer(optimizer.OptimizerConfig(lr=0.01, **half, **sharding), [model])

training = ddlaunch.Training("snapshots", model=model, optimizer=adam)
for step in range(training.step, step_log.STEPS):
    rows = torch.Generator().manual_seed(2 * step + step_log.RANK)
    tokens = torch.randint(64, (4, 16), generator=rows)
    model.zero_grad_buffer()
    adam.zero_grad()
    loss = model(tokens, torch.arange(16).expand(4, 16), None, labels=(tokens + 1) % 64).mean()
    loss.backward()
    model.finish_grad_sync()
    adam.step()
    step_log.note(step + 1, loss, *adam.get_parameters())
    training.step_done()
training.finish()
step_log.note("end", *adam.get_parameters())
