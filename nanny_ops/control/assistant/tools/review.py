"""Reviews that combine other tools: the health of the fleet, and policies that it lacks."""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, get_type_hints

from pydantic import Field

from nanny_ops.control.assistant import overview_items
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Days, Filter, Names
from nanny_ops.control.assistant.tool import (
    GUESTS,
    MAX_NAMED,
    NODES,
    UPDATES,
    Tool,
    count,
    join_first,
    listed,
    percent,
    refs,
)
from nanny_ops.control.assistant.tools import activity, availability, backups, nodes
from nanny_ops.control.assistant.tools import capacity as capacity_tools
from nanny_ops.control.assistant.tools import inventory as inventory_tools
from nanny_ops.control.assistant.tools.activity import went_well
from nanny_ops.control.fleet.rollup import DAY
from nanny_ops.errors import NotFound
from nanny_ops.protocol.assistant import Recommendation, ToolResult

#: Percent of CPU, memory or disk from which a host or guest is reported.
HIGH_LOAD = 90
Checks = dict[str, Callable[[FleetView, Any], ToolResult]]
HOST_CHECKS: Checks = {
    "ceph": availability.ceph_health,
    "disks": nodes.disk_health,
    "services": nodes.service_status,
    "storage": capacity_tools.storage_pools,
    "certificates": nodes.cert_expiry,
}
CHECKS: Checks = {"replication": backups.replication_status, "backups": backups.backup_coverage}
#: The overview has the findings of these checks, but does not say where their data is missing.
ON_OVERVIEW = frozenset({"storage", "certificates", "backups"})
#: What each rule finds, what to do, and the policy as settings.
POLICIES: dict[str, tuple[str, str, dict[str, Any]]] = {
    "patch_schedule": (
        "pending updates and no recent patch",
        "Schedule weekly patches",
        {"cron": "0 2 * * 0", "duration_seconds": 14_400, "protect": "prefer-snapshot"},
    ),
    "backup_job": ("in no backup job", "Add a daily backup job", {"schedule": "01:00", "mode": "snapshot"}),
    "protection": ("production, but not protected from removal", "Turn on protection", {"protection": 1}),
    "unprivileged": ("root in the container is root on the node", "Use unprivileged containers", {"unprivileged": 1}),
    "high_availability": ("production, but not managed by HA", "Add HA resources", {"state": "started"}),
}


class PolicyScope(Filter):
    """Selects guests, and what the rules expect of them."""

    days: Days = 30
    production_tags: Names = Field(default=["prod", "production"])


class _Finding(NamedTuple):
    check: str
    text: str
    targets: list[Target]


def fleet_health(view: FleetView, args: Filter) -> ToolResult:
    """Report what needs attention: broken guests and all else on the overview, load, disks, Ceph and replication."""
    targets = args.machines(view)
    is_whole = {item for item in view.targets if item.status != "template"} <= set(targets)
    findings = [*_of_overview(view, None if is_whole else targets), *_of_states(targets)]
    rows = [{"check": finding.check, "finding": finding.text} for finding in findings]
    subjects = [target.ref for finding in findings for target in finding.targets]
    unknown, sources = [], [NODES, GUESTS, "/api/overview"]
    for name, check in (CHECKS if all(item.vmid for item in targets) else HOST_CHECKS | CHECKS).items():
        try:
            result = check(view, get_type_hints(check)["args"](**args.model_dump()))
        except NotFound:  # the selection has no node, or no guest
            continue
        if result.figures.get("matching") and name not in ON_OVERVIEW:
            names = f" ({join_first(result.subjects, 3)})" if len(result.subjects) > MAX_NAMED else ""
            rows.append({"check": name, "finding": f"{result.summary.partition('. ')[0].rstrip('.')}{names}."})
            subjects += result.subjects
            sources += result.sources
        if result.figures.get("unknown") or (result.status != "ok" and name != "ceph"):
            unknown.append(name)
    summary = inventory_tools.inventory_search(view, inventory_tools.Search(**args.model_dump())).summary
    summary += f" {count(len(rows), 'finding')}." if rows else " No problem was found."
    summary += f" Not fully known: {', '.join(unknown)}." if unknown else ""
    return ToolResult(summary=summary, rows=rows, subjects=list(dict.fromkeys(subjects)), sources=sorted(set(sources)))


def policy_proposer(view: FleetView, args: PolicyScope) -> ToolResult:
    """Propose policies for unpatched, privileged or unprotected guests, and for those without backup job or HA."""
    guests, since = args.guests(view), view.now - args.days * DAY
    orders = assistant_store.orders_since(view.tx, view.person.teams, "patch", since, 10 * activity.SEARCHED)
    patched = {view.of_order(row.agent_id, row.target) for row in orders if went_well(row)}
    production = [guest for guest in guests if set(guest.tags).intersection(args.production_tags)]
    found = {
        "patch_schedule": [guest for guest in guests if view.update_status[guest].pending and guest not in patched],
        "backup_job": [guest for guest in guests if (guest.body.get("backup") or {}).get("covered") is False],
        "protection": [guest for guest in production if inventory_tools.SETTINGS["protection"][0](guest) is False],
        "unprivileged": [
            guest for guest in guests if guest.kind == "lxc" and inventory_tools.SETTINGS["privileged"][0](guest)
        ],
        "high_availability": [guest for guest in production if guest.cluster and guest.body.get("ha_state") == ""],
    }
    advice = [
        Recommendation(
            kind=kind,
            target=listed(found[kind]),
            action=f"{measure} for {listed(found[kind])}",
            impact=finding,
            proposed={**settings, "targets": refs(found[kind])},
        )
        for kind, (finding, measure, settings) in POLICIES.items()
        if found[kind]
    ]
    summary = f"Checked {count(len(guests), 'guest')} against {len(POLICIES)} rules: {count(len(advice), 'proposal')}."
    subjects = list(dict.fromkeys(guest.ref for group in found.values() for guest in group))
    return ToolResult(summary=summary, recommendations=advice, subjects=subjects, sources=[GUESTS, UPDATES])


def _of_overview(view: FleetView, selected: list[Target] | None) -> Iterator[_Finding]:
    """Yield the items of the overview, with the names behind their links."""
    by_id = {key: target for target in view.targets for key in (target.id, target.patch_id)}
    for item in overview_items.find(view, selected):
        about = [by_id[key] for key in item.about if key in by_id]
        title, detail = item.title, f"{item.detail or ''} {item.advice}"
        if about and not any(target.name in title + detail for target in about):
            title += f": {listed(about)}"
        yield _Finding(item.topic, f"{title}. {detail.strip()}".strip(), about)


def _of_states(targets: list[Target]) -> Iterator[_Finding]:
    states = {
        "not running, although set to start at boot": [
            item for item in targets if item.body.get("onboot") and item.status not in {"running", "unknown"}
        ],
        "HA error": [item for item in targets if item.body.get("ha_state") in availability.HA_ERROR_STATES],
        f"CPU, memory or disk at {HIGH_LOAD}% or more": [item for item in targets if _is_loaded(item)],
    }
    for state, found in states.items():
        if found:
            yield _Finding("state", f"{listed(found)}: {state}.", found)


def _is_loaded(target: Target) -> bool:
    usage = target.usage
    shares = [
        percent(usage.get("cpu"), 1),
        *(percent(usage.get(key), usage.get(f"max{key}")) for key in ("mem", "disk")),
    ]
    return target.is_up and any((share or 0) >= HIGH_LOAD for share in shares)


TOOLS = (Tool(fleet_health, "reporting"), Tool(policy_proposer, "configuration_drift", "low", "optimization"))
