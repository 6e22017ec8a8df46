"""Looks up figures and conditions in one benchmark's section of the data file, and formats them as Markdown. Pure."""
import re
import textwrap
from dataclasses import dataclass
from decimal import Decimal

from rounding import Figure

# Each goodput job runs once, so its rows have no interval. These vary by one point with the undisturbed step.
ONE_POINT = {"Goodput": Decimal("0.01"), "Cost of saves between faults": Decimal(1), "Cost without faults": Decimal(1)}


def table_line(cells):
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def table(header, lines):
    return "".join(map(table_line, (header, ["---"] * len(header), *lines)))


def figures_table(layout, results):
    """Shows the results whose names match `layout`. Its groups `line` and `column` give each its place."""
    lines = {}
    for what, result in results.items():
        if place := re.fullmatch(layout, what):
            lines.setdefault(place["line"], {})[place["column"]] = result
    if not lines:
        raise LookupError(f"no row matches {layout}")
    columns = list(dict.fromkeys(column for cells in lines.values() for column in cells))
    return table(["", *columns], [[line, *[cells.get(column, "") for column in columns]]
                                  for line, cells in lines.items()])


def paragraph(text, bullet=False):
    return textwrap.fill(" ".join(text.split()), 120, break_on_hyphens=False, break_long_words=False,
                         initial_indent="- " * bullet, subsequent_indent="  " * bullet) + "\n"


@dataclass
class Section:
    """What one benchmark has handed in. `section["Time lost"]` is the rounded result of that row, with its unit."""

    name: str
    data: dict

    def __getitem__(self, what):
        return str(self.figure(what))

    def cells(self, what):
        """The result, the interval and the goals of that row."""
        return {name: cells for name, *cells in self.data["rows"]}[what]

    def figure(self, what):
        figure = Figure.parse(*self.cells(what)[:2])
        for start, margin in ONE_POINT.items():
            if what.startswith(start):
                figure.interval = figure.value - margin, figure.value + margin
        return figure

    def results(self):
        return {what: self[what] for what in self.names("(.*)")}

    def names(self, pattern):
        """The pattern's group in the name of each row that matches."""
        return [found[1] for what, *_ in self.data["rows"] if (found := re.fullmatch(pattern, what))]

    def condition(self, pattern):
        """The pattern's group in the method or the notes."""
        if found := re.search(pattern, " ".join([self.data["method"], *self.data["notes"]])):
            return found[1]
        raise LookupError(f"the texts of {self.name} do not say {pattern}")

    def table(self, layout):
        return figures_table(layout, self.results())
