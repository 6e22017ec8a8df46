"""ddlaunch.Batches, without a launcher.

Prints {case: "" or its traceback} as JSON. Arguments select the cases whose names contain them. Without any, the
cases with long epochs are left out, apart from QUICK.
"""
import contextlib
import copy
import functools
import inspect
import itertools
import json
import os
import pickle
import random
import subprocess
import sys
import traceback
import types
from unittest import mock

import accelerate
import data_loaders as loaders
import ddlaunch
import numpy as np
import torch
from accelerate import skip_first_batches
from data_loaders import Augmented, draw
from ddlaunch import _lines
from ddlaunch.pytorch.data import packing, position, random_state, reachable, recorder, replay, shuffle_buffer, workers
from ddlaunch.pytorch.data.batches import Batches
from ddlaunch.pytorch.data.loader import Loader
from ddlaunch.pytorch.data.trainer_epoch import Epoch
from torch.utils.data import DataLoader, DistributedSampler

CASES, lines = {}, []
EPOCHS = 3
LONG = ("jumps:", "keeps_its_buffer", "is_replayed")
QUICK = ("jumps: workers", "keeps_its_buffer: generator", "keeps_its_buffer: workers",
         "is_replayed: a counter without workers")


def case(function):
    CASES[function.__name__] = function


def new_process(rank=0, size=1):
    os.environ.update(RANK=str(rank), WORLD_SIZE=str(size))
    for seed in (torch.default_generator.manual_seed, random.seed, np.random.seed):
        seed(0)


def clock(seconds_per_batch):
    return mock.patch.object(replay, "time", types.SimpleNamespace(
        monotonic=itertools.count(1, seconds_per_batch).__next__))


@contextlib.contextmanager
def refused(words):
    try:
        yield
    except ddlaunch.Error as error:
        assert words in str(error), error
    else:
        raise AssertionError("not refused")


def stored(value):
    """Returns a copy, and checks that it needs no pickle."""
    if type(value) is dict:
        return {key: stored(item) for key, item in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(stored, value))
    assert value is None or type(value) in (bool, int, float, str, bytes, torch.Tensor), type(value)
    return value.clone() if type(value) is torch.Tensor else value


def set_epoch(data, epoch):
    sampler = getattr(Loader(data.loader).base, "sampler", None)
    if isinstance(sampler, DistributedSampler):
        sampler.set_epoch(epoch)


class Run:
    """One process's life, with a snapshot after each step."""

    def __init__(self, make, loop, snapshot=None):
        new_process()
        self.data, self.log, self.snapshots = Batches(make()), [], []
        if snapshot:
            self.log = list(snapshot.log)
            self.data.load_state_dict(stored(snapshot.data))
            self.data.on_continue = functools.partial(random_state.restore, snapshot.random)
            self.data.on_continue()
        loop(self, self.data)
        self.mismatch = self.data.mismatch
        assert self.data._flaw is None, self.data._flaw  # all of these loaders can be replayed
        del self.data  # ends the workers

    def train(self, batch, *values):
        self.log.append((batch.tolist(), *values, draw(), getattr(self.data, "end_of_dataloader", None)))

    def step_done(self):
        self.snapshots.append(types.SimpleNamespace(data=stored(self.data.state_dict()), log=list(self.log),
                                                    random=stored(random_state.capture())))


def epochs(run, data, limit=None, looks=False):
    for epoch in range(data.epoch, EPOCHS):
        set_epoch(data, epoch)
        draw()
        if looks:
            next(iter(data))
        for index, batch in enumerate(data, data.index):
            if index == limit:
                break
            run.train(batch, epoch, index)
            if not (looks and data.is_at_last_batch):  # as under Training; no batch would be left to look at
                run.step_done()
        run.log.append(("validation", draw()))


def short_epochs(run, data):
    epochs(run, data, limit=3)


def one_step_for_each_epoch(run, data):
    for epoch in range(data.epoch, EPOCHS):
        for batch in data:
            run.train(batch, epoch)
        run.step_done()


