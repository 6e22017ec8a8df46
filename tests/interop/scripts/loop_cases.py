"""Loops of many shapes under resumable(). loop_harness.py resumes each from every one of its snapshots."""
import builtins
import contextlib
import importlib
import itertools
import os
import random
import sys
import time
import types
import weakref
from pathlib import Path
from unittest import mock

import ddlaunch
import torch
from ddlaunch import resumable
from ddlaunch.pytorch.compat.release_0_3 import payload as _tensors
from ddlaunch.pytorch.compat.release_0_3.state import LoopState
from ddlaunch.pytorch.data import replay as _replay
from loop_harness import Noisy, Part, case, exact, lines, main, note, refused, run, taken, train, verdicts
from release_0_3_parts import write_state
from torch import nn
from torch.utils.data import DataLoader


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


def epochs(make_loader, first=0):
    def loop(model, optimizer):
        scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
        best, steps = 1e9, 0
        for epoch, loader in resumable(range(first, 2), model, optimizer, scheduler, loader=make_loader()):
            total = count = 0
            for index, batch in ddlaunch.enumerate(one for one in loader):
                steps, count = steps + 1, count + 1
                total += batch.sum()
                train(model, optimizer, batch, epoch, index, steps)
            with torch.no_grad():
                best = min(best, sum(model(batch).sum().item() for batch in make_loader()))
            scheduler.step()
            note(model, best, float(total / count))
        note(model, locals().get("epoch"), steps)
    return loop


PLAIN = torch.arange(16.0).reshape(8, 2)
LOADERS = {
    "shuffled": lambda: DataLoader(Noisy(), 2, shuffle=True),
    "own_generator": lambda: DataLoader(Noisy(), 2, shuffle=True, generator=torch.Generator().manual_seed(5)),
    "workers": lambda: DataLoader(Noisy(), 2, shuffle=True, num_workers=1),
    "persistent_workers": lambda: DataLoader(Noisy(), 2, shuffle=True, num_workers=1, persistent_workers=True),
    "list": lambda: list(PLAIN.split(2)),
}
for name, make in LOADERS.items():
    made = epochs(make)
    made.__name__ = f"epochs_{name}"
    exact(9)(made)


with contextlib.suppress(ImportError):
    from torchdata.stateful_dataloader import StatefulDataLoader
    made = epochs(lambda: StatefulDataLoader(Noisy(), 2, shuffle=True))
    made.__name__ = "epochs_torchdata"
    exact(9)(made)


with contextlib.suppress(ImportError):
    import datasets
    made = epochs(lambda: DataLoader(datasets.Dataset.from_dict({"x": PLAIN.tolist()}).to_iterable_dataset(), 2,
                                     collate_fn=lambda rows: torch.tensor([row["x"] for row in rows])))
    made.__name__ = "epochs_hugging_face_stream"
    exact(9)(made)


with contextlib.suppress(ImportError):
    from accelerate.data_loader import prepare_data_loader
    for seedable in (False, True):
        made = epochs(lambda seedable=seedable: prepare_data_loader(
            DataLoader(Noisy(), 1, shuffle=True), num_processes=2, process_index=0, use_seedable_sampler=seedable))
        made.__name__ = f"epochs_accelerate_{seedable}"
        exact(9)(made)


@exact(8)
def accelerate_skips_the_batches_of_the_programs_own_checkpoint(model, optimizer):
    import accelerate

    accelerator = accelerate.Accelerator(cpu=True)
    prepared = accelerator.prepare(LOADERS["shuffled"]())
    for epoch, loader in resumable(range(2), model, optimizer, accelerator, loader=prepared):
        batches = accelerator.skip_first_batches(loader, 1) if epoch == 0 else loader
        for index, batch in ddlaunch.enumerate(batches):
            train(model, optimizer, batch, index, len(batches), accelerator.gradient_state.end_of_dataloader)


@exact(4)
def arrays_that_the_loop_fills(model, optimizer):
    draws, steps = torch.zeros(3), torch.zeros(3).numpy()
    for step in resumable(range(3), model, optimizer):
        draws[step], steps[step] = random.random(), step + 1
        train(model, optimizer, PLAIN, draws.tolist(), steps.tolist())


