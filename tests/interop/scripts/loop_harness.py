"""Runs loops in one process, with their snapshots in a list.

An exact() loop is resumed from every one of its snapshots, and must then do what it does without ddlaunch. main()
prints {case: "" or its traceback} as JSON.
"""
import contextlib
import ctypes
import gc
import json
import math
import os
import random
import traceback

import ddlaunch
import torch
from ddlaunch import _lines, _pieces
from ddlaunch._buffers import Sink
from ddlaunch._library import RawLifecycleOrder
from ddlaunch.pytorch import check as _check
from ddlaunch.pytorch import refusal
from ddlaunch.pytorch.state import copy_errors, named, weights
from ddlaunch.pytorch.stored_formats import resumable_loops
from ddlaunch.pytorch.training import session, timing
from ddlaunch.pytorch.training import loop as named_loop
from torch import nn

CASES, taken, log, finished, lines, verdicts, refusals = [], [], [], [], [], [], []


class Part(Sink):
    def __init__(self, number=0):
        super().__init__(lambda raw: self.data.extend(b"".join(ctypes.string_at(one.data, one.size) for one in raw)))
        self._part, self.data, self.is_wanted = number, bytearray(), True
        self._snapshots = Snapshots

    def read_memory(self, offset, buffers):
        for address, size in buffers:
            ctypes.memmove(address, bytes(self.data[offset:offset + size]), size)
            offset += size


class Snapshot:
    world_size, has_pieces = 1, True

    def __init__(self, step):
        self.step, self.own, self.replicated, self.logged, self.observed = step, Part(0), Part(1), len(log), []
        self._handle, self.tables = self, {}


class Snapshots:
    enabled, newest, _handle = True, None, None
    _describe = _delay_stop = _allow_stop = close = lambda *_: None

    def __init__(self, _directory, _identity, _model, traits, **_):
        Snapshots.traits = traits()
        Library.tables.clear()

    def mark_loaded(self):
        pass

    def resume(self):
        return self.newest if self.newest and self.newest.step >= _check.library.checkpoint_step else None

    def due(self, _step):
        return True

    @contextlib.contextmanager
    def taking(self, step):
        assert not taken or step > taken[-1].step
        taken.append(Snapshot(step))
        yield taken[-1]
        taken[-1].tables.update(Library.tables)

    def finish(self):
        finished[:] = [True]


class Lifecycle:
    """Orders a load of any snapshot that the program's checkpoint is not ahead of."""

    allows_new_state = False

    def __init__(self, _snapshots):
        self.is_finished = False
        _check.library.lifecycle = self

    def start(self, is_last_snapshot, checkpoint_lead):
        loads = checkpoint_lead <= 0
        self.is_finished = loads and is_last_snapshot
        return RawLifecycleOrder(loads, self.is_finished, loads and not self.is_finished, False, self.allows_new_state)

    def wants_last_snapshot(self):
        return not self.is_finished


class Library:
    """The calls for whole pieces, and the route of the lines."""

    tables = {}  # by part and section
    ddl_snapshots_use_pieces = ddl_snapshots_explain_fixed_size = ddl_snapshot_check = lambda *_: 0
    ddl_weights_read = ddl_weights_holds = lambda *_: 0

    def ddl_snapshots_agree_on_fit(_handle, misfit):  # noqa: N805
        assert misfit is None, misfit.decode()
        return 0

    def ddl_snapshots_set_pieces(_handle, part, section, table, count):  # noqa: N805
        table.rows = table._as_parameter_[:count]
        Library.tables[part, section] = table
        return 0

    def ddl_snapshot_pieces(snapshot, _rank, pointer, count):  # noqa: N805
        own = [one for (part, _), table in snapshot.tables.items() if part == 0 for one in table.rows]
        snapshot.listed = (_pieces.RawPiece * len(own))(*own)
        pointer.contents, count.value = snapshot.listed[0], len(own)
        return 0

    def ddl_snapshot_load(snapshot, _owner, wanted, targets, count):  # noqa: N805
        places = {one.name: ((snapshot.own, snapshot.replicated)[part], one.position)
                  for (part, _), table in snapshot.tables.items() for one in table.rows}
        for number, piece in enumerate(wanted._as_parameter_[:count]):
            shape = (ctypes.c_uint64 * piece.dimensions).from_address(piece.global_shape or 0)
            part, position = places[piece.name]
            part.read_memory(position, [(targets[number], math.prod(shape) * piece.element_bytes)])
        return 0

    def ddl_is_inexact_allowed():
        return False

    def ddl_refuses_set_up():
        return True

    def ddl_refuse_as_inexact(what, remedy):  # noqa: N805
        """Lets the loop go on, so that a test sees all that would be refused."""
        refusals.append(what.decode())
        return 0

    def ddl_tell_user(_is_warning, line):  # noqa: N805
        lines.append(line.decode() + "\n")


