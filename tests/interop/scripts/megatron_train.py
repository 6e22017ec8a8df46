"""Megatron-core's own 2 x 2 grid of tensor and pipeline ranks, on Gloo: each rank prints its place, and the sums of the
global ranks in its two groups. Ranks 0 to 3: tensor groups {0,1} {2,3}, pipeline groups {0,2} {1,3}.

Each tensor group trains the same model from Megatron-core's parallel layers and loss. Its pipeline schedules,
DistributedDataParallel and optimizers allocate on CUDA, so the groups work alone, with PyTorch's Adam.

The two stores are where Megatron-LM has them: one port, and with in-process restarts two, behind MASTER_PORT.
"""
import json
import os
import sys

import jit_script  # noqa: F401
import torch
import torch.distributed as dist
from megatron.core import ModelParallelConfig, parallel_state, tensor_parallel

WORDS, WIDTH = 16, 8


def behind(offset):
    host, port = os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"]) + offset
    return dist.TCPStore(host, port, dist.get_world_size(), is_master=dist.get_rank() == 0)


def total(group):
    value = torch.tensor([float(dist.get_rank())])
    dist.all_reduce(value, group=group)
    return value.item()


def train():
    """Learns which word follows which. Returns the losses, and this rank's part of the weights."""
    torch.manual_seed(0)
    common = {"config": ModelParallelConfig(tensor_model_parallel_size=2, use_cpu_initialization=True),
              "init_method": torch.nn.init.xavier_normal_}
    linear = {**common, "bias": True, "skip_bias_add": False}
    embedding, up, down, head = layers = torch.nn.ModuleList([
        tensor_parallel.VocabParallelEmbedding(WORDS, WIDTH, **common),
        tensor_parallel.ColumnParallelLinear(WIDTH, 4 * WIDTH, **linear),
        tensor_parallel.RowParallelLinear(4 * WIDTH, WIDTH, input_is_parallel=True, **linear),
        tensor_parallel.ColumnParallelLinear(WIDTH, WORDS, **linear)])
    optimizer = torch.optim.Adam(layers.parameters(), lr=0.03)
    losses = []
    for _ in range(30):
        words = torch.randint(WORDS, (8, 4))
        logits = head(down(up(embedding(words))[0].relu())[0])[0]
        loss = tensor_parallel.vocab_parallel_cross_entropy(logits, (words + 1) % WORDS).mean()
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return {"losses": losses, "weights": [layer.weight[0].tolist() for layer in layers]}


dist.init_process_group("gloo")
stores = [behind(1), behind(2)]
joined = [store.add("joined", 1) for store in stores]
parallel_state.initialize_model_parallel(tensor_model_parallel_size=2, pipeline_model_parallel_size=2)
place = {"rank": dist.get_rank(), "joined": all(joined),
         "tensor": [parallel_state.get_tensor_model_parallel_rank(),
                    total(parallel_state.get_tensor_model_parallel_group())],
         "pipeline": [parallel_state.get_pipeline_model_parallel_rank(),
                      total(parallel_state.get_pipeline_model_parallel_group())]}
sys.stdout.write(json.dumps({**place, "trained": train()}) + "\n")  # in one piece: other ranks write, too
dist.barrier()
dist.destroy_process_group()
