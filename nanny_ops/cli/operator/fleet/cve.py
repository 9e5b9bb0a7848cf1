"""``nanny-ops cve``: which hosts and guests have which vulnerabilities, and accepting a risk."""

import sys
from collections.abc import Mapping
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.fleet import cve_feed, cve_report
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.hints import vocabulary
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, find_agent, pick
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, printable, show, show_one, warn
from nanny_ops.cli.terminal.value_format import join_first
from nanny_ops.client import Client
from nanny_ops.errors import NotFound, SettingsError, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.cve import KERNEL_SCOPE, STATE_WORDS, Coverage, CveFinding, Severity, normalize
from nanny_ops.protocol.text.clock import now, stamp

UPDATING = "The latest patches and update checks may not be included yet. Run this command again in a few minutes."
app = Noun(
    "Known vulnerabilities in installed packages.",
    cls=with_default("list", before_argument="show", argument=r"(?i:.*cve)|\W*\d"),
    no_args_is_help=False,
)
CveId = Annotated[str, typer.Argument(metavar="CVE", help="Its id, such as CVE-2024-6387.")]
Guest = Annotated[str, typer.Option("--guest", help="Only on this guest: its number or name.")]
Host = Annotated[str, typer.Option("--host", help="Only on this agent's host, not its guests.")]
LISTED_STATES = [state for state in STATE_WORDS if not state.startswith(("not_covered", "not_affected"))]


def _states(counts: Mapping[Any, int]) -> str:
    return "; ".join(f"{STATE_WORDS.get(state, state)}: {count}" for state, count in counts.items())


def _percent(probability: float | None) -> str:
    return "" if probability is None else f"{probability:.1%}"


URGENCY: dict[str, Column] = {
    "cve": "cve",
    "exploited": ("exploited", lambda exploited: "yes" if exploited else ""),
    "severity": "severity",
    "exploit chance": ("epss", _percent),
}
FINDING: dict[str, Column] = {
    "state": ("state", lambda state: STATE_WORDS.get(state, state)),
    "package": "package",
    "version": "version",
    "fixed in": "fixed_version",
    "note": Note("note"),
    "first seen": Extra(("first_seen_at", age)),
}
COLUMNS = URGENCY | {
    "packages": "packages",
    "hosts and guests": Note(("targets", _states)),
    "summary": Extra("summary"),
}
TARGET_COLUMNS: dict[str, Column] = {
    "target": "where",
    "system": "system",
    "open": "open",
    "exploited": "exploited",
    "coverage": ("coverage", lambda coverage: coverage.replace("_", " ")),
    "note": Note("why"),
    "not covered": Extra("not_covered"),
    "checked": Extra(("checked_at", age)),
}
ACCEPTANCE_COLUMNS: dict[str, Column] = {
    "cve": "cve",
    "where": ("target_name", lambda name: name or "everywhere"),
    "until": "until",
    "why": "reason",
    "by": "created_by",
    "removed": ("removed_at", age),
}


