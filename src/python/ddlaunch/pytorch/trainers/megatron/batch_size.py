"""Looks one step ahead in Megatron's schedule of batch sizes."""
from __future__ import annotations

import copy

from megatron.core import num_microbatches_calculator
from megatron.training import global_vars


def is_about_to_change() -> bool:
    """Returns whether the next step has another global batch size. Megatron's own calculator is left unchanged."""
    calculator = copy.copy(num_microbatches_calculator._GLOBAL_NUM_MICROBATCHES_CALCULATOR)
    size = calculator.get_current_global_batch_size()
    calculator.update(_consumed_samples(), consistency_check=False)
    return bool(calculator.get_current_global_batch_size() != size)


def _consumed_samples() -> int:
    """Returns the number of samples that the training has consumed.

    Megatron 0.17 keeps the count in its arguments, and 0.21 in its train state. If both have one, the larger is
    current.
    """
    state = global_vars.get_train_state() if hasattr(global_vars, "get_train_state") else None
    return max(getattr(owner, "consumed_train_samples", 0) for owner in (global_vars.get_args(), state))
