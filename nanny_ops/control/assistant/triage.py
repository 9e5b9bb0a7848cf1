"""The first step: turn a question, and what was asked before, into calls of tools."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.call_arguments import (
    MUTATING_TOOLS,
    NAMES,
    SELECTION,
    UPDATE_TOOLS,
    explain_unknown,
    pick,
    to_call,
    unused_words,
)
from nanny_ops.control.assistant.clause import MAX_QUESTION, Clause, Reader
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.follow_up import FollowUp
from nanny_ops.control.assistant.intent import REPLIES, Intent, search
from nanny_ops.control.assistant.quantity import NUMERIC
from nanny_ops.control.assistant.run_state import PREVIOUS, RunState
from nanny_ops.control.assistant.tool import join_first
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.assistant import ToolCall, Triage
from nanny_ops.protocol.investigation import MAX_ISSUE


def plan_calls(view: FleetView, state: RunState) -> Triage:
    """Return the calls that answer a question, or the reply that says why there are none."""
    if state.calls:
        return from_calls(state.calls, state.question)
    planner = _Planner(view, state)
    try:
        planner.plan()
    except (NotFound, ValidationFailed) as error:
        unresolved = error.details.get("name", "")
        return Triage(reply=error.message, confidence_score=0.5, entities={"unresolved": [unresolved]})
    notes = list(dict.fromkeys(planner.notes))
    if planner.calls:
        notes = [REPLIES["partly"] if note == REPLIES["unknown"] else note for note in notes]
        return replace(from_calls(planner.calls, state.question), notes=notes, entities=_entities(view, planner.calls))
    if notes and REPLIES["unknown"] not in notes:
        return Triage(reply=notes[0], confidence_score=1)
    if "user_request" in state.references:  # the API's longer form of the question
        others = dict(state.references)
        return plan_calls(view, replace(state, question=others.pop("user_request"), references=others))
    return Triage(category="knowledge", confidence_score=0.5) if state.references else Triage(reply=REPLIES["unknown"])


def from_calls(calls: Sequence[ToolCall], question: str) -> Triage:
    """Return the triage that runs some calls. Raises NotFound for an unknown tool."""
    tools = [registry.find(call.tool) for call in calls]
    category, urgent = tools[0].category, search("{urgent}", question[:MAX_QUESTION].lower())
    return Triage(
        category=category,
        priority="critical" if urgent else "high" if category in {"security", "performance_incident"} else "medium",
        complexity=("simple", "moderate", "complex")[min(len(calls), 3) - 1],
        confidence_score=min(call.score for call in calls),
        requires_data=tools[0].step == "data",
        requires_optimization=any(tool.step == "optimization" for tool in tools),
        requires_actions=any(tool.step != "data" and tool.name != "patch_estimate" for tool in tools),
        tool_recommendations=list(calls),
    )


class _Planner:
    """Collects the calls for the clauses of a message, and notes on those that get none."""

    def __init__(self, view: FleetView, state: RunState) -> None:
        self.calls: list[ToolCall] = []
        self.notes: list[str] = []
        self._view, self._state = view, state
        self._earlier = FollowUp(view, state.memory, self.calls)
        self._question = self._earlier.completed(state.question.strip())

    def plan(self) -> None:
        head, _, body = self._question.partition("\n")
        if body and search("logs?|journal|syslog|output|lines", head[:MAX_QUESTION].lower()):
            self.calls.append(ToolCall(tool="log_analyzer", arguments={"text": body.replace("```", "")}))
            return
        clauses = Reader(self._view).clauses(self._question)
        if clauses:
            self.calls += self._earlier.to_investigation(clauses[0], self._question)
        if len(clauses) == 1 and not self.calls:
            self.calls += self._earlier.repeated(clauses[0])
        if self.calls:
            return
        for clause, following in zip(clauses, [*clauses[1:], Clause()], strict=False):
            is_list = following.joint in {"and", "or"} and not search("{asks}|{commands}", following.text)
            if is_list and not SELECTION & clause.arguments.keys():  # "CPU and memory of web1"
                clause.arguments |= pick(following.arguments, NAMES)
            if clause.intent is None or clause.intent.reply:
                self.notes.append(REPLIES[clause.intent.reply if clause.intent else "unknown"])
            else:
                self._plan_clause(clause, clause.intent)
        if self.calls and len(self._question) > MAX_QUESTION:
            self.notes.append(f"Only the first {MAX_QUESTION} characters were read as the question.")

    def _plan_clause(self, clause: Clause, intent: Intent) -> None:
        tools = self._follow_up_tools(clause, intent.tools) if intent.continues else intent.tools
        if self._earlier.last.tool in UPDATE_TOOLS and search("(would|will) (it|that|this) cost$", clause.text):
            tools = ["patch_estimate"]
        if not tools or not self._is_answerable(clause, tools[-1], weak=intent.weak):
            return
        arguments = self._earlier.inherited(clause, tools[0]) | clause.arguments
        is_aimed = (NAMES | {"kind", "packages", "security_only"}) & arguments.keys() or intent.continues
        is_aimed = is_aimed or (
            self._earlier.last.tool in UPDATE_TOOLS and search("them|th[eo]se", clause.text) is not None
        )
        if tools[0] in (*MUTATING_TOOLS, "start_investigation") and not (
            is_aimed or search("{everything}", clause.text)
        ):
            raise ValidationFailed("Which host or guest do you mean?")
        if clause.advisories:
            shown = "updates of the named software" if "packages" in arguments else "security updates of any package"
            self.notes.append(f"I cannot look up {join_first(clause.advisories)}, so this covers pending {shown}.")
        calls = []
        for tool in tools:
            chained = {"targets": [PREVIOUS]} if tool in MUTATING_TOOLS and tool != tools[0] else {}
            calls.append(to_call(self._view, tool, clause, self._texts(tool, clause) | arguments | chained))
        self.calls += [call for call in self._checked(clause, calls) if call not in self.calls]

    def _checked(self, clause: Clause, calls: list[ToolCall]) -> list[ToolCall]:
        """Refuse a change that would leave out a condition, and note a number that no tool takes."""
        if calls[-1].tool in MUTATING_TOOLS:
            _refuse_change(unused_words(clause))
        elif "limit" not in clause.arguments and (number := search(r"(?!1\b)\d[\d.]*\w*", clause.text)):
            taken = {name for call in calls for name in call.arguments}
            if not taken & {*NUMERIC, "hours", "failures", "when", "text", "issue"}:
                self.notes.append(f"I could not apply '{number[0]}', and answered without it.")
                return [replace(call, score=0.6) for call in calls]
        return calls

    def _follow_up_tools(self, clause: Clause, tools: list[str]) -> list[str]:
        """Return the tools of a clause like "do it", whose meaning depends on what came before."""
        last, acts = self._earlier.last.tool, tools == ["patch_targets"]
        if acts and last in MUTATING_TOOLS and not clause.arguments:
            self.notes += [] if self.calls else [REPLIES["approval"]]
        elif last in UPDATE_TOOLS or {"packages", "security_only"} & clause.arguments.keys():
            return tools
        elif acts and last == "reboot_required":
            return ["reboot_targets"]
        else:
            self.notes.append(REPLIES["unsupported" if last and acts else "unknown"])
        return []

    def _is_answerable(self, clause: Clause, tool: str, *, weak: bool) -> bool:
        """Return whether a clause can be answered despite unknown words. Raises NotFound, ValidationFailed."""
        explain_unknown(self._view, tool, clause)
        if tool in MUTATING_TOOLS:
            _refuse_change(clause.unknown)
        words = _quoted(clause.unknown)
        if words and (weak or 2 * len(clause.unknown) > len(clause.text.split())):
            self.notes.append(REPLIES["unknown"])
            return False
        self.notes += [f"I did not understand {words}, and answered without it."] if words else []
        return True

    def _texts(self, tool: str, clause: Clause) -> dict[str, Any]:
        """Return the arguments that come from the whole message or the thread."""
        if tool == "log_analyzer":
            return {"text": "\n".join(self._state.references.values()) or self._question.partition(": ")[2]}
        investigation_id = None if "targets" in clause.arguments else self._state.memory.investigation_id
        return dict.fromkeys(("issue", "text"), self._question[:MAX_ISSUE]) | {"investigation_id": investigation_id}


def _quoted(words: Sequence[str]) -> str:
    return join_first([f"'{word[:40]}'" for word in dict.fromkeys(words)])


def _refuse_change(words: Sequence[str]) -> None:
    if words:
        advice = "Try 'patch NAME tonight', or use 'nanny-ops rollout' for more options."
        raise ValidationFailed(f"I did not understand {_quoted(words)}, so I propose nothing. {advice}")


def _entities(view: FleetView, calls: Sequence[ToolCall]) -> dict[str, list[Any]]:
    def values(*names: str) -> list[Any]:
        found = [call.arguments[name] for call in calls for name in names if name in call.arguments]
        return list(dict.fromkeys(item for value in found for item in (value if isinstance(value, list) else [value])))

    named = [target for name in values("targets", "nodes") for target in view.names.get(name.lower(), [])]
    return {
        "agents": sorted({target.agent.id for target in named if target.agent}),
        "nodes": [target.name for target in named if target.is_node],
        "vmids": [target.vmid for target in named if target.vmid],
        "packages": values("packages"),
        "metrics": values("metric"),
        "time_ranges": values("days", "when", "window"),
        "thresholds": values("above", "below", "at_least", "at_most"),
    }
