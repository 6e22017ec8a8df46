"""Loops with objects that are not named, and the warnings and refusals that they get."""
import copy
import functools
import random
import types

import numpy
import torch
import torch.distributed as dist
from accelerate import Accelerator
from ddlaunch import Fields, Training
from ddlaunch.pytorch.training.module_watch import ModuleWatch
from loop_harness import case, lines, main, refusals, run, train, verdicts
from torch import nn
from torch.distributed.fsdp import fully_shard
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.optim import SGD, Adam
from torch.optim.lr_scheduler import ChainedScheduler, LambdaLR, LinearLR, ReduceLROnPlateau, SequentialLR, StepLR
from torch.optim.swa_utils import AveragedModel

ROWS = torch.arange(16.0).reshape(8, 2)


def warns_of(*phrases, refused=()):
    """The loop must get a line for each phrase. Those in `refused` would also end its job."""
    def decorate(loop):
        @functools.wraps(loop)
        def check():
            run(loop)
            assert sorted(line.partition(" is not named, so a resume loses its state; ")[0] for line in lines) == [
                f"snapshots: the {one}" for one in phrases], lines
            ended = sorted(line.partition(" is not")[0] for line in refusals)
            assert ended == [f"the {one}" for one in refused], refusals

        case(check)
        return loop
    return decorate


def steps(model, stepping, count=3, **named):
    training = Training("", model=model, **named)
    for step in range(training.step, count):
        train(model, stepping, ROWS)
        yield step
        training.step_done()
    training.finish()


@warns_of("optimiser `stepping`", refused=["optimiser `stepping`"])
def an_optimizer_that_only_the_model_and_the_scheduler_refer_to(model, optimizer):
    model.optimizer, owner = optimizer, types.SimpleNamespace(optimizer=optimizer, count=0)
    list(steps(model, optimizer, scheduler=StepLR(optimizer, 1), owner=Fields(owner, "count")))


@warns_of("module `critic`", "optimiser `second`")
def a_second_model_that_begins_to_train_late(model, optimizer):
    critic = torch.nn.Linear(2, 1)
    second = SGD(critic.parameters(), 0.001)
    for step in steps(model, optimizer, 22, optimizer=optimizer):
        if step == 19:
            train(critic, second, ROWS)


@warns_of("scheduler `scheduler`")
def a_scheduler_that_steps_once_an_epoch(model, optimizer):
    scheduler = ReduceLROnPlateau(optimizer)
    for step in steps(model, optimizer, 8, optimizer=optimizer):
        if step == 3:
            assert lines
            scheduler.step(1.0)


@case
def a_resume_is_in_doubt_although_the_repeated_steps_agree():
    points = run(a_scheduler_that_steps_once_an_epoch)[1]
    run(a_scheduler_that_steps_once_an_epoch, points[4])
    assert verdicts == ["the scheduler `scheduler` is not named"]


@warns_of("scheduler `scheduler`")
def a_chain_of_schedulers(model, optimizer):
    scheduler = ChainedScheduler([LinearLR(optimizer), StepLR(optimizer, 1)])
    for _ in steps(model, optimizer, optimizer=optimizer):
        scheduler.step()


@warns_of("loss scaler `scaler`")
def a_loss_scaler(model, optimizer, enabled=True):
    scaler = torch.amp.GradScaler("cpu", enabled=enabled)
    for _ in steps(model, optimizer, optimizer=optimizer):
        scaler.scale(model(ROWS).sum()).backward()
        scaler.step(optimizer)
        scaler.update()


@warns_of("optimiser `stepping`", refused=["optimiser `stepping`"])
def a_compiled_step_is_not_compiled_again(model, optimizer):
    optimizer.step = torch.compile(optimizer.step, backend="aot_eager")
    for _ in range(2):
        train(model, optimizer, ROWS)
    with torch.compiler.set_stance("fail_on_recompile"):
        list(steps(model, optimizer))


@warns_of()
def a_disabled_loss_scaler(model, optimizer):
    a_loss_scaler(model, optimizer, enabled=False)


@warns_of()
def children_of_a_named_scheduler_and_an_unused_one(model, optimizer):
    _unused = StepLR(optimizer, 1)
    scheduler = SequentialLR(optimizer, [LinearLR(optimizer), StepLR(optimizer, 1)], [2])
    for _ in steps(model, optimizer, optimizer=optimizer, scheduler=scheduler):
        scheduler.step()


