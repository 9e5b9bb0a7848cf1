"""New security updates, and new exploited or critical CVEs."""

from collections.abc import Mapping
from datetime import tzinfo
from typing import Any

from nanny_ops.control.advisories import changelog, node_kernel
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions
from nanny_ops.control.fleet import selection
from nanny_ops.control.holds import skips
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.control.schedules import next_run
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.report import guests_and_hosts
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import counted, with_rest

#: CVEs that a message names.
MAX_CVES = 10


def of_updates(tx: Tx, team_id: str, record: Record, zone: tzinfo | None) -> Text:
    """Return the text of ``security.waiting``."""
    detail = record["detail"]
    total = detail["guests"] + detail["hosts"]
    packages = with_rest(detail["packages"], detail["fixes"])
    targets = [f"{item['name']} ({item['fixes']:,})" for item in detail["targets"]]
    lines = [
        f"{counted(detail['fixes'], 'security update')}: {packages}",
        f"On {with_rest(targets, total)}",
    ]
    runs = next_run.by_target(tx, team_id, parse_stamp(record["at"]))
    groups: dict[next_run.PlannedRun | None, list[str]] = {}
    for item in detail["targets"]:
        if "id" in item:  # otherwise only its name is known
            groups.setdefault(runs[item["id"]][0] if item["id"] in runs else None, []).append(item["name"])
    lines += [_next_run(run, join_names(names) if len(names) < total else "", zone) for run, names in groups.items()]
    lines += _held_fixes(tx, team_id, detail)
    return Text(
        f"Security updates are pending on {guests_and_hosts(total, detail['hosts'])}", lines, "/console/updates"
    )


def of_cves(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of ``cve.exposed``."""
    cves, total = record["detail"]["cves"], record["detail"]["count"]
    in_kernel = [one["cve"] for one in cves if changelog.PACKAGE in one["packages"]]
    steps = list(map(str, node_kernel.maintenance(tx, [team_id], in_kernel, parse_stamp(record["at"]))))
    lines = [
        f"{one['cve']} in {', '.join(one['packages'])} is {'exploited' if one['exploited'] else one['severity']}, "
        f"and open on {counted(one['targets'], 'host or guest', 'hosts and guests')}"
        for one in cves[:MAX_CVES]
    ]
    first = cves[0]["cve"]
    if total == 1:
        advice = f"To see the affected systems and the fix, run: nanny-ops cve show {first}"
        return Text(lines[0], [*steps, advice], f"/console/cves/{first}")
    lines += [f"and {total - len(lines):,} more"] if total > len(lines) else []
    return Text(
        f"{counted(total, 'new exploited or critical CVE')}, such as {first}", [*lines, *steps], "/console/cves"
    )


def _held_fixes(tx: Tx, team_id: str, detail: Mapping[str, Any]) -> list[str]:
    """Return lines on the announced updates that the next run skips, as after a rollback or a downgrade."""
    team = skips.Team(tx, team_id)
    if not (suspects := team.suspects).versions:
        return []
    names = {item.get("id"): item["name"] for item in detail["targets"]}
    groups: dict[str, list[str]] = {}
    for target in selection.all_candidates(tx, team_id):
        machine = target.guest or target.agent
        if machine is None or machine.id not in names:
            continue
        if held := [version for version in team.of(target.place).pending if version in suspects.fixes]:
            groups.setdefault(held_versions.describe(held), []).append(names[machine.id])
    return [f"Held on {join_names(some)}, so the next run skips: {fixes}" for fixes, some in groups.items()]


def _next_run(run: next_run.PlannedRun | None, names: str, zone: tzinfo | None) -> str:
    """Return the line on the next run of some targets; without names it is about all."""
    where = f" on {names}" if names else ""
    if run is None:
        return f"No schedule installs these updates{where}."
    return f"Next run{where}: {local_times.local(run.at, zone)} ({run.name})"
