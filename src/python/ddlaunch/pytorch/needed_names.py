"""Lists the private attributes of PyTorch and of the trainers that this package relies on, and checks that they exist.

Each table maps a public class or a module to the attribute names needed in it. This module imports no framework, so a
row is checked only once the program has imported its class or module. tests/lint/private_names.py fails if the package
uses a private name that is not checked anywhere.
"""
from __future__ import annotations

import re
import sys
from typing import Any

from .name_lookup import first_missing

# These releases have all the names below. Earlier releases are not checked: they cannot change, and this package
# already handles the names that they lack.
_COMPLETE_IN = {"torch": (2, 16), "torchdata": (0, 11), "datasets": (5, 2), "accelerate": (1, 16), "deepspeed": (0, 20),
                "transformers": (5, 24), "torchmetrics": (1, 9), "lightning": (2, 6), "pytorch_lightning": (2, 6),
                "lightning_fabric": (2, 6)}
_FABRICS = ("lightning.fabric.wrappers", "lightning_fabric.wrappers")

LOADERS = {
    "torch.utils.data": """
        _utils.worker._ResumeIteration.seed _utils.worker._worker_loop dataloader._BaseDataLoaderIter._next_index""",
    "torch.utils.data.DataLoader": """
        _iterator _get_iterator _index_sampler _index_queues _get_data _dataset_fetcher _send_idx""",
    "torchdata.stateful_dataloader.StatefulDataLoader": "_initial_iter_for_state_dict _finished _num_yielded",
    "datasets.IterableDataset": "_ex_iterable _state_dict _starting_state_dict _prepare_ex_iterable_for_iteration",
    **dict.fromkeys(_FABRICS, "_FabricDataLoader._num_iter_calls"),
}
STATE = {
    "torch.Tensor": "_version _values _backward_hooks _post_accumulate_grad_hooks",
    "torch.nn.Module": "_parameters _buffers _modules _non_persistent_buffers_set _load_from_state_dict _metadata",
    "torch.nn.parallel.DistributedDataParallel": "_join_config _get_ddp_logging_data",
    "torch.optim.Optimizer": "_optimizer_step_post_hooks",
    "torch._dynamo": "OptimizedModule._orig_mod",
    "torch.distributed.tensor.DTensor": "_local_tensor _spec",
    "torch.distributed.fsdp.FullyShardedDataParallel": "_flat_param _handle _fsdp_flattened",
    "torch.distributed.fsdp.FlatParameter": "_local_shard _is_flat_param",
    "accelerate.Accelerator": "_models _optimizers _schedulers _custom_objects",
    "deepspeed.DeepSpeedEngine": "_take_model_step",
    **dict.fromkeys(_FABRICS, "_FabricModule._forward_module _FabricOptimizer"),
}
HUGGING_FACE = {
    "transformers.trainer.Trainer": """
        _maybe_log_save_evaluate _load_best_model _get_output_dir _eval_dataloaders
        _save _save_checkpoint _save_optimizer_and_scheduler _save_scaler _save_rng_state
        _load_from_checkpoint _load_optimizer_and_scheduler _load_scaler _load_rng_state
        _total_loss_scalar _globalstep_last_logged _initial_global_step""",
}
RUN_ELASTIC = {
    "torch.distributed.distributed_c10d": """
        _world.pg_map _group_count _abort_process_group
        ProcessGroup._get_backend ProcessGroup._device_types""",
    "torch._C._distributed_c10d.Backend": "_get_sequence_number_for_group",
}


def of_lightning(package: str) -> dict[str, str]:
    """Returns the table of needed names for Lightning, which is imported as `package`.

    Lightning's loops are private classes, so their public members are listed too.
    """
    return {
        f"{package}.Trainer": """
            _run_stage _results
            _checkpoint_connector._user_managed _checkpoint_connector._ckpt_path _checkpoint_connector.dump_checkpoint
            _logger_connector._logged_metrics _logger_connector._progress_bar_metrics _logger_connector._first_loop_iter
            fit_loop._data_source.instance fit_loop._combined_loader fit_loop._last_train_dl_reload_epoch
            fit_loop._restarting fit_loop.setup_data fit_loop.total_batch_idx fit_loop.epoch_progress
            fit_loop.epoch_loop._batches_that_stepped fit_loop.epoch_loop._results fit_loop.epoch_loop.on_run_start
            fit_loop.epoch_loop.min_steps fit_loop.epoch_loop.batch_progress fit_loop.epoch_loop.val_loop.setup_data
            fit_loop.epoch_loop.val_loop._combined_loader fit_loop.epoch_loop.val_loop._last_val_dl_reload_epoch""",
        f"{package}.LightningModule": "_trainer",
        f"{package}.callbacks.ModelCheckpoint": "_last_global_step_saved _last_checkpoint_saved",
        f"{package}.callbacks.LearningRateFinder": "_early_exit",
        f"{package}.callbacks.BatchSizeFinder": "_early_exit",
        f"{package}.loggers.CSVLogger": "_experiment",
        f"{package}.strategies.DDPStrategy": "_ddp_comm_state",
        f"{package}.utilities.CombinedLoader": "_flattened",
        "torchmetrics.Metric": "_defaults _update_count",
        "torch.nn.Module": "_forward_pre_hooks",
        "torch.nn.utils.prune.BasePruningMethod": "_tensor_name",
    }


def find_missing(*tables: dict[str, str], trainer: Any = None) -> str | None:
    """Returns a description of the first name in `tables` that its framework lacks, or None if all exist.

    If `trainer` is an instance of a class in the tables, the names are looked up in that instance instead of the class.
    """
    for table in tables:
        for path, names in table.items():
            owner = owner_at(path)
            if owner is None or not _is_checked(path.partition(".")[0]):
                continue
            is_of_trainer = isinstance(owner, type) and isinstance(trainer, owner)
            if missing := first_missing(trainer if is_of_trainer else owner, names.split()):
                return missing
    return None


def owner_at(path: str) -> Any:
    """Returns the module or class with the dotted name `path`, or None if it has not been imported.

    getattr() is avoided, because it could trigger a lazy import.
    """
    module, _, name = path.rpartition(".")
    return sys.modules.get(path) or getattr(sys.modules.get(module), "__dict__", {}).get(name)


def _is_checked(package: str) -> bool:
    """Whether the imported release of `package` is new enough to have its names checked.

    A module without a version is not checked, because it is the program's own, such as a local datasets.py.
    """
    numbers = re.findall(r"\d+", str(getattr(sys.modules.get(package), "__version__", "")))
    return bool(numbers) and tuple(map(int, numbers[:2])) >= _COMPLETE_IN[package]
