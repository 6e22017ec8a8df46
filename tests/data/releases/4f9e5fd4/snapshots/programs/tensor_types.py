"""Two kinds of tensor subclass, which a snapshot's pickles rebuild in different ways."""
import torch
from torch.utils._pytree import tree_map_only


class Subclass(torch.Tensor):
    pass


class Wrapper(torch.Tensor):
    """Keeps its values in another tensor, as quantised tensors do."""

    def __new__(cls, inner):
        return torch.Tensor._make_wrapper_subclass(cls, inner.shape, dtype=inner.dtype)

    def __init__(self, inner):
        self.inner = inner

    def __tensor_flatten__(self):
        return ["inner"], None

    @staticmethod
    def __tensor_unflatten__(tensors, *_):
        return Wrapper(tensors["inner"])

    @classmethod
    def __torch_dispatch__(cls, function, types, args=(), kwargs=None):
        result = function(*tree_map_only(cls, lambda one: one.inner, args), **(kwargs or {}))
        return tree_map_only(torch.Tensor, cls, result)
