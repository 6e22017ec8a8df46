"""Loops of many shapes under ddlaunch.Training. loop_harness.py resumes each from every one of its snapshots."""
import contextlib
import copy
import functools
import gc
import math
import random
import types
import unittest
import weakref
from unittest import mock

import ddlaunch
import loop_harness
import object_cases  # noqa: F401 (it adds its cases)
import replay_cases  # noqa: F401 (it adds its cases)
import torch
from ddlaunch import Batches, Fields, Training
from ddlaunch.pytorch import check
from ddlaunch.pytorch.state import NamedState, live
from ddlaunch.pytorch.state.optimizer import Optimizer
from ddlaunch.pytorch.training import gradients, optimizer_watch
from loop_harness import Noisy, case, exact, main, note, refused, run, train, verdicts
from torch.utils.data import DataLoader

ROWS = torch.arange(16.0).reshape(8, 2)


@exact(5)
def plain_values_and_containers(model, optimizer):
    state, losses, reader = {"model": model, "count": 0}, [], types.SimpleNamespace(position=0)
    average = torch.zeros(4)
    training = Training("", state=state, optimizer=optimizer, losses=losses, reader=Fields(reader, "position"),
                        average=average, scaler=None, best=math.inf, best_weights=None, is_late=False)
    for step in range(training.step, 4):
        state["count"] += 1
        reader.position += 2
        train(model, optimizer, ROWS[reader.position - 1], step, state["count"], training.is_late)
        losses.append(random.random())
        average.lerp_(model[0].bias.detach(), 0.5)
        if step == 1:
            training.best, training.is_late = model(ROWS).sum(), True
            training.best_weights = copy.deepcopy(model.state_dict())
        training.step_done()
    training.finish()
    note(model, training.step, losses, average.tolist(), training.best.item(), training.best_weights["0.bias"].tolist())


@exact(4)
def a_sum_of_losses_and_a_parameter_outside_the_model(model, optimizer):
    temperature = torch.nn.Parameter(torch.ones(1))
    optimizer.add_param_group({"params": [temperature]})
    training = Training("", model=model, optimizer=optimizer, total=0)
    for _ in range(training.step, 3):
        train(model, optimizer, ROWS * temperature)
        training.total += model(ROWS).sum()
        training.step_done()
    training.finish()
    note(model, training.total.item(), temperature.item())


@exact(5)
def fields_and_nested_containers_keep_their_identity(model, optimizer):
    losses, seen, defaults, center = [], set(), [1], torch.zeros(1)
    owner = types.SimpleNamespace(model=model, scheduler=torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5),
                                  noise=random.Random(0), seen=seen, center=center)
    history = {"train": {"pair": (losses, 1)}, "order": defaults}
    training = Training("", optimizer=optimizer, owner=Fields(owner, *vars(owner)), history=history)
    for step in range(training.step, 4):
        train(model, optimizer, ROWS, owner.noise.random())
        owner.scheduler.step()
        losses.append(step)
        seen.add(step)
        center += 1
        if step == 1:
            owner.noise, history["order"] = random.Random(1), [2, 3]
        training.step_done()
    training.finish()
    note(model, history, losses, seen, defaults, center.item(), owner.model is model)


@case
def a_replaced_model_is_reported():
    def loop(model, _optimizer):
        state = {"best": model}
        training = Training("", state=state)
        state["best"] = copy.deepcopy(model)
        training.finish()

    assert "`state.best` was replaced" in run(loop)[2]


def two_optimizers(model):
    return [torch.optim.SGD(model[number].parameters(), 0.001) for number in (0, 2)]


@exact(3)
def one_optimizer_accumulates_while_another_steps(model, _optimizer):
    fast, slow = two_optimizers(model)
    training = Training("", model=model, fast=fast, slow=slow)
    for step in range(training.step, 8):
        train(model, fast, ROWS)
        if step % 4 == 3:
            slow.step()
            slow.zero_grad()
        training.step_done()
    training.finish()


@exact(4)
def optimizers_take_turns_and_discard_stale_gradients(model, _optimizer, set_to_none=True):
    optimizers = two_optimizers(model)
    training = Training("", model=model, optimizers=optimizers)
    for step in range(training.step, 8):
        optimizers[step % 2].zero_grad(set_to_none)
        train(model, None, ROWS, ends_step=False)
        optimizers[step % 2].step()
        training.step_done()
    training.finish()


