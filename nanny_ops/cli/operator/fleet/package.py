"""``nanny-ops package``: what is installed on hosts and guests."""

from dataclasses import asdict
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, show, warn
from nanny_ops.protocol.installed import InstalledRow, InstalledSearch
from nanny_ops.protocol.text.plural import counted

app = Noun("Find where a package is installed.")
COLUMNS: dict[str, Column] = {
    "target": "who",
    "node": Extra("node"),
    "system": Extra("system"),
    "package": "name",
    "version": "version",
    "origin": "origin",
    "old version runs in": "stale",
    "checked": ("checked_at", age),
}


@app.callback()
def package() -> None:
    """Keep the noun's only verb a subcommand; Typer would omit it otherwise."""


@app.command()
def find(
    name: Annotated[str, typer.Argument(help="A package, its source package, or a pattern such as 'libssl*'.")],
    version: Annotated[str, typer.Option(help="Only this version.")] = "",
    as_json: AsJson = False,
    limit: Limit = 1000,
) -> None:
    """List where a package is installed, and in which versions."""
    with connect() as client:
        found = client.installed_packages(name, limit, version)
    rows = [asdict(row) if as_json else _row(row) for row in found.items]
    if rows or as_json:
        show(rows, COLUMNS, as_json=as_json)
    if not as_json:
        typer.echo(_summary(name, found))
    if found.unknown:
        names = ", ".join(found.unknown_names)
        if found.unknown > len(found.unknown_names):
            names += " and others"
        unknown = f"The packages of {counted(found.unknown, 'target')} are unknown: {names}."
        warn(f"{unknown} An update check by a current agent reports them: 'nanny-ops patch NAME --dry-run'.")


def _summary(name: str, found: InstalledSearch) -> str:
    if not found.versions:
        hint = "" if "*" in name else f" The name must match as a whole; '*{name}*' finds a part of it."
        return f"No target whose packages are known has '{name}'.{hint}"
    versions = ", ".join(f"{version} on {counted(number, 'target')}" for version, number in found.versions.items())
    cut = (
        f" Only {len(found.items)} of {found.total} are listed; see --limit." if len(found.items) < found.total else ""
    )
    return f"\nVersions: {versions}.{cut}"


def _row(row: InstalledRow) -> dict[str, Any]:
    who = row.target_name if row.vmid is None else f"{row.vmid} {row.target_name}"
    return {**asdict(row), "who": who, "origin": row.origin or "no repository", "stale": ", ".join(row.stale_services)}
