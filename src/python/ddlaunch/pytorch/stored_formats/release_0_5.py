"""Reads a trainer's attributes as releases up to 0.5.0 stored them."""
from __future__ import annotations

from collections.abc import Iterable
from typing import Any


def attribute_records(entries: dict[str, Any]) -> Iterable[Any]:
    """Returns the record of each attribute. Those releases wrote an entry for each, and later ones a single entry."""
    by_name: dict[str, Any] = entries.get("", entries)
    return by_name.values()