def own_iterator(run, data):
    batches = iter(data)
    while len(run.log) < 18:
        noise = draw()
        if (batch := next(batches, None)) is None:
            set_epoch(data, data.epoch)
            batches = iter(data)
            batch = next(batches)
        run.train(batch, noise)
        run.step_done()


def endless(run, data):
    batches = data.endless()
    while len(run.log) < 18:
        noise = draw()
        run.train(next(batches), noise, data.epoch)
        run.step_done()


def resumes_exactly(make, loop, chosen=slice(None)):
    """Each resume starts from a snapshot that the one before it has taken."""
    whole = latest = Run(make, loop)
    for left in range(len(whole.snapshots), 0, -1)[chosen]:
        latest = Run(make, loop, latest.snapshots[-left])
        assert (latest.log, latest.mismatch) == (whole.log, ""), (loop, len(whole.snapshots) - left, latest.mismatch)


def gives_the_loaders_batches(make):
    def read(wrap):
        new_process()
        loader, log = make(), []
        data, sampler = wrap(loader), Loader(loader).sampler
        for batch in itertools.chain(data, data):
            log.append((batch.tolist(), draw(), sampler and (sampler.batch_size, sampler.advance())))
        return log

    assert read(Batches) == read(lambda loader: loader)


def at_one_size(make):
    gives_the_loaders_batches(make)
    resumes_exactly(make, epochs, slice(17))
    for loop in (short_epochs, one_step_for_each_epoch, own_iterator):
        resumes_exactly(make, loop, slice(1, None, 4))
    assert not lines, lines


def with_workers(make):
    gives_the_loaders_batches(make)
    resumes_exactly(make, epochs, slice(10, None, 8))
    resumes_exactly(make, short_epochs, slice(4, None, 3))


@case
def other_loops():
    make = loaders.AT_ONE_SIZE["distributed"]
    resumes_exactly(make, endless)
    resumes_exactly(make, functools.partial(epochs, looks=True), slice(1, None, 3))
    resumes_exactly(make, functools.partial(epochs, looks=True, limit=3))
    resumes_exactly(lambda: loaders.shuffled(**loaders.PERSISTENT), one_step_for_each_epoch, slice(1, 2))
    assert not list(Batches([]).endless())


def launch(make, samples, batch, size, steps, state, is_resized):
    """Returns each epoch's samples in the order of the steps, and the ranks' states after `steps`."""
    logs, states = [], []
    for rank in range(size):
        new_process(rank, size)
        data, log = Batches(make(range(samples), batch, rank, size)), []
        assert data.fixed_size_cause is None, data.fixed_size_cause
        if state:
            data.load_resized(stored(state[0])) if is_resized else data.load_state_dict(stored(state[rank]))
        while data.epoch < EPOCHS and len(log) < steps:
            set_epoch(data, data.epoch)
            length, index, batches = len(data), data.index, iter(data)
            for one in itertools.islice(batches, steps - len(log)):
                index += 1
                log.append((data.epoch, one.tolist()))
            assert len(log) == steps or index == length, (index, length)
        logs.append(log)
        states.append(stored(data.state_dict()))
    assert len({tuple(epoch for epoch, _ in log) for log in logs}) == 1, "the ranks' numbers of batches differ"
    return [(step[0][0], [sample for _, share in step for sample in share]) for step in zip(*logs)], states  # noqa: B905


def at_any_size(make, seeds=range(8), pads=True):
    for seed in seeds:
        chance, steps, state, size = random.Random(seed), [], None, 0
        samples = chance.randint(20, 50)
        while not state or state[0]["epoch"] < EPOCHS:
            old_size, size = size, chance.choice([size or 1, 1, 2, 3, 4])
            batch, count = chance.randint(1, 3), chance.randint(0, 6)
            more, state = launch(make, samples, batch, size, count, state, size != old_size)
            steps += more
        for epoch in range(EPOCHS):
            *earlier, last = [step for number, step in steps if number == epoch]
            used = [sample for step in earlier for sample in step]
            assert len(set(used)) == len(used) < samples and {*used, *last} == set(range(samples)), (seed, epoch)
            assert pads or len(used + last) == samples, (seed, epoch)


