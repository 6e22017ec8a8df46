"""What every benchmark uses: medians and ratios with bootstrap intervals, goals, and the way to hand them in.

A benchmark is a script that ends with finish(). With --quick it takes too few samples to judge a goal, and only shows
that it still runs.
"""
import contextlib
import json
import os
import random
import statistics
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "integration"))
from harness import namespaces, procfs  # noqa: E402
from harness.environment import clean_environment  # noqa: E402

RESAMPLES = 2000
QUICK = "--quick" in sys.argv
RESULT_VARIABLE = "DDLAUNCH_BENCH_RESULT"  # the file in which tests/bench/run wants the figures
COLUMNS = ["Measurement", "Result", "95% interval", "Goal"]


def launcher():
    path = Path(os.environ.get("DDLAUNCH_BIN") or ROOT / "build" / "ddlaunch")
    if not os.access(path, os.X_OK):
        sys.exit(f"{path} is not built; set DDLAUNCH_BIN")
    return str(path)


def built(name):
    """A program of the launcher's build folder, such as tests/bench/store_load."""
    path = Path(launcher()).parent / name
    if not os.access(path, os.X_OK):
        sys.exit(f"{path} is not built")
    return str(path)


def python_package():
    """For PYTHONPATH."""
    return Path(launcher()).parent / "python"


@contextlib.contextmanager
def sandbox():
    """A folder, and an environment whose processes are ended afterwards."""
    mark = f"bench-{procfs.run_identity()}"
    with tempfile.TemporaryDirectory(prefix="ddlaunch-bench-") as folder:
        try:
            yield Path(folder), clean_environment(**{procfs.MARK_VARIABLE: mark,
                                                     procfs.RUN_VARIABLE: procfs.run_identity()})
        finally:
            procfs.kill_marked(mark)


def hosts(count, folder, environment):
    return contextlib.closing(namespaces.Cluster(count, folder, environment, lambda process: process))


def cpu_seconds(pid):
    """Of the threads that the process has now."""
    threads = Path(f"/proc/{pid}").glob("task/*/schedstat")
    return sum(int(path.read_text(encoding="ascii").split()[0]) for path in threads) / 1e9


def quantile(values, q):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(q * len(ordered)))]


def interval(statistic, *samples):
    """The 95 % bootstrap interval of statistic(*samples). Seeded: the same samples give the same interval."""
    generator = random.Random(1)
    drawn = sorted(statistic(*[generator.choices(sample, k=len(sample)) for sample in samples])
                   for _ in range(RESAMPLES))
    return drawn[int(0.025 * RESAMPLES)], drawn[int(0.975 * RESAMPLES)]


def ratio_of_medians(upper, lower):
    return statistics.median(upper) / statistics.median(lower)


def number(value):
    """Three significant digits, never with an exponent."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if abs(rounded) >= 100 else f"{rounded:.9f}".rstrip("0").rstrip(".")


@dataclass
class Row:
    """One figure. Its goal, if it has one, is missed only when the whole interval lies on the wrong side."""

    what: str
    value: float
    low: float
    high: float
    unit: str
    at_most: float | None = None
    at_least: float | None = None

    def _meets(self, value):
        return (self.at_most is None or value <= self.at_most) and (self.at_least is None or value >= self.at_least)

    @property
    def missed(self):
        return not self._meets(self.low) and not self._meets(self.high)

    @property
    def verdict(self):
        return "met" if self._meets(self.value) else "MISSED" if self.missed else "undecided"

    def cells(self):
        sides = [("at most", self.at_most, replace(self, at_least=None)),
                 ("at least", self.at_least, replace(self, at_most=None))]
        goal = ", ".join(f"{word} {number(bound)}: {row.verdict}" for word, bound, row in sides if bound is not None)
        spread = "" if self.low == self.high else f"{number(self.low)} to {number(self.high)}"
        return [self.what, f"{number(self.value)} {self.unit}".strip(), spread, goal]


def median(what, samples, unit, **goal):
    """`goal`: at_most or at_least."""
    return Row(what, statistics.median(samples), *interval(statistics.median, samples), unit, **goal)


def ratio(what, upper, lower, **goal):
    return Row(what, ratio_of_medians(upper, lower), *interval(ratio_of_medians, upper, lower), "times", **goal)


def print_rows(rows):
    table = [COLUMNS, *[row.cells() for row in rows]]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for line in table:
        print("  ".join(map(str.ljust, line, widths)).rstrip())


def finish(title, method, rows, notes=(), details=(), **more):
    """Ends the script with one section of the data file, from which report.py chooses what the page shows.

    The texts are Markdown. `more` has further keys of the section, such as the `chart` of goodput.py.
    """
    print_rows(rows)
    notes, details = ([" ".join(text.split()) for text in texts] for texts in (notes, details))
    for note in notes + details:
        print(note)
    if path := os.environ.get(RESULT_VARIABLE):
        section = {"title": title, "method": " ".join(method.split()), "rows": [row.cells() for row in rows],
                   "notes": notes, "details": details, **more}
        Path(path).write_text(json.dumps(section), encoding="utf-8")
    missed = [row.what for row in rows if row.missed]
    sys.exit(f"goals missed: {'; '.join(missed)}" if missed and not QUICK else 0)
