"""Makes tests/bench/missed_goals.md from the data file. The manual says nothing of goals. Pure."""
import re
from dataclasses import dataclass

from rounding import parse_number
from sections import Section, paragraph, table

PATH = "tests/bench/missed_goals.md"


@dataclass
class UnmetGoal:
    side: str  # "at most" or "at least"
    bound: str
    verdict: str  # "missed", or "undecided" if the interval reaches the goal

    def result_text(self, figure):
        """Rounding must not make the result seem to meet the goal."""
        excess = figure.shown_value - parse_number(self.bound)
        if self.side == "at most" and excess <= 0:
            return f"just over {self.bound} {figure.unit}".strip()
        if self.side == "at least" and excess >= 0:
            return f"just under {self.bound} {figure.unit}".strip()
        return str(figure)


def unmet_goal(section, what):
    """The goal that the row's result does not meet, or None."""
    found = re.search(r"(at most|at least) (\S+): (MISSED|undecided)", section.cells(what)[2])
    return found and UnmetGoal(found[1], found[2], found[3].lower())


def page(sections):
    lines = []
    for name, data in sections.items():
        section = Section(name, data)
        for what in section.names("(.*)"):
            if goal := unmet_goal(section, what):
                lines.append([f"`{name}`", what, goal.result_text(section.figure(what)),
                              f"{goal.side} {goal.bound}: {goal.verdict}"])
    return "\n".join(["# Missed goals\n",
                      paragraph("""`tests/bench/run` writes this table from the results of the published benchmarks.
                          Their other goals and [guards](README.md#goals-and-guards) were met. A goal is undecided if
                          the result misses it, but a part of the result's 95% confidence interval meets it."""),
                      table(["Benchmark", "Figure", "Result", "Goal"], lines)])
