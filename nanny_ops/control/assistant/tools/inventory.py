"""Which hosts and guests there are, and how they are configured."""

import re
from collections import Counter
from collections.abc import Callable
from typing import Any, Literal

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.price_list import disks_of
from nanny_ops.control.assistant.target_filter import Check, Filter, Names, system_of
from nanny_ops.control.assistant.tool import (
    GUESTS,
    MAX_NAMED,
    NODES,
    Tool,
    Verdict,
    count,
    join_first,
    listed,
    noun_of,
    percent,
    refs,
    tally,
)
from nanny_ops.control.assistant.tools.conditions import name_troubled
from nanny_ops.protocol.assistant import ToolResult

Column = Literal["size", "addresses", "system", "tags", "pool", "network", "disks"]
Setting = Literal["privileged", "onboot", "protection", "lock", "guest_agent", "tags"]
#: How a setting is read, and the phrases for on and off.
SETTINGS: dict[Setting, tuple[Callable[[Target], Any], str, str]] = {
    "privileged": (
        lambda guest: not guest.body.get("unprivileged") if guest.body.get("rootfs") else None,
        "are privileged",
        "are unprivileged",
    ),
    "onboot": (lambda guest: guest.body.get("onboot"), "start at boot", "do not start at boot"),
    "protection": (
        lambda guest: guest.body.get("protection") in (1, "1") if guest.body.get("ostype") else None,
        "are protected from removal",
        "are not protected from removal",
    ),
    "lock": (lambda guest: guest.body.get("lock"), "are locked", "are not locked"),
    "guest_agent": (
        lambda guest: (guest.body.get("guest_agent") or {}).get("running", None if _has_agent(guest) else False),
        "have a running QEMU guest agent",
        "have no running QEMU guest agent",
    ),
    "tags": (lambda guest: " ".join(guest.tags), "have tags", "have no tags"),
}


class Search(Filter):
    """Selects targets, and what to show of them."""

    columns: list[Column] = Field(default=["size"], max_length=7)
    storages: Names = Field(default=[], description="Only guests with a disk on one of these")
    group_by: Literal["none", "node", "cluster", "system"] = "none"


class SettingCheck(Check):
    """Selects guests, and a setting."""

    setting: Setting


def addresses_of(target: Target) -> list[str]:
    """Return the known IP addresses, without prefix lengths."""
    return [text.partition("/")[0] for text in target.body.get("addresses") or [str(target.body.get("ip", ""))] if text]


def inventory_search(view: FleetView, args: Search) -> ToolResult:
    """Find and count hosts and guests, with their status, size, addresses, system or tags."""
    among = args.model_copy(update={"status": "any"}).machines(view)
    found = among if len(among) == 1 and args.targets else args.matching(view)
    if storages := {name.lower() for name in args.storages}:
        found = [target for target in found if storages.intersection(map(str.lower, disks_of(target)))]
    rows = [_row(view, target, args) for target in found]
    if storages:
        summary = f"With a disk on {join_first(args.storages)}: {len(found)} of {len(among)} {noun_of(among)}."
    elif len(among) == 1 and args.targets:
        summary = _describe(found[0])
    elif args.status in {"any", "template"}:
        groups = [[target for target in found if bool(target.vmid) == is_guest] for is_guest in (False, True)]
        summary = " ".join(_summarize_counts(group) for group in groups if group) or "There are no templates."
        templates = args.model_copy(update={"status": "template"}).matching(view)
        if uncounted := [target for target in templates if target not in found]:
            summary += f" Not counted: {count(len(uncounted), 'template')}."
    else:
        state = {"running": "up", "stopped": "down", "unknown": "in an unknown state"}[args.status]
        summary = f"{len(found)} of {len(among)} {noun_of(among)} {'is' if len(found) == 1 else 'are'} {state}"
        summary += f": {listed(found)}." if 0 < len(found) <= MAX_NAMED else "."
        if args.status != "unknown" and (unknown := [target for target in among if target.status == "unknown"]):
            summary += f" Unknown for {listed(unknown)}: no agent reports them."
    if args.group_by != "none":
        keys = (system_of(view, item) if args.group_by == "system" else getattr(item, args.group_by) for item in found)
        rows = [{args.group_by: key or "unknown", "count": number} for key, number in Counter(keys).most_common()]
        summary += f" By {args.group_by}: " + join_first([f"{row[args.group_by]} {row['count']}" for row in rows]) + "."
    elif args.columns == ["system"]:
        systems = Counter(row["system"] for row in rows).most_common()
        summary += f" Systems: {join_first([f'{name} on {number}' for name, number in systems])}."
    if troubled := name_troubled(view, among):
        summary += f" {troubled}"
    sources = sorted({GUESTS if target.vmid else NODES for target in among})
    figures = {"matching": len(found)}
    return ToolResult(summary=summary, rows=rows, figures=figures, subjects=refs(found), sources=sources)


