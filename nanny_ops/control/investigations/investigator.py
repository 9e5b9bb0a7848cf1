"""The turn loop of investigations: store the agent's results, decide, and store the next step or the diagnosis.

No transaction is open while rules or a model decide. A decision is stored only if the transcript has not moved on, so
repeated turns, a cancellation and a second control plane cannot add a step twice.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial

from msgspec import to_builtins

from nanny_ops.control.accounts.principal import HostAgent, Person, Principal
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import peers, transcripts, trigger
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.investigations.action import Approvals, proposed_actions
from nanny_ops.control.investigations.context import readable_folders, with_changes
from nanny_ops.control.investigations.model import Decision
from nanny_ops.control.investigations.patch_cause import with_failure_details
from nanny_ops.control.investigations.planner import Planner
from nanny_ops.control.investigations.step import check_step, limit_results, read_results, with_omissions
from nanny_ops.control.investigations.transcripts import ASSISTANT, RULES, Transcript
from nanny_ops.control.orders import leases, lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import BadRequest, Conflict, Fenced, ModelFailed, ModelRateLimited
from nanny_ops.protocol.diagnosis import Diagnosis, DiagnosticStep, StepResults
from nanny_ops.protocol.investigation import TokenUsage
from nanny_ops.protocol.logic.opinion import leading
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import ENDED, Ack, Outcome, Status
from nanny_ops.protocol.text.redaction import masked_text

#: How long after the time limit the results of the last step are awaited; a trace takes up to a minute.
GRACE = timedelta(seconds=90)
#: Characters that are kept of a system's description, and of a cause as the order's reason.
DESCRIPTION_CAP, REASON_CAP = 16_000, 500
ABANDONED = "The agent did not continue within the time limit."
REVOKED = "The agent was revoked before the investigation ended."
#: Seconds between two looks at the investigation of another machine.
PEER_INTERVAL = 0.5
#: Ends the turns of an assistant's step, since an agent stops only at a diagnosis. It is not stored.
STEP_ENDED = Diagnosis(root_cause="The assistant has the results of its step.", resolution_plan="", confidence="Low")


@dataclass(frozen=True)
class Turn:
    """An agent's message; ``number`` is the step that it answers, None for whichever is open."""

    content: str
    number: int | None
    #: Whether the agent gives commands to a shell on its host, as NannyAgent does.
    uses_shell: bool = False
    read_results: Callable[[str, DiagnosticStep], StepResults] = read_results


@dataclass(frozen=True)
class Answer:
    """What an agent gets for a turn; ``turn`` is the number of its next one."""

    content: DiagnosticStep | Diagnosis
    turn: int
    usage: TokenUsage
    episode_id: str