@case
def gradients_that_are_always_pending_are_saved():
    def loop(model, _optimizer):
        optimizers = two_optimizers(model)
        training = Training("", model=model, optimizers=optimizers)
        for step in range(training.step, 8):
            train(model, optimizers[step % 2], ROWS)
            training.step_done()
        training.finish()

    with mock.patch.object(gradients, "MAX_WAIT", 5):
        expected, points, said = run(loop)
        assert [point.step for point in points] == [6, 7, 8, 9] and not said
        assert run(loop, points[0])[0] == expected[points[0].logged:]


@exact(7)
def epochs_with_random_numbers_at_their_top_and_evaluation_at_their_end(model, optimizer):
    scheduler, generator = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5), torch.Generator().manual_seed(3)
    batches = Batches(DataLoader(Noisy(), 2, shuffle=True))
    training = Training("", model=model, optimizer=optimizer, scheduler=scheduler, data=batches, generator=generator,
                        total=0.0)
    torch.rand(3)
    for epoch in range(batches.epoch, 2):
        torch.rand(1, generator=generator).add(random.random())
        if batches.index == 0:
            training.total = 0.0
        for index, batch in enumerate(batches, batches.index):
            training.total += batch.sum().item()
            train(model, optimizer, batch + torch.rand(2, generator=generator), epoch, index)
            training.step_done()
        with torch.no_grad():
            note(model, model(batch).tolist(), training.total / (index + 1))
        scheduler.step()
    training.finish()


@exact(7)
def a_look_at_the_first_batch_is_no_epoch(model, optimizer):
    batches = Batches(DataLoader(Noisy(), 2, shuffle=True))
    training = Training("", model=model, optimizer=optimizer, data=batches)
    next(iter(batches))
    for epoch in range(batches.epoch, 2):
        for index, batch in enumerate(batches, batches.index):
            train(model, optimizer, batch, epoch, index)
            training.step_done()
    training.finish()


@exact(4)
def validation_with_persistent_workers(model, optimizer, is_named=True):
    loader = DataLoader(ROWS, 4, shuffle=True, num_workers=1, persistent_workers=True)
    training = Training("", model=model, optimizer=optimizer,
                        validation=ddlaunch.PersistentWorkers(loader if is_named else None))
    for step in range(training.step, 3):
        if step > 0:
            note(model, [batch.tolist() for batch in loader])
        train(model, optimizer, torch.rand(2, 2))
        training.step_done()
    training.finish()


@case
def unnamed_persistent_workers_get_a_line():
    loop = functools.partial(validation_with_persistent_workers, is_named=False)
    expected, snapshots, said = run(loop)
    assert "a loader of Tensor has persistent workers" in said, said
    assert run(loop, snapshots[1])[0][-1] != expected[-1]


@exact(3)
def epochs_of_one_step(model, optimizer):
    batches = Batches([ROWS])
    training = Training("", model=model, optimizer=optimizer, data=batches)
    for epoch in range(batches.epoch, 4):
        for batch in batches:
            train(model, optimizer, batch, epoch)
            training.step_done()
        note(model, epoch)
    training.finish()


