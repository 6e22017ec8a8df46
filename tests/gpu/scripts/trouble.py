"""trouble.py KIND: a DDP script that knows nothing of ddlaunch. After some steps, its last rank meets that trouble.

Each kind is a function of this file. Every kernel ends by itself.
"""
import subprocess
import sys
import time

import marks

SECONDS = 120
FASTEST_GPU_HERTZ = 2e9

# On a busy machine, the start takes longer than the silence that a test's --hang-timeout allows.
printer = subprocess.Popen(["sh", "-c", "while sleep 1; do echo starting; done"])

import torch  # noqa: E402
import torch.distributed as dist  # noqa: E402


def failed_assertion():
    torch.nn.functional.cross_entropy(torch.zeros(2, 3, device=device), torch.tensor([1, 7], device=device)).item()


def out_of_memory():
    torch.empty(1 << 40, dtype=torch.uint8, device=device)


def endless_kernel():
    torch.cuda._sleep(int(SECONDS * FASTEST_GPU_HERTZ))
    torch.cuda.synchronize()


def skipped_collective():
    time.sleep(SECONDS)


def small_graphs():
    """This is healthy. The GPU computes on data that fits into its cache, and the host only waits."""
    replay_products(torch.randn(1024, 1024, device=device, dtype=torch.float64), 5000)


def large_graphs():
    """This is healthy too."""
    replay_products(torch.randn(8192, 8192, device=device, dtype=torch.bfloat16), 1000)


def replay_products(matrix, count):
    product, graph = matrix @ matrix, torch.cuda.CUDAGraph()
    with torch.cuda.graph(graph, capture_error_mode="thread_local"):
        for _ in range(count):
            torch.mm(matrix, matrix, out=product)
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        graph.replay()
        torch.cuda.synchronize()


def step():
    model(torch.randn(64, 256, device=device)).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
    model.module.bias[0].item()


def keep_memory_busy(seconds):
    """The watch for hangs trusts the driver's readings only if one of them has shown work. It reads every 5 s."""
    values, end = torch.zeros(1 << 26, device=device), time.monotonic() + seconds
    while time.monotonic() < end:
        values.add_(1)[0].item()


device = marks.make_context()
dist.init_process_group("gloo" if marks.IS_ON_CPU else "nccl")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(256, 256).to(device))
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
if "--busy-start" in sys.argv:
    keep_memory_busy(7)
for _ in range(20):
    step()
printer.kill()
printer.wait()
marks.mark("trouble")
if dist.get_rank() == dist.get_world_size() - 1:
    globals()[sys.argv[1]]()
step()
dist.destroy_process_group()
