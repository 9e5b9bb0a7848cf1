"""The first step: turn a question, and what was asked before, into calls of tools."""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.call_arguments import (
    ALL_NAMES,
    MUTATING_TOOLS,
    NAMES,
    SELECTION,
    explain_unknown,
    pick,
    sort_words,
    to_call,
)
from nanny_ops.control.assistant.change_request import ChangeRequest
from nanny_ops.control.assistant.clause import MAX_QUESTION, Clause, Reader
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.follow_up import FollowUp
from nanny_ops.control.assistant.intent import NEGATION, REFUSALS, REPLIES, Intent, is_filler, nearest, search
from nanny_ops.control.assistant.run_state import RunState
from nanny_ops.control.assistant.tool import join_first
from nanny_ops.control.assistant.tools.cves import has_advisories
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
    notes, longer = list(dict.fromkeys(planner.notes)), state.references.get("user_request")
    is_change = any(call.tool in MUTATING_TOOLS for call in planner.calls)
    # The API's longer form of a request may have a condition that the short one lacks.
    if longer and (is_change or not (planner.calls or notes)):
        others = pick(state.references, state.references.keys() - {"user_request"})
        return plan_calls(view, replace(state, question=longer, references=others))
    if planner.calls:
        is_quoted = any(call.arguments.keys() & {"text", "issue"} for call in planner.calls)
        notes += (
            [f"Left out of the question: {_quoted(planner.left_out)}."] if planner.left_out and not is_quoted else []
        )
        return replace(from_calls(planner.calls, state.question), notes=notes, entities=_entities(view, planner.calls))
    if notes:
        return Triage(reply=notes[0], confidence_score=1)
    words = f" I could not place {_quoted(planner.left_out)}." if planner.left_out else ""
    unknown = Triage(reply=REPLIES["unknown"].format(words=words))
    return Triage(category="knowledge", confidence_score=0.5) if state.references else unknown