@exact(7)
def stateful_loader(model, optimizer):
    loader = Cursor()
    for _, loader in resumable(range(2), model, optimizer, loader=loader):  # noqa: B020
        for batch in loader:
            train(model, optimizer, batch)


@exact(9)
def containers_that_the_loops_fill(model, optimizer):
    loader = DataLoader(Noisy(), batch_size=2)
    alias = history = {"mean": []}
    for _, batches in resumable(range(2), model, optimizer, loader=loader):
        sums = []
        for batch in batches:
            sums.append(batch.sum().item())
            train(model, optimizer, batch, len(sums))
        history["mean"].append(sum(sums) / len(sums))
        note(model, list(alias["mean"]))


class Base:
    @torch.no_grad()
    def validate(self):
        began = time.time()
        self.validated_at = began
        score = self.model(torch.ones(2)).item()
        if score < self.best:
            self.best = score
        self.scores.append(score)


class Trainer(Base):
    def __init__(self, model, optimizer):
        self.model, self.optimizer, self.global_step, self.best, self.scores = model, optimizer, 0, 1e9, []

    def run_batch(self, batch):
        self.optimizer.param_groups[0]["lr"] = 0.01 * (self.global_step + 1)
        train(self.model, self.optimizer, batch, self.global_step, self.best, list(self.scores), count_samples(batch))
        self.global_step += 1

    def run_epoch(self, loader):
        for batch in loader:
            self.run_batch(batch)
        self.validate()

    def fit(self):
        for _, loader in resumable(range(2), self.model, self.optimizer, loader=DataLoader(Noisy(), batch_size=2)):
            self.run_epoch(loader)


def count_samples(batch):
    global samples  # noqa: PLW0603
    samples += len(batch)
    return samples


@exact(9)
def counters_in_methods_and_functions_that_the_loop_calls(model, optimizer):
    globals()["samples"] = 0
    Trainer(model, optimizer).fit()


@exact(5)
def code_before_the_inner_loop_counts_once(model, optimizer):
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
    optimizer.step()
    begun = 0
    for _, loader in resumable(range(1, 3), model, optimizer, scheduler, loader=DataLoader(Noisy(), 2)):
        next(iter(loader))
        scheduler.step()
        begun += 1
        for index, batch in ddlaunch.enumerate(loader):
            if index == 1:
                continue
            if index == 2:
                train(model, optimizer, batch, begun)
                break
            train(model, optimizer, batch, begun)


@exact(3)
def accumulation_across_epochs(model, optimizer):
    class Trainer:
        seen = 0

        def epoch(self, loader):
            for batch in loader:
                self.seen += 1
                train(model, optimizer, batch, ends_step=self.seen % 5 == 0)

    trainer = Trainer()
    for _, loader in resumable(range(2), model, optimizer, loader=LOADERS["shuffled"]()):
        trainer.epoch(loader)


@exact(9)
def step_before_backward_is_no_boundary(model, optimizer):
    for step in resumable(range(16), model, optimizer):
        if step % 2 == 0:
            optimizer.step()
            optimizer.zero_grad()
        train(model, optimizer, torch.rand(1, 2), ends_step=step % 2 == 1)


@exact(5, finishes=False)
def endless_loop_with_a_prefetched_batch(model, optimizer):
    step, batch, began = 0, torch.rand(1, 2), time.perf_counter()
    start = began
    for _ in resumable(itertools.count(), model, optimizer):
        assert began >= start
        if step % 3 == 0:
            rate = random.random()
        train(model, optimizer, batch, step, rate)
        step, batch = step + 1, torch.rand(1, 2)
        began = time.perf_counter()
        if step == 5:
            break


@exact(5)
def one_pass_over_a_loader(model, optimizer):
    for index, batch in resumable(builtins.enumerate(DataLoader(PLAIN, 2, shuffle=True)), model, optimizer):
        train(model, optimizer, batch, index)


@exact(5)
def passes_in_one_epoch(model, optimizer):
    for _, loader in resumable(range(1), model, optimizer, loader=DataLoader(Noisy(), 4)):
        for _ in range(2):
            for batch in loader:
                model(batch).sum().backward()
                optimizer.step()
                optimizer.zero_grad()


