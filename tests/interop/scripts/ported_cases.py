"""Loops that were ported from resumable() to Training continue each snapshot that resumable() could have taken.

The class OldLoop writes those snapshots in the formats of release 0.6.0 and of release 0.3.0.
"""
import contextlib
import copy
import functools
import os
import random
import types
import weakref
from unittest import mock

import loop_harness
import numpy
import torch
from ddlaunch import Batches, Fields, Training
from ddlaunch._pieces import Misfit
from ddlaunch.pytorch.data import random_state
from ddlaunch.pytorch.data.loader import Loader, has_state
from ddlaunch.pytorch.data.position import Pass
from ddlaunch.pytorch.state import NamedState
from ddlaunch.pytorch.state.tensors import get_modes
from ddlaunch.pytorch.state.unpickling import Permits
from ddlaunch.pytorch.stored_formats.release_0_3 import loops, payload, positions
from loop_harness import Noisy, Part, case, main, note, run, train
from release_0_3_parts import write_state
from torch import nn
from torch.optim.swa_utils import AveragedModel
from torch.utils.data import DataLoader

EPOCHS = 2
ROWS = torch.arange(16.0).reshape(8, 2)


class OldLoop:
    """Takes a snapshot after each fetch from `loader`, and one at the end, as resumable() did."""

    def __init__(self, named, loader, variables, is_of_0_3):
        self._named, self._loader, self._variables, self._is_of_0_3 = named, loader, variables, is_of_0_3
        self._step = 0
        self._snapshots = loop_harness.Snapshots("", None, "", dict, str)
        self._state = NamedState(named)
        self._state.attach(self._snapshots)

    def batches(self, epoch):
        start = {} if has_state(self._loader) else self._start_of_0_3(epoch)
        current = Pass(Loader(self._loader))
        current.begin()
        for index, item in enumerate(current):
            data = {"item": item, "after": current.position()}
            if self._is_of_0_3:
                data = {"item": item, "index": index, "length": Loader(self._loader).length(), "start": start,
                        "state": data["after"]["loader"]}
            self.take(epoch, data)
            yield item

    def take(self, epoch, data):
        values = {"variables": [self._variables()], "random": random_state.capture(),
                  "position": {"number": epoch, "passes": int(bool(data)), "data": data}}
        if self._is_of_0_3:
            self._write_0_3(values)
        else:
            self._state.take(self._step, lambda: {**values, "is_finished": not data}, at_once=True)
            self._state.settle()
        self._step += 1

    def _start_of_0_3(self, epoch):
        sources = [copy.deepcopy(one.state_dict()) if has_state(one) else one.get_state()
                   for one in positions._sources(self._loader)]
        return {"random": random_state.capture(), "had_workers": epoch > 0, "iteration": None, "sources": sources}

    def _write_0_3(self, values):
        models = [one for one in self._named.values() if isinstance(one, nn.Module)]
        others = [one for one in self._named.values() if one not in models]
        own = [*(({}, *get_modes(one), None) for one in models), *(one.state_dict() for one in others)]
        values["random"].update(python=random.getstate(), numpy=numpy.random.get_state(legacy=False))
        with self._snapshots.taking(self._step) as snapshot:
            snapshot.has_pieces = False
            write_state(snapshot.replicated, [*(one.state_dict() for one in models), *[None] * len(others)])
            write_state(snapshot.own, {**values, "state": own})


class Cursor:
    """A loader that knows its position. No epoch is like another."""

    epoch = index = 0

    def __iter__(self):
        while self.index < 3:
            self.index += 1
            yield torch.tensor([self.epoch, self.index], dtype=torch.float)
        self.epoch, self.index = self.epoch + 1, 0

    def state_dict(self):
        return dict(vars(self))

    def load_state_dict(self, state):
        vars(self).update(state)


