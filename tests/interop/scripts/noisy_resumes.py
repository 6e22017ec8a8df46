"""Resumes deep networks whose kernels add in another order after the resume, as those of a GPU may.

It takes the arguments of generated_resumes.py, and prints the same lines. A seed selects a residual network or a
transformer, with its depth, optimiser and type of weights. Each is resumed rightly, and then with each of some faults.
"""
import random

import ddlaunch
import generated_resumes
import torch
from generated_resumes import Case
from torch import nn

ROWS, SIDE, CLASSES, WIDTH = 12, 32, 10, 48
RIGHT_RESUMES = 3
OPTIMIZERS = [("AdamW", {"lr": 0.001}), ("SGD", {"lr": 0.01, "momentum": 0.9})]
FAULTS = [{"left_out": "optimizer"}, {"spoilt": "moments"}, {"left_out": "data"}, {"left_out": "generator"},
          {"spoilt": "random"}]


class Kernels:
    order = 0  # it selects the order in which the products are added


def product(function, inputs, weight, dimension):
    """Takes and gives values of bfloat16, and adds in float32, as tensor cores do."""
    order = torch.randperm(weight.shape[1], generator=torch.Generator().manual_seed(Kernels.order))
    rounded_inputs, rounded_weight = inputs.bfloat16().float(), weight.bfloat16().float()
    return function(rounded_inputs.index_select(dimension, order), rounded_weight[:, order]).bfloat16().to(inputs.dtype)


class Convolution(nn.Conv2d):
    def forward(self, images):
        return product(lambda inputs, weight: self._conv_forward(inputs, weight, None), images, self.weight, 1)


class Projection(nn.Linear):
    def forward(self, rows):
        return product(nn.functional.linear, rows, self.weight, -1) + self.bias


def normalised(before, after, size, stride=1):
    return [Convolution(before, after, size, stride, size // 2, bias=False), nn.BatchNorm2d(after)]


class Bottleneck(nn.Module):
    def __init__(self, before, after, stride):
        super().__init__()
        inner = after // 4
        self.path = nn.Sequential(*normalised(before, inner, 1), nn.ReLU(), *normalised(inner, inner, 3, stride),
                                  nn.ReLU(), *normalised(inner, after, 1))
        self.shortcut = nn.Sequential(*normalised(before, after, 1, stride)) if before != after else nn.Identity()

    def forward(self, images):
        return (self.path(images) + self.shortcut(images)).relu()


def residual_network(dice):
    layers, width = [*normalised(3, 16, 3, 2), nn.ReLU()], 16
    for stage in range(4):
        for block in range(dice.randint(2, 5)):
            layers.append(Bottleneck(width, 64 << stage, 2 if stage and not block else 1))
            width = 64 << stage
    return nn.Sequential(*layers, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Dropout(0.2), nn.Linear(width, CLASSES))


class TransformerLayer(nn.Module):
    def __init__(self):
        super().__init__()
        self.before_attention = nn.Sequential(nn.LayerNorm(WIDTH), Projection(WIDTH, 3 * WIDTH))
        self.after_attention = nn.Sequential(Projection(WIDTH, WIDTH), nn.Dropout(0.1))
        self.feed_forward = nn.Sequential(nn.LayerNorm(WIDTH), Projection(WIDTH, 2 * WIDTH), nn.GELU(),
                                          Projection(2 * WIDTH, WIDTH), nn.Dropout(0.1))

    def forward(self, rows):
        query, key, value = self.before_attention(rows).chunk(3, -1)
        rows = rows + self.after_attention((query @ key.mT / WIDTH**0.5).softmax(-1) @ value)
        return rows + self.feed_forward(rows)


def transformer(dice):
    layers = [TransformerLayer() for _ in range(dice.randint(4, 12))]
    return nn.Sequential(nn.Flatten(), nn.Unflatten(1, (-1, WIDTH)), *layers, nn.Flatten(),
                         nn.Linear(3 * SIDE * SIDE, CLASSES))


MODELS = [residual_network, transformer]


class Program(generated_resumes.Program):
    def __init__(self, case):
        torch.manual_seed(case.seed)
        self.dtype = torch.bfloat16 if case.precision == "bfloat16" else torch.float32
        self.model = MODELS[case.seed % 2](random.Random(case.seed)).to(self.dtype)
        kind, options = OPTIMIZERS[case.seed // 2 % 2]
        self.optimizer = getattr(torch.optim, kind)(self.model.parameters(), **options)
        self.generator = torch.Generator().manual_seed(1)
        batches = [(torch.randn(ROWS, 3, SIDE, SIDE), torch.randint(CLASSES, (ROWS,))) for _ in range(8)]
        self.data = batches if case.left_out == "data" else ddlaunch.Batches(batches)
        names = {"model", "optimizer", "generator", "data"} - {case.left_out}
        self.named = {name: getattr(self, name) for name in sorted(names)}

    def step(self, batch, order):
        Kernels.order = order
        images, labels = batch
        augmented = images + torch.randn(images.shape, generator=self.generator)
        nn.functional.cross_entropy(self.model(augmented.to(self.dtype)).float(), labels).backward()
        self.optimizer.step()
        self.optimizer.zero_grad()

    def bits(self):
        return [one.reshape(-1).view(torch.uint8).numpy().tobytes() for one in self.tensors("model")]

    def spoil(self, what):
        if what == "moments":
            self.optimizer.state.clear()
        else:
            super().spoil(what)


def cases_of(seed):
    yield from (Case(seed, order=order) for order in range(1, 1 + RIGHT_RESUMES))
    yield from (Case(seed, order=1, **fault) for fault in FAULTS)


if __name__ == "__main__":
    generated_resumes.main(cases_of, Program, lambda case: MODELS[case.seed % 2].__name__)
