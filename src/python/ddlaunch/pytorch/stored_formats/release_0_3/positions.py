"""Converts the data loader positions that release 0.3.0 stored to the current format.

That release saved the states of a loader's data set, samplers and generators as a list in a fixed order, without names.
"""
from __future__ import annotations

from typing import Any

import torch

from ...data.fingerprint import Fingerprint
from ...data.loader import Loader, has_state
from ...data.position import Layout, Position
from ...data.start import PassStart


def loop_position(loader: Loader, saved: dict[str, Any]) -> Position:
    """Returns the loader's position just after the batch that resumable() of release 0.3.0 stored in `saved`."""
    # A loader with its own state has no saved start. An empty start would mean that the program skips batches.
    old, begin = saved["start"], PassStart(epochs={})
    if old:
        begin = _start(loader, old["random"], _sources(loader.outer), old["sources"])
        if old["had_workers"]:
            begin["workers"] = []
        if old.get("iteration"):
            begin["epochs"] = {"wrapper0": old["iteration"]}
    position = Position(batch=saved["index"] + 1, start=begin, layout=Layout(length=saved["length"]),
                        loader=saved["state"])
    # Release 0.3.0 did not store the random state of the last fetches. That matters only for loaders that may have
    # prefetched later batches. For those, a digest of the saved batch lets the resume detect a difference.
    if loader.has_workers or loader.wrappers or not loader.is_indexed():
        position["digests"] = {saved["index"]: Fingerprint(saved["item"]).digest()}
    return position


def trainer_start(loader: Loader, saved: tuple[Any, Any]) -> PassStart:
    return _start(loader, saved[0], _generators(loader.outer), saved[1])


def _start(loader: Loader, random: dict[str, Any], sources: list[Any], states: list[Any]) -> PassStart:
    by_id = dict(zip(map(id, sources), states))  # noqa: B905 (a sampler may make its generator later)

    def by_path(parts: dict[str, Any]) -> dict[str, Any]:
        return {path: by_id[id(part)] for path, part in parts.items() if id(part) in by_id}

    return PassStart(random=random, generators=by_path(loader.generators.by_path), states=by_path(loader.parts))


def _sources(data: Any) -> list[Any]:
    batches = getattr(data, "batch_sampler", None)
    owners = [data, getattr(data, "dataset", None), getattr(data, "sampler", None), batches,
              getattr(batches, "sampler", None)]
    sources = []
    for owner in owners:
        for one in (owner, getattr(owner, "generator", None)):
            if isinstance(one, torch.Generator) or has_state(one):
                sources.append(one)
    return sources + _generators(data)


def _generators(source: Any) -> list[Any]:
    found = [source.generator] if isinstance(getattr(source, "generator", None), torch.Generator) else []
    for name in ("sampler", "batch_sampler"):
        sampler = getattr(source, name, None)
        if sampler is not None and sampler is not source:
            found += _generators(sampler)
    return found
