"""Checks what a snapshot's pickles may rebuild. The folder `marker` appears if one of them gets code to run."""
import argparse
import collections
import dataclasses
import enum
import functools
import gc
import io
import os
import pickle
import random
import subprocess
import sys
import tarfile
import types
import typing
import weakref
from pathlib import Path

import numpy
import omegaconf
import torch
import torchmetrics
import transformers
from ddlaunch import Error
from ddlaunch.pytorch.state import rebuilding
from ddlaunch.pytorch.state.inspection import Inspection
from ddlaunch.pytorch.state.permits import Permits, Refused
from ddlaunch.pytorch.state.unpickling import load_file, unpickle
from ddlaunch.pytorch.trainers.hugging_face.overrides import folder_with


def mark(*_):
    os.makedirs("marker", exist_ok=True)


def was_marked():
    found = os.path.isdir("marker")
    if found:
        os.rmdir("marker")
    return found


class Color(enum.Flag):
    RED, BLUE = 1, 2


class Span(typing.NamedTuple):
    first: int
    last: int


@dataclasses.dataclass(frozen=True)
class Frozen:
    __slots__ = ("value",)
    value: typing.Any


@dataclasses.dataclass
class Noisy:
    """Each way of making or filling it, other than from its attributes, leaves the marker."""

    value: int = 0

    def __new__(cls, *_):
        mark()
        return super().__new__(cls)

    def __setattr__(self, name, value):
        mark()
        super().__setattr__(name, value)

    def run(self):
        mark()


class NoisyDict(collections.OrderedDict):
    def __init__(self, **members):
        mark()
        super().__init__(**members)

    def __setitem__(self, key, value):
        mark()
        super().__setitem__(key, value)


class SetsItsState:
    def __init__(self):
        self.value = 1

    def __setstate__(self, state):
        mark()


class CleansUp:
    def __del__(self):
        mark()


class Calls:
    def __init__(self, *reduced):
        self.reduced = reduced

    def __reduce__(self):
        return self.reduced


def loaded(value, permits=None, protocol=4):
    data, permits = pickle.dumps(value, protocol), permits or Permits()
    was_marked()
    assert permits.refusal(Inspection(data)) is None, permits.refusal(Inspection(data))
    back = unpickle(data, permits)
    assert not was_marked() and type(back) is type(value), value
    return back


def assert_refused(data, permits=None):
    permits = permits or Permits()
    was_marked()
    assert permits.refusal(Inspection(data)), data
    try:
        unpickle(data, permits)
    except Refused:
        assert not was_marked(), data
    else:
        raise AssertionError(f"{data} was loaded")


def data_comes_back_without_a_call():
    fields = numpy.array([(1, None)], [("number", ">i4"), ("thing", object)])
    values = [Color.RED | Color.BLUE, Span(1, 2), Frozen({3}), Noisy(4), NoisyDict(key=5), Path("a"), type(None),
              argparse.Namespace(kind=torch.bfloat16, activation=torch.nn.functional.gelu, reduce=torch.mean),
              collections.defaultdict(Noisy), collections.deque([1], 3), torch.ones(2), torch.eye(2).to_sparse(),
              numpy.arange(6.0).reshape(2, 3).T, numpy.float32(2), numpy.array([None, "a"]), fields,
              numpy.array(["2020-01-02"], "M8[D]"), torch.nn.Linear(1, 1), transformers.TrainerState(global_step=3),
              transformers.BertConfig(), transformers.BatchEncoding({"ids": [1]}),
              transformers.modeling_outputs.BaseModelOutput(torch.ones(1)),
              omegaconf.OmegaConf.create({"rate": 0.1, "layers": [1, {"same": "${rate}"}], "path": Path("a")})]
    for value in values:
        for protocol in (2, 4, 5):
            assert repr(loaded(value, protocol=protocol)) == repr(value), value
    for generator in (random.Random(1), numpy.random.default_rng(1), numpy.random.RandomState(1)):
        assert loaded(generator).random() == generator.random()
    metric = torchmetrics.MeanMetric()
    metric.update(3.0)
    assert loaded(metric).compute() == 3
    model = torch.nn.Linear(1, 1)
    scheduler = torch.optim.lr_scheduler.OneCycleLR(torch.optim.SGD(model.parameters(), 0.1), 1, total_steps=9)
    assert loaded(scheduler).get_last_lr() == scheduler.get_last_lr()


def code_is_refused():
    for value in (Calls(mark, ()), Calls(os.makedirs, ("marker",)), Calls(Noisy, (1,)), SetsItsState(), CleansUp(),
                  functools.partial(mark), Noisy().run, subprocess.Popen, numpy.array([mark]),
                  Calls(getattr, (torch.nn.functional.gelu, "__globals__")), torch.fx.symbolic_trace(torch.nn.ReLU())):
        assert_refused(pickle.dumps(value))
    nested = pickle.dumps(Calls(torch.storage._load_from_bytes, (5 * pickle.dumps(Calls(mark, ()), 2),)))
    was_marked()
    try:
        unpickle(nested, Permits())
    except pickle.UnpicklingError:
        assert not was_marked()
    else:
        raise AssertionError("the inner pickle was loaded")
    assert_refused(b"ctorch.nn.functional\ntorch.os.makedirs\n(Vmarker\ntR.")
    assert_refused(b"(Vmarker\ni__main__\nNoisy\n.")


