"""A GPT in an own loop, with bf16 autocast, fused AdamW and clipping. Its large size has 16 GB of state."""
import marks  # isort: skip  (It notes the start, before the slow imports.)

import argparse

import torch
import torch.distributed as dist
from torch import nn
from torch.nn import functional

# The layers, the width, the length of a text, and the vocabulary.
SIZES = {"tiny": (2, 64, 32, 512), "small": (2, 512, 512, 4096), "large": (24, 2048, 2048, 32768)}
BATCH = 8

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--size", choices=SIZES, default="small")
parser.add_argument("--wrap", choices=["ddp", "fsdp", "graph"], default="ddp")
parser.add_argument("--save", choices=["snapshots", "async_save", "nothing"], default="snapshots")
parser.add_argument("--kill", action="store_true", help="die after a snapshot, and end soon after the resume")
parser.add_argument("--forget", action="store_true", help="make the mistake of not naming the reader")
args = parser.parse_args()
layers, width, length, vocabulary = SIZES["tiny" if marks.IS_ON_CPU else args.size]
if args.save == "snapshots":
    import ddlaunch
elif args.save == "async_save":
    from async_save import AsyncSave
marks.mark("imported")


class Block(nn.Module):
    def __init__(self):
        super().__init__()
        self.norm1, self.norm2 = nn.LayerNorm(width), nn.LayerNorm(width)
        self.qkv, self.out = nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.up, self.down = nn.Linear(width, 4 * width), nn.Linear(4 * width, width)

    def forward(self, x):
        q, k, v = self.qkv(self.norm1(x)).view(*x.shape[:2], 3, -1, 64).permute(2, 0, 3, 1, 4)
        x = x + self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        return x + functional.dropout(self.down(functional.gelu(self.up(self.norm2(x)))), 0.05)


class Gpt(nn.Module):
    def __init__(self):
        super().__init__()
        self.tokens = nn.Parameter(torch.randn(vocabulary, width))
        self.places = nn.Parameter(torch.zeros(length, width))
        self.blocks = nn.Sequential(*(Block() for _ in range(layers)))
        self.norm, self.head = nn.LayerNorm(width), nn.Linear(width, vocabulary, bias=False)

    def forward(self, text):
        # The gradient of index_select() is a sum of atomic additions, whose order differs from run to run.
        x = self.tokens.index_select(0, text[:, :-1].flatten()).view(BATCH, length, width) + self.places
        return functional.cross_entropy(self.head(self.norm(self.blocks(x))).flatten(0, 1), text[:, 1:].flatten())


class Reader:
    def __init__(self):
        self.position = 0

    def next_batch(self):
        self.position += 1
        draws = torch.Generator().manual_seed(self.position * 64 + dist.get_rank())
        return torch.randint(1, 8, (BATCH, length + 1), generator=draws).cumsum(1).remainder(vocabulary)


def wrapped(net):
    if args.wrap == "fsdp":
        from torch.distributed.fsdp import fully_shard
        mesh = dist.init_device_mesh(device.type, (dist.get_world_size(),))
        for part in [*net.blocks, net]:
            fully_shard(part, mesh=mesh)
    return nn.parallel.DistributedDataParallel(net, gradient_as_bucket_view=True) if args.wrap == "ddp" else net


def train_on(text):
    optimizer.zero_grad()
    with torch.autocast(device.type, torch.bfloat16, enabled=not marks.IS_ON_CPU, cache_enabled=args.wrap != "graph"):
        loss = model(text)
    loss.backward()
    nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    if peer:
        peer.before_update()
    optimizer.step()


def captured(text):
    """Returns a CUDA graph of a whole step. As PyTorch demands, some steps first run on another stream."""
    stream, graph = torch.cuda.Stream(), torch.cuda.CUDAGraph()
    stream.wait_stream(torch.cuda.current_stream())
    with torch.cuda.stream(stream):
        for _ in range(3):
            train_on(text)
    torch.cuda.synchronize()
    optimizer.zero_grad()
    with torch.cuda.graph(graph, stream=stream, capture_error_mode="thread_local"):
        train_on(text)
    return graph


device = marks.make_context()
dist.init_process_group("gloo" if marks.IS_ON_CPU else "nccl")
dist.all_reduce(torch.zeros(1, device=device))
marks.mark("group")

torch.manual_seed(0)
with device:
    net = Gpt()
model, reader, peer, training = wrapped(net), Reader(), None, None
optimizer = torch.optim.AdamW(model.parameters(), lr=3e-4, fused=not marks.IS_ON_CPU, capturable=args.wrap == "graph")
batch = torch.zeros(BATCH, length + 1, dtype=torch.int64, device=device)
graph = captured(batch) if args.wrap == "graph" else None
if args.save == "async_save":
    peer = AsyncSave(model, optimizer)
marks.wait_for_gpu()
marks.mark("built", state_bytes=12 * sum(weight.numel() for weight in net.parameters()))

step = 0
if args.save == "snapshots":
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, reader=None if args.forget else reader)
    step = training.step
elif peer:
    step = reader.position = peer.load()
marks.mark_loaded(step, net)

is_over = training is not None and training.finished
while not is_over:
    batch.copy_(reader.next_batch())
    if graph:
        graph.replay()
    else:
        train_on(batch)
    step += 1
    marks.mark_step(step)
    is_over = args.kill and marks.stage_a_kill()
    if training is not None:
        training.step_done()
    elif peer:
        peer.after_step(step)
training.finish()
dist.destroy_process_group()