class Program:
    """Its scheduler and a counter advance at the top of each epoch, and it keeps variables of several kinds."""

    def __init__(self, model, optimizer, make_loader):
        self.model, self.optimizer, self.loader = model, optimizer, make_loader()
        self.scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
        self.scaler = torch.amp.GradScaler("cpu", growth_interval=3)
        self.begun, self.scores, self.sums = 0, [], torch.zeros(2)

    def begin_epoch(self):
        self.scheduler.step()
        self.begun += 1

    def train(self, batch, *values):
        self.sums += batch.reshape(-1, 2).sum(0)
        self.scaler.scale(self.model(batch).square().mean()).backward()
        self.scaler.step(self.optimizer)
        self.scaler.update()
        self.optimizer.zero_grad()
        note(self.model, *values, self.begun, self.sums.tolist(), self.scaler.get_scale())

    def end_epoch(self, total):
        self.scores.append(total + random.random())
        note(self.model, list(self.scores))


def before_the_port(model, optimizer, make_loader, is_of_0_3=False):
    program, step, total, scores = Program(model, optimizer, make_loader), 0, 0.0, []
    program.scores = scores
    named = {"model": model, "optimizer": optimizer, "StepLR": program.scheduler, "GradScaler": program.scaler}
    loop = OldLoop(named, program.loader, lambda: {"step": step, "total": total, "scores": list(scores),
                                                   "self.begun": program.begun, "self.sums": program.sums}, is_of_0_3)
    for epoch in range(EPOCHS):
        program.begin_epoch()
        total = 0.0
        for index, batch in enumerate(loop.batches(epoch)):
            total += batch.sum().item()
            program.train(batch, epoch, index, step)
            step += 1
        program.end_epoch(total)
    loop.take(EPOCHS, None)


def after_the_port(model, optimizer, make_loader, edit=lambda named: named, looks=False):
    program = Program(model, optimizer, make_loader)
    batches = Batches(program.loader)
    named = {"net": model, "adam": optimizer, "schedule": program.scheduler, "scaler": program.scaler, "data": batches,
             "total": 0.0, "scores": program.scores, "sums": program.sums, "program": Fields(program, "begun")}
    training = Training("", **edit(named))
    if looks:
        next(iter(batches))
    for epoch in range(batches.epoch, EPOCHS):
        if batches.index == 0:
            program.begin_epoch()
            training.total = 0.0
        for index, batch in enumerate(batches, batches.index):
            training.total += batch.sum().item()
            program.train(batch, epoch, index, training.step)
            training.step_done()
        program.end_epoch(training.total)
    training.finish()


def continues_exactly(make_loader, is_of_0_3, chosen=slice(None), **options):
    """The ported loop also resumes from the first snapshot that it has taken itself."""
    expected, points, _ = run(functools.partial(before_the_port, make_loader=make_loader, is_of_0_3=is_of_0_3))
    ported = functools.partial(after_the_port, make_loader=make_loader, **options)
    for point in points[chosen]:
        logged, later, said = run(ported, point)
        assert logged == expected[point.logged:] and said.count("\n") == 1, (point.step, said)
        if later and not options:
            logged, _, said = run(ported, later[0])
            assert (logged, said) == (expected[point.logged + later[0].logged:], ""), (point.step, said)


def with_workers(**options):
    return DataLoader(Noisy(), 2, shuffle=True, num_workers=1, **options)


def of_torchdata():
    from torchdata.stateful_dataloader import StatefulDataLoader
    return StatefulDataLoader(Noisy(), 2, shuffle=True)


def of_accelerate():
    from accelerate.data_loader import prepare_data_loader
    return prepare_data_loader(DataLoader(Noisy(), 1, shuffle=True), num_processes=2, process_index=0)


def shuffled(**options):
    return DataLoader(Noisy(), 2, shuffle=True, **options)


@case
def each_snapshot_of_both_formats_is_continued():
    for is_of_0_3 in (False, True):
        for make in (shuffled, lambda: shuffled(generator=torch.Generator().manual_seed(5)), Cursor):
            continues_exactly(make, is_of_0_3)


@case
def other_loaders_are_continued():
    for make in (with_workers, functools.partial(with_workers, persistent_workers=True)):
        continues_exactly(make, is_of_0_3=False, chosen=slice(4, 7, 2))
    for make in (of_torchdata, of_accelerate, lambda: list(ROWS.split(2))):
        continues_exactly(make, is_of_0_3=False)