def a_class_is_never_handed_out():
    data = pickle.dumps(functools.partial(dict, kind=Noisy))
    assert "Noisy" in Permits().refusal(Inspection(data))
    assert not callable(unpickle(data, Permits())()["kind"])


def a_load_keeps_nothing_until_the_garbage_collector_runs():
    snapshot = Noisy()  # A real replacement is a method of an object that holds the snapshot.
    freed = weakref.ref(snapshot)
    gc.disable()
    assert unpickle(pickle.dumps([1]), Permits(), distributed=snapshot.run) == [1]
    del snapshot
    assert freed() is None
    gc.enable()


def no_module_is_imported():
    Path("late.py").write_text("import os\nos.makedirs('marker')\nclass Late: pass\n")
    sys.path.insert(0, "")
    data, permits = b"\x80\x02clate\nLate\n)\x81.", Permits.of_program([])
    assert_refused(data, permits)
    __import__("late")
    assert permits.refusal(Inspection(data), is_saving=True) and not permits.refusal(Inspection(data))


def a_bound_method_allows_only_itself():
    permits = Permits.of_program([], [Noisy().run])
    assert unpickle(pickle.dumps(Noisy().run), permits).__func__ is Noisy.run
    assert_refused(pickle.dumps(Calls(getattr, (Noisy().run, "__globals__"))), permits)


def the_program_can_allow_more():
    data = pickle.dumps([SetsItsState(), Noisy().run])
    with torch.serialization.safe_globals([SetsItsState, Noisy.run]):
        was_marked()
        assert Permits().refusal(Inspection(data)) is None
        assert unpickle(data, Permits())[1].__func__ is Noisy.run and was_marked()


def a_checkpoint_obeys_the_same_rule():
    for value in ([torch.ones(2), Span(1, 2), b"bytes", {1}], Calls(mark, ())):
        file = io.BytesIO()
        torch.save(value, file)
        file.seek(0)
        was_marked()
        try:
            assert repr(load_file(torch.load, Permits(), file, weights_only=False)) == repr(value)
        except Refused:
            assert isinstance(value, Calls)
        assert not was_marked()


def assert_stopped(value, error=Refused):
    """Checks a pickle that names only what is allowed, so that nothing but the load itself can stop it."""
    data = pickle.dumps(value)
    was_marked()
    try:
        unpickle(data, Permits())
    except error:
        assert not was_marked(), data
    else:
        raise AssertionError(f"{data} was loaded")


def serialized(value):
    file = io.BytesIO()
    torch.save(value, file)
    return Calls(rebuilding.serialized, (file.getvalue(),))


def a_serialized_tensor_obeys_the_same_rule():
    for tensor in (torch.eye(2).to_sparse(), torch.eye(2).to_sparse_csr(), torch.empty(2, device="meta"),
                   torch.quantize_per_tensor(torch.ones(2), 0.5, 0, torch.qint8), torch.ones(2, dtype=torch.uint16),
                   torch.nested.nested_tensor([torch.ones(1), torch.ones(2)])):
        assert repr(unpickle(pickle.dumps(serialized(tensor)), Permits())) == repr(tensor)
    file, call = io.BytesIO(), pickle.dumps(Calls(mark, ()), 2)
    with tarfile.open(fileobj=file, mode="w") as archive:
        member = tarfile.TarInfo("storages")
        member.size = len(call)
        archive.addfile(member, io.BytesIO(call))
    Path("old.tar").write_bytes(file.getvalue())
    try:
        load_file(torch.load, Permits(), "old.tar", weights_only=True)
    except Refused:
        assert not was_marked()
    else:
        raise AssertionError("the archive was loaded")
    assert_stopped(serialized(Calls(mark, ())))
    assert_stopped(serialized(collections.defaultdict(Noisy)))


def a_factory_is_not_called_by_the_load():
    assert loaded(collections.defaultdict(Noisy, key=1)).default_factory is Noisy
    assert_stopped(Calls(numpy.dtype, ("V8",), (3, "|", None, ("a",), collections.defaultdict(Noisy), 8)), KeyError)


def no_object_gives_numpy_an_address():
    source = numpy.ones(2)
    special = {"__array_interface__": source.__array_interface__}
    assert_stopped(types.SimpleNamespace(**special))
    assert_stopped(Calls(rebuilding.subclass, (torch.Tensor, torch.ones(1), special)))
    # This class answers for an attribute with its item of that name.
    items, dtype = [(transformers.BatchEncoding(special), None)], numpy.dtype([("pair", "f8", 2), ("thing", object)])
    assert_stopped(Calls(rebuilding.numpy_array, (dtype, (1,), items)))
    assert_stopped(Calls(numpy.ndarray, (), (1, (1,), dtype, False, items)))
    assert loaded(numpy.array([(source, None)], dtype))["pair"].sum() == 2


def no_file_leaves_its_folder():
    for name in (os.path.abspath("outside"), "a/../../../outside"):
        try:
            with folder_with({name: b""}, 1):
                raise AssertionError(f"{name} was written")
        except Error:
            assert not os.path.exists("outside")


for check in (data_comes_back_without_a_call, code_is_refused, a_class_is_never_handed_out, no_module_is_imported,
              a_bound_method_allows_only_itself, the_program_can_allow_more, a_checkpoint_obeys_the_same_rule,
              a_serialized_tensor_obeys_the_same_rule, a_factory_is_not_called_by_the_load,
              no_object_gives_numpy_an_address, no_file_leaves_its_folder,
              a_load_keeps_nothing_until_the_garbage_collector_runs):
    check()
print("all passed")