@dataclass
class Investigator:
    """Answers the turns of all investigations."""

    database: Database
    settings: Settings
    counts: ProcessMetrics
    planner: Planner
    approvals: Approvals
    clock: Callable[[], datetime]
    _deciding: dict[tuple[str, int], asyncio.Task[Answer]] = field(default_factory=dict, init=False)

    async def run_turn(self, caller: Principal, investigation_id: str, turn: Turn) -> Answer:
        """Return the open step or the diagnosis. Raises NotFound, Forbidden, Conflict, BadRequest, ModelFailed."""
        transcript = await self.database.read(lambda tx: _authorize(tx, caller, investigation_id, turn))
        step = transcript.open_step
        if transcript.description is None:
            transcript = await self._update(transcript, partial(self._start, description=turn.content))
        elif step and step.permitted and (turn.number is None or turn.number >= transcript.turn):
            room = self.settings.investigation_max_bytes - transcript.output_bytes
            if added := investigation_kind.spec_of(transcript.order).step:
                room -= added.earlier_bytes
            results = await asyncio.to_thread(turn.read_results, turn.content, step.permitted)
            results = await asyncio.to_thread(limit_results, results, room)
            if step.provider != RULES:
                results = with_omissions(results)
            transcript = await self._update(
                transcript, partial(transcripts.add_results, results=results, now=self.clock())
            )
        if answer := _answer(transcript, TokenUsage()):
            return answer
        # Agents give up on a slow model and repeat the turn; the repetition waits for the same request.
        key = (investigation_id, transcript.turn)
        if key not in self._deciding:
            self._deciding[key] = asyncio.create_task(self._advance(transcript, uses_shell=turn.uses_shell))
            self._deciding[key].add_done_callback(lambda _: self._deciding.pop(key))
        return await asyncio.shield(self._deciding[key])

    async def expire_overdue(self) -> None:
        """End investigations whose agent has stopped taking turns or was revoked, with what is known so far."""
        running = await self.database.read(investigation_store.running)
        ids = {order.agent_id for order in running}
        agents = await self.database.read(partial(agent_store.get_many, ids=ids)) if ids else {}
        for order in running:
            is_revoked = order.agent_id in agents and agents[order.agent_id].status == "revoked"
            if is_revoked or Transcript(order).deadline + GRACE <= self.clock():
                transcript = await self.database.read(partial(transcripts.load, order=order))
                decision = await self.planner.conclude(transcript, REVOKED if is_revoked else ABANDONED)
                await self._update(transcript, partial(self._store, decision=decision, status=Status.EXPIRED))

    async def stop(self) -> None:
        """Abandon the requests to models; the agents repeat their turns."""
        tasks = list(self._deciding.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _advance(self, transcript: Transcript, *, uses_shell: bool) -> Answer:
        # An earlier decision may have been stored since the turn read the transcript.
        transcript, usage = await self.database.read(partial(_reload, known=transcript)), TokenUsage()
        while (answer := _answer(transcript, usage)) is None:  # repeats if a step is refused; the planner sets limits
            try:
                decision = await self._decide(transcript)
            except ModelFailed as error:
                if not isinstance(error, ModelRateLimited):
                    decision = await self.planner.conclude(transcript, error.message)
                    await self._update(transcript, partial(self._store, decision=decision, status=Status.FAILED))
                raise
            transcript = await self._apply(transcript, decision, uses_shell=uses_shell)
            usage = decision.usage
        return answer

    async def _apply(self, known: Transcript, decision: Decision, *, uses_shell: bool) -> Transcript:
        """Store a decision. A diagnosis waits for the other machines that are examined, until the time limit."""
        store, position = partial(self._store, decision=decision, uses_shell=uses_shell), _position(known)
        while True:
            current = await self._update(known, store)
            if current.order.status in ENDED or _position(current) != position:
                return current
            await asyncio.sleep(PEER_INTERVAL)

    async def _decide(self, transcript: Transcript) -> Decision:
        if added := investigation_kind.spec_of(transcript.order).step:
            return Decision(STEP_ENDED if transcript.steps else added.requested, ASSISTANT)
        return await self.planner.decide(transcript)

    async def _update(self, known: Transcript, change: Callable[[Tx, Transcript], None]) -> Transcript:
        """Apply a change unless the investigation has ended or moved on; return its current transcript."""

        def write(tx: Tx) -> tuple[Transcript, bool]:
            current = _reload(tx, known)
            if current.order.status in ENDED or _position(current) != _position(known):
                return current, False
            change(tx, current)
            return current, current.order.status in ENDED

        transcript, ended = await self.database.write(write)
        if ended:
            lifecycle.count_end(self.counts, transcript.order)
        return transcript

    def _start(self, tx: Tx, transcript: Transcript, description: str) -> None:
        agent, order_id = _agent_of(transcript.order), transcript.order.id
        if transcript.order.status != Status.RUNNING:  # NannyAgent does not acknowledge orders
            leases.acknowledge(tx, agent, order_id, Ack(state="running"), self.clock())
            transcript.order = investigation_kind.get(tx, agent, order_id)
        transcripts.add_description(tx, transcript, masked_text(description)[:DESCRIPTION_CAP], self.clock())

    def _store(
        self,
        tx: Tx,
        transcript: Transcript,
        decision: Decision,
        status: Status = Status.COMPLETED,
        *,
        uses_shell: bool = False,
    ) -> None:
        now, content = self.clock(), decision.content
        if isinstance(content, DiagnosticStep):
            folders = readable_folders(tx, transcript.order)
            step = check_step(transcript, content, decision.provider, now, uses_shell=uses_shell, folders=folders)
            transcripts.add_step(tx, transcript, step, now)
            return
        if investigation_kind.spec_of(transcript.order).step:
            transcript.order = _finish_step(tx, transcript, status, now)
            return
        if disturbance := _disturbance(tx, transcript.order):
            if transcript.order.created_by in {trigger.SCHEDULE, trigger.FAILED_PATCH}:  # nobody waits for an answer
                transcript.order = lifecycle.cancel(tx, transcript.order, disturbance, now)
                return
            content = replace(content, partial=f"{disturbance} {content.partial}".strip(), only_lacks_readings=False)
        own = with_failure_details(tx, transcript.order, content)
        diagnosis = peers.follow(tx, transcript, own, now, may_wait=status is Status.COMPLETED)
        if diagnosis is None:
            return
        transcript.order = _finish(tx, transcript, diagnosis, decision.provider, status, now)
        if status is Status.COMPLETED:
            self.approvals.complete(tx, transcript.order, content, now)


def _authorize(tx: Tx, caller: Principal, investigation_id: str, turn: Turn) -> Transcript:
    order = investigation_kind.get(tx, caller, investigation_id)
    if isinstance(caller, Person):
        caller.require(order.team_id, "operator", "patch")
        spec = investigation_kind.spec_of(order)
        if order.claim or spec.approval or spec.step:
            raise Fenced("Only its agent may take the turns of this investigation.")
    if turn.uses_shell and order.status in ENDED:
        raise _ended_error(order)
    if turn.uses_shell and order.vmid is not None:
        raise BadRequest("The investigation of a guest needs an agent that sends the field 'turn'.")
    return transcripts.load(tx, order)


def _answer(transcript: Transcript, usage: TokenUsage) -> Answer | None:
    """Return the open step or the diagnosis, None if a decision is due. Raises Conflict after another end."""
    order, step = transcript.order, transcript.open_step
    if order.status in ENDED and order.status != Status.COMPLETED:
        raise _ended_error(order)
    content = investigation_kind.diagnosis_of(order) or (step.permitted if step else None)
    if order.status == Status.COMPLETED and investigation_kind.spec_of(order).step:
        content = STEP_ENDED
    return Answer(content, transcript.turn, usage, transcript.episode_id) if content else None


def _disturbance(tx: Tx, order: StoredOrder) -> str:
    """Return why the findings are unreliable if a task may have shut the target down meanwhile; else empty."""
    if not (found := trigger.shutdowns(tx, order, order.started_at or order.created_at)):
        return ""
    return f"A {found[0].kind} ({found[0].id}) ran during the investigation, so the findings may be its effects."


def _finish(
    tx: Tx, transcript: Transcript, diagnosis: Diagnosis, provider: str, status: Status, now: datetime
) -> StoredOrder:
    diagnosis = with_changes(tx, transcript.order, diagnosis, now)
    result = {
        "resolution": f"{diagnosis.root_cause}\n{diagnosis.resolution_plan}".strip(),
        "diagnosis": diagnosis,
        "actions": proposed_actions(diagnosis),
        "provider": provider,
        "steps": len(transcript.steps),
        "tokens": transcript.tokens,
    }
    # A cause rests on complete readings, so that the lack of another one does not make the answer worse.
    is_whole = not diagnosis.partial or (diagnosis.only_lacks_readings and bool(diagnosis.causes))
    outcome = {
        Status.COMPLETED: Outcome.OK if is_whole else Outcome.PARTIAL,
        Status.FAILED: Outcome.MODEL_FAILED,
        Status.EXPIRED: Outcome.TIMED_OUT,
    }[status]
    summary = diagnosis.partial or diagnosis.root_cause
    if leading(diagnosis) or diagnosis.only_lacks_readings:
        summary = f"{diagnosis.root_cause} {diagnosis.partial}"
    reason = plain(" ".join(summary.split()))[:REASON_CAP]
    return lifecycle.move(
        tx, transcript.order, status, now, outcome=outcome.value, reason=reason, result=to_builtins(result)
    )


def _finish_step(tx: Tx, transcript: Transcript, status: Status, now: datetime) -> StoredOrder:
    outcome, reason = Outcome.TIMED_OUT, ABANDONED
    if status is Status.COMPLETED:
        outcome, reason = Outcome.OK, f"{transcripts.summary(transcript.steps[0].results or StepResults())}."
    result = {"provider": ASSISTANT, "steps": len(transcript.steps)}
    return lifecycle.move(tx, transcript.order, status, now, outcome=outcome.value, reason=reason, result=result)


def _reload(tx: Tx, known: Transcript) -> Transcript:
    return transcripts.load(tx, investigation_kind.get(tx, _agent_of(known.order), known.order.id))


def _position(transcript: Transcript) -> tuple[bool, int, bool]:
    return transcript.description is None, len(transcript.steps), transcript.open_step is None


def _agent_of(order: StoredOrder) -> HostAgent:
    return HostAgent(order.agent_id, order.team_id, "")


def _ended_error(order: StoredOrder) -> Conflict:
    return Conflict(f"The investigation has ended as {order.status}. {order.reason}", status=order.status)
