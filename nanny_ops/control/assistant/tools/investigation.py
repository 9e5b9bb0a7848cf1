"""Start an investigation, follow it, give it a hint, and stop it."""

from dataclasses import replace
from typing import Annotated, Any

from msgspec import convert
from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Filter, Name
from nanny_ops.control.assistant.tool import Tool, count, join_first
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.llm.placeholder import map_texts
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.assistant import Action, ActionOutcome, ToolResult
from nanny_ops.protocol.diagnosis import Cause, Diagnosis
from nanny_ops.protocol.investigation import MAX_ISSUE, MIN_ISSUE, InvestigationRequest
from nanny_ops.protocol.logic.opinion import confidence_note, in_order, remark, statement
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import ENDED
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.redaction import masked_text

Text = Annotated[str, Field(min_length=1, max_length=MAX_ISSUE)]
#: The newest investigations that are searched for one of a target.
SEARCHED = 1000


class Problem(Filter):
    """Names one host or guest, and its problem."""

    issue: Text


class InvestigationRef(Filter):
    """Names an investigation; by default the newest of the selected targets."""

    investigation_id: Name | None = None


class Note(InvestigationRef):
    """Names an investigation, and a hint for it."""

    text: Text


def request_of(view: FleetView, args: Problem) -> tuple[Target, InvestigationRequest]:
    """Return the selected target, and the request to investigate it. Raises NotFound, ValidationFailed, Conflict."""
    target, *others = args.machines(view)
    if others:
        raise ValidationFailed("Which host or guest should I investigate?", field="targets")
    if target.agent is None:
        raise Conflict(f"No agent reports for {target.node}, so {target.ref} cannot be investigated.")
    # Only its node can show why a guest is not running.
    on_node = bool(target.vmid) and not target.is_up
    issue = f"Guest {target.vmid}: {args.issue}" if on_node else args.issue
    vmid = "" if on_node else target.vmid or ""
    return target, InvestigationRequest(agent_id=target.agent.id, vmid=vmid, issue=issue[:MAX_ISSUE].ljust(MIN_ISSUE))


def start_investigation(view: FleetView, args: Problem) -> ToolResult:
    """Propose to find the cause of a problem with read-only commands on one host or guest."""
    target, request = request_of(view, args)
    arguments = {"agent_id": request.agent_id, "vmid": request.vmid, "issue": request.issue}
    on_node = bool(target.vmid) and not request.vmid
    preview = f"Investigate {target.node if on_node else target.ref} with read-only commands"
    return replace(
        _proposal("start_investigation", target.ref, target.team_id, preview, arguments), subjects=[target.ref]
    )


def investigation_status(view: FleetView, args: InvestigationRef) -> ToolResult:
    """Show how far an investigation is, or its diagnosis with the evidence and the plan."""
    found = _find(view, args)
    target, diagnosis = view.of_order(found.agent_id, found.target), investigation_kind.diagnosis_of(found)
    name = f"The investigation of {target.ref if target else found.target}"
    rows: list[dict[str, Any]] = []
    evidence: dict[str, Any] = {}
    if diagnosis:
        summary = f"{name} has ended{confidence_note(diagnosis)}. {diagnosis.root_cause} {diagnosis.partial}"
        summary = f"{summary.strip()}\n\n{diagnosis.resolution_plan}"
        if leads := [lead.title for lead in diagnosis.leads if lead.title not in diagnosis.root_cause]:
            summary += "\n\nFurther leads, possibly intended or unrelated:\n" + "\n".join(leads)
        causes = in_order(diagnosis)
        if causes and causes[0].evidence:
            summary += "\n\nEvidence:\n" + masked_text("\n".join(causes[0].evidence))
        parts = {"causes": causes, "leads": diagnosis.leads, "disputed": diagnosis.disputed}
        evidence = {key: [_with_evidence(diagnosis, cause) for cause in part] for key, part in parts.items()}
    elif found.status in ENDED:
        summary = f"{name} has ended as {found.status}. {found.reason}"
    else:
        steps = transcripts.load(view.tx, found).steps
        rows = [{"step": step.number, "checks": step.requested.reasoning, "done": bool(step.results)} for step in steps]
        state = f"is running, {count(len(steps), 'step')} so far" if steps else "waits for its agent"
        summary = f"{name} {state}. Ask what it has found, or give it a hint."
    figures = {"investigation_id": found.id, "status": found.status, **evidence}
    subjects, sources = [target.ref] if target else [], [f"/api/investigations/{found.id}"]
    return ToolResult(summary=summary.strip(), rows=rows, figures=figures, subjects=subjects, sources=sources)


