"""The totals of a rollout, and the targets that it has skipped."""

from nanny_ops.cli.terminal.table import (
    Column,
    Extra,
    is_piped,
    is_window,
    warn,
)
from nanny_ops.protocol import kept_by
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.verdict import NAMED

SKIPPED: dict[str, Column] = {"target": "where", "node": Extra("node"), "why": "why", "reason": "reason"}


def split_skipped(skipped: list[Skipped]) -> tuple[list[Skipped], str]:
    """Return the skipped targets that get a row, and the line that names the others, which are left alone."""
    if is_piped():
        return skipped, ""
    line = kept_by.line((target.name, target.kept_by) for target in skipped if target.kept_by)
    return [target for target in skipped if not target.kept_by], line


def repair_note(names: list[str]) -> str:
    """Return what a list adds to a total with targets to repair; a pipe keeps its released values."""
    return f"; {len(names)} to repair" if names and is_window() else ""


def warn_of_repairs(names: list[str]) -> None:
    """Name on stderr the targets that are left broken, whatever their outcomes are."""
    if names:
        warn(f"Left broken: {first_of(names, NAMED)}. 'nanny-ops status' says what to do.")


def format_counts(summary: dict[str, int]) -> str:
    """Format the counts by outcome."""
    return ", ".join(f"{number} {outcome}" for outcome, number in summary.items())
