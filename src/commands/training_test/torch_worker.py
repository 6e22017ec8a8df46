"""The PyTorch training of `ddlaunch test --training`. README.md in this folder lists the lines that it prints.

It is shaped like a fine-tuning with LoRA: a few large frozen weights, and many small ones whose size is a power of two,
so that they fill the segments of PyTorch's allocator exactly. Its argument is the directory for snapshots.
"""
from __future__ import annotations

import ctypes
import os
import sys
import time
import zlib

import ddlaunch
import torch

ADAPTERS, ADAPTER_SHAPE = 64, (16, 4096)  # The adapters take 8 MiB, and their optimiser state takes 16 MiB.
FROZEN, FROZEN_SHAPE = 3, (2048, 4096)  # The frozen weights take 48 MiB.
COMPUTING_SECONDS = 0.05  # Each step sleeps this long, so that a snapshot's copy can overlap with it.
REPEATED_STEPS = 3


def report(line: str) -> None:
    os.write(1, f"{line}\n".encode())  # A single write keeps the lines of different ranks from interleaving.


class SmallTraining:
    def __init__(self, device: torch.device) -> None:
        def weight(shape: tuple[int, int], is_trained: bool) -> torch.nn.Parameter:
            return torch.nn.Parameter(torch.zeros(shape, dtype=torch.bfloat16).to(device), is_trained)

        self.device = device
        self.adapters = [weight(ADAPTER_SHAPE, True) for _ in range(ADAPTERS)]
        self.model = torch.nn.ParameterList(self.adapters + [weight(FROZEN_SHAPE, False) for _ in range(FROZEN)])
        self.optimizer = torch.optim.AdamW(self.adapters, lr=0.01)

    def tensors(self) -> list[torch.Tensor]:
        states = [self.optimizer.state.get(adapter, {}) for adapter in self.adapters]
        moments = [state[name] for state in filter(None, states) for name in ("exp_avg", "exp_avg_sq")]
        return [*self.model, *moments]

    def train_step(self, step: int) -> None:
        """Runs one deterministic training step, and then overwrites parts of the state with seeded random values.

        Step 0 overwrites all tensors completely. Each later step overwrites one row of each tensor.
        """
        batch = torch.rand(ADAPTER_SHAPE, dtype=torch.bfloat16).to(self.device)
        for adapter in self.adapters:
            (adapter * batch - 1).square().sum().backward()
        time.sleep(COMPUTING_SECONDS)
        self.optimizer.step()
        self.optimizer.zero_grad()
        with torch.no_grad():
            for tensor in self.tensors():
                part = tensor[step % len(tensor)] if step else tensor
                part.copy_(torch.rand(part.shape, dtype=part.dtype))

    def digest(self) -> int:
        digest = 0
        for tensor in self.tensors():
            on_host = tensor.detach().cpu()
            memory = ctypes.c_char * (on_host.numel() * on_host.element_size())
            digest = zlib.crc32(memory.from_address(on_host.data_ptr()), digest)
        return digest

    def describe(self) -> None:
        text = f"model {len(self.model)} weights in bfloat16 with AdamW, 72 MiB"
        if self.device.type != "cuda":
            report(text)
            return
        report("has gpu")
        allocator = getattr(torch.cuda, "get_allocator_backend", lambda: "native")()  # PyTorch 1.x lacks this call.
        segments = torch.cuda.memory_snapshot() if allocator == "native" else []
        if not segments:  # the user has chosen cudaMallocAsync, or turned PyTorch's cache off
            report(text)
            return
        starts = {segment["address"] for segment in segments}
        size = self.adapters[0].numel() * self.adapters[0].element_size()
        following = {one.data_ptr() for before, one in enumerate(self.adapters[1:])
                     if one.data_ptr() == self.adapters[before].data_ptr() + size}
        expandable = sum(bool(segment.get("is_expandable")) for segment in segments)
        report(f"{text}; of {len(segments)} segments, {expandable} are expandable, "
               f"and {len(starts & following)} begin where the one before ends")
        if "is_expandable" in segments[0]:
            report("has expandable-segments")


def main() -> None:
    world = ddlaunch.World.from_environment()
    device = torch.device("cpu")
    if torch.cuda.is_available():
        device = torch.device("cuda", world.local_rank % torch.cuda.device_count())
        torch.cuda.set_device(device)
    torch.manual_seed(world.rank)
    small = SmallTraining(device)
    small.describe()
    training = ddlaunch.Training(sys.argv[1], model=small.model, optimizer=small.optimizer)

    def report_state(step: int) -> None:
        report(f"state {world.restart_count} {world.rank} {step} {small.digest()}")

    report_state(training.step)
    end = training.step + REPEATED_STEPS if world.restart_count else sys.maxsize
    for step in range(training.step, end):
        ddlaunch.barrier()
        small.train_step(step)
        report_state(step + 1)
        training.step_done()
    training.finish()


if __name__ == "__main__":
    main()
