"""Lightning's sharded strategies without a GPU.

ModelParallelStrategy runs as it is. The other two insist on a GPU, so subclasses let the CPU pass for one.
"""
import functools
import importlib
import os
import sys
from unittest import mock

import torch

lightning = importlib.import_module(os.environ.get("LIGHTNING_PACKAGE", "lightning.pytorch"))
strategies = lightning.strategies


class CpuFSDP(strategies.FSDPStrategy):
    def _setup_model(self, model):
        """Lightning passes the device's index to FSDP, and the CPU has none."""
        fsdp = importlib.import_module("torch.distributed.fsdp").FullyShardedDataParallel
        plain = fsdp.__init__

        @functools.wraps(plain)
        def on_cpu(*args, **kwargs):
            plain(*args, **{**kwargs, "device_id": torch.device("cpu")})

        with mock.patch.object(fsdp, "__init__", on_cpu):
            return super()._setup_model(model)


class CpuDeepSpeed(strategies.DeepSpeedStrategy):
    root_device = torch.device("cpu", 0)  # DeepSpeed needs an index

    def setup_environment(self):
        module = sys.modules[strategies.DeepSpeedStrategy.__module__]
        with mock.patch.multiple(module, CUDAAccelerator=object, _validate_device_index_selection=mock.Mock()):
            super().setup_environment()


def sharded(name, world_size):
    """With "fsdp2", the module's configure_model() must call fully_shard()."""
    if name == "fsdp2":
        return strategies.ModelParallelStrategy(data_parallel_size=world_size, tensor_parallel_size=1)
    if name == "fsdp":
        return CpuFSDP(auto_wrap_policy={torch.nn.Linear})
    os.environ["DS_ACCELERATOR"] = "cpu"
    importlib.import_module("deepspeed.comm.torch").build_shm_op = lambda: None  # it would compile an allreduce
    return CpuDeepSpeed(stage=int(name.removeprefix("zero")), logging_batch_size_per_gpu=2, overlap_comm=False,
                        allgather_bucket_size=1000, reduce_bucket_size=1000)