@case
def a_look_at_the_first_batch_is_no_epoch():
    continues_exactly(shuffled, is_of_0_3=False, chosen=slice(-1), looks=True)


def said_after(edit, is_of_0_3=False):
    """Returns the lines or the error of a loop whose named state `edit` has changed."""
    point = run(functools.partial(before_the_port, make_loader=shuffled, is_of_0_3=is_of_0_3))[1][5]
    try:
        with mock.patch.object(loop_harness.Lifecycle, "allows_new_state", True):
            return run(functools.partial(after_the_port, make_loader=shuffled, edit=edit), point)[2]
    except AssertionError as misfit:
        assert not loop_harness.log
        return f"refused: {misfit}"


def without(name):
    return lambda named: {key: one for key, one in named.items() if key != name}


@case
def what_the_port_has_not_named_gets_a_message():
    assert "refused: resumable() has stored `StepLR`" in said_after(without("schedule"))
    assert "refused: resumable() was given 4 objects" in said_after(without("schedule"), is_of_0_3=True)
    assert "refused" in said_after(lambda named: {"scaler": None, **named}, is_of_0_3=True)
    for is_of_0_3 in (False, True):
        assert "refused: resumable() has stored a position" in said_after(without("data"), is_of_0_3)
        assert "`self.begun` = 2 " in said_after(without("program"), is_of_0_3)
        assert "`self.sums` = " in said_after(lambda named: {**named, "sums": torch.zeros(3)}, is_of_0_3)


@case
def tensors_that_the_top_of_an_epoch_changes_are_changed_once():
    def begin_epoch(model, average):
        average.update_parameters(model)
        model[0].weight.data.mul_(0.5)

    def old(model, optimizer, is_of_0_3):
        average = AveragedModel(model)
        loop = OldLoop({"model": model, "model_2": average, "optimizer": optimizer}, shuffled(), dict, is_of_0_3)
        for epoch in range(EPOCHS):
            begin_epoch(model, average)
            for batch in loop.batches(epoch):
                train(model, optimizer, batch, average.n_averaged.item(), average.module[0].weight.tolist())

    def ported(model, optimizer):
        average, batches = AveragedModel(model), Batches(shuffled())
        training = Training("", model=model, swa=average, optimizer=optimizer, data=batches)
        for _ in range(batches.epoch, EPOCHS):
            if batches.index == 0:
                begin_epoch(model, average)
            for batch in batches:
                train(model, optimizer, batch, average.n_averaged.item(), average.module[0].weight.tolist())
                training.step_done()
        training.finish()

    for is_of_0_3 in (False, True):
        expected, points, _ = run(functools.partial(old, is_of_0_3=is_of_0_3))
        for point in points:
            assert run(ported, point)[0] == expected[point.logged:], (is_of_0_3, point.step)


@case
def the_advice_on_a_variable_brings_it_back():
    def old(model, optimizer):
        variables = {"step": 7, "best": 1, "self.loss": 2, "self.stats.seen": 3}
        OldLoop({"model": model, "optimizer": optimizer}, None, lambda: variables, is_of_0_3=False).take(0, None)

    def as_advised(model, optimizer):
        counters, self = {"step": 1}, types.SimpleNamespace(loss=0, stats=types.SimpleNamespace(seen=0))
        training = Training("", model=model, optimizer=optimizer, best=0, own_self=Fields(self, "loss"),
                            stats=Fields(self.stats, "seen"), own_step=Fields(counters, "step"))
        assert (counters["step"], training.best, self.loss, self.stats.seen) == (7, 1, 2, 3)

    (point,) = run(old)[1]
    said = run(lambda model, optimizer: Training("", model=model, optimizer=optimizer), point)[2]
    assert ('give Training best=best, own_self=ddlaunch.Fields(self, "loss"), stats=ddlaunch.Fields(self.stats, '
            '"seen"), own_step=ddlaunch.Fields(a dict or object that holds it, "step")') in said, said
    assert "not restored" not in run(as_advised, point)[2]


