"""Loops that name plain objects, or assign to named values. training_cases.py runs them."""
import collections
import copy
import dataclasses
import random
import threading
import time

import numpy
import torch
from ddlaunch import Batches, Training
from loop_harness import Noisy, case, exact, note, refused, run, train, verdicts
from torch.utils.data import DataLoader

ROWS = torch.arange(16.0).reshape(8, 2)


class Task:
    def __init__(self, goal):
        self.goal, self.visits = goal, 0


class Pole:
    def __init__(self):
        self.generator, self.lazy, self.is_done = numpy.random.default_rng(0), None, False
        self.prices, self.bonus = numpy.arange(40.0), 5
        self.tasks = [Task(1.0), Task(2.0), Task(3.0)]
        self.task, self.window = self.tasks[0], self.prices[:2]
        self.lock, self.began, self.scale = threading.Lock(), time.time(), lambda value: value / 2

    def step(self):
        self.lazy = self.lazy or random.Random(1)
        self.task = self.tasks[self.generator.integers(3)]
        self.task.visits += 1
        for start in self.generator.integers(30, size=2):
            self.window = self.prices[start:start + 2]
        self.is_done = not self.is_done
        return self.scale(self.lazy.random()) + self.task.goal + vars(self).pop("bonus", 0)


class Wrapper:
    __slots__ = ("age", "env")

    def __init__(self, env):
        self.env, self.age = env, 0

    def step(self):
        self.age += 1
        return self.env.step()


@exact(6)
def an_environment_in_many_wrappers(model, optimizer):
    env = pole = Pole()
    for _ in range(12):
        env = Wrapper(env)
    training = Training("", model=model, optimizer=optimizer, env=env)
    for _ in range(training.step, 5):
        note(model, pole.window.tolist(), pole.is_done, pole.tasks.index(pole.task), env.env.age)
        train(model, optimizer, ROWS * env.step())
        training.step_done()
    training.finish()
    note(model, pole.prices.tolist(), [vars(one) for one in pole.tasks])


@exact(4)
def a_list_of_environments(model, optimizer):
    first, second = Pole(), Pole()
    training = Training("", model=model, optimizer=optimizer, envs=[first, second])
    for _ in range(training.step, 3):
        train(model, optimizer, ROWS * first.step() * second.step())
        training.step_done()
    training.finish()


class Agent:
    def __init__(self, model, optimizer):
        self.optimizer, self.actor, self.target, self.pool = optimizer, model, copy.deepcopy(model), []
        self.scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 2, 0.5)
        self.batches = Batches(DataLoader(Noisy(), 2, shuffle=True))
        self.updates = 0

    def fit(self):
        self.training = Training("", agent=self)
        self.stream = self.batches.endless()
        for _ in range(self.training.step, 6):
            train(self.actor, self.optimizer, next(self.stream), self.target[0].bias.tolist(), len(self.pool))
            self.scheduler.step()
            self.updates += 1
            if self.updates % 3 == 0:
                self.target = copy.deepcopy(self.actor)
                self.pool.append(copy.deepcopy(self.actor))
            self.training.step_done()
        self.training.finish()


@exact(6)
def an_agent_with_its_models_and_its_loader(model, optimizer):
    Agent(model, optimizer).fit()


@dataclasses.dataclass
class Ring:
    rows: numpy.ndarray
    table: list
    position: int = 0


@exact(4)
def replay_buffers(model, optimizer):
    seen, ring = numpy.zeros(2, "float32"), Ring(numpy.zeros((4, 2)), [[0] * 400 for _ in range(400)])
    memory = collections.deque([(seen, 0)], maxlen=1500)
    training = Training("", model=model, optimizer=optimizer, seen=seen, memory=memory, ring=ring)
    for step in range(training.step, 3):
        training.seen = training.seen + 1
        memory.extend((numpy.full(2048 if number == 0 else 2, random.random()), step) for number in range(600))
        ring.rows[ring.position], ring.position = training.seen, ring.position + 1
        ring.table[300][300] += 1
        train(model, optimizer, ROWS * random.choice(memory)[0].sum().item())
        training.step_done()
    training.finish()
    note(model, len(memory), sum(one.sum() for one, _ in memory), ring.rows.tolist(), ring.table[300][300])


@exact(5)
def each_kind_of_value_is_assigned(model, optimizer):
    data = ROWS.clone()
    training = Training("", model=model, optimizer=optimizer, row=data[0], hidden=(torch.zeros(2), torch.ones(2)),
                        losses=[], noise=random.Random(0), env=Pole(), task=Task(0.0), best=copy.deepcopy(model),
                        scheduler=torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5))
    for step in range(training.step, 4):
        train(model, training.optimizer, training.row + training.hidden[0], training.noise.random(),
              training.env.step(), training.task.goal, training.losses, training.best[0].bias.tolist())
        training.scheduler.step()
        training.row, training.hidden = data[step + 1:step + 3], (training.hidden[1], training.hidden[0] + step)
        training.losses, training.task = [*training.losses, step], Task(step)
        if step == 1:
            training.noise, training.env, training.best = random.Random(1), Pole(), copy.deepcopy(model)
            training.optimizer = torch.optim.Adam(model.parameters(), 0.01)
            training.scheduler = torch.optim.lr_scheduler.StepLR(training.optimizer, 2, 0.1)
        training.step_done()
    training.finish()
    note(model, data.tolist())


@case
def what_cannot_come_back_is_named_before_and_after_a_resume():
    def loop(model, optimizer):
        reader = Task(number for number in range(9))
        training = Training("", model=model, optimizer=optimizer, reader=reader,
                            scheduler=torch.optim.lr_scheduler.StepLR(optimizer, 1))
        for _ in range(training.step, 3):
            train(model, optimizer, ROWS)
            training.scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 1)
            training.step_done()
        training.finish()

    _, points, said = run(loop)
    run(loop, points[0])
    for name in ("`reader.goal`", "`training.scheduler`"):
        assert name in said and name in verdicts[0], (said, verdicts)


@refused("state_dict()")
def an_object_without_attributes(model, optimizer):
    Training("", model=model, optimizer=optimizer, rows=iter(range(3)))
