"""Looks one step ahead in Megatron's schedule of batch sizes."""
from __future__ import annotations

import copy

from megatron.core import num_microbatches_calculator
from megatron.training import global_vars


def is_about_to_change() -> bool:
    """Asks a copy of Megatron's calculator, which Megatron itself updates only when the next step begins."""
    calculator = copy.copy(num_microbatches_calculator._GLOBAL_NUM_MICROBATCHES_CALCULATOR)
    size = calculator.get_current_global_batch_size()
    calculator.update(_consumed_samples(), consistency_check=False)
    return bool(calculator.get_current_global_batch_size() != size)


def _consumed_samples() -> int:
    """The count has moved from the arguments to the train state. If a release has both, one may lag behind."""
    state = global_vars.get_train_state() if hasattr(global_vars, "get_train_state") else None
    return max(getattr(owner, "consumed_train_samples", 0) for owner in (global_vars.get_args(), state))