@case
def a_loop_that_counts_steps_from_1_has_no_checkpoint():
    def loop(model, optimizer):
        training = Training("", model=model, optimizer=optimizer, step=1)
        for _ in range(training.step, 3):
            train(model, optimizer, ROWS)
            training.step_done()
        training.finish()

    def after_a_checkpoint(model, optimizer):
        train(model, optimizer, ROWS)
        loop(model, optimizer)

    assert run(loop)[2] == ""
    assert "the program's checkpoint" in run(after_a_checkpoint)[2]


@case
def objects_of_one_kind_go_by_their_order_and_new_ones_keep_their_state():
    def old(model, optimizer):
        average = copy.deepcopy(model)
        train(model, optimizer, ROWS)
        named = {"model": model, "model_2": average, "optimizer": optimizer}
        OldLoop(named, None, dict, is_of_0_3=False).take(0, None)
        note(model, average[0].weight.tolist())

    def ported(model, optimizer):
        average, new = nn.Sequential(nn.Linear(2, 4), nn.Dropout(), nn.Linear(4, 1)), nn.Linear(1, 1)
        Training("", net=model, average=average, optimizer=optimizer, model=new)
        note(model, average[0].weight.tolist())

    expected, (point,), _ = run(old)
    with mock.patch.object(loop_harness.Lifecycle, "allows_new_state", True):
        logged, _, said = run(ported, point)
    assert logged == expected[1:] and "`model (new)`" in said, said


def written(state, number=1):
    part = Part(number)
    write_state(part, state)
    return part


@case
def a_snapshot_of_release_0_3_runs_no_code():
    for value in (os.getpid, numpy.array([os.getpid]), numpy.array([(os.getpid,)], [("field", object)])):
        with contextlib.suppress(Misfit):
            payload.read_state(written(value), Permits())
            raise AssertionError(f"{value} was loaded")
    plain = [numpy.arange(6.0).reshape(2, 3).T, numpy.float32(2), numpy.array(["text"]), torch.bfloat16]
    assert repr(payload.read_state(written(plain), Permits())) == repr(plain)


@case
def tensors_of_every_layout_come_back():
    base = torch.rand(300, 4)
    state = {"base": base, "transposed": base.t(), "row": base[1], "column": base[:, 1], "empty": torch.empty(0, 3),
             "scalar": torch.tensor(3), "half": base[:2].bfloat16(), "expanded": torch.ones(1).expand(3),
             "parameter": nn.Parameter(base), "conjugate": torch.tensor([1j]).conj(), "sparse": base[:2].to_sparse()}
    part = written(state)
    back = payload.read_state(part, Permits())
    assert len(part.data) < 2 * base.nbytes and back["row"].data_ptr() == back["base"][1].data_ptr()
    part.data[:] = bytes(len(part.data))
    for name, tensor in state.items():
        assert (type(back[name]), back[name].dtype) == (type(tensor), tensor.dtype), name
        assert torch.equal(back[name].to_dense(), tensor.to_dense()), name
    freed = weakref.ref(back["base"])
    del back
    assert freed() is None


@case
def a_state_that_refers_to_itself_comes_back():
    cycle = [torch.ones(3)]
    cycle.append(cycle)
    back = payload.read_state(written(cycle), Permits())
    assert back[1] is back


@case
def a_wrapped_optimizer_keeps_the_identity_and_the_state_of_release_0_3():
    import accelerate

    model = nn.Linear(2, 1, bias=False)
    optimizer = accelerate.Accelerator(cpu=True).prepare(torch.optim.Adam(model.parameters(), 0.1))
    named = {"model": model, "optimizer": optimizer}
    objects = loops.LoopObjects(NamedState(named), named)
    assert objects.describe(1) == "['Linear', 'AcceleratedOptimizer'] False [('weight', (1, 2), torch.float32)]"
    snapshot = types.SimpleNamespace(has_pieces=False, replicated=written((model.state_dict(), None)),
                                     own=written({"state": (({}, [True], [True], None), optimizer.state_dict())}))
    optimizer.param_groups[0]["lr"] = 0.5
    loops.load(objects.read(snapshot), snapshot, 0)
    assert optimizer.param_groups[0]["lr"] == 0.1


if __name__ == "__main__":
    main()
