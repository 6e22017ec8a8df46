"""What the trainers' adapters share, under a small loop that stands for a framework. All cases run in one job."""
import collections
import concurrent.futures
import contextlib
import copy
import datetime
import gc
import os
import signal
import threading
import time
import types
import weakref

import next_launch
import numpy
import torch
import transformers
from ddlaunch import _lines
from ddlaunch.pytorch import refusal
from ddlaunch.pytorch.check import ResumeCheck
from ddlaunch.pytorch.trainers import entry
from ddlaunch.pytorch.trainers.start import Call
from ddlaunch.pytorch.trainers.training import TrainerSession

RANK = int(os.environ["RANK"])
lines = []
_lines._tell = lambda line, is_warning: lines.append(line)
ResumeCheck.doubt = ResumeCheck.lose = lambda _, clause: lines.append(clause)
refusal._warn_once = lines.append


class Callback:
    def on_start(self, model):
        pass

    def on_step(self, model):
        pass


def opened(folder, model):
    next_launch.begin()
    lines.clear()
    call = Call(folder, model, None, False, lambda _: {}, None, (), torch.device("cpu"), None)
    return contextlib.closing(TrainerSession(call, None))


def train(folder, callback, steps, model=None, has_ended=False, is_resized=False):
    """Goes on to that step, and takes a snapshot there."""
    model = model or torch.nn.Sequential(torch.nn.Linear(2, 2), torch.nn.Dropout(0.5))
    torch.nn.init.zeros_(model[0].bias)
    with opened(folder, model) as training:
        assert training.attach({"model": model}, [object(), callback]), lines
        training.load()
        callback.on_start(model)
        training.old_world_size += is_resized
        training.complete_resume()
        for _ in range(training.step, steps):
            model[0].bias.data += 1
            callback.on_step(model)
        training.check.conclude()  # as before a last snapshot
        assert training.offer(steps, None, lambda: {"has_ended": has_ended}, force=True)
        training.wait()
    return callback


def resumed(kind):
    for steps in (2, 3, 5):
        callback = train(kind.__name__, kind(), steps)
    return callback


def is_named(*names):
    return all(any(f"{name}`" in line for line in lines) for name in names)


class Meter:
    total = 0