with contextlib.suppress(ImportError):
    from torchdata.stateful_dataloader import StatefulDataLoader

    @exact(7)
    def a_bare_loader_with_a_state(model, optimizer):
        loader = StatefulDataLoader(Noisy(), 2, shuffle=True)
        training = Training("", model=model, optimizer=optimizer, loader=loader)
        for epoch in range(training.step // len(loader), 2):
            for batch in loader:
                train(model, optimizer, batch, epoch)
                training.step_done()
        training.finish()


@exact(7)
def the_objects_of_accelerate(model, optimizer):
    from accelerate import Accelerator

    accelerator = Accelerator(cpu=True, gradient_accumulation_steps=2)
    model, optimizer, loader = accelerator.prepare(model, optimizer, DataLoader(Noisy(), 1, shuffle=True))
    batches = Batches(loader)
    training = Training("", accelerator=accelerator, model=model, optimizer=optimizer, data=batches)
    for epoch in range(batches.epoch, 2):
        for batch in batches:
            with accelerator.accumulate(model):
                train(model, optimizer, batch, epoch)
            training.step_done()
    training.finish()


@refused("ddlaunch.Batches")
def a_bare_loader_without_a_state(model, optimizer):
    Training("", model=model, optimizer=optimizer, loader=DataLoader(ROWS))


@exact(4)
def a_call_for_each_micro_batch(model, optimizer):
    training = Training("", model=model, optimizer=optimizer)
    for step in range(training.step, 12):
        train(model, optimizer, torch.rand(1, 2), ends_step=step % 4 == 3)
        training.step_done()
    training.finish()


@exact(4)
def accumulation_across_epochs(model, optimizer):
    batches = Batches(DataLoader(Noisy(), 2, shuffle=True))
    training = Training("", model=model, optimizer=optimizer, data=batches)
    for _ in range(batches.epoch, 4):
        for batch in batches:
            train(model, optimizer, batch, ends_step=training.step % 5 == 4)
            training.step_done()
    training.finish()


@case
def uneven_inputs_are_refused():
    def loop(model, optimizer):
        ddp = torch.nn.parallel.DistributedDataParallel(model)
        training = Training("", model=ddp, optimizer=optimizer)
        with ddp.join():
            train(ddp, optimizer, ROWS)
            training.step_done()

    torch.distributed.init_process_group("gloo", store=torch.distributed.HashStore(), rank=0, world_size=1)
    try:
        with unittest.TestCase().assertRaisesRegex(ddlaunch.Error, r"join\(\)"):
            run(loop)
    finally:
        torch.distributed.destroy_process_group()


@exact(4)
def updates_by_hand(model, _optimizer):
    training = Training("", model=model)
    for _ in range(training.step, 3):
        model.zero_grad()
        train(model, None, torch.rand(1, 2), ends_step=False)
        model[0].bias.data -= model[0].bias.grad
        training.step_done()
    training.finish()


@exact(4)
def iterations_that_only_collect_data(model, optimizer):
    training = Training("", model=model, optimizer=optimizer)
    for step in range(training.step, 9):
        if step % 3 == 0:
            train(model, optimizer, torch.rand(1, 2))
        training.step_done()
    training.finish()


@exact(5)
def odd_tensors_caches_and_times(model, optimizer):
    norm, lazy = torch.nn.BatchNorm1d(2), torch.nn.LazyLinear(1)
    norm.track_running_stats, odd = False, {}
    training = Training("", model=model, optimizer=optimizer, layers=[norm, lazy], odd=odd)
    for step in range(training.step, 4):
        norm.track_running_stats |= step == 1
        rows, now = norm(torch.rand(4, 2)).detach(), random.SystemRandom().random()
        model.register_buffer("cache", torch.tensor(now), persistent=False)
        odd.update(time=now, column=rows[:, 0], turned=rows.T, wide=rows.expand(3, 4, 2), empty=rows[:0],
                   sparse=rows.to_sparse(), array=rows.numpy(), conjugate=(rows * 1j).conj())
        train(model, optimizer, rows, norm.running_mean.tolist())
        training.step_done()
    training.finish()


@case
def one_odd_tensor_keeps_its_object_off_the_fast_path():
    freed, conjugate = torch.ones(4), (ROWS[0, :1] * 1j).conj()
    freed_view = freed[2:]
    freed.untyped_storage().resize_(0)
    odd = [freed, freed_view, conjugate, conjugate.imag, ROWS[:0], ROWS[:, 0], ROWS.to_sparse(), ROWS.to("meta"),
           ROWS.numpy(), torch.nn.UninitializedParameter()]
    assert live._are_readable([ROWS, ROWS[1], torch.nn.Parameter(ROWS)])
    assert [number for number, one in enumerate(odd) if live._are_readable([ROWS, one])] == []


@case
def a_newly_named_optimizer_has_no_overruled_rate():
    for saved, configured, warns in (([], [0.1], False), ([0.1], [0.1, 0.2], False), ([0.1], [0.2], True)):
        with mock.patch.object(check, "warn") as warn:
            check.warn_of_overruled_rates(saved, configured)
        assert warn.called == warns, (saved, configured)


@case
def tensors_that_only_a_state_dict_shows_are_a_doubt():
    hidden = types.SimpleNamespace(state_dict=lambda: {"weights": torch.ones(2)}, load_state_dict=id)
    run(six_steps(hidden=hidden), run(six_steps(hidden=hidden))[1][1])
    assert "`hidden`" in verdicts[0], verdicts


@case
def a_planned_stop_comes_after_the_last_update_and_before_the_log():
    def loop(model, _optimizer):
        optimizers = two_optimizers(model)
        training = Training("", model=model, optimizers=optimizers)
        for _ in range(2):
            events.clear()
            for optimizer in optimizers:
                optimizer.step()
                events.append("log")
            training.step_done()

    events = []
    with mock.patch.object(loop_harness.Snapshots, "_allow_stop", lambda _: events.append("stop")):
        run(loop)
    assert events[:3] == ["log", "stop", "log"], events


@contextlib.contextmanager
def capturing_a_graph():
    with mock.patch.object(optimizer_watch, "is_capturing_a_graph", lambda: True), \
            mock.patch.object(torch.Tensor, "tolist", side_effect=AssertionError("a read would end the capture")):
        yield


@case
def replayed_steps_get_their_snapshots_at_once():
    def loop(model, optimizer):
        training = Training("", model=model, optimizer=optimizer)
        train(model, optimizer, ROWS)
        training.step_done()
        with capturing_a_graph():
            model(ROWS).sum().backward()
            optimizer.step()
        for _ in range(4):
            model[0].bias.data += 1  # as a replay, this calls no hook and raises no version
            training.step_done()

    with mock.patch.object(NamedState, "take", autospec=True, side_effect=NamedState.take) as take:
        run(loop)
    at_once = {call.args[1]: call.kwargs["at_once"] for call in take.call_args_list}
    assert at_once == {1: False, 2: True, 4: True, 5: True}


def six_steps(before=lambda *_: None, between=lambda: None, **options):
    def loop(model, optimizer):
        before(model, optimizer)
        training = Training("", model=model, optimizer=optimizer, **options)
        note(model, "start", training.step, training.resumed)
        between()
        for _ in range(training.step, 6):
            train(model, optimizer, ROWS)
            training.step_done()
        training.finish()
    return loop


@case
def the_newer_of_checkpoint_and_snapshot_wins():
    def load_step_3(model, optimizer):
        for _ in range(3):
            model(ROWS).sum().backward()
            optimizer.step()

    _, points, _ = run(six_steps())
    older, newer = points[1], points[3]
    assert [run(six_steps(step=3), point)[0][0][1:3] for point in (older, newer)] == [(3, False), (4, True)]
    assert [run(six_steps(load_step_3), point)[0][0][2] for point in (older, newer)] == [False, True]
    assert "step=" in run(six_steps(load_step_3))[2]


def epochs_after_a_checkpoint(make=Batches, place=lambda _: None, first=lambda data: data.epoch, made=0, **options):
    """Returns the lines of a loop with four steps in each epoch, whose optimizer has made `made` steps before."""
    def loop(model, optimizer):
        for _ in range(made):
            train(model, optimizer, ROWS)
        data = make(DataLoader(ROWS, 2))
        training = Training("", model=model, optimizer=optimizer, data=data, **options)
        place(data)
        for _ in range(first(data), 3):
            for batch in data:
                train(model, optimizer, batch)
                training.step_done()
        training.finish()

    with mock.patch.object(loop_harness.named_loop.NamedLoop, "_finished_step", options.pop("earlier", 0)):
        return run(loop)[2].splitlines()


@case
def a_loop_that_goes_back_to_epoch_0_after_its_checkpoint_gets_one_warning():
    for options in ({"step": 8}, {"made": 8}, {"step": 9, "place": lambda data: data.skip_first_batches(1)}):
        (line,) = epochs_after_a_checkpoint(**options)
        assert "batches.epoch begins at 0" in line and "Batches(loader, epoch=N)" in line, line
        assert ("step=N" in line) == ("made" in options), line


@case
def a_loop_that_has_its_checkpoints_epoch_or_needs_none_gets_no_warning():
    within_first_epoch = Batches(DataLoader(ROWS, 2)).state_dict()
    for options in ({}, {"step": 0, "made": 8}, {"step": 8, "earlier": 8}):
        assert not epochs_after_a_checkpoint(**options), options
    for options in ({"step": 8, "first": lambda _: 2},
                    {"step": 8, "make": functools.partial(Batches, epoch=2)},
                    {"step": 2, "make": functools.partial(Batches, epoch=0)},
                    {"step": 8, "place": lambda data: setattr(data, "epoch", 2)},
                    {"step": 2, "place": lambda data: data.skip_first_batches(2)},
                    {"step": 2, "place": lambda data: data.load_state_dict(within_first_epoch)},
                    {"step": 8, "place": Batches.endless}):
        (line,) = epochs_after_a_checkpoint(**options)
        assert "only what the program's checkpoint holds" in line, options


@case
def random_numbers_that_were_shifted_before_the_loop_are_reported():
    loop = six_steps(between=lambda: torch.rand(1))
    run(loop, run(loop)[1][1])
    assert "random" in verdicts[0], verdicts


@case
def a_resume_names_the_tensor_or_the_rate_that_differs():
    def counting(model, optimizer, sets_rate):
        training = Training("", model=model, optimizer=optimizer)
        for count, _ in enumerate(range(training.step, 6), 1):
            optimizer.param_groups[0]["lr"] = count / 8 if sets_rate else 0.1
            train(model, optimizer, ROWS if sets_rate else ROWS[count])
            training.step_done()
        training.finish()

    for sets_rate, words in ((False, "model.0.weight"), (True, "learning rate")):
        loop = functools.partial(counting, sets_rate=sets_rate)
        run(loop, run(loop)[1][2])
        assert words in verdicts[0], verdicts


@case
def workers_that_draw_other_numbers_are_seen_without_a_second_step():
    def loop(model, optimizer):
        batches = Batches(DataLoader(Noisy(), 2, num_workers=1, worker_init_fn=lambda _: random.seed()))
        training = Training("", model=model, optimizer=optimizer, data=batches)
        for batch in batches:
            train(model, optimizer, batch)
            training.step_done()
        training.finish()

    point = run(loop)[1][1]
    del point.observed[1:]
    run(loop, point)
    assert "batch 0" in verdicts[0], verdicts


@case
def a_loop_has_our_position_only_if_it_asks_where_that_can_move_it():
    def own_range(model, optimizer):
        training = Training("", model=model, optimizer=optimizer)
        for _ in range(2):
            train(model, optimizer, ROWS, training.step)
            training.step_done()

    def named_counter(model, optimizer):
        training = Training("", model=model, optimizer=optimizer, updates=0)
        while training.updates < 2:
            train(model, optimizer, ROWS)
            training.updates += 1
            training.step_done()

    def own_counter(model, optimizer):
        training, count = Training("", model=model, optimizer=optimizer, updates=0), 0
        while count < 2:
            train(model, optimizer, ROWS)
            training.updates, count = training.updates + 1, count + 1
            training.step_done()

    def counter_in_an_object(model, optimizer):
        learner = types.SimpleNamespace(step=0, end=5)
        training = Training("", model=model, optimizer=optimizer, learner=learner)
        while True:
            if learner.step >= learner.end:
                return
            train(model, optimizer, ROWS)
            learner.step += 1
            training.step_done()

    def only_the_end_in_an_object(model, optimizer):
        settings, count = types.SimpleNamespace(end=5), 0
        training = Training("", model=model, optimizer=optimizer, settings=settings)
        while count < settings.end:
            train(model, optimizer, ROWS)
            count += 1
            training.step_done()

    def range_from_a_dict(model, optimizer):
        progress = {"done": 0}
        training = Training("", model=model, optimizer=optimizer, progress=progress)
        for _ in range(progress["done"], 2):
            train(model, optimizer, ROWS)
            progress["done"] += 1
            training.step_done()

    for loop, expected in [(own_range, (True, False)), (named_counter, (False, True)), (own_counter, (True, True)),
                           (counter_in_an_object, (True, True)), (only_the_end_in_an_object, (True, True)),
                           (range_from_a_dict, (True, True))]:
        run(loop)
        assert loop_harness._check.library.loop == expected, (loop.__name__, loop_harness._check.library.loop)


@case
def only_a_loop_whose_counter_begins_anew_is_tested_at_its_end():
    def from_zero(model, optimizer):
        training = Training("", model=model, optimizer=optimizer)
        for _step in range(4):
            train(model, optimizer, ROWS, training.step)
            training.step_done()
        training.finish()

    def from_the_step(model, optimizer):
        training = Training("", model=model, optimizer=optimizer)
        for _step in range(training.step, 6):
            train(model, optimizer, ROWS)
            training.step_done()
        training.finish()

    def epochs(model, optimizer, from_zero=False):
        data = Batches(DataLoader(ROWS, len(ROWS) // 4))
        training = Training("", model=model, optimizer=optimizer, data=data)
        for _epoch in range(0 if from_zero else data.epoch, 3):
            for _index, batch in enumerate(data):
                train(model, optimizer, batch)
                training.step_done()
        training.finish()

    for loop, step, expected in [(from_zero, 1, (0, True)), (from_zero, 3, (0, True)), (from_the_step, 1, (0, False)),
                                 (from_the_step, 3, (0, False)), (epochs, 6, (2, False)),
                                 (functools.partial(epochs, from_zero=True), 6, (2, True))]:
        run(loop, next(one for one in run(loop)[1] if one.step == step))
        library = loop_harness._check.library
        assert (library.loop_end, library.loop[1]) == (expected, expected[1]), (loop, step, library.loop_end)


@case
def steps_after_a_resume_from_the_end_are_reported():
    def loop(model, optimizer):
        training = Training("", model=model, optimizer=optimizer)
        train(model, optimizer, ROWS)
        training.step_done()
        training.finish()

    assert "after the end" in run(loop, run(loop)[1][-1])[2]


@case
def a_finished_training_leaves_the_random_state_that_it_left_before():
    def loop(model, optimizer):
        six_steps(between=lambda: torch.rand(1))(model, optimizer)
        note(model, torch.rand(1).item())

    expected, points, _ = run(loop)
    assert run(loop, points[-1])[0][-2:] == expected[-2:]


@case
def named_values_and_loaders_are_traits():
    def differing(**changes):
        seen = []
        for more in ({}, changes):
            run(six_steps(**{"run": 0, "name": "a", "data": Batches(DataLoader(ROWS)), **more}))
            seen.append(loop_harness.Snapshots.traits)
        return [name for name in seen[0] if seen[0][name] != seen[1][name]]

    assert differing() == []
    assert differing(run=1) == ["numbers"]
    assert differing(name="b") == differing(data=Batches(DataLoader(ROWS, 2))) == []
    assert differing(data=Batches(DataLoader(ROWS + 1))) == ["data"]


def misfit_of(loop, snapshot):
    try:
        run(loop, snapshot)
    except AssertionError as error:
        return str(error)
    return ""


@case
def new_state_keeps_its_initial_value_if_that_is_allowed():
    def loop(model, _optimizer, is_edited=True):
        more = {}
        if is_edited:
            model[0].extra = torch.nn.Linear(1, 1)
            model.register_buffer("count", torch.ones(1))
            more = {"best": 7, "average": copy.deepcopy(model)}
        optimizer = torch.optim.Adagrad(model.named_parameters() if torch.__version__ >= "2.6" else model.parameters())
        training = Training("", model=model, optimizer=optimizer, **more)
        if not training.resumed:
            model[1].eval()
            model[2].weight.requires_grad = False
        for _ in range(training.step, 4):
            train(model, optimizer, ROWS)
            training.step_done()
        note(model[2], model[0].weight.tolist())
        if is_edited:
            assert (training.best, model.count) == (7, 1) and model[0].extra.weight == more["average"][0].extra.weight
            assert model[0].extra.training and model[0].extra.weight.requires_grad
            train(model[0].extra, optimizer, torch.ones(1))

    def renamed(model, _optimizer):
        Training("", network=model)

    expected, points, _ = run(functools.partial(loop, is_edited=False))
    assert "model.count" in misfit_of(loop, points[1])
    with mock.patch.object(loop_harness.Lifecycle, "allows_new_state", True):
        logged, _, said = run(loop, points[1])
        assert "`network`" in misfit_of(renamed, points[1])
    assert logged[2] == expected[4] and said.count("\n") == 1, said
    assert all(f"`{name}`" in said for name in ("best", "average", "model.count", "model.0.extra.bias")), said


@case
def parameter_names_do_not_depend_on_other_models_and_those_of_0_5_still_load():
    def loop(model, optimizer):
        six_steps(average=copy.deepcopy(model))(model, optimizer)

    def names(snapshot):
        return {one.name for table in snapshot.tables.values() for one in table.rows if b"exp_avg" in one.name}

    expected, points, _ = run(loop)
    assert names(points[1]) == names(run(six_steps())[1][1])
    with mock.patch.object(Optimizer, "_main_model", lambda _: None):  # it prefixed all names if there were two models
        old = run(loop)[1][1]
    assert names(old) != names(points[1]) and run(loop, old)[0][-1] == expected[-1] and verdicts == [""]


@case
def a_training_that_has_ended_or_was_dropped_frees_its_objects():
    def loop(*_):
        for finishes in (True, False):
            model = torch.nn.Linear(2, 1)
            optimizer = torch.optim.Adam(model.parameters())
            training = ddlaunch.Training("", step=10 * (not finishes), model=model, optimizer=optimizer)
            train(model, optimizer, ROWS)
            training.step_done()
            if finishes:
                training.finish()
            del training
            assert not (model._forward_pre_hooks or optimizer._optimizer_step_post_hooks)
            weight = weakref.ref(model.weight)
            del model, optimizer
            gc.collect()
            assert weight() is None

    run(loop)


if __name__ == "__main__":
    main()