@app.command("list")
def list_cves(
    every: Annotated[
        bool, typer.Option("--all", help="Include CVEs that have no fix, are negligible or are accepted.")
    ] = False,
    guest: Guest = "",
    host: Host = "",
    package: Annotated[str, typer.Option(help="Only in source packages whose names contain this.")] = "",
    state: Annotated[str, choice(LISTED_STATES, "Only in this state")] = "",
    severity: Annotated[str, choice(get_args(Severity), "Only of at least this severity")] = "",
    exploited: Annotated[bool, typer.Option("--exploited", help="Only those that CISA lists as exploited.")] = False,
    as_json: AsJson = False,
    limit: Limit = 100,
) -> None:
    """List open CVEs that have a fix or are known to be exploited, the most urgent first."""
    with connect() as client:
        coverage = client.cve_coverage()  # first: an update that ends meanwhile must not hide that the rows are old
        if key := _target_id(client, guest, host):
            found = client.cves_of(key, ALL, all=str(every or bool(state)))
            rows = [asdict(one) for one in found if _matches(one, package, state, severity, exploited=exploited)]
            target = client.cve_target(key)
            others = f"Not covered: {join_first(target.not_covered, 10)}." if target.not_covered else ""
            warnings = list(filter(None, [target.why, others]))
            scope = _on_node(target.node) if target.target.startswith("lxc:") else ""
        else:
            filters = {"package": package, "state": state, "severity": severity, "exploited": str(exploited)}
            rows = [asdict(row) for row in client.cves(limit + 1, all=str(every), **filters)]
            warnings = coverage.warnings
            scope = f"{KERNEL_SCOPE} For any other, run 'nanny-ops cve show CVE'." if every else ""
    if rows or as_json or not warnings:
        show(rows[:limit], URGENCY | FINDING if key else COLUMNS, as_json=as_json)
    else:
        print("No open CVEs were found, but the data is incomplete.", file=sys.stderr)
    if rows[limit:]:
        print(f"These are the {limit} most urgent; --limit shows more.", file=sys.stderr)
    if scope and not as_json:
        print(scope, file=sys.stderr)
    if coverage.updating:
        print(UPDATING, file=sys.stderr)
    warn(*warnings)


