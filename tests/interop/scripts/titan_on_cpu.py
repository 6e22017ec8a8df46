"""Importing this lets torchtitan 0.4.0 train over Gloo ranks on the CPU."""
import collections
import types

import torch
from torch.distributed.fsdp import FSDPModule
from torchtitan.components.optim import optim
from torchtitan.distributed import parallelism_context
from torchtitan.distributed import utils as distributed_utils
from torchtitan.models.common.attention import VarlenInnerAttention
from torchtitan.observability import metrics
from torchtitan.tools import utils


def take_the_cpu_for_a_gpu():
    """torchtitan asks its device for a name and for statistics of its memory."""
    device = types.SimpleNamespace(**vars(torch.cpu))
    device.get_device_name = lambda *_: "cpu"
    device.get_device_properties = lambda _: types.SimpleNamespace(total_memory=1 << 30)
    device.memory_stats = lambda _: collections.defaultdict(int)
    device.current_device = lambda: 0
    device.reset_peak_memory_stats = device.empty_cache = lambda: None
    for module in (utils, metrics, optim, distributed_utils, parallelism_context):
        module.device_type, module.device_module = "cpu", device
    utils.get_local_device = distributed_utils.get_local_device = lambda: torch.device("cpu")


def plain_attention(self, q_THK, k_THK, v_THV, **_):  # noqa: N803  (torchtitan reads these names)
    heads_first = (one.transpose(0, 1) for one in (q_THK, k_THK, v_THV))
    return torch.nn.functional.scaled_dot_product_attention(*heads_first, is_causal=True).transpose(0, 1)


take_the_cpu_for_a_gpu()
VarlenInnerAttention.forward = plain_attention  # its kernel needs a GPU
FSDPModule.set_gradient_divide_factor = lambda *_: None  # Gloo lacks the reduction that this selects