@case
def persistent_workers_at_another_size():
    options = {"num_workers": 1, "persistent_workers": True}
    for make in (loaders.sharded(workers=options),
                 functools.partial(loaders.distributed, kind=loaders.StatefulDataLoader, **options)):
        before, state = launch(make, 12, 2, 1, 8, None, False)
        after, _ = launch(make, 12, 2, 2, 99, state, True)
        used = [(epoch, sample) for epoch, step in before + after for sample in step]
        assert sorted(used) == list(itertools.product(range(EPOCHS), range(12)))


@case
def padding_and_another_global_batch_are_announced():
    _, state = launch(loaders.distributed, 24, 2, 3, 1, None, False)
    launch(loaders.distributed, 24, 3, 2, 1, state, True)
    assert not lines, lines
    launch(loaders.distributed, 24, 2, 4, 1, state, True)
    assert "repeats 2 " in lines[0] and "was 6 samples and is 8" in lines[1], lines
    steps, _ = launch(functools.partial(loaders.distributed, drop_last=True), 24, 2, 4, 3, state, True)
    assert "drops 2 " in lines[2] and [epoch for epoch, _ in steps] == [0, 0, 1], lines
    with refused("number of samples"):
        launch(loaders.distributed, 25, 2, 4, 1, state, True)


class Reversed(DistributedSampler):
    def __iter__(self):
        return reversed(list(super().__iter__()))


@case
def what_cannot_be_carried_over_says_so_first():
    for loader, word in ((DataLoader(loaders.Stream()), "stream"), (loaders.shuffled(), "RandomSampler"),
                         (loaders.distributed(range(8), 1, 0, 2, sampler=Reversed), "Reversed"), ([1, 2], "list")):
        data = Batches(loader)
        assert word in data.fixed_size_cause
        batches = iter(data)
        next(batches)
        with refused(word):
            Batches(loader).load_resized(data.state_dict())


@case
def done_batches_are_not_loaded_again():
    for name, most in (("shuffled", 6), ("accelerate", 7), ("torchdata", 0)):
        make = loaders.AT_ONE_SIZE[name]
        snapshot = Run(make, epochs).snapshots[6]
        Augmented.loads = 0
        Run(make, lambda _, data: iter(data), snapshot)
        assert Augmented.loads <= most, (name, Augmented.loads)


def two_epochs(run, data, snapshots=(100, 103, 150)):
    for epoch in range(data.epoch, 2):
        for batch in data:
            run.train(batch, epoch)
            if len(run.log) in snapshots:
                run.step_done()
            if len(run.log) == 160:
                return


def loads_of_resume(make, snapshot):
    loaders.loads.value = 0
    Run(make, lambda _, data: iter(data), snapshot)
    return loaders.loads.value


def with_frequent_marks():
    return mock.patch.object(recorder, "_TIME_SHARE", float("inf"))


def jumps(make, most=60):
    """The second resume is from a snapshot that the first has taken at once, and the third is in the second epoch."""
    with with_frequent_marks():
        new_process()
        plain = [(batch.tolist(), draw()) for batch in itertools.islice(make(), 100)]
        whole = latest = Run(make, two_epochs)
        assert [(batch, drawn) for batch, _, drawn, _ in whole.log[:100]] == plain
        for left in (3, 2, 1):
            snapshot = latest.snapshots[-left]
            latest = Run(make, two_epochs, snapshot)
            assert (latest.log, latest.mismatch) == (whole.log, ""), (left, latest.mismatch)
        assert (loads := loads_of_resume(make, whole.snapshots[0])) <= most, loads
    assert not lines, lines


