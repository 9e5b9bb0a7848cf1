"""Turn what a clause says into the arguments of one tool."""

import math
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.clause import Clause
from nanny_ops.control.assistant.fleet_view import FleetView, missing
from nanny_ops.control.assistant.intent import Intent, accounted_for, is_filler, search
from nanny_ops.control.assistant.quantity import BOUNDS
from nanny_ops.control.assistant.target_filter import Filter
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import ToolCall

#: Arguments that select targets, and those that do so by a name.
SELECTION = frozenset(Filter.model_fields) - {"limit"}
NAMES = SELECTION - {"kind", "status", "exclude"}
#: Arguments that hold a name of any kind.
ALL_NAMES = NAMES | {"packages", "storages", "exclude"}
PATCHING = ("patch_estimate", "patch_targets")
UPDATE_TOOLS = ("pending_updates", "security_updates", "package_search", *PATCHING)
MUTATING_TOOLS = ("patch_targets", "reboot_targets", "scan_targets")
#: The score of a call that the grammar has read; that of any other call from a message is lower.
EXACT = 1.0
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
    score = 0.8 if clause.intent is None or clause.intent.weak else 0.9
    return ToolCall(tool=tool, arguments=arguments, score=score)


def explain_unknown(view: FleetView, tool: str, clause: Clause) -> None:
    """Treat unknown words as free text or software, by their position. Raises NotFound for a machine's name."""
    fields = registry.find(tool).arguments.model_fields
    if "text" in fields or ("issue" in fields and search("{it}", clause.text)):
        clause.unknown.clear()
    for word in list(clause.unknown):
        text = f" {clause.text} ".replace(f" {word} ", " WORD ").strip()
        if tool in {*UPDATE_TOOLS, "cve_exposure"} and search("{as_software}", text):
            clause.add("packages", word)
            clause.unknown.remove(word)
        elif re.fullmatch(r"[a-z][\w.-]*\d", word) or search("{as_machine}", text):
            raise missing("guest or host", word, {target.name for target in view.targets})


def sort_words(clause: Clause, intent: Intent, calls: Sequence[ToolCall]) -> tuple[list[str], list[str]]:
    """Return the words of a clause that its calls account for, and the words and names that they leave out."""
    taken = {key: value for call in calls for key, value in call.arguments.items()}
    if taken.keys() & {"text", "issue"}:
        return clause.text.split(), []
    used = accounted_for(intent, taken, clause.text) - set(clause.unknown)
    copied = {*taken.get("packages", ()), *taken.get("when", "").split()}
    words = [word for word in clause.text.split() if not (word.isupper() or is_filler(word) or word in copied)]
    lost = ALL_NAMES - taken.keys() - ({"targets"} if "nodes" in taken else set())
    names = [name for key in sorted(lost) for name in clause.arguments.get(key, ()) if name not in used]
    left_out = [
        *(word for word in words if word not in used),
        *names,
        *(word for word in clause.unknown if " " in word),
    ]
    return [word for word in words if word in used], list(dict.fromkeys(left_out))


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
