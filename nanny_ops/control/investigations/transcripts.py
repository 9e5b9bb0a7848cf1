"""The transcript of an investigation, kept in the events of its order so that any control plane can continue it."""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from msgspec import convert, to_builtins

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations.store import TOKENS, TRANSCRIPT
from nanny_ops.control.orders import output
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.diagnosis import Scope, StepResults
from nanny_ops.protocol.investigation import MAX_ISSUE, InvestigationStep
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.clock import parse_stamp, stamp
from nanny_ops.protocol.watch import STEP

#: The provider of steps and diagnoses that no model has written.
RULES = "rules"
#: The provider of a step that a person's own assistant has asked for.
ASSISTANT = "assistant"
#: Upper bound on the events of one type, and characters of a step's reasoning that followers see.
MAX_EVENTS, REASON_CAP = 1000, 500


@dataclass
class Transcript:
    """An investigation so far; ``description`` is the agent's first message, None before it arrives."""

    order: StoredOrder
    description: str | None = None
    steps: list[InvestigationStep] = field(default_factory=list)
    tokens: int = 0
    episode_id: str = ""
    notes: list[str] = field(default_factory=list)

    @property
    def question(self) -> str:
        """Return the problem as it was described, and what operators have added since."""
        return "\n".join([investigation_kind.spec_of(self.order).issue, *self.notes])

    @property
    def scope(self) -> Scope:
        """Return what may be examined."""
        return investigation_kind.scope_of(self.order)

    @property
    def deadline(self) -> datetime:
        """Return the time from which no step is started."""
        started = self.order.started_at or self.order.created_at
        return started + timedelta(seconds=investigation_kind.spec_of(self.order).timeout_seconds)

    @property
    def open_step(self) -> InvestigationStep | None:
        """Return the step whose results are missing."""
        return self.steps[-1] if self.steps and self.steps[-1].results is None else None

    @property
    def turn(self) -> int:
        """Return the number of steps that the agent was given."""
        return sum(step.permitted is not None for step in self.steps)

    @property
    def rule_results(self) -> list[StepResults]:
        """Return the results of the steps of the rules."""
        return [step.results for step in self.steps if step.provider == RULES and step.results is not None]

    @property
    def model_steps(self) -> list[InvestigationStep]:
        """Return the steps of models."""
        return [step for step in self.steps if step.provider != RULES]

    @property
    def output_bytes(self) -> int:
        """Return the size of the output of all commands."""
        results = [result for step in self.steps if step.results for result in step.results.command_results]
        return sum(len(result.output.encode()) for result in results)


def load(tx: Tx, order: StoredOrder) -> Transcript:
    """Read the transcript of an investigation."""
    transcript = Transcript(order)
    for event in event_store.of_order(tx, order.id, 0, MAX_EVENTS, type_=TRANSCRIPT):
        if "step" in event.data:
            transcript.steps.append(convert(event.data["step"], InvestigationStep))
        elif "results" in event.data:
            transcript.steps[-1] = replace(transcript.steps[-1], results=convert(event.data["results"], StepResults))
        elif "note" in event.data:
            transcript.notes.append(event.data["note"])
        else:
            transcript.description = event.data["description"]
    for event in event_store.of_order(tx, order.id, 0, MAX_EVENTS, type_=TOKENS):
        transcript.tokens += event.data["tokens"]
        transcript.episode_id = transcript.episode_id or event.data["episode_id"]
    return transcript


def read_steps(tx: Tx, person: Person, investigation_id: str, now: datetime) -> list[InvestigationStep]:
    """Return the steps of an investigation with the output of their commands. Raises NotFound, Forbidden."""
    return load(tx, output.readable(tx, person, plain(investigation_id), "investigation", "steps", now)).steps


def add_description(tx: Tx, transcript: Transcript, description: str, now: datetime) -> None:
    """Store the agent's description of its system."""
    transcript.description = description
    event_store.emit(tx, transcript.order, TRANSCRIPT, {"description": description}, now)


def add_note(tx: Tx, transcript: Transcript, note: str, author: str, now: datetime) -> None:
    """Store an operator's hint, once. Raises Conflict if rules and models would not read that much."""
    if note in transcript.notes:
        return
    if len(transcript.question) + len(note) >= MAX_ISSUE:
        raise Conflict(f"A problem and its hints may have {MAX_ISSUE} characters; shorten the hint.")
    transcript.notes.append(note)
    event_store.emit(tx, transcript.order, TRANSCRIPT, {"note": note, "author": author}, now)


def add_step(tx: Tx, transcript: Transcript, step: InvestigationStep, now: datetime) -> None:
    """Store a step; a fully refused one ends at once."""
    transcript.steps.append(step)
    progress = _progress(step.number, step.started_at, "running", step.requested.reasoning, now)
    event_store.emit_all(tx, transcript.order, [(TRANSCRIPT, {"step": to_builtins(step)}), progress], now)
    if step.permitted is None:
        add_results(tx, transcript, StepResults(), now)


def add_results(tx: Tx, transcript: Transcript, results: StepResults, now: datetime) -> None:
    """Store the results of the open step, together with what was refused of it."""
    step = transcript.steps[-1]
    merged = StepResults(
        command_results=[*results.command_results, *step.refused.command_results],
        ebpf_results=[*results.ebpf_results, *step.refused.ebpf_results],
    )
    transcript.steps[-1] = replace(step, results=merged)
    progress = _progress(step.number, step.started_at, "ok" if step.permitted else "failed", summary(merged), now)
    event_store.emit_all(tx, transcript.order, [(TRANSCRIPT, {"results": to_builtins(merged)}), progress], now)


def add_peer(tx: Tx, transcript: Transcript, earlier: int, text: str, now: datetime) -> None:
    """Tell followers that another machine is being examined, after so many ``earlier`` ones."""
    kind, data = _progress(len(transcript.steps) + earlier + 1, stamp(now), "running", text, now)
    event_store.emit(tx, transcript.order, kind, data, now)


def add_tokens(tx: Tx, order: StoredOrder, tokens: int, episode_id: str, now: datetime) -> None:
    """Store the token usage of a request to a model."""
    event_store.emit(tx, order, TOKENS, {"tokens": tokens, "episode_id": episode_id}, now)


def _progress(number: int, started_at: str, outcome: str, reason: str, now: datetime) -> tuple[str, dict[str, Any]]:
    return STEP, {
        "number": number,
        "name": f"step {number}",
        "outcome": outcome,
        "reason": plain(" ".join(reason[:REASON_CAP].split())),
        "started_at": started_at,
        "duration_ms": max(0, (now - parse_stamp(started_at)) // timedelta(milliseconds=1)),
    }


def summary(results: StepResults) -> str:
    """Say how many commands and traces of a step have run."""
    ran = {
        "commands": [result.status == "exited" for result in results.command_results],
        "traces": [result.success for result in results.ebpf_results],
    }
    return ", ".join(f"{sum(done)} of {len(done)} {noun} ran" for noun, done in ran.items() if done)
