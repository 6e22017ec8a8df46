"""Megatron-core 0.16 needs torch.jit.script while it loads, and PyTorch 2.16 no longer has it."""
import torch

if not hasattr(torch.jit, "script"):
    torch.jit.script = lambda function, *_, **__: function