@case
def the_programs_own_checkpoint_wins_if_it_is_newer():
    _, points, _ = run(epochs(LOADERS["list"]))
    later = epochs(LOADERS["list"], first=1)
    assert run(later, points[3])[0] == run(later, launched=False)[0]
    assert run(later, points[5])[0] == run(epochs(LOADERS["list"]), points[5])[0]

    def flat(model, optimizer, first=0):
        for step in resumable(range(first, 6), model, optimizer):
            train(model, optimizer, PLAIN, step)

    _, points, _ = run(flat)
    assert [run(lambda *state: flat(*state, 3), points[step])[0][0][0] for step in (2, 4)] == [3, 4]


@case
def done_batches_are_not_loaded_again():
    def loop(model, optimizer):
        for batch in resumable(DataLoader(Noisy(), 1), model, optimizer):
            train(model, optimizer, batch)

    point = run(loop)[1][6]
    Noisy.loads = 0
    run(loop, point)
    assert Noisy.loads == 4  # the first, the two before the position, and the one that is left


@case
def a_long_replay_is_cut_short():
    loop = epochs(lambda: DataLoader(PLAIN, 2, shuffle=True, num_workers=1))
    expected, points, _ = run(loop)
    clock = types.SimpleNamespace(monotonic=itertools.count(1, 20).__next__)
    with mock.patch.object(_replay, "time", clock):
        logged, _, said = run(loop, points[6])
    assert logged == expected[points[6].logged:] and "without loading" in said


@case
def what_does_not_come_back_is_named():
    def loop(model, optimizer):
        scheduler, batches = torch.optim.lr_scheduler.StepLR(optimizer, 1), iter(PLAIN)
        for _ in resumable(range(2), model, optimizer):
            train(model, optimizer, next(batches))
            scheduler.step()
            if model.training:
                with open("/dev/null", "w") as file:
                    file.write("a closed file is no state")
        assert file.closed

    said = run(loop)[2]
    assert "`scheduler`" in said and "`batches`" in said and said.count("\n") == 2, said
    unseeded = epochs(lambda: [torch.tensor([time.time_ns() % 10**6, 1.0]) for _ in range(3)])
    run(unseeded, run(unseeded)[1][1])
    assert "model.0.weight" in verdicts[0], verdicts


@refused("import enumerate")
def builtin_enumerate(model, optimizer):
    for _, loader in resumable(range(2), model, optimizer, loader=PLAIN):
        bar = iter(enumerate(loader))
        for _, batch in bar:
            train(model, optimizer, batch)


@refused("inside another loop")
def wrapping_the_inner_loop(model, optimizer):
    def epoch():
        for batch in resumable(DataLoader(PLAIN), model, optimizer):
            train(model, optimizer, batch)

    for _ in range(2):
        epoch()


@refused("join()")
def uneven_inputs(model, optimizer):
    torch.distributed.init_process_group("gloo", store=torch.distributed.HashStore(), rank=0, world_size=1)
    ddp = nn.parallel.DistributedDataParallel(model)
    for _, loader in resumable(range(2), ddp, optimizer, loader=PLAIN):
        with ddp.join():
            for batch in loader:
                train(ddp, optimizer, batch)


@refused("loader=")
def loader_as_state(model, optimizer):
    for _ in resumable(range(2), model, optimizer, DataLoader(PLAIN)):
        note(model)


def written(state, number=1):
    part = Part(number)
    write_state(part, state)
    return part


@case
def tensors_of_every_layout_come_back():
    base = torch.rand(300, 4)
    state = {"base": base, "transposed": base.t(), "row": base[1], "column": base[:, 1], "empty": torch.empty(0, 3),
             "scalar": torch.tensor(3), "half": base[:2].bfloat16(), "expanded": torch.ones(1).expand(3),
             "parameter": nn.Parameter(base), "conjugate": torch.tensor([1j]).conj(), "sparse": base[:2].to_sparse()}
    part = written(state)
    back = _tensors.read_state(part)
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
    back = _tensors.read_state(written(cycle))
    assert back[1] is back


def named_in(said):
    return sorted(said.split("`")[1::2])


class Reader:
    def __init__(self):
        self.position = 0

    def next_batch(self):
        self.position += 1
        return PLAIN[self.position:self.position + 1]


