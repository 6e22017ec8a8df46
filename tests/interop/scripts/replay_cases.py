"""Loaders and loops that a resume cannot repeat, and their healthy relatives. training_cases.py runs them."""
import contextlib
import functools
import itertools
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import torch
from ddlaunch import Batches, Training
from ddlaunch.pytorch import check
from ddlaunch.pytorch.data import outside_position, workers
from ddlaunch.pytorch.data.bare import HiddenBatches
from ddlaunch.pytorch.data.loader import Loader
from ddlaunch.pytorch.training import loaders
from loop_harness import Noisy, case, exact, lines, run, train, verdicts
from torch.utils.data import DataLoader

ROWS = torch.arange(48.0).reshape(24, 2) / 48
PERSISTENT = {"num_workers": 1, "persistent_workers": True}


def shuffled(kind=DataLoader, **options):
    return kind(ROWS, 4, shuffle=True, **options)


def forever(source=None):
    while True:
        yield from source or shuffled()


class Reusing(DataLoader):
    """Keeps one iterator, as the loaders of YOLO and timm do."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.count = len(self.batch_sampler)
        vars(self)["batch_sampler"] = forever(self.batch_sampler)
        self.iterator = super().__iter__()

    def __len__(self):
        return self.count

    def __iter__(self):
        for _ in range(self.count):
            yield next(self.iterator)


class Cycling:
    """Makes its iterators in its first pass, and has no length."""

    def __init__(self, make):
        self.make, self.sources = make, []

    def __iter__(self):
        self.sources = self.sources or [self.make(shuffled())]
        return itertools.islice(self.sources[0], 4)


class Restarting:
    """Has an iterator from the start, and makes a new one for each pass."""

    def __init__(self, loader):
        self.loader, self.batches, self.unused = loader, iter(loader), forever()

    def __len__(self):
        return len(self.loader)

    def __iter__(self):
        self.batches = iter(self.loader)
        return self

    def __next__(self):
        return next(self.batches)


class Doubling(DataLoader):
    def __iter__(self):
        return (2 * batch for batch in super().__iter__())


class Stages:
    def __init__(self, *stages):
        self.stages = list(stages)

    def __iter__(self):
        return iter(self.stages[0])


def one_ahead(batches):
    waiting = []
    for batch in batches:
        waiting.append(batch)
        if len(waiting) > 1:
            yield waiting.pop(0)
    yield from waiting


def epochs(make, read=lambda batches: enumerate(batches, batches.index), first=lambda batches: batches.epoch):
    def loop(model, optimizer):
        batches = Batches(make())
        training = Training("", model=model, optimizer=optimizer, data=batches)
        for _ in range(first(batches), 2):
            for _, batch in read(batches):
                train(model, optimizer, batch)
                training.step_done()
        training.finish()
    return loop


def steps(make, begin=lambda batches: batches.endless(), counts=(1,) * 6):
    def loop(model, optimizer):
        batches = Batches(make())
        training = Training("", model=model, optimizer=optimizer, data=batches)
        source = begin(batches)
        for count in counts[training.step:]:
            train(model, optimizer, torch.cat([next(source) for _ in range(count)]))
            training.step_done()
        training.finish()
    return loop


def prefetching(make, reads_first=False, is_named=False):
    """Fetches the next batch after the backward pass, as nanochat does."""
    def loop(model, optimizer):
        batches, waiting = Batches(make()), {}
        source = batches.endless()
        if reads_first:
            waiting["batch"] = next(source)
        training = Training("", model=model, optimizer=optimizer, data=batches, waiting=waiting if is_named else {})
        if not reads_first:
            waiting["batch"] = next(source)
        for _ in range(training.step, 5):
            train(model, optimizer, waiting["batch"])
            waiting["batch"] = next(source)
            training.step_done()
        training.finish()
    return loop


def after_a_look(source):
    next(iter(source))
    return source


def after_an_evaluation(batches):
    source = batches.endless()
    with torch.no_grad():
        next(source)
    return source


def in_a_thread(batches):
    source = batches.endless()
    with ThreadPoolExecutor(1) as pool:
        while True:
            yield pool.submit(next, source).result()


def note_refusal(what, remedy):
    if (line := f"refused: {what}; {remedy}\n") not in lines:
        lines.append(line)


@case
@mock.patch.object(loaders, "refuse_or_warn", note_refusal)
def what_certainly_cannot_be_replayed_is_refused_and_is_named_as_the_cause():
    for loop, words, number in (
            (epochs(lambda: shuffled(Reusing, num_workers=1)), "Reusing keeps its iterator", 7),
            (steps(forever, lambda batches: iter(after_a_look(batches))), "generator in Batches was read before", 2)):
        _, points, said = run(loop)
        assert said.count("\n") == 1 and said.startswith("refused: ") and words in said, (words, said)
        run(loop, points[number])
        assert words in verdicts[0], (words, verdicts)


@case
def a_loader_whose_order_depends_on_its_workers_gets_a_warning():
    assert "in_order=True" in run(steps(lambda: shuffled(num_workers=2, in_order=False)))[2]


with contextlib.suppress(ImportError):
    from torchdata.stateful_dataloader import StatefulDataLoader

    def over_a_bare_loader(model, optimizer):
        loader = StatefulDataLoader(Noisy(), 2, shuffle=True, **PERSISTENT)
        training = Training("", model=model, optimizer=optimizer, loader=loader)
        for epoch in range(training.step // len(loader), 2):
            for batch in loader:
                train(model, optimizer, batch, epoch)
                training.step_done()
        training.finish()
        assert type(loader) is StatefulDataLoader

    exact(7)(over_a_bare_loader)

    @case
    def a_bare_loader_may_be_accelerates():
        from accelerate.data_loader import prepare_data_loader

        def loop(model, optimizer):
            loader = prepare_data_loader(DataLoader(Noisy(), 2, num_workers=1), use_stateful_dataloader=True)
            training = Training("", model=model, optimizer=optimizer, loader=loader)
            for batch in loader:
                train(model, optimizer, batch)
                training.step_done()
            training.finish()

        expected, points, _ = run(loop)
        assert run(loop, points[1])[0] == expected[points[1].logged:]

    @case
    def a_bare_loader_opens_its_own_state_and_allows_a_pass_in_a_pass():
        old, loader = (StatefulDataLoader(range(6), num_workers=1) for _ in range(2))
        next(iter(old))
        HiddenBatches(loader).load_state_dict(old.state_dict())
        assert [(int(batch), len(list(loader))) for batch in loader] == [(number, 6) for number in range(1, 6)]


@case
def what_cannot_be_replayed_gets_one_warning_and_is_named_as_the_cause():
    used, ahead = "generator in Batches was read before", "reads Batches ahead of its steps"
    for loop, words, number in (
            (epochs(lambda: shuffled(Reusing, generator=torch.Generator())), "Reusing keeps its iterator", 7),
            (epochs(forever, lambda batches: enumerate(itertools.islice(batches, 4))), used, None),
            (epochs(lambda: Cycling(forever)), "Cycling keeps its iterator `sources[0]`", None),
            (epochs(lambda: Cycling(itertools.cycle)), "Cycling keeps", None),
            (steps(lambda: after_a_look(forever())), used, None),
            (steps(lambda: after_a_look(iter(DataLoader(ROWS)))), "iterator in Batches was read before", None),
            (prefetching(forever, reads_first=True, is_named=True), used, 2),
            (prefetching(shuffled), ahead, 0),
            (prefetching(shuffled, reads_first=True), ahead, 2),
            (steps(shuffled, in_a_thread), ahead, None),
            (steps(shuffled, lambda batches: after_a_look(batches.endless())), "gave a batch before the loop", 4),
            (epochs(shuffled, lambda batches: enumerate(one_ahead(batches))), ahead, 5)):
        logged, points, said = run(loop)
        assert said.count("\n") == 1 and words in said and "so a resume can get other batches; " in said, (words, said)
        assert logged == run(loop, launched=False)[0], words
        if number is not None:
            run(loop, points[number])
            assert words in verdicts[0] and "data has changed" not in verdicts[0], (words, verdicts)


@case
def their_healthy_relatives_get_no_line():
    for number, loop in enumerate((
            epochs(functools.partial(shuffled, Doubling)), epochs(lambda: after_a_look(shuffled(**PERSISTENT))),
            epochs(lambda: Restarting(shuffled())), epochs(lambda: Restarting(shuffled(**PERSISTENT))),
            steps(forever), steps(lambda: DataLoader(ROWS, batch_sampler=forever([[0], [1]]))),
            steps(shuffled, lambda batches: after_a_look(batches).endless()), steps(shuffled, after_an_evaluation),
            steps(forever, counts=(3, 2, 2, 1, 2, 2)), steps(forever, counts=(2,) * 6))):
        assert not run(loop)[2], (number, run(loop)[2])


@case
def a_loop_may_read_ahead_if_it_names_the_batch():
    loop = prefetching(lambda: DataLoader(ROWS), reads_first=True, is_named=True)
    expected, points, said = run(loop)
    logged, _, said_later = run(loop, points[1])
    assert (logged, said, said_later) == (expected[points[1].logged:], "", "") and not check.library.doubts


@case
def persistent_workers_in_a_list_of_stages_come_back():
    loop = epochs(lambda: Stages(DataLoader(Noisy(), 2, shuffle=True, **PERSISTENT)))
    expected, points, said = run(loop)
    assert (said, run(loop, points[5])[0], verdicts) == ("", expected[points[5].logged:], [""]), (said, verdicts)


@case
def the_workers_of_an_unfinished_inner_pass_are_left_alone_under_accelerate():
    outer = Stages(shuffled(**PERSISTENT))
    outer.kept = iter(outer)
    with mock.patch("ddlaunch.pytorch.data.loader.is_of_accelerate", lambda one: one is outer):
        assert [workers.capture(one) for one in Loader(outer).inner_loaders()] == [[]]


@case
def the_search_for_an_enumerate_does_not_disturb_another_thread():
    is_done, interval = threading.Event(), sys.getswitchinterval()

    def make_tuples():
        while not is_done.is_set():
            tuple(number for number in range(5000))

    with ThreadPoolExecutor(1) as pool:
        sys.setswitchinterval(1e-5)
        result, _objects = pool.submit(make_tuples), [[] for _ in range(50_000)]
        for _ in range(20):
            outside_position.likely_cause(0, 1, frozenset())
        is_done.set()
        sys.setswitchinterval(interval)
        result.result()


@case
def only_another_length_shows_that_the_data_has_changed():
    rows = list(ROWS[:6])
    loop = epochs(lambda: [row * random.SystemRandom().random() for row in rows])
    point = run(loop)[1][1]
    run(loop, point)
    assert "gave other batches when it was read again (seen at batch 0; usually" in verdicts[0], verdicts
    rows.pop()
    run(loop, point)
    assert "the data has changed since the snapshot (an epoch had 6 batches, and has 5 now)" in verdicts[0], verdicts


@case
def a_position_outside_batches_is_suggested_as_the_cause():
    def wrapped(batches):
        yield from batches

    index, epoch = "use enumerate(batches, batches.index)", "use range(batches.epoch, epochs)"
    for loop, words in ((epochs(shuffled, enumerate), index),
                        (epochs(shuffled, lambda batches: enumerate(wrapped(batches), 1)), index),
                        (epochs(shuffled, first=lambda _: 0), epoch), (epochs(shuffled), None),
                        (epochs(shuffled, lambda batches: zip(itertools.count(), batches)), None),  # noqa: B905
                        (steps(shuffled, counts=(1,) * 9), None)):
        run(loop, run(loop)[1][7])
        suggested = getattr(check.library, "suggested_cause", "")
        assert words in suggested if words else not suggested, (words, suggested)
