"""Cases of named state: `named_state_cases.py save|load DEVICE CASE...`. A failed case prints its traceback.

One launch trains each case, takes snapshots, and notes the state. Another, perhaps of another size, loads and compares.
"""
import collections
import contextlib
import copy
import dataclasses
import gc
import os
import pickle
import random
import sys
import traceback
from pathlib import Path
from unittest import mock

import ddlaunch
import numpy as np
import torch
from ddlaunch.pytorch.state import NamedState, get_state, has_state, unpickling
from ddlaunch.pytorch.stored_formats.release_0_3 import loops
from host_kernels import HostKernels
from release_0_3_parts import write_state
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import CPUOffloadPolicy, FullyShardedDataParallel, fully_shard
from torch.distributed.tensor import DTensor, Partial
from torch.distributed.tensor.parallel import ColwiseParallel, RowwiseParallel, parallelize_module
from torch.nn.parallel import DistributedDataParallel

IS_LOADING, DEVICE = sys.argv[1] == "load", sys.argv[2]
RANK, WORLD = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
STEPS = 3


def plain(value):
    """Whole values that == compares bit by bit."""
    if isinstance(value, DTensor):
        return plain(value.full_tensor())
    if hasattr(value, "__tensor_flatten__"):
        return [plain(getattr(value, name)) for name in value.__tensor_flatten__()[0]]
    if isinstance(value, torch.Tensor):
        values = value.detach().cpu().to_dense().resolve_conj().flatten().clone(memory_format=torch.contiguous_format)
        return str(value.dtype), tuple(value.shape), value.device.type, values.view(torch.uint8).numpy().tobytes()
    if has_state(value):
        return plain(get_state(getattr(value, "module", value)))
    if isinstance(value, dict):
        return {key: plain(member) for key, member in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(member) for member in value]
    return sorted(value) if isinstance(value, set) else repr(value)


def raises(kind, action, *arguments):
    try:
        action(*arguments)
    except kind as error:
        return str(error)
    raise AssertionError(f"no {kind.__name__}")


class Box:
    """An object of the program, which takes over whatever it is given."""

    def __init__(self, **values):
        vars(self).update(values)

    def state_dict(self):
        return dict(vars(self))

    def load_state_dict(self, state):
        vars(self).update(state)


class Case:
    frozen = "keep"
    cause = None  # a word of the reason for a fixed size
    misfit = None  # the name that the load's error has

    def __init__(self):
        torch.manual_seed(int(IS_LOADING))
        self.layers = self.make_layers().to(DEVICE)
        self.model = self.wrap(self.layers)
        self.optimizer = self.make_optimizer()
        self.objects = {"model": self.model, "optimizer": self.optimizer, **self.more()}

    def make_layers(self):
        """On three and four ranks, some shards are short and some are empty."""
        return nn.Sequential(nn.Linear(5, 10), nn.Linear(10, 7), nn.Linear(7, 2))

    def wrap(self, layers):
        return DistributedDataParallel(layers) if WORLD > 1 else layers

    def make_optimizer(self):
        return torch.optim.AdamW(self.model.parameters(), foreach=False)

    def more(self):
        return {}

    def batch(self, step):
        return torch.arange(20.0).reshape(4, 5).add(step + RANK).sin().to(DEVICE)

    def train(self, step):
        self.model(self.batch(step)).square().mean().backward()
        self.optimizer.step()
        self.optimizer.zero_grad()
        self.change(step)

    def change(self, step):
        """The rest of a step."""

    def observe(self):
        return plain(self.objects)

    def expected_on_new_rank(self, of_rank_0, _fresh, _loaded):
        return of_rank_0

    def verify(self, snapshot):
        """Further checks after the load."""


class Ddp(Case):
    """Tied weights, buffers that differ by rank, and a scheduler."""

    def make_layers(self):
        layers = nn.Sequential(nn.Linear(5, 5), nn.BatchNorm1d(5), nn.Linear(5, 5))
        layers[2].weight = layers[0].weight
        return layers

    def more(self):
        return {"scheduler": torch.optim.lr_scheduler.MultiStepLR(self.optimizer, [1, 4]), "scaler": None}

    def change(self, _step):
        self.objects["scheduler"].step()


class Fsdp(Case):
    def wrap(self, layers):
        return fully_shard(layers, mesh=init_device_mesh("cpu", (WORLD,))) if WORLD > 1 else layers


