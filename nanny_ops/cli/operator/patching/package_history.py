"""``nanny-ops patch list --packages``: the package history as a table or a CSV file."""

import secrets
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from pathlib import Path

from nanny_ops.cli.terminal.table import Column, Extra, moment, show
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError

COLUMNS: dict[str, Column] = {
    "package": "package",
    "target": "name",
    "from": "old_version",
    "to": "new_version",
    "security": ("security", lambda value: "unknown" if value is None else "yes" if value else "no"),
    "source": "source",
    "when": ("time", moment),
    "requester": Extra("requester"),
    "approver": Extra("approver"),
    "run": Extra("run"),
}


def print_table(client: Client, filters: Mapping[str, str], limit: int, *, as_json: bool) -> None:
    """Print the newest changes."""
    show([asdict(row) for row in client.package_history(limit, **filters)], COLUMNS, as_json=as_json)


def write(path: Path, pieces: Iterable[bytes]) -> None:
    """Write a download, which gets its name only when it is complete. Raises SettingsError, and what the pieces do."""
    if path.suffix.lower() != ".csv":
        raise SettingsError("Give --output a name that ends in .csv, such as packages.csv.")
    partial = path.with_name(f".{secrets.token_hex(4)}.partial")
    try:
        with partial.open("xb") as file:
            try:
                file.writelines(pieces)
                file.close()
                partial.replace(path)
            finally:
                partial.unlink(missing_ok=True)
    except OSError as error:
        raise SettingsError(f"Cannot write {path}: {error.strerror}.") from error
    print(f"Wrote {path}.")
