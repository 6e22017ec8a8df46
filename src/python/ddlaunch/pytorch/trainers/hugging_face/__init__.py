"""Snapshots for Hugging Face's Trainer. Start reading at run.py."""
from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

import transformers

from ... import needed_names
from ...state.holder import Unsupported
from ..start import Call
from .checkpoints import inspect_checkpoint, list_checkpoints
from .counters import permits_of, pickles_in
from .run import Run
from .traits import traits_of


def find_missing(_framework: str, _trainer: Any) -> str | None:
    return needed_names.find_missing(needed_names.HUGGING_FACE)


def describe(_framework: str, plain: Callable[..., Any], trainer: Any, args: tuple[Any, ...],
             kwargs: dict[str, Any]) -> Call:
    _check(trainer, trial=args[1] if len(args) > 1 else kwargs.get("trial"))
    # transformers 4 also accepts the checkpoint under the deprecated keyword `model_path`.
    keyword = "model_path" if "model_path" in kwargs else "resume_from_checkpoint"
    asked, output = args[0] if args else kwargs.get(keyword), trainer.args.output_dir

    def train_from(folder: str | None) -> Any:
        if args:
            return plain(trainer, folder, *args[1:], **kwargs)
        return plain(trainer, **{**kwargs, keyword: folder})

    return Call(output=output, model=trainer.model, device=trainer.args.device,
                checkpoint=None if asked is True else asked, wants_newest=asked is True,
                list_checkpoints=lambda _: list_checkpoints(output),
                inspect=functools.partial(inspect_checkpoint, trainer),
                subjects=(trainer,), traits=lambda: traits_of(trainer), permits=permits_of(trainer),
                pickles_in=pickles_in,
                run=lambda training: Run(trainer, training).train(train_from))


def _check(trainer: Any, trial: Any) -> None:
    if not hasattr(transformers.Trainer, "get_batch_samples"):
        raise Unsupported(f"transformers {transformers.__version__}, which is older than 4.46")
    settings, kind = trainer.args, trainer.accelerator.distributed_type.value
    features = {kind: kind not in ("NO", "MULTI_CPU", "MULTI_GPU", "FSDP", "DEEPSPEED"),
                f"the device {settings.device}": settings.device.type not in ("cpu", "cuda"),
                "a hyper-parameter search": trial is not None,
                "auto_find_batch_size": settings.auto_find_batch_size,
                "enable_jit_checkpoint": getattr(settings, "enable_jit_checkpoint", False),
                "a layer-wise optimiser": "layerwise" in str(settings.optim).lower()}
    for feature, is_used in features.items():
        if is_used:
            raise Unsupported(f"a Trainer with {feature}")
