"""Context that a clause inherits from earlier ones, in the same message or earlier in the thread."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from nanny_ops.control.assistant.call_arguments import (
    MUTATING_TOOLS,
    NAMES,
    PATCHING,
    SELECTION,
    UPDATE_TOOLS,
    pick,
    to_call,
)
from nanny_ops.control.assistant.clause import MAX_QUESTION, Clause
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.intent import search
from nanny_ops.control.assistant.run_state import PREVIOUS, Memory
from nanny_ops.control.assistant.target_filter import MAX_ROWS
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import ToolCall
from nanny_ops.protocol.investigation import MAX_ISSUE
from nanny_ops.protocol.operation import ENDED

_ORDINALS = {"first": 0, "second": 1, "third": 2, "last": -1}
_PLURAL = "them|they|th[eo]se"


@dataclass
class FollowUp:
    """The thread's memory, and the calls of the message so far."""

    view: FleetView
    memory: Memory
    calls: Sequence[ToolCall]

    @property
    def last(self) -> ToolCall:
        """Return the call before the present clause; its tool is empty if there is none."""
        return (self.calls or self.memory.calls or [ToolCall(tool="")])[-1]

    def completed(self, message: str) -> str:
        """Return the last question with the name that the assistant has asked for, or else the message."""
        name, unresolved = message.strip(" .!?"), self.memory.unresolved
        if unresolved is None or len(self.memory.question) >= MAX_QUESTION or name.lower() not in self.view.names:
            return message
        gap = rf"(?<![\w-]){re.escape(unresolved)}(?![\w-])" if unresolved else r"\W*$"
        return re.sub(gap, lambda _: f" {name}", self.memory.question, count=1, flags=re.IGNORECASE)

    def to_investigation(self, clause: Clause, message: str) -> list[ToolCall]:
        """Treat a statement as a hint for the thread's running investigation, and a vague question as one about it."""
        key, text = self.memory.investigation_id, clause.text
        found = order_store.get(self.view.tx, key, "investigation", self.view.person.teams) if key else None
        if found is None or (self.last.tool and "investigation" not in self.last.tool):
            return []
        arguments = {"investigation_id": key}
        if search(r"^(stop|cancel|abort)( it| that)?$", text):
            return [ToolCall(tool="stop_investigation", arguments=arguments)]
        if "?" in message or search("{asks}|^status", text):
            is_vague = search("{progress}", text) and not SELECTION & clause.arguments.keys()
            return [ToolCall(tool="investigation_status", arguments=arguments)] if is_vague else []
        if (
            found.status in ENDED
            or (clause.intent and clause.intent.reply)
            or search("{commands}|investigation$", text)
        ):
            return []
        return [ToolCall(tool="tell_investigation", arguments={**arguments, "text": message[:MAX_ISSUE]})]

    def repeated(self, clause: Clause) -> list[ToolCall]:
        """Return the last question's calls with what a fragment, such as "and on pve2?", changes."""
        changes, calls = self._changes(clause), []
        if changes is None:
            return []
        for call in self.memory.calls:
            kept, tool = call.arguments, call.tool.replace("patch_targets", "patch_estimate")
            if tool in MUTATING_TOOLS:  # only the grammar plans a change
                return []
            if NAMES & changes.keys() and kept.get("targets") != [PREVIOUS] and not search("only", clause.text):
                kept = pick(kept, kept.keys() - NAMES - ({"kind"} if "GUEST" in clause.text else set()))
            merged = kept | changes | {"exclude": [*kept.get("exclude", []), *changes.get("exclude", [])]}
            calls.append(to_call(self.view, tool, clause, merged))
        return calls

    def inherited(self, clause: Clause, tool: str) -> dict[str, Any]:
        """Return the arguments that a clause takes from the call before it. Raises ValidationFailed."""
        last, text, refers = self.last, clause.text, _refers_back(clause)
        if not last.tool or not (refers or (self.calls and not (NAMES | {"kind"}) & clause.arguments.keys())):
            return {}
        found: dict[str, Any] = {}
        if tool in PATCHING and last.tool in UPDATE_TOOLS and not search("fully|everything|all updates", text):
            found = pick(last.arguments, {"packages", "security_only", "when", "window", "reboot"})
            found |= {"security_only": True} if last.tool == "security_updates" else {}
        if "targets" in clause.arguments and not search("on HOST", text):
            return found
        if refers or (clause.joint in {"and", "but"} and search("{narrows}", text)):
            return found | self._referent(clause, tool)
        if search("{asks}", text) and tool not in PATCHING and not search("^(which|how many) (are|have|need)", text):
            return found
        return found | pick(last.arguments, SELECTION - {"status"})

    def _changes(self, clause: Clause) -> dict[str, Any] | None:
        text, tools = clause.text, clause.intent.tools if clause.intent else None
        if search("{all_rows}", text):
            return {"limit": MAX_ROWS}
        if search("{the_others}", text):
            return {"invert": not self.last.arguments.get("invert")}
        if search("{again}", text):
            return {}
        is_fragment = search("{fragment}", text) or not search("{asks}|is|are", text)
        is_vague = tools in (None, ["inventory_search"], ["package_search"])
        return clause.arguments if is_fragment and is_vague and clause.arguments and not clause.unknown else None

    def _referent(self, clause: Clause, tool: str) -> dict[str, Any]:
        """Return the selection that "it" or "them" stands for."""
        last, text, named = self.last, clause.text, self.last.arguments.get("targets", [])
        ordinal = search(f"the ({'|'.join(_ORDINALS)}) one", text)
        if "targets" in clause.arguments:  # "those on pve1"
            clause.arguments["nodes"] = [self.view.find(name)[0].node for name in clause.arguments.pop("targets")]
        is_one = len(named) == 1 and named[0].lower() in self.view.names and not search(_PLURAL, text)
        # Patching selects by pending updates itself, and must know the targets whose updates are unknown.
        is_same = tool in PATCHING and last.tool in UPDATE_TOOLS and named != [PREVIOUS]
        if is_one or (is_same and not ordinal and not last.arguments.get("invert")):
            return pick(last.arguments, SELECTION)
        if self.calls:
            return {"targets": [PREVIOUS]}
        subjects = self.memory.subjects
        if ordinal:
            subjects = subjects[_ORDINALS[ordinal[1]] :][:1]
        elif last.tool in {"guest_metrics", "cost_estimator"} and not search(_PLURAL, text):
            subjects = subjects[:1]
        if not subjects and search(_PLURAL, text):
            raise ValidationFailed("The last answer named no host or guest. Which one do you mean?")
        return {"targets": subjects} if subjects else {}


def _refers_back(clause: Clause) -> bool:
    """Return whether a clause points to an earlier one; "guests with more than they need" does not."""
    pronoun = search("{pronoun}", clause.text)
    return bool(pronoun and not search("{guest}|{node}|anything|everything", clause.text[: pronoun.start()]))
