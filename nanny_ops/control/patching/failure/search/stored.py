"""Read a search that a release before 0.6.0 has stored, with one pool of single versions."""

from collections.abc import Mapping
from typing import Any


def in_history(history: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a stored failure history with its searches in today's form."""
    if "search" not in history:
        return history
    before = history.get("before")
    return {**history, "search": upgraded(history["search"]), "before": before and in_history(before)}


def upgraded(search: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a stored search in today's form. It holds the same versions back; its tries on clones are over."""
    if "pools" in search:
        return search
    versions, doubted = search.get("pool", []), search.get("doubted", [])
    pool = {
        "sources": [[version] for version in versions],
        "lead": versions[: search.get("withheld", 0)],
        "has_cause": search.get("has_cause", True),
    }
    return {
        "pools": [pool] if versions else [],
        "found": [version for version in search.get("blamed", []) if version not in doubted],
        "doubted": doubted,
        "failures": search.get("failures", 0),
    }
