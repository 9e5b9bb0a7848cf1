"""The first step: turn a question, and what was asked before, into calls of tools."""

import math
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.clause import MAX_QUESTION, Clause, Reader
from nanny_ops.control.assistant.fleet_view import FleetView, missing
from nanny_ops.control.assistant.intent import search
from nanny_ops.control.assistant.run_state import Memory, RunState
from nanny_ops.control.assistant.target_filter import MAX_ROWS, Filter
from nanny_ops.control.assistant.tool import some
from nanny_ops.control.store import operation as orders
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.assistant import ToolCall, Triage
from nanny_ops.protocol.investigation import LONGEST_ISSUE
from nanny_ops.protocol.operation import ENDED

#: As ``targets``: those that the call before has found.
PREVIOUS = "$previous"
EXAMPLES = (
    "What needs attention?",
    "Which guests have security updates? Patch them tonight.",
    "Which guests have no backup?",
    "What happens if a node fails?",
    "Which guests are idle or oversized, and what do they cost?",
)
TOPICS = "updates, backups, snapshots, load, capacity, cost, quorum, HA, disks, certificates and recent changes"
REPLIES = {
    "help": f"I answer from your fleet's data about {TOPICS}. I can investigate a host or guest, and propose patches and reboots for approval. For example:\n\n"
    + "\n".join(f"- {example}" for example in EXAMPLES),
    "thanks": "You are welcome.",
    "approval": "A message neither approves nor denies a plan; use the approval that came with it. Without one, nothing is changed.",
    "unsupported": "I cannot make that change. I can propose patches, dry runs and reboots, and start investigations.",
    "unknown": f"I did not understand the question. Ask about {TOPICS}, or say 'help' for examples.",
}
SELECTION = frozenset(Filter.model_fields) - {"limit"}
_NAMES = SELECTION - {"kind", "status", "exclude"}
_PATCHING = ("patch_estimate", "patch_targets")
_ABOUT_UPDATES = ("pending_updates", "security_updates", "package_search", *_PATCHING)
_CHANGING = ("patch_targets", "reboot_targets", "scan_targets")
_PRONOUN = r"them|th[eo]se|they|their|(that|this|the (first|second|third|last)) one|which ones?(?= \w)|its|it(?! (take|cost|safe|possible) to)"
_VAGUE_TIME = r"every \w+day|every (night|week|month|day)|daily|nightly|weekly|monthly|later|after|before|until|between|next (week|month|year)|window|unless|once|when(?! (needed|required))|if(?! (it is |they )?(need|requir|necessary))"


def understand(view: FleetView, state: RunState) -> Triage:
    """Return the calls that answer a question, or the reply that says why there are none."""
    if state.calls:
        return from_calls(state.calls, state.question)
    planner = _Planner(view, state, state.memory)
    try:
        planner.plan()
    except (NotFound, ValidationFailed) as error:
        return Triage(
            reply=error.message, confidence_score=0.5, entities={"unresolved": [error.details.get("name", "")]}
        )
    if (
        len(state.question) > MAX_QUESTION
        and planner.calls
        and not any("text" in call.arguments for call in planner.calls)
    ):
        planner.notes.append(f"Only the first {MAX_QUESTION} characters were read as the question.")
    if planner.calls:
        found = from_calls(planner.calls, state.question)
        return replace(found, notes=list(dict.fromkeys(planner.notes)), entities=_entities(view, planner.calls))
    if planner.notes and REPLIES["unknown"] not in planner.notes:
        return Triage(reply=planner.notes[0], confidence_score=1)
    return Triage(category="knowledge", confidence_score=0.5) if state.references else Triage(reply=REPLIES["unknown"])


