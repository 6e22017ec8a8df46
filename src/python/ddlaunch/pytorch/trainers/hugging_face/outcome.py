"""Keeps the results of train() correct across a resume: the summary with its speed figures, and the best checkpoint."""
from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from ...._collectives import broadcast
from ...._lines import warn
from ...refusal import is_inexact_allowed, refuse
from ..start import ARRIVAL_SECONDS
from .checkpoints import time_of


class Outcome:
    """Tracks the run time, summary and best checkpoint of a training. Construct it when the training begins.

    `earlier` is a result of capture() from before the resume, or an empty dict.
    """

    def __init__(self, trainer: Any, earlier: dict[str, Any]) -> None:
        self._trainer, self._earlier, self._began = trainer, earlier, time.monotonic()
        self._summary: dict[str, Any] = {}

    def capture(self) -> dict[str, Any]:
        """Returns the run time, the summary and the best checkpoint so far, in a form that can be stored as JSON."""
        best = self._trainer.state.best_model_checkpoint
        return {"seconds": self._earlier.get("seconds", 0) + time.monotonic() - self._began,
                "summary": {name: one for name, one in self._summary.items() if isinstance(one, (int, float, str))},
                "best": best and str(best), "best_time": self._earlier_time(best) or time_of(best)}

    def log(self, plain: Callable[..., Any], logs: dict[str, Any], *more: Any, **named: Any) -> Any:
        """Wraps Trainer.log(), and corrects the final summary for the time before the resume.

        The summary is edited in place, since train() returns the same dict as its metrics.
        """
        if not {"train_runtime", "train_loss", "total_flos"} <= logs.keys():
            return plain(logs, *more, **named)
        self._summary = logs
        # The call had already ended once and logged this summary, so the loggers do not get it again.
        if summary := self._earlier.get("summary"):
            # Keep this rank's own loss: the loss differs between ranks, and the saved summary may be rank 0's.
            summary = {**summary, "train_loss": logs["train_loss"]}
            self._trainer.state.log_history.append({**logs, **summary, "step": self._trainer.state.global_step})
            logs.clear()  # Start from an empty dict, since a callback may have removed an entry from the first summary.
            return logs.update(summary)
        # Trainer has divided all steps by only the time since the resume. Add the earlier time to its figures.
        if seconds := self._earlier.get("seconds"):
            share = logs["train_runtime"] / (logs["train_runtime"] + seconds)
            logs.update({name: round(one * share, 3) for name, one in logs.items() if name.endswith("_per_second")})
            logs["train_runtime"] = round(logs["train_runtime"] + seconds, 4)
        return plain(logs, *more, **named)

    def load_best_model(self, plain: Callable[[], None]) -> None:
        """Wraps Trainer._load_best_model() if other trainings have used the output folder. All ranks must call it.

        It ends the job if another training has replaced or removed the best checkpoint before the restart.
        """
        best = self._trainer.state.best_model_checkpoint
        if broadcast(self._earlier_time(best) in (None, time_of(best)), 0, ARRIVAL_SECONDS):
            plain()
            return
        line = (f"another training has replaced or removed the best checkpoint, {best}, so this one could end only "
                "with its last weights; give each training an output_dir of its own")
        if not is_inexact_allowed():
            refuse("--snapshots", f"{line}, or pass --allow-inexact")
        warn(line)

    def _earlier_time(self, folder: str | None) -> int | None:
        return self._earlier.get("best_time") if folder == self._earlier.get("best") else None