class Hsdp(Case):
    def wrap(self, layers):
        shape = (1, WORLD) if IS_LOADING else (2, WORLD // 2)
        return fully_shard(layers, mesh=init_device_mesh("cpu", shape, mesh_dim_names=("copies", "shards")))


class FsdpWithTensorParallel(Case):
    """The last layer lies on a part of the mesh."""

    def wrap(self, layers):
        if IS_LOADING and WORLD % 2:
            return Fsdp.wrap(self, layers)
        mesh = init_device_mesh("cpu", (WORLD // 2, 2), mesh_dim_names=("data", "tensor"))
        parallelize_module(layers, mesh["tensor"], {"0": ColwiseParallel(), "1": RowwiseParallel()})
        return fully_shard(layers, mesh=mesh["data"])


class Stages(Case):
    """As in a pipeline, equal names stand for different weights."""

    cause = "`model`"

    def wrap(self, layers):
        mesh = init_device_mesh("cpu", (2, WORLD // 2), mesh_dim_names=("stage", "data"))
        return fully_shard(layers, mesh=mesh["data"])


class PartialSums(Case):
    cause = "`sums`"

    def mesh_shape(self):
        return (2, WORLD // 2)

    def more(self):
        return {"sums": DTensor.from_local(torch.zeros(3), init_device_mesh("cpu", self.mesh_shape()), 2 * [Partial()])}

    def change(self, _step):
        self.objects["sums"].to_local().add_(RANK)


class PartialSumsOnAnotherMesh(PartialSums):
    misfit = "`sums`"

    def mesh_shape(self):
        return (1, WORLD) if IS_LOADING else super().mesh_shape()


class WrappedShardsOnAnotherMesh(PartialSumsOnAnotherMesh):
    def more(self):
        from torch.testing._internal.two_tensor import TwoTensor
        pair, mesh = TwoTensor(torch.zeros(3), torch.zeros(3)), init_device_mesh("cpu", self.mesh_shape())
        return {"sums": DTensor.from_local(pair, mesh, 2 * [Partial()])}

    def observe(self):
        return plain(self.model)


class StepsInBackward(Case):
    """DDP's communication hook runs an optimizer, and the program has gradient hooks of its own."""

    def wrap(self, layers):
        self.calls = []
        layers[0].bias.register_hook(self.calls.append)
        layers[0].bias.register_post_accumulate_grad_hook(self.calls.append)
        model = super().wrap(layers)
        model._register_fused_optim(torch.optim.SGD, 0.1, weight_decay=0.1)
        return model

    def change(self, _step):
        assert len(self.calls) == 2
        self.calls.clear()


class Zero(Case):
    cause = "ZeroRedundancyOptimizer"

    def make_optimizer(self):
        from torch.distributed.optim import ZeroRedundancyOptimizer
        return ZeroRedundancyOptimizer(self.model.parameters(), torch.optim.Adam)

    def observe(self):
        return plain([self.model, self.optimizer.optim])


class FlatParameters(Case):
    cause, original_parameters = "FullyShardedDataParallel", False

    def wrap(self, layers):
        options = {"device_id": torch.device("cpu"), "use_orig_params": self.original_parameters}
        layers[1] = FullyShardedDataParallel(layers[1], **options)
        return FullyShardedDataParallel(layers.append(nn.BatchNorm1d(2)), **options)

    def observe(self):
        return plain([*self.model.parameters(), *self.model.buffers(), self.optimizer])


class FlatOriginalParameters(FlatParameters):
    original_parameters = True


class Evaluated(Case):
    """A forward pass without a backward pass leaves the root's weights gathered, before each snapshot and load."""

    def change(self, _step):
        self.observe()

    def observe(self):
        with torch.no_grad():
            return plain(self.model(self.batch(0)))


class EvaluatedFlatParameters(Evaluated, FlatParameters):
    pass


class EvaluatedOriginalParameters(Evaluated, FlatOriginalParameters):
    pass


class EvaluatedFsdp(Evaluated):
    def wrap(self, layers):
        return fully_shard(layers, mesh=init_device_mesh(DEVICE, (WORLD,)), reshard_after_forward=False)


class Momentum(torch.optim.Optimizer):
    """Another package's optimizer. Its state has another type than the parameters, and its load makes a deep copy."""

    def __init__(self, parameters, noise=0):
        super().__init__(parameters, {"lr": 0.01})
        self._noise = noise

    def step(self):
        for parameter in self.param_groups[0]["params"]:
            state = self.state[parameter]
            if not state:
                state["sum"] = torch.zeros_like(parameter, dtype=torch.float64)
            parameter.data.sub_(state["sum"].mul_(0.9).add_(parameter.grad), alpha=0.01)
            state["noise"] = torch.tensor(self._noise).to(DEVICE)

    def load_state_dict(self, state):
        super().load_state_dict(copy.deepcopy(state))


class ForeignOptimizer(Case):
    def make_optimizer(self):
        return Momentum(self.model.parameters())


class OptimizerThatDiffers(Case):
    cause = "`optimizer`"

    def make_optimizer(self):
        return Momentum(self.model.parameters(), noise=RANK)


class FrozenThatDiffers(Case):
    cause = "`model`"

    def make_layers(self):
        layers = super().make_layers()
        layers.codes = nn.Parameter(torch.zeros(3), False)
        return layers

    def change(self, step):
        self.layers.codes.data += RANK * step


class OwnAndShared(Case):
    def more(self):
        return {"average": copy.deepcopy(self.layers).requires_grad_(False), "reader": Box(position=RANK),
                "counts": {"tokens": 0, "seen": 0, "words": set(), "model": self.model},
                "saver": Box(best=0) if RANK == 0 else None, "began_differently": Box(value=RANK),
                "own": [torch.Generator().manual_seed(RANK), random.Random(RANK), np.random.default_rng(RANK)],
                "common": torch.Generator().manual_seed(7)}

    def change(self, step):
        named = self.objects
        named["average"][0].weight.lerp_(self.layers[0].weight.detach(), 0.5)
        named["reader"].position += WORLD
        named["began_differently"].value = 100
        named["counts"].update(tokens=step + 1, seen=RANK + 1, words=set("abcdefgh"))
        torch.rand(1, generator=named["common"])
        named["own"][1].random()

    def expected_on_new_rank(self, of_rank_0, fresh, loaded):
        kept = {name: fresh[name] for name in ("reader", "saver", "began_differently")}
        return {**of_rank_0, **kept, "own": loaded["own"], "counts": {**of_rank_0["counts"], "seen": "0"}}

    def verify(self, _snapshot):
        of_torch, of_python, of_numpy = copy.deepcopy(self.objects["own"])
        for number in (torch.rand(1, generator=of_torch).item(), of_python.random(), of_numpy.random()):
            assert len(set(ddlaunch.all_gather(number))) == WORLD


class SeededAlike(Case):
    """Each generator is named by its seeds on four ranks. The old ranks' last ones drift apart."""

    def more(self):
        return {"0011": torch.Generator().manual_seed(RANK // 2), "0101": random.Random(RANK % 2),
                "0000": np.random.default_rng(0)}

    def change(self, _step):
        self.objects["0101"].random()
        self.objects["0000"].random(1 + RANK)

    def expected_on_new_rank(self, _of_rank_0, _fresh, loaded):
        return loaded

    def verify(self, _snapshot):
        for name, first_equals in (("0011", [0, 0, 2, 2]), ("0101", [0, 1, 0, 1]), ("0000", [0, 1, 2, 2])):
            states = ddlaunch.all_gather(repr(plain(self.objects[name])))
            assert list(map(states.index, states)) == first_equals, name


class InsideAnObject(Case):
    """The case names itself, as for torch.distributed.checkpoint. Its second optimizer begins after the snapshots."""

    def __init__(self):
        super().__init__()
        self.late, self.steps = torch.optim.NAdam(self.layers[2].parameters(), foreach=False), []
        self.optimizer.register_step_post_hook(lambda *_: self.steps.append(None))
        self.objects = {"whole": self}

    def make_optimizer(self):
        return torch.optim.AdamW(self.layers[:2].parameters(), foreach=False)

    def state_dict(self):
        return get_state_dict(self.model, [self.optimizer, self.late])

    def load_state_dict(self, state):
        set_state_dict(self.model, [self.optimizer, self.late], model_state_dict=state[0], optim_state_dict=state[1])

    def change(self, step):
        assert self.optimizer.state[self.layers[0].weight]["step"] == step + 1 and not self.late.state
        assert len(self.steps) == (1 if IS_LOADING else step + 1)
        if step == STEPS:
            self.late.step()
        self.late.zero_grad()

    def observe(self):
        return plain([self.model, self.optimizer, self.late])


class LargeInsideAnObject(InsideAnObject):
    def make_layers(self):
        return nn.Sequential(nn.Linear(5, 256), nn.Sequential(*(nn.Linear(256, 256) for _ in range(8))),
                             nn.Linear(256, 1))


class ObjectThatDiffers(Case):
    cause = "`box`"

    def more(self):
        return {"box": Box(weights=torch.zeros(2), count=RANK)}


class ObjectThatDiffersLate(Case):
    """No comparison comes before the third snapshot."""

    misfit = "`box`"

    def more(self):
        return {"box": Box(weights=torch.zeros(2))}

    def change(self, step):
        self.objects["box"].weights += RANK * (step == STEPS - 1)


class UnseededWeights(Case):
    def more(self):
        torch.manual_seed(RANK * IS_LOADING)
        return {"teacher": nn.Linear(2, 2), "wrapped": Box(weights=torch.rand(2)),
                "listed": [torch.rand(2, requires_grad=True)],
                "best": Box(weights=torch.rand(2)) if RANK == 0 else None}

    def expected_on_new_rank(self, of_rank_0, fresh, _loaded):
        return {**of_rank_0, "best": fresh["best"]}


class NarrowMomentum(Momentum):
    """Its sums have 16 bits in memory and 32 in its state_dict()."""

    def step(self):
        super().step()
        for state in self.state.values():
            state["sum"] = state["sum"].bfloat16()

    def state_dict(self):
        whole = super().state_dict()
        return {**whole, "state": {key: {**one, "sum": one["sum"].float()} for key, one in whole["state"].items()}}

    def load_state_dict(self, state):
        super().load_state_dict(state)
        for one in self.state.values():
            one["sum"] = one["sum"].bfloat16()


class ConvertedState(Case):
    def make_optimizer(self):
        return NarrowMomentum(self.model.parameters())

    def observe(self):
        return plain([self.model, list(self.optimizer.state.values())])


class StateOnTheHost(ForeignOptimizer):
    def change(self, _step):
        for state in self.optimizer.state.values():
            state["noise"] = state["noise"].cpu()


class TwoGpus(Case):
    def more(self):
        return {"values": {"moved": torch.zeros(2).to("cuda:0"), "replaced": torch.zeros(2).to("cuda:0")}}

    def train(self, step):
        for name, gpu in (("moved", "cuda:1"), ("replaced", "cuda:0"), ("new", "cuda:0")):
            self.objects["values"][name] = torch.full((2,), float(step)).to(gpu)

    def observe(self):
        return {name: (plain(one), one.device) for name, one in self.objects["values"].items()}


class AddedGroup(Case):
    def make_optimizer(self):
        self.rate = torch.tensor(0.01)
        first = list(self.layers[0].parameters())
        return torch.optim.Adam(first[::-1] if IS_LOADING else first, self.rate, foreach=False)

    def observe(self):
        return plain([self.model, self.rate, [self.optimizer.state.get(one) for one in self.model.parameters()]])

    def change(self, step):
        self.model.zero_grad()
        self.rate.mul_(0.5)
        if step == 1:
            self.add_group()

    def add_group(self):
        self.optimizer.add_param_group({"params": self.layers[1].parameters(), "lr": 0.5})

    def verify(self, _snapshot):
        self.add_group()
        assert len(self.optimizer.param_groups) == 2 and self.optimizer.param_groups[0]["lr"] is self.rate


class Scaled(nn.Linear):
    """As in a 4-bit layer, its state_dict() has scales for which load_state_dict() has no place."""

    class Packed(nn.Parameter):
        pass

    def __init__(self):
        super().__init__(5, 5)
        self.packed, self.scales = self.Packed(torch.randint(9, (5,), dtype=torch.uint8), False), torch.rand(5)
        self.calls = 0
        self.register_buffer("first_input", None)

    def forward(self, batch):
        self.calls += 1
        self.first_input = batch if self.first_input is None else self.first_input
        return super().forward(batch) * self.scales * self.packed

    def _save_to_state_dict(self, destination, prefix, keep_vars):
        super()._save_to_state_dict(destination, prefix, keep_vars)
        destination[f"{prefix}packed.scales"] = self.scales

    def get_extra_state(self):
        return {"calls": self.calls}

    def set_extra_state(self, state):
        self.calls = state["calls"]


class OddLayers(Case):
    def make_layers(self):
        from torch.testing._internal.two_tensor import TwoTensor
        layers = nn.Sequential(Scaled(), nn.LazyLinear(18), nn.Unflatten(1, (2, 3, 3)), nn.Conv2d(2, 3, 2))
        layers[3].to(memory_format=torch.channels_last)
        layers.register_buffer("pair", TwoTensor(torch.rand(3), torch.rand(3)))
        layers.register_buffer("with_gaps", torch.rand(4, 4)[:, ::2])
        layers.register_buffer("expanded", torch.rand(4).expand(3, 4))
        return layers

    def observe(self):
        return None if nn.parameter.is_lazy(self.layers[1].weight) else super().observe()

    def verify(self, _snapshot):
        weight = self.layers[3].weight
        assert self.optimizer.state[weight]["exp_avg"].stride() == weight.stride()


@dataclasses.dataclass
class Best:
    loss: object


class Values(Case):
    """`box` begins with the model's own tensor and with a view of the data, and a load must overwrite neither."""

    def more(self):
        self.data = torch.arange(8.0)
        box = Box(weights=self.layers[0].weight.data, batch=self.data[:2], history=torch.zeros(0), best=Best(0))
        return {"box": box, "tensor": torch.zeros(3), "array": np.zeros((2, 3), order="F"), "later": {}, "list": []}

    def change(self, step):
        box = self.objects["box"]
        box.weights, box.batch, box.history = box.weights * 2, self.data[step:step + 2], torch.ones(step + 1)
        box.best = Best(torch.tensor(step))
        self.objects["tensor"] += 1
        self.objects["array"][0] += 1
        self.objects["list"].append(step)
        self.objects["later"].update({
            1: torch.ones(1), "1": torch.zeros(2, dtype=torch.bfloat16), (2, "a"): torch.eye(2).to_sparse(),
            "numpy": [np.float32(step), np.array(["a"]), np.array([None, [1]], dtype=object), np.arange(4)[::-1],
                      np.dtype("i2"), np.zeros(2, [("x", "f4")]), np.zeros((0, 2)), np.array(3.0)],
            "torch": [torch.bfloat16, torch.device("cpu"), torch.Size([2]), torch.tensor([1j]).conj()],
            "python": [collections.deque([step], 3), collections.defaultdict(list), 1j, range(3), Path("a"), 2**80,
                       bytearray(2), nn.Identity().state_dict()]})

    def verify(self, _snapshot):
        assert self.data.tolist() == list(range(8))


class Accelerated(Case):
    def more(self):
        import accelerate
        self.accelerator = accelerate.Accelerator(cpu=True)
        self.accelerator.scaler, self.box = torch.amp.GradScaler("cpu"), Box(count=0)
        self.accelerator.register_for_checkpointing(self.box)
        self.accelerator.prepare(self.optimizer)
        return {"accelerator": self.accelerator, "optimizer": None}

    def change(self, step):
        self.accelerator.scaler.set_growth_interval(step + 5)
        self.box.count += 1

    def observe(self):
        return plain([self.model, self.optimizer, self.accelerator.scaler, self.box])


class DeepSpeed(Case):
    cause, stage = "DeepSpeed", 2

    def wrap(self, layers):
        import deepspeed
        deepspeed.ops.__compatible_ops__["deepspeed_shm_comm"] = False  # compiling it would take a minute
        settings = {"train_micro_batch_size_per_gpu": 4, "zero_allow_untested_optimizer": True,
                    "zero_optimization": {"stage": self.stage, "reduce_bucket_size": 1000}}
        return deepspeed.initialize(model=layers, optimizer=torch.optim.AdamW(layers.parameters()), config=settings)[0]

    def make_optimizer(self):
        return self.model.optimizer

    def train(self, step):
        self.model.backward(self.model(self.batch(step)).square().mean())
        self.model.step()

    def observe(self):
        with torch.no_grad():
            return plain([self.model(self.batch(0)), self.model.global_steps])


class DeepSpeedStage3(DeepSpeed):
    stage = 3


class DeepSpeedReference(DeepSpeedStage3):
    """Engines without an optimizer. In bfloat16 or stage 3, DeepSpeed gives them a stand-in."""

    def more(self):
        import deepspeed
        settings = [{}, {"bf16": {"enabled": True}}, {"zero_optimization": {"stage": 3}}]
        configs = [{"train_micro_batch_size_per_gpu": 4, **one} for one in settings]
        return {"references": [deepspeed.initialize(model=self.make_layers(), config=one)[0] for one in configs]}

    def observe(self):
        with torch.no_grad():
            return plain([one(self.batch(0).to(one.module[0].weight.dtype)) for one in self.objects["references"]])

    def verify(self, _snapshot):
        """An engine that really offloads would need DeepSpeed's compiled extension."""
        for option in ("zero_offload_optimizer", "zero_offload_param"):
            with mock.patch.object(self.model, option, lambda: Box(device="nvme")):
                assert "NVMe" in raises(TypeError, NamedState, self.objects)


class Frozen(Case):
    """Only checksums are kept of `base`. `average` looks frozen too, but one element changes in the last step."""

    frozen, seed = "check", 5

    def make_layers(self):
        layers = super().make_layers()
        torch.manual_seed(self.seed)
        layers.base, layers.average = (nn.Parameter(torch.rand(rows, 1000), False) for rows in (1001, 10))
        return layers

    def wrap(self, layers):
        return Fsdp.wrap(self, layers)

    def change(self, step):
        if step == STEPS - 1 and RANK == WORLD - 1:
            average = self.layers.average.data
            (average.to_local() if WORLD > 1 else average)[0, 5] += 1

    def verify(self, snapshot):
        size = sum(path.stat().st_size for path in Path(type(self).__name__).rglob(f"*-step{snapshot.step}-*"))
        assert 0 < size < self.layers.base.numel(), size


class FrozenWithoutSeed(Frozen):
    misfit, seed = "`model.base`", int(IS_LOADING)


class OtherShape(Case):
    misfit = "`model.2.weight`"

    def make_layers(self):
        return super().make_layers()[:2].append(nn.Linear(7, 2 + IS_LOADING))


class OtherTypeOnOneRank(Case):
    misfit = "`box.sums`"

    def more(self):
        return {"box": Box(sums=torch.zeros(2, dtype=torch.int32 if IS_LOADING and RANK == WORLD - 1 else None))}


class FewerLayers(Case):
    misfit = "`model.2.weight`"

    def make_layers(self):
        return super().make_layers()[:3 - IS_LOADING]


class MakesAFolder:
    def __reduce__(self):
        return os.mkdir, ("made-by-a-pickle",)


class CallInThePickle(Case):
    misfit = "mkdir"

    def more(self):
        return {"box": Box(value=None)}

    def change(self, _step):
        self.objects["box"].value = MakesAFolder()

    def verify(self, _snapshot):
        sets_an_attribute_of_a_class = b"ccollections\nCounter\nN(Vmark\nI1\nd\x86b."
        for data in (pickle.dumps(MakesAFolder()), sets_an_attribute_of_a_class):
            raises(pickle.UnpicklingError, unpickling.unpickle, data, unpickling.Permits())
        assert not Path("made-by-a-pickle").exists()


class AllowedClass(Case):
    def more(self):
        torch.serialization.add_safe_globals([Best])
        return {"box": Box(value=None)}

    def change(self, step):
        self.objects["box"].value = Best(step)


class MostlyFrozen(Case):
    """For the GPU's memory: nearly all state is frozen weights and an average."""

    def make_layers(self):
        layers = super().make_layers()
        layers.base = nn.Parameter(torch.rand(1 << 20), False)
        return layers

    def more(self):
        return {"average": Box(weights=[torch.rand(1 << 20).to(DEVICE)])}


class MostlyOptimizer(ForeignOptimizer):
    def make_layers(self):
        return nn.Sequential(nn.Linear(5, 256), *(nn.Linear(256, 256) for _ in range(8)))


class Offloaded(MostlyOptimizer):
    """Its shards and their moments stay on the host. The gradients are made up."""

    def wrap(self, layers):
        return fully_shard(layers, mesh=init_device_mesh("cuda", (WORLD,)), offload_policy=CPUOffloadPolicy())

    make_optimizer = Case.make_optimizer

    def train(self, _step):
        for parameter in self.model.parameters():
            parameter.grad = parameter.detach().clone()
        self.optimizer.step()

    def observe(self):
        moments = [state["exp_avg"] for state in self.optimizer.state.values()]
        return plain([one.to_local() for one in (*self.model.parameters(), *moments)])


class OfRelease03(MostlyFrozen):
    """The parts are what resumable() of that release wrote."""

    def more(self):
        return {"box": Box(sums=torch.rand(2).to(DEVICE))}

    def take(self, snapshots, step):
        with snapshots.taking(step) as writer:
            write_state(writer.replicated, (self.model.state_dict(), self.optimizer.state_dict(), None))
            write_state(writer.own, {"state": (({}, [], [], None), None, self.objects["box"].state_dict())})


def agree_on_fit(_snapshots, misfit):
    """The library's function would also end the job, and with it the other cases."""
    for text in filter(None, ddlaunch.all_gather(misfit)):
        raise ddlaunch.Error(text)


def peak_of_gpu():
    return torch.cuda.max_memory_allocated() if DEVICE == "cuda" else 0


def save(case, state, snapshots, name):
    for step in range(STEPS):
        case.train(step)
        if isinstance(case, OfRelease03):
            case.take(snapshots, step + 1)
        else:
            state.take(step + 1, own=lambda: {"rank": torch.tensor(RANK)})
            state.settle()
        assert snapshots.wait()
    assert case.cause in state.fixed_size_cause if case.cause else not state.fixed_size_cause, state.fixed_size_cause
    peak, saved = peak_of_gpu(), case.observe()
    case.train(STEPS)
    Path(f"{name}.{RANK}").write_bytes(pickle.dumps((saved, case.observe(), peak)))


def load(case, state, snapshots, snapshot, name):
    is_new, fresh = snapshot.world_size <= RANK, case.observe()
    if case.misfit:
        with mock.patch("ddlaunch.pytorch.state.named.agree_on_fit", agree_on_fit):
            error = raises(ddlaunch.Error, state.load, snapshot)
        snapshots.mark_loaded()
        assert case.misfit in error and case.observe() == fresh, error
        case.verify(snapshot)
        return
    saved, after_a_step, peak = pickle.loads(Path(f"{name}.{0 if is_new else RANK}").read_bytes())
    for _ in range(2):
        if isinstance(case, OfRelease03):
            loops.load(loops.LoopObjects(state, case.objects).read(snapshot), snapshot, RANK)
        else:
            state.load(snapshot)
        assert peak_of_gpu() <= 1.1 * peak, (peak_of_gpu(), peak)
        loaded = case.observe()
        assert loaded == (case.expected_on_new_rank(saved, fresh, loaded) if is_new else saved)
    if snapshot.has_pieces:
        assert state.own_values(snapshot) == (None if is_new else {"rank": RANK})
    snapshots.mark_loaded()
    case.verify(snapshot)
    case.train(STEPS)
    if snapshot.world_size == WORLD and not isinstance(case, Hsdp):  # another mesh adds in another order
        assert case.observe() == after_a_step


def run(name):
    case = globals()[name]()
    if DEVICE == "cuda":
        gc.collect()
        torch.cuda.reset_peak_memory_stats()
    is_old = isinstance(case, OfRelease03)
    state = NamedState(case.objects, case.frozen)
    snapshots = ddlaunch.Snapshots(name, identity=name, any_world_size=state.fixed_size_cause is None)
    if IS_LOADING or not is_old:
        state.attach(snapshots)
    snapshot = snapshots.resume()
    if IS_LOADING:
        load(case, state, snapshots, snapshot, name)
    else:
        save(case, state, snapshots, name)
    snapshots.close()


def main():
    torch.distributed.init_process_group("gloo")
    if DEVICE == "cuda":
        torch.cuda.set_device(1)
    for name in sys.argv[3:]:
        try:
            computes_on_gpu = DEVICE == "cuda" and name not in ("Offloaded", "TwoGpus")
            with HostKernels() if computes_on_gpu else contextlib.nullcontext():
                run(name)
            os.write(1, f"passed {name}\n".encode())
        except Exception:
            os.write(2, f"{name}: {traceback.format_exc()}".encode())
        assert DEVICE != "cuda" or name == "TwoGpus" or torch.cuda.max_memory_allocated(0) == 0
    ddlaunch.barrier()
    torch.distributed.destroy_process_group()


main()