@warns_of()
def rates_by_hand_and_an_inner_optimizer_for_each_step(model, optimizer):
    for step in steps(model, optimizer, optimizer=optimizer):
        optimizer.param_groups[0].update(initial_lr=0.1, lr=0.1 / (step + 1))
        inner = Adam(model.parameters())
        scheduler = StepLR(inner, 1)
        train(model, inner, ROWS)
        scheduler.step()


@warns_of()
def plain_sgd_after_an_earlier_phase(model, optimizer):
    train(model, optimizer, ROWS)
    list(steps(model, SGD(model.parameters(), 0.001)))


@warns_of()
def objects_inside_a_named_one(model, optimizer):
    scheduler = StepLR(optimizer, 1)

    class Agent:
        def __init__(self):
            self.optimizers = [optimizer]

        def state_dict(self):
            return [one.state_dict() for one in (*self.optimizers, scheduler)]

        def load_state_dict(self, _state):
            raise NotImplementedError

    for _ in steps(model, optimizer, agent=Agent()):
        scheduler.step()


@warns_of()
def wrappers_of_accelerate(model, optimizer):
    wrapped, scheduler = Accelerator(cpu=True).prepare(optimizer, StepLR(optimizer, 1))
    for _ in steps(model, wrapped, optimizer=optimizer, scheduler=scheduler):
        scheduler.step()


@warns_of()
def the_shard_of_a_zero_optimizer(model, _optimizer):
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    optimizer = ZeroRedundancyOptimizer(model.parameters(), Adam)
    list(steps(model, optimizer, optimizer=optimizer))
    dist.destroy_process_group()


def copy_of(model):
    return copy.deepcopy(model).requires_grad_(False)


def pairs(average, model):
    return zip(average.parameters(), model.parameters(), strict=True)


@warns_of(*(f"module `copies.{way}`" for way in ("data", "fused", "loaded", "rebound", "replaced")),
          refused=[f"module `copies.{way}`" for way in ("data", "fused", "loaded", "rebound", "replaced")])
def averages_that_are_updated_in_many_ways(model, optimizer):
    copies = types.SimpleNamespace(data=copy_of(model), fused=copy_of(model), loaded=copy_of(model),
                                   rebound=copy_of(model), replaced=copy_of(model))
    for step in steps(model, optimizer, optimizer=optimizer):
        assert len(lines) == (5 if step == 2 else 0)
        for mine, theirs in pairs(copies.data, model):
            mine.data.lerp_(theirs.data, 0.1)
        for mine, theirs in pairs(copies.rebound, model):
            mine.data = 0.9 * mine.data + 0.1 * theirs.data
        torch._foreach_lerp_(list(copies.fused.parameters()), [one.data for one in model.parameters()], 0.1)
        copies.loaded.load_state_dict(copies.data.state_dict())
        copies.replaced.load_state_dict(copy.deepcopy(copies.data.state_dict()), assign=True)


@warns_of()
def scratch_copies_that_are_refilled_in_each_step(model, optimizer):
    copies = [copy_of(model), copy_of(model).bfloat16()]
    for _ in steps(model, optimizer, 6, optimizer=optimizer):
        for one in copies:
            one.load_state_dict(model.state_dict())


@warns_of()
def a_scratch_copy_that_is_made_for_each_use(model, optimizer):
    for step in steps(model, optimizer, 9, optimizer=optimizer):
        if step % 3 == 0:
            scratch = copy.deepcopy(model)
            scratch.eval()(ROWS)


@warns_of("module `best`", "module `target`")
def copies_that_lag_behind_the_model(model, optimizer):
    best, target = copy_of(model), copy_of(model)
    for step in steps(model, optimizer, 6, optimizer=optimizer):
        if step < 2:
            best.load_state_dict(model.state_dict())
        if step % 3 == 0:
            target.load_state_dict(model.state_dict())


@warns_of("module `average`")
def an_average_that_is_made_late_and_updated_rarely(model, optimizer):
    average = None
    for step in steps(model, optimizer, 42, optimizer=optimizer):
        if step == 18:
            average = AveragedModel(model)
        if step == 40:
            assert not lines
            average.update_parameters(model)


