"""`exported_state.py train` trains two models until it is stopped, and saves their whole state after each step.
`exported_state.py check` compares state.safetensors with that."""
import sys
import time

import ddlaunch
import torch
import torch.distributed as dist
from safetensors import safe_open
from safetensors.torch import load_file
from torch import nn


def make_models():
    torch.manual_seed(0)
    model = nn.Sequential(nn.Conv2d(3, 5, 2), nn.BatchNorm2d(5)).to(memory_format=torch.channels_last)
    head = nn.Sequential(nn.Linear(7, 7), nn.Linear(7, 7), nn.Linear(7, 1)).bfloat16()
    head[1].weight = head[0].weight
    return {"model": model, "head": head}


def train():
    from torch.distributed.fsdp import fully_shard

    dist.init_process_group("gloo")
    models = make_models()
    model = nn.parallel.DistributedDataParallel(models["model"])
    head = fully_shard(models["head"], mesh=dist.init_device_mesh("cpu", (dist.get_world_size(),)))
    optimizer = torch.optim.AdamW([*model.parameters(), *head.parameters()])
    torch.manual_seed(dist.get_rank())
    training = ddlaunch.Training("snapshots", model=model, head=head, optimizer=optimizer)
    while True:
        optimizer.zero_grad()
        head(model(torch.randn(2, 3, 8, 8)).bfloat16()).square().mean().backward()
        optimizer.step()
        if training.step == 2:
            print("training", flush=True)
        expected = {
            "model": {key: value.clone() for key, value in model.module.state_dict().items()},
            "head": {key: value.full_tensor() for key, value in head.state_dict().items()}}
        if dist.get_rank() == 0:
            torch.save(expected, f"expected{training.step + 1}.pt")
        time.sleep(0.05)
        training.step_done()


def check():
    with safe_open("state.safetensors", "pt") as file:
        expected = torch.load(f"expected{file.metadata()['step']}.pt")
    tensors = load_file("state.safetensors")
    print(*tensors)
    for name, model in make_models().items():
        prefix = f"{name}."
        model.load_state_dict({key[len(prefix):]: value for key, value in tensors.items() if key.startswith(prefix)})
        torch.testing.assert_close(dict(model.state_dict()), expected[name], rtol=0, atol=0)


{"train": train, "check": check}[sys.argv[1]]()
