"""Converts a position in the data to another number of ranks, or to another batch size."""
from __future__ import annotations

from ..._lines import say, warn_once
from . import own_state
from .division import Division
from .loader import Loader
from .position import Layout, Position, describe, index_of
from .start import PassStart


def obstacle(loader: Loader) -> str | None:
    """Returns the reason why the loader's position cannot be converted to another world size, or None if it can."""
    division = Division.of(loader)
    keeper = own_state.keeper(loader)
    if loader.is_stream or loader.length() is None:
        return "the data is a stream, whose position holds only for one number of ranks"
    if not loader.is_indexed() or not any(keeper is one for one in (None, loader.base, loader.accelerate)):
        return f"it is not known how a {type(loader.outer).__name__} divides the samples among the ranks"
    if loader.sampler or (division and division.knows_the_order()):
        return None
    batches = getattr(loader.batch_sampler, "batch_sampler", loader.batch_sampler)
    sampler = batches.sampler if type(batches).__name__ == "BatchSampler" and hasattr(batches, "sampler") else batches
    return (f"it is not known how a loader with a {type(sampler).__name__} divides the samples among the ranks; use "
            "DistributedSampler or ddlaunch.Sampler")


def is_divided_differently(loader: Loader, position: Position) -> bool:
    old, new = position.get("layout", Layout()), describe(loader)
    return any(key in old and old.get(key) != new.get(key) for key in ("ranks", "global_batch"))


def announce_global_batch(loader: Loader, position: Position) -> None:
    old, new = position.get("layout", Layout()).get("global_batch"), describe(loader).get("global_batch")
    if old and new and old != new:
        warn_once(f"the global batch was {old} samples and is {new} now, so an epoch has another number of batches; to "
                  "keep it, divide the loader's batch size by the world size, or use ddlaunch.Sampler")


def carried_over(loader: Loader, position: Position) -> Position | None:
    """Returns the position at which a new pass covers the rest of the epoch, or None if that is not possible.

    `position` may have been saved by any rank of the old job.
    """
    old = position.get("layout", Layout())
    begin = PassStart(epochs=dict(position["start"].get("epochs", {})))
    layout = describe(loader)
    division = Division.of(loader)
    if loader.sampler and "sampler" in position["start"]:
        _continue_sampler(loader, position, begin, layout)
    elif not division or not (division.is_by_rank or layout["ranks"] == 1):
        return None
    elif "order" in old and old["order"]["samples"] == division.samples:
        _continue_order(division, position, begin, layout)
    elif index_of(position) or "done" in old:
        return None
    # The sampler's generator must be the same on all ranks, since they share one order. The loader's other generators
    # seed workers or augment samples, and may differ by rank.
    common = division and getattr(division.sampler, "generator", None)
    progress = hash((layout.get("done", 0), begin.get("sampler", 0), *begin["epochs"].values()))
    loader.generators.branch(position.get("generators", position["start"].get("generators", {})), progress, common)
    begin["generators"] = loader.generators.capture()
    return Position(batch=0, start=begin, layout=layout)


def sampler_position(loader: Loader, begin: PassStart, layout: Layout, batches: int | None) -> int:
    """Returns the position of ddlaunch.Sampler after `batches` batches of a pass, or after the whole pass if None."""
    if layout.get("is_empty"):
        return begin["sampler"]
    if batches is None:
        return loader.sampler.position_after(begin["sampler"])
    skipped = layout["first"] if "is_skipping" in layout else 0
    return loader.sampler.position_after(begin["sampler"], (skipped + batches) * layout["global_batch"])


def _continue_sampler(loader: Loader, position: Position, begin: PassStart, layout: Layout) -> None:
    begin["sampler"] = sampler_position(loader, position["start"], position["layout"], position["batch"])
    loader.sampler.seek(begin["sampler"])
    layout["is_empty"] = begin["sampler"] == sampler_position(loader, position["start"], position["layout"], None)
    layout["first"] = index_of(position)
    layout["length"] = layout["first"] + (0 if layout["is_empty"] else len(loader.outer))


def _continue_order(division: Division, position: Position, begin: PassStart, layout: Layout) -> None:
    old, loader = position["layout"], division.loader
    batches_done = position["batch"] if "done" in old else index_of(position)
    done = min(old.get("done", 0) + batches_done * old["global_batch"], division.samples)
    left = division.samples - done
    sizes = [len(indices) for indices in division.batches(range(left))]
    # Number the remaining batches so that the index ends at len(loader), by which programs detect the last batch.
    first = max(len(loader.outer) - len(sizes), 0)
    layout.update({"order": old["order"], "done": done, "first": first, "length": first + len(sizes)})
    if surplus := sum(sizes) * division.ranks - left:
        say(f"{left} samples of this epoch are left for {division.ranks} ranks, so the loader "
            f"{'repeats' if surplus > 0 else 'drops'} {abs(surplus)} of them")
    for path in begin["epochs"]:
        if not sizes and loader.accelerate is not None and loader.parts.get(path) is loader.accelerate:
            # Accelerate does not advance its epoch counter after an empty pass, so advance it here.
            begin["epochs"][path] += 1