def keeps_its_buffer(make):
    # Older releases of datasets allow a mark only at every 1000th sample, so these short streams are replayed.
    source = inspect.getsource(shuffle_buffer.shuffles_in(loaders.rows(buffer=2).dataset)[0].__class__)
    jumps(make, most=1000 if "indices_iterator =" in source else 100)


@case
def a_long_stream_keeps_its_buffer():
    def make():
        return DataLoader(loaders.generated(2600).shuffle(seed=1, buffer_size=300), 25, collate_fn=loaders.masked)

    jumps(make, most=1000)


@case
def streams_that_have_not_begun_keep_their_epoch():
    def loop(run, data):
        for epoch in range(data.epoch, EPOCHS):
            for stream in data.loader.dataset.streams:
                stream.set_epoch(epoch)
            for index, batch in enumerate(data, data.index):
                run.train(batch, epoch)
                if (epoch, index) == (1, 7):
                    run.step_done()

    for kind in (DataLoader, loaders.StatefulDataLoader):
        def make(kind=kind):
            return kind(loaders.Chained(), 2, collate_fn=loaders.masked)

        for marks in (with_frequent_marks(), contextlib.nullcontext()):
            with marks:
                whole = Run(make, loop)
                again = Run(make, loop, whole.snapshots[0])
            assert (again.log, again.mismatch, lines) == (whole.log, "", []), (kind, again.mismatch, lines)


def is_replayed(make):
    with with_frequent_marks():
        whole = Run(make, two_epochs)
        with clock(1):
            again = Run(make, two_epochs, whole.snapshots[0])
    assert (again.log, again.mismatch) == (whole.log, "")
    assert any(" of 100 are done" in line for line in lines), lines


@case
def a_position_without_marks_is_replayed():
    """Releases before 0.7.0 stored such positions."""
    for make in (loaders.JUMPING["persistent workers"], loaders.SHUFFLED["torchdata"]):
        whole = Run(make, two_epochs)
        for key in ("marks", "obstacle", "counter", "seconds"):
            del whole.snapshots[0].data["position"][key]
        assert Run(make, two_epochs, whole.snapshots[0]).log == whole.log


@case
def only_a_long_replay_gives_way_to_an_incomplete_state_and_only_if_that_is_allowed():
    make = loaders.REPLAYED["samples that cannot be saved"]
    whole = Run(make, two_epochs)
    for is_allowed, seconds in ((False, 3600), (True, 1), (True, 3600)):
        whole.snapshots[0].data["position"]["seconds"] = seconds
        with mock.patch.object(position, "is_inexact_allowed", lambda: is_allowed):  # noqa: B023
            is_exact = Run(make, two_epochs, whole.snapshots[0]).log == whole.log
        assert is_exact == (not lines) == (not is_allowed or seconds == 1), lines
    assert "--allow-inexact" in lines[0]


def waits_between_marks(packing_costs, search_cost=0.0):
    """Returns the seconds from each mark to the next in a pass whose batches take 1 s each, on simulated clocks.

    Each mark spends the next of `packing_costs` on packing its state, and `search_cost` on finding the generators.
    """
    read, marked_at, spent = [], [], []
    generators_among = reachable.generators_among

    def pack(*arguments):
        marked_at.append(len(read))
        spent.append(next(packing_costs))
        return packing.pack(*arguments)

    def search(*arguments, **options):
        spent.append(search_cost)
        return generators_among(*arguments, **options)

    times = types.SimpleNamespace(monotonic=read.__len__, thread_time=lambda: sum(spent))
    with mock.patch.multiple(recorder, time=times, pack=pack), mock.patch.object(reachable, "generators_among", search):
        read.extend(Batches(loaders.JUMPING["stateful stream without workers"]()))
    return np.diff(marked_at).tolist()


# With its sending, a mark that is packed in this time costs 19 ms. A share of 0.2 % allows one in ten batches.
PACKING_SECONDS = 0.0095