def tell_investigation(view: FleetView, args: Note) -> ToolResult:
    """Propose to give a running investigation a hint, which its next steps take into account."""
    found = _require_open(_find(view, args))
    return _proposal(
        "tell_investigation", found.id, found.team_id, f"Hint for {found.id}: {args.text}", {"text": args.text}
    )


def stop_investigation(view: FleetView, args: InvestigationRef) -> ToolResult:
    """Propose to cancel a running investigation."""
    found = _require_open(_find(view, args))
    return _proposal("stop_investigation", found.id, found.team_id, f"Cancel {found.id}", {})


def _with_evidence(diagnosis: Diagnosis, cause: Cause) -> Any:
    title = statement(diagnosis) if cause == diagnosis.opinion else cause.title
    shown = {"title": title, "rule": cause.rule, "evidence": cause.evidence, "remark": remark(diagnosis, cause)}
    return map_texts(shown, masked_text)


def _find(view: FleetView, args: InvestigationRef) -> StoredOrder:
    if args.investigation_id:
        return investigation_kind.get(view.tx, view.person, args.investigation_id)
    targets = set(args.machines(view))
    for row in assistant_store.orders_since(view.tx, view.person.teams, "investigation", EPOCH, SEARCHED):
        if view.of_order(row.agent_id, row.target) in targets:
            return investigation_kind.get(view.tx, view.person, row.id)
    raise NotFound(
        f"There is no investigation of {join_first(args.targets) or 'a host or guest'}; say 'investigate NAME'."
    )


def _require_open(found: StoredOrder) -> StoredOrder:
    if found.status in ENDED:
        raise Conflict(
            "The investigation has ended. Ask what it has found, or say 'investigate it again' with the hint."
        )
    return found


def _proposal(tool: str, target: str, team_id: str, preview: str, arguments: dict[str, Any]) -> ToolResult:
    action = Action(
        kind="investigation",
        target=target,
        preview=preview,
        requires_approval=True,
        team_id=team_id,
        tool=tool,
        arguments=arguments,
    )
    return ToolResult(
        summary="An investigation changes nothing on its target.", actions=[action], sources=["/api/investigations"]
    )


def _start(view: FleetView, action: Action, key: str) -> ActionOutcome:
    request = investigation_kind.KIND.apply_settings(convert(action.arguments, InvestigationRequest), view.settings)
    placed, _ = order_service.place(view.tx, view.person, "investigation", request, key, view.now)
    return ActionOutcome(step_id=action.step_id, status="done", message=f"Started {placed.id}.", ids=[placed.id])


def _send_hint(view: FleetView, action: Action, _key: str) -> ActionOutcome:
    found = _require_open(investigation_kind.get(view.tx, view.person, action.target))
    text = masked_text(plain(" ".join(action.arguments["text"].split())))
    transcripts.add_note(view.tx, transcripts.load(view.tx, found), text, view.person.id, view.now)
    return ActionOutcome(step_id=action.step_id, status="done", message="I have passed that on.", ids=[found.id])


def _stop(view: FleetView, action: Action, _key: str) -> ActionOutcome:
    order_service.cancel(view.tx, view.person, action.target, view.now, "investigation")
    return ActionOutcome(
        step_id=action.step_id, status="done", message=f"Cancelled {action.target}.", ids=[action.target]
    )


TOOLS = (
    Tool(investigation_status, "performance_incident"),
    Tool(start_investigation, "performance_incident", "high", "actions", _start),
    Tool(tell_investigation, "performance_incident", "low", "actions", _send_hint),
    Tool(stop_investigation, "performance_incident", "low", "actions", _stop),
)
