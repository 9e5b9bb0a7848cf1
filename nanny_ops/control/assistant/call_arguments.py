"""Turn what a clause says into the arguments of one tool."""

import math
import re
from collections.abc import Collection, Mapping
from typing import Any

from nanny_ops.control.assistant import registry, start_time
from nanny_ops.control.assistant.clause import Clause
from nanny_ops.control.assistant.fleet_view import FleetView, missing
from nanny_ops.control.assistant.intent import search, without
from nanny_ops.control.assistant.quantity import BOUNDS
from nanny_ops.control.assistant.target_filter import Filter
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import ToolCall

#: Arguments that select targets, and those that do so by a name.
SELECTION = frozenset(Filter.model_fields) - {"limit"}
NAMES = SELECTION - {"kind", "status", "exclude"}
PATCHING = ("patch_estimate", "patch_targets")
UPDATE_TOOLS = ("pending_updates", "security_updates", "package_search", *PATCHING)
MUTATING_TOOLS = ("patch_targets", "reboot_targets", "scan_targets")
#: Rows of a ranking.
TOP = 5


def pick(arguments: Mapping[str, Any], names: Collection[str]) -> dict[str, Any]:
    """Return some of the arguments."""
    return {key: value for key, value in arguments.items() if key in names}


def to_call(view: FleetView, tool: str, clause: Clause, given: Mapping[str, Any]) -> ToolCall:
    """Return the call with those arguments that the tool takes. Raises ValidationFailed for an unclear request."""
    found, text = _guests_on_nodes(view, tool, clause, dict(given)), clause.text
    if tool != "inventory_search" and "status" in clause.arguments and not search("{by_status}", text):
        found.pop("status", None)  # as in "if pve1 goes down"
    if "system" in found.get("columns", ()) and not search("{by_status}", text):
        found.pop("status", None)  # as in "what OS are they running"
    if tool in MUTATING_TOOLS:
        _check_time(tool, text, found)
    if tool == "guest_metrics" and not found.get("targets"):
        found.setdefault("kind", "host" if search(r"cluster|fleet|swap\w*", text) else "guest")
        found.setdefault("limit", None if BOUNDS.keys() & found.keys() or search("all|each|every", text) else TOP)
    if "packages" in found:
        found.pop("security_only", None)
    elif tool == "package_search":
        raise ValidationFailed("Name the package, such as 'which version of openssl is installed?'")
    fields = registry.find(tool).arguments.model_fields
    found = pick({"max_price": found.get("below"), **found}, fields)
    if "days" in found and fields["days"].annotation is int:
        found["days"] = min(
            math.ceil(found["days"]), next(item.le for item in fields["days"].metadata if hasattr(item, "le"))
        )
    arguments = {key: value for key, value in found.items() if value not in (None, [], "")}
    score = 0.6 if clause.unknown else 0.8 if clause.intent is None or clause.intent.weak else 1
    return ToolCall(tool=tool, arguments=arguments, score=score)


def explain_unknown(view: FleetView, tool: str, clause: Clause) -> None:
    """Treat unknown words as free text or software, by their position. Raises NotFound for a machine's name."""
    fields = registry.find(tool).arguments.model_fields
    if "text" in fields or ("issue" in fields and search("{it}", clause.text)):
        clause.unknown.clear()
    for word in list(clause.unknown):
        text = f" {clause.text} ".replace(f" {word} ", " WORD ").strip()
        if tool in UPDATE_TOOLS and search("{as_software}", text):
            clause.add("packages", word)
            clause.unknown.remove(word)
        elif re.fullmatch(r"[a-z][\w.-]*\d", word) or search("{as_machine}", text):
            raise missing("guest or host", word, {target.name for target in view.targets})


def unused_words(clause: Clause) -> list[str]:
    """Return the words of a request for a change that its plan would not follow."""
    return without("{in_request}", start_time.PARTS.sub("", clause.text)).split()


def _guests_on_nodes(view: FleetView, tool: str, clause: Clause, found: dict[str, Any]) -> dict[str, Any]:
    """Treat a node as a location filter if the clause is about the guests on it."""
    hosts = {name: view.find(name)[0] for name in clause.arguments.get("targets", [])}
    hosts = {name: host for name, host in hosts.items() if host.is_node and host.ref == name}
    is_place = tool in {"inventory_search", "guest_metrics"} and search("{on_host}", clause.text)
    if not hosts or not (
        is_place or found.get("kind") in {"guest", "lxc", "qemu"} or search("everything on HOST", clause.text)
    ):
        return found
    found = {"kind": "guest", **found, "nodes": [host.name for host in hosts.values()]}
    if clusters := [host.cluster for host in hosts.values() if host.cluster and host.ref != host.name]:
        found["clusters"] = clusters
    return found | {"targets": [name for name in found["targets"] if name not in hosts]}


def _check_time(tool: str, text: str, arguments: Mapping[str, Any]) -> None:
    """Refuse a time or condition that would otherwise be dropped, so that the work would start at once."""
    vague = search("{vague_time}", re.sub("window WINDOW|WINDOW( maintenance)? window", "", text))
    if tool != "patch_targets" and (vague or "window" in arguments or arguments.get("when", "now") != "now"):
        raise ValidationFailed("I can propose a reboot or dry run only for now. Try 'patch NAME tonight and reboot'.")
    if sum(bool(start_time.PARTS.search(part)) for part in re.split("GUEST|HOST|GROUP", text)) > 1:
        raise ValidationFailed("A plan has one start time. Ask for each time separately.")
    if vague:
        advice = "Say 'now', 'tonight', 'saturday at 02:00' or 'in window NAME'; for repeats use 'nanny-ops schedule'."
        raise ValidationFailed(f"I cannot turn '{vague[0]}' into a start time. {advice}")
