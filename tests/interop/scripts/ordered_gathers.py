"""Gives DeepSpeed's gathers on Gloo the order that they have on NCCL.

NCCL finishes collectives in the order of their start, but Gloo runs them on several threads. DeepSpeed 0.15 and 0.18
start several gathers and wait only for the last. On Gloo, ZeRO-3 would then now and again compute with a buffer that
has not been filled, and two runs of one program would end with different weights.
"""
import sys


def install():
    """Makes each gather finish before the next one starts. DeepSpeed must have been imported."""
    version = tuple(int(number) for number in sys.modules["deepspeed"].__version__.split(".")[:2])
    if version >= (0, 20):  # DeepSpeed 0.20 waits for each gather itself, so it needs no patch.
        return
    backend = sys.modules["deepspeed.comm.torch"].TorchBackend
    start = backend.all_gather_into_tensor

    def gather(*arguments, **keywords):
        work = start(*arguments, **keywords)
        if work is not None:
            work.wait()
        return work

    backend.all_gather_into_tensor = gather