class Check:
    """Stands in for the library's check, and compares whole tensors. A verdict lists all differences and doubts."""

    def __init__(self):
        self.names, self.seen, self.doubts, self.repeated = [], {}, [], None

    def ddl_snapshots_add_check_time(self, _handle, nanoseconds):
        assert nanoseconds >= 0

    def ddl_count_first_step(self):
        return True

    def ddl_check_own_checkpoint(self, _handle, step):
        self.checkpoint_step = step

    def ddl_check_step_after_finish(self, _handle):
        lines.append("a step after the end")
        self.lifecycle.is_finished = False
        return 0

    def ddl_check_wrong_position(self, _handle, what, remedy):
        lines.append(f"{what.decode()}; {remedy.decode()}\n")
        return 0

    def ddl_check_set_tensors(self, _handle, table, _count):
        self.names = table[1::3]
        return 0

    def ddl_check_wants(self, _handle, point):
        return point != _check.Point.UPDATE

    def ddl_check_observe(self, _handle, name, _type, data, size):
        self.seen[name] = ctypes.string_at(data, size)
        return 0

    def ddl_check_doubt(self, _handle, clause):
        self.doubts.append(clause.decode())

    ddl_check_loss = ddl_check_doubt
    ddl_check_describe = ddl_check_step = lambda *_: 0

    def ddl_check_loop_end(self, _handle, _step, steps_into_epoch, has_restarted_counter):
        self.loop_end = steps_into_epoch, has_restarted_counter
        return 0

    def ddl_check_loop(self, _handle, has_own_position, may_count_from_zero):
        self.loop = has_own_position, may_count_from_zero

    def ddl_check_suggest_cause(self, _handle, clause):
        self.suggested_cause = clause.decode()

    def ddl_check_reach(self, _handle, point, addresses, sizes):
        if addresses is None:
            assert point == _check.Point.STEP, self.doubts
            return 0
        seen, self.seen = self.seen if point == _check.Point.STEP else {}, {}
        seen.update(zip(self.names, map(ctypes.string_at, addresses, sizes), strict=True))
        if point == _check.Point.RESUME:
            self.repeated = [seen]
        elif point == _check.Point.SNAPSHOT:
            taken[-1].observed.append(seen)
        else:
            for notes in filter(None, [self.repeated, *(one.observed for one in taken[-2:])]):
                if len(notes) <= 2:  # the start and two steps
                    notes.append(seen)
        return 0

    def ddl_check_conclude(self, _handle):
        if self.repeated:
            pairs = list(zip(Snapshots.newest.observed, self.repeated, strict=False))
            differing = {name.decode() for before, now in pairs for name, _ in before.items() ^ now.items()}
            verdicts.append("; ".join([*sorted(differing), *self.doubts]))
        return 0


def run(loop, snapshot=None, launched=True):
    """What the loop has logged, its snapshots, and what ddlaunch has said."""
    for one in (taken, log, finished, lines, verdicts, refusals):
        one.clear()
    Snapshots.newest = snapshot
    _check.library = Check()
    for cached in (_lines.warn_once, copy_errors.warn_on_this_rank, refusal._warn_once):
        cached.cache_clear()
    os.environ.update(RANK="0", WORLD_SIZE="1", DDLAUNCH_GENERATION="1")
    if not launched:
        del os.environ["DDLAUNCH_GENERATION"]
    torch.manual_seed(0)
    random.seed(0)
    model = nn.Sequential(nn.Linear(2, 4), nn.Dropout(0.5), nn.Linear(4, 1))
    loop(model, torch.optim.Adam(model.parameters(), 0.1))
    note(model, "end")
    return list(log), list(taken), "".join(lines)


def note(model, *values):
    log.append((*values, [one.tolist() for one in model.parameters()]))


def train(model, optimizer, batch, *values, ends_step=True):
    model(batch).square().mean().backward()
    if ends_step:
        optimizer.step()
        optimizer.zero_grad()
    note(model, *values)


def case(function):
    CASES.append(function)
    return function


def exact(snapshots, finishes=True):
    def decorate(loop):
        def check():
            expected, _, _ = run(loop, launched=False)
            logged, points, said = run(loop)
            assert (logged, len(points), said, any(finished)) == (expected, snapshots, "", finishes), said
            resumed = [(point, run(loop, point), list(verdicts)) for point in points]
            for point, (logged, _, said), given in resumed:
                assert (logged, said) == (expected[point.logged:], ""), (point.step, said)
                assert given == [""] * (finishes and point is not points[-1]), (point.step, given)

        check.__name__ = loop.__name__
        case(check)
        return loop
    return decorate


def refused(words):
    def decorate(loop):
        def check():
            try:
                run(loop)
            except ddlaunch.Error as error:
                assert words in str(error) and not log, error
            else:
                raise AssertionError("not refused")

        check.__name__ = loop.__name__
        return case(check)
    return decorate


class Noisy(torch.utils.data.Dataset):
    loads = 0

    def __len__(self):
        return 8

    def __getitem__(self, index):
        Noisy.loads += 1
        return torch.rand(2) + index + random.random()


def outcome(function):
    try:
        function()
    except Exception:
        return traceback.format_exc()
    return ""


def main():
    gc.freeze()  # each Training searches the other objects for those that are not named
    session.open_training, session.Lifecycle = Snapshots, Lifecycle
    for module in (named_loop, resumable_loops, timing):
        module.all_reduce = lambda values, *_: values
    named.all_reduce = named.broadcast = lambda value, _how: value
    _lines.library = _pieces.library = copy_errors.library = refusal.library = weights.library = Library
    print(json.dumps({function.__name__: outcome(function) for function in CASES}))