class Averages(Callback):
    def __init__(self):
        self.count, self.late_model, self.meter = 0, None, Meter()
        self.history, self.sums = collections.deque(maxlen=4), {"bias": torch.zeros(2)}
        self.logs = {"rewards": collections.defaultdict(lambda: [0])}
        self.aliases = lambda kept=(self.history, self.sums["bias"]): kept
        self.teachers, self.generator = [torch.nn.Linear(2, 2)], torch.Generator().manual_seed(RANK)

    def on_start(self, model):
        self.anchor = model[0].bias.detach().clone()
        self.teachers[0].bias.data.zero_()

    def on_step(self, model):
        bias = model[0].bias.detach()
        if not self.count:
            self.late_model, self.late, self.late_meter = copy.deepcopy(model), [{"bias": bias.clone()}], Meter()
        for average in (self.late_model[0].bias, self.late[0]["bias"], self.sums["bias"], self.teachers[0].bias):
            average.data.lerp_(bias, 0.5)
        self.count += 1
        self.logs["rewards"][self.count // 2].append(self.count)
        self.meter.total += bias + RANK
        self.late_meter.total += 2
        self.history.append(torch.rand((), generator=self.generator).item())

    def __repr__(self):
        return repr([self.count, self.late_model[0].bias, self.late, self.aliases(), self.teachers[0].bias,
                     self.anchor, self.meter.total, self.late_meter.total, dict(self.logs["rewards"])])


def test_counters_and_averages_come_back():
    expected = repr(train("undisturbed", Averages(), 5))
    assert repr(resumed(Averages)) == expected, lines
    assert not lines, lines


class Histories(Callback):
    def __init__(self):
        self.count, self.phase, self.losses, self.seen = 0, "", [], set()
        self.recent, self.classes = collections.deque(maxlen=3), collections.Counter()
        self.metrics, self.pair = {"train": collections.defaultdict(list)}, ([], [[]])
        self.current, self.epochs, self.sums = None, [], collections.defaultdict(lambda: 0)
        self.aliases = lambda kept=(self.losses, self.metrics["train"], self.pair[1][0]): kept

    def on_start(self, model):
        self.current = []
        self.epochs.append(self.current)

    def on_step(self, model):
        self.count += 1
        self.phase += "ab"[RANK]
        for one in (self.losses, self.recent, self.current, self.pair[1][0], self.metrics["train"]["loss"]):
            one.append((self.count + RANK, numpy.float32(self.count)))
        self.seen.add(self.count)
        self.classes[self.count % 2] += 1
        self.sums = collections.defaultdict(lambda: 0, {**self.sums, self.count: self.sums[0] + 1})
        if self.count % 2 == 0:
            self.on_start(model)

    def __repr__(self):
        return repr([self.count, self.phase, self.aliases(), self.seen, self.recent, self.classes, self.metrics,
                     self.pair, self.epochs, dict(self.sums)])


def test_plain_data_comes_back_into_its_containers():
    expected = repr(train("plain", Histories(), 5))
    assert repr(resumed(Histories)) == expected and not lines, lines


def test_plain_data_of_layers_comes_back_unless_it_describes_a_cache():
    class Counting(torch.nn.Module):
        def __init__(self):
            super().__init__()
            self.calls, self.norms = 0, []

    class Caching(torch.nn.Module):
        length, table = 0, None

    class CachingInside(torch.nn.Module):
        def __init__(self):
            super().__init__()
            self.length, self.tables = 2, {"cosines": torch.ones(2)}

    class Forward(Callback):
        def on_step(self, model):
            model[1].p /= 2
            model[2].calls += 1
            model[2].norms.append(torch.tensor(model[2].calls))
            model[3].length, model[3].table = 4, torch.ones(4)
            model[4].length, model[4].tables["cosines"] = 4, torch.ones(4)

    for steps in (1, 2, 2):
        model = torch.nn.Sequential(torch.nn.Linear(2, 2), torch.nn.Dropout(0.5), Counting(), Caching(),
                                    CachingInside())
        train("layers", Forward(), steps, model)
        assert (model[1].p, model[2].norms) == (0.5 ** (steps + 1), [1, 2][:steps])
    assert model[3].length == 0 and is_named("model.3.length") and not is_named("calls")
    assert model[4].length == 2 and is_named("model.4.length"), lines


def test_new_settings_and_a_callbacks_own_choice_are_not_overruled():
    class Tuned(Callback):
        def __init__(self, **settings):
            self.every, self.options = settings["every"], {"calls": 0, **settings}

        def on_step(self, model):
            self.options["calls"] += 1

    class Choosing(Histories):
        def state_dict(self):
            return {}

        def load_state_dict(self, state):
            self.phase = state["phase"]

    train("settings", Tuned(every=1), 2)
    tuned = train("settings", Tuned(every=5, added=6), 3)
    assert (tuned.every, tuned.options) == (5, {"calls": 3, "every": 5, "added": 6}) and not lines, lines
    assert resumed(Choosing).count == 2 and is_named("Choosing.count") and not is_named("Choosing.phase")


def test_a_ranks_share_stays_at_another_world_size():
    class Shares(Callback):
        def __init__(self, world_size):
            self.count, self.rows = 0, list(range(RANK, 12, world_size))

        def on_step(self, model):
            self.count += 1
            self.rows.pop()

    train("shares", Shares(3), 2)
    shares = train("shares", Shares(2), 2, is_resized=True)
    assert (shares.count, len(shares.rows)) == (2, 6) and is_named("Shares.rows")


def test_large_attributes_come_back():
    class Hoard(Callback):
        def __init__(self):
            self.count, self.numbers, self.texts, self.scores = 0, [], [], [0.0] * 200_000

        def on_step(self, model):
            self.count += 1
            self.numbers += [0.5] * 60_000
            self.texts.append("x" * (3 << 20) + str(self.count))
            self.scores[150_000] += 1

    for steps in (2, 3):
        hoard = train("large", Hoard(), steps)
    assert (hoard.count, len(hoard.numbers), len(hoard.texts), hoard.scores[150_000]) == (3, 180_000, 3, 3), lines
    assert not lines, lines


def test_names_that_trainer_assigns_only_on_other_objects_come_back():
    class Counting(transformers.Trainer, Callback):
        def __init__(self):
            self.global_step = self.epoch = self.best_metric = 0

        def on_step(self, model):
            self.global_step = self.epoch = self.best_metric = self.epoch + 1

    counting = resumed(Counting)
    assert (counting.global_step, counting.epoch, counting.best_metric) == (5, 5, 5) and not lines, lines


def test_whole_seconds_and_deadlines_are_not_set_back():
    class Limited(Callback):
        began = deadline = date = None

        def __init__(self):
            self.seconds = self.milliseconds = self.nanoseconds = self.next_report = self.tokens = 1

        def on_step(self, model):
            self.seconds, self.milliseconds = int(time.time()), int(time.time() * 1000)
            self.began, self.nanoseconds, self.next_report = self.seconds, time.time_ns(), time.time() + 60
            self.deadline, self.date = time.time() + 3600, datetime.datetime.now() + datetime.timedelta(hours=1)
            self.count(self.seconds + 100)

        def count(self, tokens):
            self.tokens = tokens

    first = train("deadline", Limited(), 1)
    limited = train("deadline", Limited(), 1)
    assert (limited.seconds, limited.milliseconds, limited.nanoseconds, limited.next_report) == (1, 1, 1, 1)
    assert type(limited.began) is int and limited.deadline > first.deadline and limited.date > first.date
    assert limited.tokens == first.tokens and not lines, lines


def test_a_lazy_buffer_and_an_odd_object_raise_nothing():
    class Lazy(torch.nn.Module, Callback):
        def __init__(self):
            super().__init__()
            self.calls, self.tables = 0, [torch.nn.UninitializedBuffer()]
            self.register_buffer("table", torch.nn.UninitializedBuffer(), persistent=False)

        def on_step(self, model):
            self.calls += 1
            model[1].calls += 1

    for _ in range(2):
        model = torch.nn.Sequential(torch.nn.Linear(2, 2), Lazy())
        vars(model[1])["gone"] = weakref.proxy(Meter())
        assert train("lazy", Lazy(), 1, model).calls == model[1].calls == 1, lines


def test_what_belongs_to_the_process_stays():
    class Timer(Callback):
        count, began, signal_number = 0, None, 0

        def on_start(self, model):
            self.launched, self.last = time.time(), time.perf_counter()
            signal.signal(signal.SIGUSR2, self.on_signal)

        def on_signal(self, number, _frame):
            self.signal_number = number

        def on_step(self, model):
            self.began, self.last = self.began if self.count else time.time(), time.perf_counter()
            self.count += 1
            self.on_signal(signal.SIGUSR2, None)

    train("timer", Timer(), 2)
    wall, monotonic = time.time(), time.perf_counter()
    timer = train("timer", Timer(), 2)
    assert timer.began > wall and timer.launched > wall and timer.last > monotonic
    assert (timer.count, timer.signal_number) == (2, 0) and not lines, lines


def test_what_the_end_has_closed_is_no_loss():
    class Logger(Callback):
        def on_start(self, model):
            self.total = torch.zeros(())
            self.dropped, self.pool = (concurrent.futures.ThreadPoolExecutor() for _ in range(2))

        def on_step(self, model):
            self.total += 1
            self.dropped = None
            self.pool.shutdown()

    train("ended", Logger(), 1, has_ended=True)
    logger = train("ended", Logger(), 1)
    assert logger.dropped and logger.total == 1
    assert not lines, lines
    train("not ended", Logger(), 1)
    assert not train("not ended", Logger(), 1).dropped and is_named("Logger.pool")


def test_a_set_up_is_not_skipped():
    class Writer(Callback):
        count = 0

        def on_step(self, model):
            if not self.count and RANK == 1:
                self.lock = threading.Lock()
            self.count += torch.ones(())

    class Once(Callback):
        is_done = False

        def on_start(self, model):
            model.register_buffer("queue", torch.zeros(2), persistent=False)

        def on_step(self, model):
            self.is_done, model.queue[1] = True, 1

    class Hooking(Callback):
        count = 0

        def on_step(self, model):
            if not self.count:
                model.register_forward_hook(print)
            self.count += 1

    assert resumed(Hooking).count == 2 and is_named("Hooking.count")
    assert resumed(Writer).count == 2 and is_named("Writer.lock", "Writer.count")
    train("once", Once(), 2)
    assert not train("once", Once(), 2).is_done and is_named("Once.is_done", "model.queue")


def test_only_weights_from_files_are_left_out():
    def start(steps):
        base = transformers.GPT2Model.from_pretrained("base").requires_grad_(False)
        base.wte.weight[-1].normal_()
        callback = Callback()
        callback.reference = base
        train("frozen", callback, steps)
        return base

    def publish():
        torch.distributed.barrier()
        config = transformers.GPT2Config(vocab_size=1024, n_positions=8, n_embd=256, n_layer=1, n_head=1)
        transformers.GPT2Model(config).save_pretrained("base")
        torch.distributed.barrier()

    publish()
    assert torch.equal(start(1).wte.weight, start(2).wte.weight) and not lines
    publish()
    second = start(3).h[0].mlp.c_fc.weight.clone()
    assert is_named("c_fc.weight", "c_proj.weight") and not is_named("wte.weight")
    publish()
    assert torch.equal(start(4).h[0].mlp.c_fc.weight, second) and not lines


def test_one_ranks_reason_holds_for_all():
    model = torch.nn.Linear(2, 2)
    with opened("unsupported", model) as training:
        assert not training.attach({"model": model}, [object()], "rank 1's hook" if RANK == 1 else None)
        assert not training.offer(1, None, dict, force=True) and (RANK or "rank 1's hook" in lines[0])


def test_an_unknown_trainer_runs_as_it_is():
    for world_size in (1, 2) if RANK == 0 else (2,):
        lines.clear()
        trainer = types.SimpleNamespace(args=types.SimpleNamespace(world_size=world_size))
        assert entry.run("transformers", lambda _, asked: asked, trainer, ("path",), {}) == "path"
        assert len(lines) == (RANK == 0)


def test_a_failing_hook_costs_only_its_snapshot():
    model = torch.nn.Linear(2, 2)
    with opened("failing", model) as training:
        training.attach({"model": model}, [object()])
        training.offer(1, None, dict, force=True)
        training.offer(2, None, lambda: {"share": 1 / RANK}, force=True)
        training.wait()
    with opened("failing", model) as training:
        assert training.step == 1
        training.attach({"model": model}, [object()])
        training.load()
        training.complete_resume()
    model = weakref.ref(model)
    gc.collect()
    assert model() is None


torch.distributed.init_process_group("gloo")
for name, case in list(globals().items()):
    if name.startswith("test_"):
        case()
torch.distributed.destroy_process_group()