def refuse_change(view: FleetView, state: RunState, tool: str) -> Triage:
    """Return the reply to a message that only a model has taken for a request to call a tool that changes something."""
    try:
        refusal = ChangeRequest(view, Reader(view), state.memory, state.question).refusal()
    except (NotFound, ValidationFailed) as error:
        refusal = error.message
    return Triage(reply=f"{refusal} {nearest(tool.removesuffix('_targets'))}", confidence_score=1)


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
        self.left_out: list[str] = []
        #: The names in clauses that have got no call, and the notes that hold only beside a call.
        self._unanswered: list[str] = []
        self._caveats: list[str] = []
        self._view, self._state, self._reader = view, state, Reader(view)
        self._earlier = FollowUp(view, state.memory, self.calls)
        self._question = self._earlier.completed(state.question.strip())

    def plan(self) -> None:
        head, _, body = self._question.partition("\n")
        if body and search("logs?|journal|syslog|output|lines", head[:MAX_QUESTION].lower()):
            self.calls.append(ToolCall(tool="log_analyzer", arguments={"text": body.replace("```", "")}))
            return
        request = ChangeRequest(self._view, self._reader, self._state.memory, self._question)
        self.calls += request.calls()
        clauses = [] if self.calls else self._reader.clauses(self._question)
        if clauses:
            self.calls += self._earlier.to_investigation(clauses[0], self._question)
        if len(clauses) == 1 and not self.calls:
            self.calls += self._earlier.repeated(clauses[0])
        if not self.calls:
            self._plan_clauses(clauses, request)

    def _plan_clauses(self, clauses: Sequence[Clause], request: ChangeRequest) -> None:
        for clause, following in zip(clauses, [*clauses[1:], Clause()], strict=False):
            is_list = following.joint in {"and", "or"} and not search("{asks}|{commands}", following.text)
            if is_list and not SELECTION & clause.arguments.keys():  # "CPU and memory of web1"
                clause.arguments |= pick(following.arguments, NAMES)
            if clause.intent is None:
                self.left_out += [word for word in clause.text.split() if not (is_filler(word) or word.isupper())]
            elif clause.intent.reply:
                self.notes.append(self._reply(clause, clause.intent.reply, request))
            else:
                self._plan_clause(clause, clause.intent)
        self._decline_if_distorted(clauses)
        if self.calls:
            self.notes += self._caveats
        self._begin_with_failure_details(clauses)
        if self.calls and len(self._question) > MAX_QUESTION:
            self.notes.append(f"Only the first {MAX_QUESTION} characters were read as the question.")

    def _decline_if_distorted(self, clauses: Sequence[Clause]) -> None:
        """Drop all calls if they lack a negation or a name, since they would answer another question."""
        names = {name for clause in clauses for key in ALL_NAMES for name in clause.arguments.get(key, ())}
        if self.calls:
            taken = {name for call in self.calls for key in ALL_NAMES for name in call.arguments.get(key, ())}
            self.left_out += [name for name in self._unanswered if name not in taken]
        if any(word in names or search(f"{NEGATION}|except", word) for word in self.left_out):
            self.calls.clear()

    def _begin_with_failure_details(self, clauses: Sequence[Clause]) -> None:
        """Put the failure details of the named targets that need attention before the answer."""
        questions = [one for one in clauses if one.intent is None or one.intent.reply in {"", "undo"}]
        names = dict.fromkeys(name for clause in questions for name in clause.arguments.get("targets", ()))
        named = [target for name in names for target in self._view.names.get(name.lower(), ())]
        troubled = [target.ref for target in named if self._view.details_of(target).has_trouble]
        if troubled and all(call.tool != "failure_story" for call in self.calls):
            score = 0.9 if self.calls or self.notes else 0.6  # a model may understand the rest
            self.calls.insert(0, ToolCall(tool="failure_story", arguments={"targets": troubled}, score=score))
            self.left_out = [word for word in self.left_out if word not in troubled]

    def _plan_clause(self, clause: Clause, intent: Intent) -> None:
        explain_unknown(self._view, intent.tools[-1], clause)
        if intent.tools == ["cve_exposure"] and not self._can_look_up(clause):
            intent = replace(intent, tools=["security_updates"])
        if intent.tools == ["release_readiness"]:
            clause.arguments.pop("os", None)  # "ready for Debian 13" names the goal, which no target runs yet
        arguments = self._earlier.inherited(clause, intent.tools[0]) | clause.arguments
        if intent.tools == ["start_investigation"] and not (NAMES | {"kind"}) & arguments.keys():
            raise ValidationFailed("Which host or guest do you mean?")
        calls = [to_call(self._view, tool, clause, self._texts(tool, clause) | arguments) for tool in intent.tools]
        used, left_out = sort_words(clause, intent, calls)
        self.left_out += left_out
        # Words that are left out may be the real subject, and a first word the verb of a request.
        outweighed = sum(not search("{period}", word) for word in left_out) >= len(used)
        if left_out and (intent.weak or outweighed or clause.text.split()[0] in left_out):
            self._unanswered += [name for key in sorted(NAMES) for name in clause.arguments.get(key, ())]
            return
        if clause.advisories and intent.tools != ["cve_exposure"]:
            self._caveats.append(self._why_not_looked_up(clause, arguments))
        self.calls += [replace(call, score=0.6) if left_out else call for call in calls if call not in self.calls]

    def _can_look_up(self, clause: Clause) -> bool:
        """Return whether advisories answer a clause; they know neither the ids of bulletins nor names of software."""
        is_plain = all(name.startswith("CVE-") for name in clause.advisories)
        return is_plain and has_advisories(self._view) and bool(clause.advisories or "packages" not in clause.arguments)

    def _why_not_looked_up(self, clause: Clause, arguments: dict[str, Any]) -> str:
        names = join_first(clause.advisories)
        if self._can_look_up(clause):
            return f"This answer is not limited to {names}; ask 'which guests have {clause.advisories[0]}?'"
        shown = "updates of the named software" if "packages" in arguments else "security updates of any package"
        advice = "Name its CVE." if has_advisories(self._view) else "An admin enables that with 'nanny-ops cve enable'."
        return f"I cannot look up {names}, so this covers pending {shown}. {advice}"

    def _reply(self, clause: Clause, name: str, request: ChangeRequest) -> str:
        if name == "change":
            return f"{request.refusal()} {REPLIES['two_steps'] if self.calls else self._nearest(clause)}".strip()
        return f"{REPLIES[name]} {self._nearest(clause) if name in REFUSALS else ''}".strip()

    def _nearest(self, clause: Clause) -> str:
        """Return the command that comes nearest to a refused request, with a name where the request has only one."""
        advice, names = nearest(clause.text), clause.arguments.get("targets", [])
        excepted = [word.removeprefix("except ") for word in clause.unknown if word.startswith("except ")]
        named = [target for name in names for target in self._view.names.get(name.lower(), [])]
        for placeholder, values in (
            ("GUEST", [str(target.vmid) for target in named if target.vmid]),
            ("TARGET", [str(target.vmid or target.name) for target in named]),
            ("NODE", [target.name for target in named if target.is_node]),
            ("PACKAGE", [*clause.arguments.get("packages", []), *excepted]),
        ):
            advice = advice.replace(placeholder, shlex.quote(values[0])) if len(values) == 1 else advice
        return advice

    def _texts(self, tool: str, clause: Clause) -> dict[str, Any]:
        """Return the arguments that come from the whole message or the thread."""
        if tool == "log_analyzer":
            return {"text": "\n".join(self._state.references.values()) or self._question.partition(": ")[2]}
        if tool == "cve_exposure":
            return {"cves": clause.advisories}
        investigation_id = None if "targets" in clause.arguments else self._state.memory.investigation_id
        return dict.fromkeys(("issue", "text"), self._question[:MAX_ISSUE]) | {"investigation_id": investigation_id}


def _quoted(words: Sequence[str]) -> str:
    return join_first([f"'{word[:40]}'" for word in dict.fromkeys(words)], 20)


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