@case
def a_resume_without_the_average_is_in_doubt():
    points = run(an_average_that_is_made_late_and_updated_rarely)[1]
    run(lambda model, optimizer: list(steps(model, optimizer, 42, optimizer=optimizer)), points[40])
    assert verdicts == ["the module `average` is not named"]


class Centred(nn.Module):
    def __init__(self, persistent=True):
        super().__init__()
        self.register_buffer("centre", torch.zeros(()), persistent)

    def forward(self, values):
        self.centre = self.centre + values.detach().mean()


class Metric(Centred):
    def reset(self):
        self.centre.zero_()


@warns_of("module `loss`")
def a_loss_with_a_running_mean(model, optimizer):
    loss = torch.compile(Centred(), backend="eager")
    for _ in steps(model, optimizer, optimizer=optimizer):
        loss._orig_mod(model(ROWS))


@warns_of()
def modules_that_lose_nothing(model, optimizer):
    teacher, lazy, loss = copy_of(model), nn.LazyLinear(1), nn.CrossEntropyLoss(torch.tensor([1.0, torch.nan]))
    weights, metric, cache = copy.deepcopy(model.state_dict()), Metric(), Centred(persistent=False)
    tied, _wrapper = nn.Linear(2, 4), nn.Sequential(model[0], teacher, loss, nn.Linear(2, 2, device="meta"))
    tied.weight, tied.bias.data = model[0].weight, model[0].bias.data
    for step in steps(model, optimizer, 5, optimizer=optimizer):
        scratch = copy.deepcopy(model)
        train(scratch, SGD(scratch.parameters(), 0.001), ROWS)
        teacher.load_state_dict(weights)
        metric(model(ROWS))
        cache(model(ROWS))
        if step == 2:
            lazy(ROWS)
            teacher.double()


@warns_of()
def modules_that_are_named_indirectly(model, optimizer):
    owner, late, head = types.SimpleNamespace(model=copy_of(model)), copy_of(model), nn.Linear(2, 1)
    optimizer.add_param_group({"params": head.parameters()})
    training = Training("", model=model, optimizer=optimizer, average=Fields(owner, "model"), best=None)
    for step in range(4):
        head(ROWS).sum().backward()
        train(model, optimizer, ROWS)
        owner.model.load_state_dict(model.state_dict())
        if step > 1:
            training.best = late.state_dict()
            late.load_state_dict(model.state_dict())
        training.step_done()
    training.finish()


@warns_of("module `average`", refused=["module `average`"])
def sharded_modules(plain, _optimizer):
    model = copy.deepcopy(plain)
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    teacher, average = fully_shard(copy_of(model).eval()), fully_shard(copy_of(model))
    optimizer = Adam(fully_shard(model).parameters())
    training = Training("", model=model, optimizer=optimizer)
    for step in range(4):
        (model(ROWS) - (teacher(ROWS) if step else 0)).sum().backward()
        optimizer.step()
        for mine, theirs in pairs(average, model):
            mine.lerp_(theirs.detach(), 0.1)
        training.step_done()
    training.finish()
    dist.destroy_process_group()


@warns_of("module `critic`", "optimiser `second`", refused=["module `critic`"])
def a_second_model_under_plain_sgd(model, optimizer):
    critic = nn.Linear(2, 4)
    second = SGD(critic.parameters(), 0.0001)
    for _ in steps(model, optimizer, optimizer=optimizer):
        train(critic, second, ROWS)


@warns_of("module `fast`", "module `noisy`", "module `teacher`", "optimiser `inner`")
def what_each_step_derives_anew_is_not_refused(model, optimizer):
    fast, noisy, teacher = copy.deepcopy(model), copy_of(model), nn.BatchNorm1d(2).requires_grad_(False)
    inner = Adam(fast.parameters(), 0.001)
    for step in steps(model, optimizer, 6, optimizer=optimizer):
        for one in (fast, noisy):
            for mine, theirs in pairs(one, model):
                mine.data.copy_(theirs.data + torch.randn_like(theirs) * (one is noisy))
        inner.state.clear()
        train(fast, inner, ROWS)
        teacher(ROWS + step)