def from_calls(calls: Sequence[ToolCall], question: str) -> Triage:
    """Return the triage that runs some calls. Raises NotFound for an unknown tool."""
    tools = [registry.find(call.tool) for call in calls]
    steps, category = {tool.step for tool in tools}, tools[0].category
    urgent = search(r"urgent\w*|asap|outage|emergency|critical", question[:MAX_QUESTION].lower())
    return Triage(
        category=category,
        priority="critical" if urgent else "high" if category in {"security", "performance_incident"} else "medium",
        complexity=("simple", "moderate", "complex")[min(len(calls), 3) - 1],
        confidence_score=min(call.score for call in calls),
        requires_data=tools[0].step == "data",
        requires_optimization="optimization" in steps,
        requires_actions=any(tool.step != "data" and tool.name != "patch_estimate" for tool in tools),
        tool_recommendations=list(calls),
    )


@dataclass
class _Planner:
    """Collects the calls for the clauses of a message."""

    view: FleetView
    state: RunState
    memory: Memory
    calls: list[ToolCall] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def _last(self) -> ToolCall:
        return (self.calls or self.memory.calls or [ToolCall(tool="")])[-1]

    def plan(self) -> None:
        question, reader = self.state.question.strip(), Reader(self.view)
        head, _, body = question.partition("\n")
        if body and search("logs?|journal|syslog|output|lines", head[:MAX_QUESTION].lower()):
            self._add("log_analyzer", {"text": body.replace("```", "")})
            return
        if self.memory.unresolved is not None and question.lower().rstrip(".!?") in self.view.names:
            old = rf"(?<![\w-]){re.escape(self.memory.unresolved)}(?![\w-])" if self.memory.unresolved else r"\W*$"
            answer = f" {question.rstrip('.!?')}"
            question = re.sub(old, lambda _: answer, self.memory.question, count=1, flags=re.IGNORECASE)
            self.state = replace(self.state, question=question)
        clauses = reader.clauses(question)
        if clauses and (self._talk_to_investigation(clauses[0]) or (len(clauses) == 1 and self._repeat(clauses[0]))):
            return
        for clause, following in zip(clauses, [*clauses[1:], Clause()], strict=False):
            if (
                following.joint in {"and", "or"}
                and not SELECTION & clause.arguments.keys()
                and not search(r"^(which|what|how|is|are|do|does|patch|reboot)", following.text)
            ):
                clause.arguments |= _pick(following.arguments, _NAMES)  # "CPU and memory of web1"
            self._plan_clause(clause)

    def _talk_to_investigation(self, clause: Clause) -> bool:
        """Take a statement as a hint for the thread's running investigation, and a vague question as one about it."""
        key, tools = self.memory.investigation_id, clause.intent.tools if clause.intent else []
        found = orders.get(self.view.tx, key, "investigation", self.view.person.teams) if key else None
        if found is None or (self._last.tool and "investigation" not in self._last.tool):
            return False
        asks = "?" in self.state.question or search(
            r"^(which|what|how|where|when|who|why|is|are|do|does|list|show|any\w*|status)", clause.text
        )
        if search(r"^(stop|cancel|abort)( it| that)?$", clause.text):
            self._add("stop_investigation", {"investigation_id": key})
        elif (
            asks
            and not SELECTION & clause.arguments.keys()
            and search(
                r"news|progress|done|finished|far|going|results?|findings?|cause|yet|^status$|^and$|^any update$|fix (it|that|this)|should (i|we) do",
                clause.text,
            )
        ):
            self._add("investigation_status", {"investigation_id": key})
        elif (
            found.status not in ENDED
            and not asks
            and not (clause.intent and clause.intent.reply)
            and not set(tools) & {*_CHANGING, "stop_investigation", "investigation_status"}
            and not search("^(investigate|diagnose)", clause.text)
        ):
            self._add("tell_investigation", {"investigation_id": key, "text": self.state.question[:LONGEST_ISSUE]})
        return bool(self.calls)

    def _repeat(self, clause: Clause) -> bool:
        """Ask the last question again with what a fragment, such as "and on pve2?", changes."""
        text, changes = clause.text, dict(clause.arguments)
        if not self.memory.calls:
            return False
        if search(
            r"^((show|list|name)( me)? )?(them|all|more|the rest|all of them|them all)$|^which( ones?| are they)?$",
            text,
        ):
            changes = {"limit": MAX_ROWS}
        elif search(r"^(which|what)( ones?)? (are|do|have|is|does) not$|^the others?( ones)?$", text):
            changes = {"invert": not self._last.arguments.get("invert")}
        elif not search(r"^((check|try) )?again$|^how many( is that)?$", text):
            is_fragment = search(r"^((what|how) about|only|same|make (it|that))|instead", text) or not search(
                r"which|what|how|where|who|is|are|list|show|tell|describe|do|does|any\w*|give", text
            )
            is_vague = (
                clause.intent is None
                or clause.intent.tools in (["inventory_search"], ["package_search"])
                or (self._last.tool in _PATCHING and search("^only|only$", text))
            )
            if not (is_fragment and is_vague and changes) or clause.unknown:
                return False
        for call in self.memory.calls:
            kept = dict(call.arguments)
            if _NAMES & changes.keys() and not search("only", text):
                kept = _pick(kept, kept.keys() - _NAMES - ({"kind"} if "GUEST" in text else set()))
            merged = kept | changes | {"exclude": [*kept.get("exclude", []), *changes.get("exclude", [])]}
            self._add(call.tool, self._adapt(call.tool, clause, merged))
        return True

    def _plan_clause(self, clause: Clause) -> None:
        intent = clause.intent
        if intent is None or intent.reply:
            self.notes.append(REPLIES[intent.reply if intent else "unknown"])
            return
        tools = self._tools(clause, intent.tools, continues=intent.continues)
        if not tools or not self._resolve_unknown(clause, tools[0], weak=intent.weak):
            return
        arguments = self._inherited(clause, tools[0], continues=intent.continues) | clause.arguments
        if (
            tools[0] in (*_CHANGING, "start_investigation")
            and not (_NAMES | {"kind", "packages", "security_only"}) & arguments.keys()
            and not search(r"all|every\w*|fleet|cluster|updates", clause.text)
            and not intent.continues
        ):
            raise ValidationFailed("Which host or guest do you mean?")
        if clause.advisories:
            shown = (
                "pending updates of the named software" if "packages" in arguments else "all pending security updates"
            )
            self.notes.append(f"I cannot look up {some(clause.advisories)}, so this covers {shown}.")
        for position, tool in enumerate(tools):
            if position == 0 or arguments.get("targets") != [PREVIOUS]:
                self._add(
                    tool, self._adapt(tool, clause, arguments), 0.6 if clause.unknown else 0.8 if intent.weak else 1
                )

    def _tools(self, clause: Clause, tools: list[str], *, continues: bool) -> list[str]:
        """Return the tools of a clause whose meaning depends on what came before."""
        last = self._last.tool
        if (
            tools == ["cost_estimator"]
            and last in _ABOUT_UPDATES
            and search("(would|will) (it|that|this) cost$", clause.text)
        ):
            return ["patch_estimate"]
        if tools[-1] == "capacity_forecast" and search("{guest}|{memory}", clause.text):
            return tools[-1:]
        if not continues:
            return tools
        if tools == ["patch_targets"] and last in _CHANGING and not clause.arguments:
            self.notes += [] if self.calls else [REPLIES["approval"]]
        elif last in _ABOUT_UPDATES or {"packages", "security_only"} & clause.arguments.keys():
            return tools
        elif last == "reboot_required" and tools == ["patch_targets"]:
            return ["reboot_targets"]
        else:
            self.notes.append(REPLIES["unsupported" if last and tools == ["patch_targets"] else "unknown"])
        return []

    def _resolve_unknown(self, clause: Clause, tool: str, *, weak: bool) -> bool:
        """Deal with words that name nothing; return whether the clause can be answered. Raises NotFound."""
        takes_text = {"text", "issue"} & registry.find(tool).arguments.model_fields.keys()
        if takes_text and (tool != "start_investigation" or search("{it}", clause.text)):
            clause.unknown.clear()
        for word in list(clause.unknown):
            name = re.escape(word)
            software = rf"\b{name} (hole|vuln|bug|flaw|cve|exploit|advisor|backdoor|updat|patch|fix|version|installed|package)|\b((exposed|vulnerable) to|affected by|versions? of|package|(hole|cve|vulnerability) in)( the)?( new)? {name}\b"
            if tool in _ABOUT_UPDATES and re.search(software, clause.text):
                clause.add("packages", word)
                clause.unknown.remove(word)
            elif re.fullmatch(r"[a-z][\w.-]*\d", word) or re.search(
                rf"(\b(on|named|called|investigate)|^(does|patch|reboot|(is|about) (guest|vm|container|node))) {name}\b",
                clause.text,
            ):
                raise missing("guest or host", word, {target.name for target in self.view.targets})
        words = some([f"'{word[:40]}'" for word in clause.unknown])
        if clause.unknown and tool in _CHANGING:
            raise ValidationFailed(
                f"I did not understand {words}, so I propose nothing. Say it like 'patch NAME tonight'."
            )
        if clause.unknown:
            self.notes.append(REPLIES["unknown"] if weak else f"I did not understand {words}, and answered without it.")
        return not (weak and clause.unknown)

    def _inherited(self, clause: Clause, tool: str, *, continues: bool) -> dict[str, Any]:
        """Return the arguments that a clause takes from the call before it."""
        last, text = self._last, clause.text
        pronoun = search(_PRONOUN, text)
        if pronoun and search(r"{guest}|{node}|any\w*|every\w*", text[: pronoun.start()]):
            pronoun = None  # "guests with more memory than they need"
        refers = continues or pronoun or search("(would|will) (that|this)", text)
        if not last.tool or (not refers and (not self.calls or SELECTION & clause.arguments.keys())):
            return {}
        found: dict[str, Any] = {}
        if tool in _PATCHING and last.tool in _ABOUT_UPDATES and not search("fully|everything|all updates", text):
            found = _pick(last.arguments, {"packages", "security_only", "when", "window", "reboot"})
            found |= {"security_only": True} if last.tool == "security_updates" and "packages" not in found else {}
        if "targets" in clause.arguments and not search("on HOST", text):
            return found
        narrows = clause.joint in {"and", "but"} and search(
            r"^(no|not|without|have|has|need|lack|are not|patch$)", text
        )
        if refers or narrows:
            return found | self._referent(clause, tool)
        is_question = search(r"^(which|what|how|is|are|do|does|when|any)", text)
        return found | _pick(
            last.arguments,
            {"kind"}
            if search("^(which|how many) (are|have|need)", text)
            else set()
            if is_question
            else SELECTION - {"status"},
        )

    def _referent(self, clause: Clause, tool: str) -> dict[str, Any]:
        """Return the selection that "it" or "them" stands for."""
        last, named = self._last, self._last.arguments.get("targets", [])
        is_one = (
            len(named) == 1 and named[0].lower() in self.view.names and not search("them|they|th[eo]se", clause.text)
        )
        ordinal = search("the (first|second|third|last) one", clause.text)
        # Patching selects by pending updates itself, and reports the targets whose updates are unknown.
        same = (
            tool in _PATCHING
            and last.tool in _ABOUT_UPDATES
            and not (ordinal or last.arguments.get("invert") or "limit" in last.arguments)
        )
        if is_one or (same and not (named == [PREVIOUS] and not self.calls)):
            return _pick(last.arguments, SELECTION)
        if self.calls:
            return {"targets": [PREVIOUS]}
        subjects = self.memory.subjects
        if ordinal:
            subjects = subjects[{"first": 0, "second": 1, "third": 2, "last": -1}[ordinal[1]] :][:1]
        elif last.tool in {"guest_metrics", "cost_estimator"} and search("its?|that one", clause.text):
            subjects = subjects[:1]
        if not subjects and (tool in _CHANGING or search("them|they|th[eo]se", clause.text)):
            raise ValidationFailed("The last answer named no host or guest. Which one do you mean?")
        if "targets" in clause.arguments:
            clause.arguments["nodes"] = [self.view.find(name)[0].node for name in clause.arguments.pop("targets")]
        return {"targets": subjects} if subjects else {}

    def _adapt(self, tool: str, clause: Clause, given: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments that a clause means for one tool. Raises ValidationFailed for an unclear time."""
        found, text, question = dict(given), clause.text, self.state.question[:LONGEST_ISSUE]
        hosts = [item for name in clause.arguments.get("targets", []) for item in self.view.find(name) if item.is_node]
        on_host = tool in {"inventory_search", "guest_metrics"} and search(
            r"(runs?|running|is|lives?|hosted) on (node )?HOST|({most}).* on HOST|HOST (run|host)(ing)?$", text
        )
        if hosts and (found.get("kind") in {"guest", "lxc", "qemu"} or on_host or search("every\\w* on HOST", text)):
            others = [name for name in found.pop("targets") if name not in {host.ref for host in hosts}]
            found = {"kind": "guest", **found, "targets": others, "nodes": [host.name for host in hosts]}
            found["clusters"] = [host.cluster for host in hosts if host.cluster and host.ref != host.name]
        if (
            tool != "inventory_search"
            and not search(r"(running|active|stopped|offline) ({guest}|ones)|templates?", text)
            and "status" in clause.arguments
        ):
            del found["status"]
        if tool in _CHANGING:
            _check_time(tool, text, found)
        if tool == "guest_metrics" and not found.get("targets"):
            found = {
                "kind": "host" if search(r"cluster|fleet|swap\w*", text) else "guest",
                "limit": 20 if {"above", "below"} & found.keys() else 5,
            } | found
        if "packages" in found:
            found.pop("security_only", None)
        if "investigation" in tool and self.memory.investigation_id and "targets" not in clause.arguments:
            found.setdefault("investigation_id", self.memory.investigation_id)
        log = "\n".join(self.state.references.values()) or question.partition(": ")[2]
        return {
            "issue": question,
            "text": log if tool == "log_analyzer" else question,
            "max_price": found.get("below"),
        } | found

    def _add(self, tool: str, arguments: Mapping[str, Any], score: float = 1) -> None:
        known = registry.find(tool).arguments.model_fields
        chosen = {key: value for key, value in arguments.items() if key in known and value not in (None, [], "")}
        if "days" in chosen and known["days"].annotation is int:
            chosen["days"] = min(math.ceil(chosen["days"]), 6 if tool == "performance_predictor" else 90)
        if not any((call.tool, call.arguments) == (tool, chosen) for call in self.calls):
            self.calls.append(ToolCall(tool=tool, arguments=chosen, score=score))


def _check_time(tool: str, text: str, arguments: Mapping[str, Any]) -> None:
    """Refuse a time or condition that would otherwise be dropped, so that the work would start at once."""
    vague = search(_VAGUE_TIME, re.sub("window WINDOW|WINDOW window", "", text))
    if tool != "patch_targets" and (vague or "window" in arguments or arguments.get("when", "now") != "now"):
        raise ValidationFailed("I can propose a reboot or dry run only for now. Try 'patch NAME tonight and reboot'.")
    if vague:
        advice = "Say 'now', 'tonight', 'saturday at 02:00' or 'in window NAME'; for repeats use 'nanny-ops schedule'."
        raise ValidationFailed(f"I cannot turn '{vague[0]}' into a start time. {advice}")


def _pick(arguments: Mapping[str, Any], names: Collection[str]) -> dict[str, Any]:
    return {key: value for key, value in arguments.items() if key in names}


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
        "thresholds": values("above", "below"),
    }