def config_check(view: FleetView, args: SettingCheck) -> ToolResult:
    """List guests that are privileged, protected, locked or tagged, start at boot, or run the QEMU guest agent."""
    read, yes, no = SETTINGS[args.setting]
    kind = {"privileged": "lxc", "guest_agent": "qemu"}.get(args.setting, args.kind)
    values = {guest: read(guest) for guest in args.model_copy(update={"kind": kind}).guests(view)}
    verdicts: list[Verdict] = [
        (guest, None if value is None else bool(value), {"status": guest.status, args.setting: value})
        for guest, value in values.items()
    ]
    return tally(verdicts, args, yes, no, "no agent reports it", GUESTS)


def _has_agent(guest: Target) -> bool:
    return bool({"1", "enabled=1"}.intersection(str(guest.body.get("agent")).split(",")))


def _row(view: FleetView, target: Target, args: Search) -> dict[str, Any]:
    row = target.row(kind=target.kind, status=target.status)
    if (own := view.details_of(target)).story:
        row |= {"condition": own.condition.state, "failure": own.story.gist()}
    if "size" in args.columns:
        row |= {"cores": target.cores or None, "memory_gib": round(target.memory, 2) or None}
    if "addresses" in args.columns:
        row["addresses"] = join_first(addresses_of(target)) or "unknown"
    if "system" in args.columns or args.os:
        row["system"] = system_of(view, target) or "unknown"
    if "tags" in args.columns:
        row["tags"] = " ".join(target.tags) or "none"
    if "pool" in args.columns:
        row["pool"] = target.body.get("pool") or "none"
    if "network" in args.columns:
        devices = [f"{key} {value}" for key, value in sorted(target.body.items()) if re.fullmatch(r"net\d+", key)]
        row["network"] = "; ".join(devices) or "unknown"
    if "disks" in args.columns and target.vmid:
        row["disks"] = join_first([f"{size:g} GiB on {name or 'unknown'}" for name, size in disks_of(target).items()])
    return row


def _describe(target: Target) -> str:
    noun = noun_of([target]).removesuffix("s")
    place = f"{noun} {target.vmid} on {target.node}" if target.vmid else noun
    state = {"unknown": "in an unknown state: no agent reports it", "template": "a template"}.get(target.status)
    cpu, memory = percent(target.usage.get("cpu"), 1), percent(target.usage.get("mem"), target.usage.get("maxmem"))
    load = f", at {cpu:g}% CPU and {memory:g}% memory" if target.is_up and cpu is not None and memory else ""
    return f"{target.name} ({place}) is {state or target.status}{load}."


def _summarize_counts(targets: list[Target]) -> str:
    kinds, noun = Counter(target.kind for target in targets), noun_of(targets).removesuffix("s")
    split = f" ({count(kinds['lxc'], 'container')}, {count(kinds['qemu'], 'VM')})" if len(kinds) > 1 else ""
    states = ", ".join(f"{number} {state}" for state, number in Counter(item.status for item in targets).most_common())
    return f"{count(len(targets), noun)}{split}: {states}."


TOOLS = (Tool(inventory_search, "general"), Tool(config_check, "configuration_drift"))