@case
def marks_are_rare_if_they_are_costly():
    waits = waits_between_marks(itertools.repeat(PACKING_SECONDS))
    assert set(waits[1:]) == {10} and len(waits) >= 10, waits


@case
def marks_are_rare_if_every_second_one_is_costly():
    waits = waits_between_marks(itertools.cycle([PACKING_SECONDS, 0]))
    assert set(waits[2::2]) == {10}, waits


@case
def marks_are_not_delayed_by_one_slow_mark():
    for earlier in (0, 1, 4):
        costs = itertools.chain([PACKING_SECONDS] * earlier, [5], itertools.repeat(PACKING_SECONDS))
        waits = waits_between_marks(costs)
        assert len(waits) >= 10 and max(waits) == 10, (earlier, waits)


@case
def marks_are_charged_once_for_the_search_for_generators():
    waits = waits_between_marks(itertools.repeat(0), search_cost=2 * PACKING_SECONDS)
    assert set(waits[1:]) == {10}, waits


@case
def a_trainer_jumps_to_batches_that_it_has_fetched_ahead():
    def epoch():
        new_process()
        return Epoch(loaders.accelerated(loaders.pictures(**loaders.TWO)), depth=8)

    with with_frequent_marks():
        first = epoch()
        first.begin()
        expected = [batch.tolist() for batch in itertools.islice(first, 100)][-8:]
        saved = first.position_before(8)
        expected += [batch.tolist() for batch in first]
        loaders.loads.value = 0
        second = epoch()
        second.resume_at(stored(saved), True, lines.append)
    assert loaders.loads.value <= 60
    assert [batch.tolist() for batch in second] == expected and not lines


@case
def a_spawned_worker_need_not_find_the_package():
    code = "import pickle, sys; print(pickle.loads(sys.stdin.buffer.read()))"
    message = pickle.dumps(workers.call_in_worker(_lines.quoted_names, ["x"]))
    assert subprocess.check_output([sys.executable, "-I", "-c", code], input=message) == b"`x`\n"


@case
def a_mark_names_no_code():
    values = [torch.arange(6).view(2, 3).t(), torch.ones(0), torch.tensor(1.5).bfloat16(), np.eye(2), np.int8(3), {1}]
    assert repr(packing.unpack(packing.pack(values, 1000))) == repr(values)
    for call in (lambda: packing.unpack(pickle.dumps(os.getpid)), lambda: packing.pack(os.getpid, 1000),
                 lambda: packing.pack(bytes(2000), 1000)):
        with contextlib.suppress(pickle.PickleError):
            call()
            raise AssertionError("not refused")


@case
def a_jump_without_marks_is_repeated_by_the_next_resume():
    def loop(run, data):
        data.load_state_dict({**data.state_dict(), "is_in_pass": True, "position": {
            "batch": 90, "start": {"epochs": {}}, "layout": {}}})
        two_epochs(run, data, snapshots=(1,))

    make = loaders.JUMPING["workers"]
    whole = Run(make, loop)
    assert Run(make, two_epochs, whole.snapshots[0]).log == whole.log
    assert loads_of_resume(make, whole.snapshots[0]) <= 60


@case
def other_data_is_noticed():
    snapshot = Run(lambda: list(torch.arange(8)), epochs).snapshots[4]
    assert "batch 4" in Run(lambda: list(torch.arange(8) * 2), epochs, snapshot).mismatch
    assert "has 3 now" in Run(lambda: list(torch.arange(3)), epochs, snapshot).mismatch
    assert "after 3 batches" in Run(lambda: iter(torch.arange(3)), epochs, snapshot).mismatch


@case
def accelerate_skips_first_batches():
    accelerator = accelerate.Accelerator(cpu=True)

    def loop(run, data):
        for batch in accelerator.skip_first_batches(data, 3):
            run.train(batch)
            run.step_done()

    for make in (loaders.AT_ONE_SIZE["accelerate"], lambda: loaders.accelerated(DataLoader(loaders.Stream(), 2))):
        resumes_exactly(make, loop)
        new_process()
        expected = [(batch.tolist(), draw()) for batch in accelerator.skip_first_batches(make(), 3)]
        assert [entry[:2] for entry in Run(make, loop).log] == expected
    with refused("skip_first_batches"):
        skip_first_batches(Batches(make()), 3)


