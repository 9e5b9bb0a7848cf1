"""``nanny-ops finding``: what the control plane has noticed by itself."""

from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, show, warn
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.finding import TOPICS, Finding, FindingState

app = Noun("Problems that nanny-ops detected, such as missing backups and full storages.")
COLUMNS: dict[str, Column] = {
    "kind": "kind",
    "name": "name",
    "state": "state",
    "first seen": ("first_seen_at", age),
    "detail": Note("detail"),
    "id": Extra("id"),
    "mute ends": Extra(("muted_until", age)),
    "reason": Extra("muted_reason"),
}
EVERY = 100_000
Which = Annotated[
    list[str],
    typer.Argument(metavar="NAME|KIND...", help="Names, VMIDs or IDs, and kinds: web1, no_backup, or both."),
]


@app.command("list")
def list_findings(
    state: Annotated[str, choice((*get_args(FindingState), "all"), "Only in this state")] = "open",
    kind: Annotated[str, choice(tuple(TOPICS), "Only this kind")] = "",
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List findings, the most urgent kinds first."""
    with connect() as client:
        _show(client.findings(limit, state=state, kind=kind), as_json=as_json)
        if state == "open" and not as_json:
            warn(*(gap.describe() for gap in client.finding_gaps() if kind in {"", gap.kind}))


@app.command("mute")
def mute(
    which: Which,
    reason: Annotated[str, typer.Option(help="Why the finding is acceptable.")] = "",
    days: Annotated[
        int | None, duration("How long to mute; by default permanently.", "--for", unit="d", low=1, high=3650)
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Keep findings out of the overview, the report and messages."""
    with connect() as client:
        current = [item for item in client.findings(EVERY, state="all") if item.state != "resolved"]
        _show([client.mute_finding(item.id, reason, days) for item in _pick(current, which, "open")], as_json=as_json)


@app.command("unmute")
def unmute(which: Which, as_json: AsJson = False) -> None:
    """Unmute findings."""
    with connect() as client:
        muted = [item for item in client.findings(EVERY, state="all") if item.muted_at]
        _show([client.unmute_finding(item.id) for item in _pick(muted, which, "muted")], as_json=as_json)


def _show(findings: Sequence[Finding], *, as_json: bool) -> None:
    show([asdict(item) for item in findings], COLUMNS, as_json=as_json)


def _pick(findings: Sequence[Finding], words: Sequence[str], state: str) -> list[Finding]:
    """Return those of any named kind and any named object. Raises NotFound for a word that selects nothing."""
    kinds = {word: kind for word in words if (kind := word.lower().replace("-", "_")) in TOPICS}
    names = {word.lower() for word in words if word not in kinds}
    found = [item for item in findings if not kinds or item.kind in kinds.values()]
    found = [item for item in found if not names or names & _names_of(item)]
    for word in words:
        if not any(item.kind == kinds.get(word) or word.lower() in _names_of(item) for item in found):
            raise NotFound(
                Advice.of(f"No {state} finding matches '{word}'; see ", Action.LIST("finding", "--state", state), ".")
            )
    return found


def _names_of(finding: Finding) -> set[str]:
    """Return what selects a finding: a guest is called ``web1 (101)``, and a storage ``local on pve1``."""
    name = finding.name.lower()
    return {finding.id, name, name.partition(" on ")[0], *name.removesuffix(")").rsplit(" (", 1)}
