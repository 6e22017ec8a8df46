"""Looks one step ahead in Megatron's schedule of batch sizes."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from megatron.core import num_microbatches_calculator as calculator


class BatchSchedule:
    def __init__(self) -> None:
        self._samples = 0  # consumed before the current step; each release keeps this count in another place

    def follow(self, plain: Callable[..., None], consumed_samples: int, *args: Any, **named: Any) -> None:
        """Wraps update_num_microbatches(), which Megatron calls before each step."""
        self._samples = consumed_samples
        plain(consumed_samples, *args, **named)

    def changes_after_this_step(self) -> bool:
        size = calculator.get_current_global_batch_size()
        samples_after = self._samples + calculator.get_current_running_global_batch_size()
        calculator.update_num_microbatches(samples_after, consistency_check=False)
        next_size = calculator.get_current_global_batch_size()
        calculator.update_num_microbatches(self._samples, consistency_check=False)
        return bool(next_size != size)
