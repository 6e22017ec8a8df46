"""Saves the rows that a training gives to its CSVLoggers in snapshots, and logs them again after a resume.

The CSV files alone are not enough: a restarted logger deletes its file or begins a new one, and a file may have rows
from after the snapshot.
"""
from __future__ import annotations

import contextlib
import csv
import os
from collections.abc import Callable, Iterator
from typing import Any

from ...state.permits import Permits
from ..history import History
from ..training import wrapped


class CsvLog:
    """Records the rows of one CSVLogger on rank 0. Construct it before Lightning opens the CSV file."""

    def __init__(self, logger: Any, saved: dict[str, Any] | None, is_continued: bool, permits: Permits) -> None:
        self._logger, self._history = logger, History(permits)
        self._rows = self._history.entries_of(saved) if saved else []
        self._rows_of_file = self._read_file() if is_continued and not saved else []
        # After a resume, rows are dropped until the first batch: the hooks only repeat rows that the snapshot has.
        self.is_muted = saved is not None

    @contextlib.contextmanager
    def recording(self, step: int) -> Iterator[None]:
        """Writes the rows from before the resume, then records new rows. `step` is the next step to be logged."""
        writer = self._logger.experiment
        self._rows += [row for row in self._rows_of_file if float(row["step"]) < step]
        if self._rows:
            if not writer.metrics_keys and os.path.isfile(writer.metrics_file_path):
                os.remove(writer.metrics_file_path)  # Lightning 2.1 would append the rows to the old file.
            writer.metrics += self._rows
            writer.save()
        with wrapped(writer, "log_metrics", self._log):
            yield

    def capture(self) -> dict[str, Any]:
        return self._history.capture(self._rows)

    def _log(self, plain: Callable[..., None], *args: Any, **named: Any) -> None:
        if not self.is_muted:
            plain(*args, **named)
            self._rows += self._logger.experiment.metrics[-1:]

    def _read_file(self) -> list[dict[str, str]]:
        """Returns the rows of the existing CSV file, for a resume from a checkpoint rather than from a snapshot.

        An incomplete last line, which a crash may have left, is skipped.
        """
        path = os.path.join(self._logger.log_dir, "metrics.csv")
        if self._logger._experiment is not None or not os.path.isfile(path):
            return []
        with open(path, newline="") as file:
            rows = csv.DictReader(line for line in file if line.endswith("\n"))
            return [row for row in rows if row.get("step") and None not in row]