@app.command("show")
def show_cve(
    cve: CveId,
    every: Annotated[bool, typer.Option("--all", help="Also the hosts and guests that are not affected.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show a CVE, and its state on hosts and guests."""
    if not vocabulary.is_like_cve(cve):
        raise ValidationFailed(
            f"{cve[:64]!r} is not the id of a CVE, such as CVE-2024-6387. For the CVEs of a guest, run "
            "'nanny-ops cve list --guest GUEST'; for those of a package, 'nanny-ops cve list --package PACKAGE'."
        )
    with connect() as client:
        found = client.cve(normalize(cve))
        wanted = ALL if every else sum(found.targets.values()) - found.shown_targets.get("not_affected", 0)
        findings = client.cve_findings(found.cve, wanted)  # those come last
    rows = [_with_place(asdict(one) | ({} if as_json else {"state": one.shown_state})) for one in findings]
    if as_json:
        show_one({**asdict(found), "findings": rows}, as_json=True)
        return
    facts = {name: getattr(found, name) for name in ("cve", "summary", "severity", "exploited", "packages")}
    show_one(facts | {"epss": _percent(found.epss), "hosts and guests": _states(found.shown_targets)}, as_json=False)
    if rows:
        print()
        show(rows, {"target": "where"} | FINDING, as_json=False)
    if found.advice:
        print(f"\n{printable(found.advice)}")
    if not found.listed:
        warn(f"No feed lists {found.cve}. It may be too new, or the id may be wrong.")


@app.command("targets")
def list_targets(
    coverage: Annotated[str, choice(get_args(Coverage), "Only with this coverage")] = "",
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List hosts and guests with their numbers of open CVEs, and how far the advisories cover them."""
    with connect() as client:
        rows = [asdict(row) for row in client.cve_targets(limit, coverage=coverage)]
    show(rows if as_json else list(map(_with_place, rows)), TARGET_COLUMNS, as_json=as_json)


@app.command("accept")
def accept(
    cve: CveId,
    reason: Annotated[str, typer.Option(help="Why the risk is accepted; it is kept for audits.")],
    until: Annotated[str, typer.Option(help="The day or time at which it is open again (UTC, ISO 8601).")] = "",
    lifetime: Annotated[int, duration("Time until it is open again.", "--for", plain="d", high=366 * 86_400)] = 0,
    guest: Guest = "",
    host: Host = "",
    as_json: AsJson = False,
) -> None:
    """Accept the risk of a CVE for at most a year; by default for the whole team."""
    if bool(until) == bool(lifetime):
        raise SettingsError("Give one of --until and --for, such as --for 30d.")
    with connect() as client:
        request = {"cve": cve, "reason": reason, "until": until or stamp(now() + timedelta(seconds=lifetime))}
        added = client.accept_cve({**request, "target_id": _target_id(client, guest, host)})
    if as_json:
        show_one(asdict(added), as_json=True)
    else:
        typer.echo(f"{added.cve} is accepted {_where(added.target_name)} until {added.until[:10]}.")
    warn(*filter(None, [added.hint]))


@app.command("reopen")
def reopen(cve: CveId, guest: Guest = "", host: Host = "") -> None:
    """Reopen an accepted CVE; by default wherever it was accepted."""
    with connect() as client:
        name, key = normalize(cve), _target_id(client, guest, host)
        active = client.cve_acceptances(ALL, active="true")
        found = [row for row in active if row.cve == name and key in ("", row.target_id)]
        if not found:
            place = " for this one alone" if key else ""
            raise NotFound(
                Advice.of(f"{name} is not accepted{place}; ", Action.LIST_ACCEPTED_CVES(), " shows what is.")
            )
        for row in found:
            client.remove_cve_acceptance(row.id)
            typer.echo(f"{name} is no longer accepted {_where(row.target_name)}.")


@app.command("accepted")
def list_acceptances(
    every: Annotated[bool, typer.Option("--all", help="Include acceptances that expired or were withdrawn.")] = False,
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List accepted risks, newest first."""
    with connect() as client:
        rows = [asdict(row) for row in client.cve_acceptances(limit, active=str(not every))]
    show(rows, ACCEPTANCE_COLUMNS, as_json=as_json)


@app.command("report")
def report(
    since: Annotated[str, typer.Option(help="The first day, such as 2026-01-01 (UTC); default: 30 days before.")] = "",
    until: Annotated[str, typer.Option(help="The last day; default: now.")] = "",
    cve: Annotated[str, typer.Option(help="Only this CVE.")] = "",
    guest: Guest = "",
    host: Host = "",
    output: Annotated[Path | None, typer.Option(help="Write a file: .html to print, .csv or .json.")] = None,
    as_json: AsJson = False,
    limit: Limit = 100,
) -> None:
    """Report what was open, overdue, accepted and closed in a period, when, and by which task."""
    form = cve_report.format_of(output) if output else ""
    with connect() as client:
        filters = {"since": since, "until": until, "cve": cve, "target_id": _target_id(client, guest, host)}
        if output:
            cve_report.write(output, client.cve_report_file(form, **filters))
        elif as_json:
            show_one(asdict(client.cve_report(**filters)), as_json=True)
        else:
            cve_report.print_report(client.cve_report(**filters), limit)


app.command("feeds")(cve_feed.list_feeds)
app.command("enable")(cve_feed.enable)
app.command("disable")(cve_feed.disable)
app.command("refresh")(cve_feed.refresh)
app.command("bundle")(cve_feed.write_bundle)
app.command("import")(cve_feed.import_file)


def _on_node(node: str) -> str:
    return printable(
        f"The CVEs of the kernel are listed for the container's node: run 'nanny-ops cve list --host {node} --all', "
        "or 'nanny-ops cve show CVE' for one CVE."
    )


def _target_id(client: Client, guest: str, host: str) -> str:
    if guest and host:
        raise SettingsError("Give one of --guest and --host.")
    if guest:
        return str(pick(client.inventory("guests", ALL), guest, GUEST_NAMES, "guest")["id"])
    return str(find_agent(client, host)["agent_id"]) if host else ""


def _matches(one: CveFinding, package: str, state: str, severity: str, *, exploited: bool) -> bool:
    ranks = get_args(Severity)
    is_severe = not severity or one.severity in ranks[ranks.index(severity) :]
    return (
        package.lower() in one.package.lower() and state in ("", one.state) and is_severe and one.exploited >= exploited
    )


def _with_place(row: dict[str, Any]) -> dict[str, Any]:
    return {**row, "where": f"{row['target'].partition(':')[2]} {row['name']}".strip()}


def _where(name: str) -> str:
    return f"on {printable(name)}" if name else "everywhere"