@case
def an_iterator_outlives_a_load_but_not_another_pass():
    old, data = Batches(range(5)), Batches(range(5))
    old_batches, batches = iter(old), iter(data)
    next(old_batches)
    data.load_state_dict(old.state_dict())
    assert (list(batches), data.epoch) == ([1, 2, 3, 4], 1)
    with torch.no_grad():
        list(old)
    assert "without gradients" in lines[0]
    with refused("during this one"):
        next(old_batches)


class Continuing:
    """Goes on with one iterator in all its passes."""

    def __init__(self, loader):
        self.loader, self.batches = loader, iter(loader)

    def __len__(self):
        return len(self.loader)

    def __iter__(self):
        return itertools.islice(self.batches, 3)


@case
def a_wrapper_keeps_its_iterator():
    gives_the_loaders_batches(lambda: Continuing(loaders.shuffled(timeout=60, **loaders.PERSISTENT)))
    _, state = launch(loaders.distributed, 24, 2, 3, 1, None, False)
    with refused("keeps an iterator"):
        launch(lambda *place: Continuing(loaders.distributed(*place)), 24, 2, 2, 1, state, True)


@case
def loaders_that_were_seeded_alike_stay_alike():
    def make(rank, size):
        new_process(rank, size)
        sampler, generator = DistributedSampler(range(24), size, rank), torch.Generator().manual_seed(rank // 2)
        return Batches(DataLoader(range(24), sampler=sampler, generator=generator))

    old, seeds = make(0, 2), []
    next(iter(old))
    state = old.state_dict()
    for rank in range(4):
        data = make(rank, 4)
        data.load_resized(stored(state))
        seeds.append(data.loader.generator.initial_seed())
    assert seeds[0] == seeds[1] != seeds[2] == seeds[3]


@case
def new_ranks_get_streams_of_their_own():
    named = [torch.Generator(), random.Random(0), np.random.default_rng(0), np.random.RandomState(0),
             np.random.Generator(np.random.Philox(0))]

    def numbers(*place):
        new_process()
        first, *others = generators = copy.deepcopy(named)
        if place:
            for generator in (*generators, *random_state.global_generators().values()):
                random_state.branch_generator(generator, *place)
        return [*draw(), torch.rand((), generator=first).item(), *[one.random() for one in others]]

    streams = [numbers(), numbers(5, 1), numbers(5, 2), numbers(6, 1)]
    assert all(len(set(column)) == len(streams) for column in zip(*streams))  # noqa: B905
    assert numbers(5, 1) == streams[1]


for check, kinds in ((at_one_size, loaders.AT_ONE_SIZE), (with_workers, loaders.WITH_WORKERS),
                     (jumps, loaders.JUMPING), (keeps_its_buffer, loaders.SHUFFLED), (is_replayed, loaders.REPLAYED),
                     (at_any_size, loaders.AT_ANY_SIZE)):
    CASES.update({f"{check.__name__}: {name}": functools.partial(check, make) for name, make in kinds.items()})
CASES["at_any_size: sampler"].keywords["pads"] = False


def outcome(function):
    lines.clear()
    _lines.warn_once.cache_clear()
    new_process()
    try:
        with clock(0):
            function()
    except Exception:
        return traceback.format_exc()
    return ""


if __name__ == "__main__":
    _lines.library = types.SimpleNamespace(ddl_tell_user=lambda _, line: lines.append(line.decode()))
    wanted = [name for name in CASES if any(word in name for word in sys.argv[1:] or [""])]
    if not sys.argv[1:]:
        wanted = [name for name in wanted if name in QUICK or not any(word in name for word in LONG)]
    print(json.dumps({name: outcome(CASES[name]) for name in wanted}))
