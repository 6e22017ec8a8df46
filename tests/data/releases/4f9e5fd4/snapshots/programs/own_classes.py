"""Classes of a script's own that end up in its snapshots. The training makes their objects in its first step."""
import dataclasses
import enum
import typing

import numpy
import torch


class Phase(enum.Enum):
    ODD = "odd"
    EVEN = "even"


class Span(typing.NamedTuple):
    first: int
    last: int


class Count:
    __slots__ = ("value",)

    def __init__(self, value):
        self.value = value


@dataclasses.dataclass(frozen=True)
class Summary:
    """Each field depends on all earlier steps."""

    phase: Phase
    span: Span
    count: Count
    sums: numpy.ndarray
    squares: torch.Tensor

    def __str__(self):
        return f"{self.phase.value} {tuple(self.span)} {self.count.value} {self.sums.tolist()} {self.squares.item()}"


def summary_after(step, earlier):
    if earlier is None:
        return Summary(Phase.ODD, Span(step, step), Count(1), numpy.array([step, 1]), torch.tensor(step * step))
    return Summary(Phase.EVEN if earlier.phase is Phase.ODD else Phase.ODD, Span(earlier.span.first, step),
                   Count(earlier.count.value + 1), earlier.sums + numpy.array([step, 1]), earlier.squares + step * step)


class Meter:
    def __init__(self):
        self.summary = None

    def add(self, step):
        self.summary = summary_after(step, self.summary)

    def state_dict(self):
        return {"summary": self.summary}

    def load_state_dict(self, state):
        self.summary = state["summary"]
