"""Loops with optimizers, schedulers and loss scalers that are not named, and the warnings that they get."""
import functools
import types

import torch
import torch.distributed as dist
from accelerate import Accelerator
from ddlaunch import Fields, Training
from loop_harness import case, lines, main, run, train, verdicts
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.optim import SGD, Adam
from torch.optim.lr_scheduler import ChainedScheduler, LinearLR, ReduceLROnPlateau, SequentialLR, StepLR

ROWS = torch.arange(16.0).reshape(8, 2)


def warns_of(*phrases):
    def decorate(loop):
        @functools.wraps(loop)
        def check():
            run(loop)
            assert sorted(lines) == [f"snapshots: the {one} is not named, so a resume loses its state; pass it along "
                                     "with the model\n" for one in phrases], lines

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


@warns_of("optimiser Adam")
def an_optimizer_that_only_the_model_and_the_scheduler_refer_to(model, optimizer):
    model.optimizer, owner = optimizer, types.SimpleNamespace(optimizer=optimizer, count=0)
    list(steps(model, optimizer, scheduler=StepLR(optimizer, 1), owner=Fields(owner, "count")))


@warns_of("optimiser SGD")
def a_second_model_that_begins_to_train_late(model, optimizer):
    critic = torch.nn.Linear(2, 1)
    second = SGD(critic.parameters(), 0.001)
    for step in steps(model, optimizer, 22, optimizer=optimizer):
        if step == 19:
            train(critic, second, ROWS)


@warns_of("scheduler ReduceLROnPlateau")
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
    assert verdicts == ["the scheduler ReduceLROnPlateau is not named"]


@warns_of("scheduler ChainedScheduler")
def a_chain_of_schedulers(model, optimizer):
    scheduler = ChainedScheduler([LinearLR(optimizer), StepLR(optimizer, 1)])
    for _ in steps(model, optimizer, optimizer=optimizer):
        scheduler.step()


@warns_of("loss scaler GradScaler")
def a_loss_scaler(model, optimizer, enabled=True):
    scaler = torch.amp.GradScaler("cpu", enabled=enabled)
    for _ in steps(model, optimizer, optimizer=optimizer):
        scaler.scale(model(ROWS).sum()).backward()
        scaler.step(optimizer)
        scaler.update()


@warns_of("optimiser Adam")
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


if __name__ == "__main__":
    main()