@case
def every_variable_that_is_lost_is_named():
    def loop(model, optimizer):
        best_weights, is_late, reader, average = None, False, Reader(), torch.zeros(4)
        progress, settings = {"model": model, "count": 0}, types.SimpleNamespace(every=2, began=0)
        for step in resumable(range(4), model, optimizer):
            if step % settings.every == 0:
                weights = model.state_dict()
                best_weights = weights
            if step == 1:
                is_late = True
            progress["count"] += 1
            settings.began = step
            average.lerp_(model[0].bias.detach(), 0.5)
            train(model, optimizer, reader.next_batch(), is_late)
        return best_weights

    assert named_in(run(loop)[2]) == ["average", "best_weights", "is_late", "progress", "reader"], lines
    run(loop, taken[-2])
    assert "`best_weights`" in verdicts[0], verdicts


@case
def a_resume_names_the_tensor_or_the_rate_that_differs():
    def reading(model, optimizer):
        reader = Reader()
        for _ in resumable(range(6), model, optimizer):
            train(model, optimizer, reader.next_batch())

    def scheduled(model, optimizer):
        progress = {"model": model, "count": 0}
        for _ in resumable(range(6), model, optimizer):
            progress["count"] += 1
            optimizer.param_groups[0]["lr"] = progress["count"] / 8
            train(model, optimizer, PLAIN)

    for loop, words in ((reading, "model.0.weight"), (scheduled, "learning rate")):
        run(loop, run(loop)[1][3])
        assert words in verdicts[0], verdicts


@case
def workers_that_draw_other_numbers_are_seen_without_a_second_step():
    loop = epochs(lambda: DataLoader(Noisy(), 2, num_workers=1, worker_init_fn=lambda _: random.seed()))
    point = run(loop)[1][-3]
    del point.observed[2:]
    run(loop, point)
    assert "batch 0" in verdicts[0], verdicts


@case
def a_batch_that_has_changed_is_not_called_exact():
    loop = epochs(lambda: [PLAIN, PLAIN, PLAIN * random.SystemRandom().random(), PLAIN])
    point = run(loop)[1][2]
    del point.observed[2:]
    assert not run(loop, point)[2] and "batch 2" in verdicts[0], (lines, verdicts)


COUNTING = """from ddlaunch import resumable
def count(model, optimizer, train):
    done = 0
    for _ in resumable(range(4), model, optimizer):
        done += 1
        train(model, optimizer, done)
"""


@case
def a_source_that_is_saved_again_ends_nothing():
    sys.path.insert(0, os.getcwd())
    edits = ["# moved\n\n" + COUNTING, COUNTING.replace("done += 1", "pass"), "def broken(\0", None]
    for number, text in enumerate(edits):
        file = Path(f"counting{number}.py")
        file.write_text(COUNTING)
        importlib.invalidate_caches()
        count = importlib.import_module(file.stem).count
        file.write_text(text) if text else file.unlink()

        def loop(model, optimizer, count=count):
            count(model, optimizer, lambda *state: train(*state[:2], PLAIN, state[2]))

        expected, points, said = run(loop)
        assert len(points) == 5 and (file.name in said) == (number > 0), said
        assert number > 0 or run(loop, points[2])[0] == expected[2:]


@case
def a_wrapped_optimizer_keeps_the_identity_and_the_state_of_release_0_3():
    import accelerate

    model = nn.Linear(2, 1, bias=False)
    optimizer = accelerate.Accelerator(cpu=True).prepare(torch.optim.Adam(model.parameters(), 0.1))
    state = LoopState({"model": model, "optimizer": optimizer})
    assert state.describe_as_0_3() == "['Linear', 'AcceleratedOptimizer'] False [('weight', (1, 2), torch.float32)]"
    snapshot = types.SimpleNamespace(has_pieces=False, replicated=written((model.state_dict(), None)),
                                     own=written({"state": (({}, [True], [True], None), optimizer.state_dict())}))
    optimizer.param_groups[0]["lr"] = 0.5
    state.load(snapshot)
    assert optimizer.param_groups[0]["lr"] == 0.1


if __name__ == "__main__":
    main()