@warns_of("module `old`")
def a_copy_of_the_weights_before_each_update_is_not_refused(model, _optimizer):
    old, optimizer = copy_of(model.eval()), Adam(model.parameters(), 0.0001)
    training = Training("", model=model, optimizer=optimizer)
    for step in range(4):
        optimizer.param_groups[0]["lr"] = 0.00001 * 10**step
        for mine, theirs in pairs(old, model):
            mine.data.copy_(theirs.data)
        train(model, optimizer, ROWS)
        training.step_done()
    training.finish()


@warns_of("scheduler `decay`")
def a_scheduler_that_counts(model, optimizer):
    decay = StepLR(optimizer, 30)
    for _ in steps(model, optimizer, optimizer=optimizer):
        decay.step()


@warns_of("scheduler `following`", "scheduler `forwarded`", "scheduler `memoryless`")
def schedulers_that_need_no_state_are_not_refused(model, optimizer):
    training = Training("", model=model, optimizer=optimizer)
    memoryless, forwarded = StepLR(optimizer, 1), StepLR(optimizer, 2)
    following = LambdaLR(optimizer, lambda _: 1 / (training.step + 1))
    for _ in range(training.step):
        forwarded.step()
    for _ in range(training.step, 3):
        train(model, optimizer, ROWS)
        memoryless.step()
        forwarded.step()
        following.step()
        training.step_done()
    training.finish()


@case
def a_scheduler_is_lost_only_if_it_has_gone_back():
    for loop, is_lost in [(a_scheduler_that_counts, True), (schedulers_that_need_no_state_are_not_refused, False)]:
        for point in run(loop)[1][:2]:
            run(loop, point)
            assert ("StepLR is not named, and has gone back" in verdicts[0]) == is_lost, (point.step, verdicts)


@warns_of("module `average`")
def an_average_with_a_named_copy_is_not_refused(model, optimizer):
    average = copy_of(model)
    kept = copy.deepcopy(average.state_dict())
    for _ in steps(model, optimizer, optimizer=optimizer, kept=kept):
        for mine, theirs in pairs(average, model):
            mine.data.lerp_(theirs.data, 0.1)
        for name, tensor in average.state_dict().items():
            kept[name].copy_(tensor)


@warns_of("generator `draw.own`", "generator `model.noise`", "generator `owner.rare`", "generator `uniform.__self__`")
def generators_that_are_drawn_from(model, optimizer):
    def make_draw():
        own = random.Random(0)
        return lambda: own.random()

    owner = types.SimpleNamespace(count=0, rare=numpy.random.RandomState(0))
    model.noise, draw, uniform = torch.Generator(), make_draw(), numpy.random.default_rng(0).uniform
    for step in steps(model, optimizer, 24, optimizer=optimizer, owner=Fields(owner, "count")):
        torch.rand(1, generator=model.noise).add(draw() + uniform())
        if step == 21:
            owner.rare.rand()


@case
def a_resume_without_a_generator_is_in_doubt():
    run(generators_that_are_drawn_from, run(generators_that_are_drawn_from)[1][22])
    assert "the generator `owner.rare` is not named" in verdicts[0]


@warns_of()
def generators_that_lose_nothing(model, optimizer):
    named, seeded, unused, choice = random.Random(0), torch.Generator(), random.Random(1), random.choice
    env, rand = types.SimpleNamespace(spaces=[types.SimpleNamespace(own=random.Random(2))]), numpy.random.rand
    unused.random()
    for step in steps(model, optimizer, 6, optimizer=optimizer, named=named, env=env):
        fresh = numpy.random.default_rng(step)
        torch.rand(1, generator=seeded.manual_seed(step)).add(named.random() + fresh.random() + rand())
        choice([env.spaces[0].own.random(), 1])


@case
def a_large_module_is_sampled_and_only_in_a_few_steps():
    reads = []

    class Counting(nn.Linear):
        def __getattr__(self, name):
            reads.append(name)
            return super().__getattr__(name)

    _teacher, watch, counts = nn.Sequential(*(Counting(1, 1) for _ in range(1000))), ModuleWatch([], dict), []
    for step in range(1, 100):
        reads.clear()
        watch.after_step(step)
        counts.append(len(reads))
    assert 0 < counts[1] < 300 and not any(counts[20:]), counts


if __name__ == "__main__":
    main()
