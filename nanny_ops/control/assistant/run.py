"""Performs a run as a job. Each step's result is committed with its event, so a restart continues at the next step."""

from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from msgspec import convert, to_builtins

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.assistant import supervisor as assistant_supervisor
from nanny_ops.control.assistant.run_state import STEPS, Context, Memory, RunState
from nanny_ops.control.chat import chat_run
from nanny_ops.control.chat.store import run_store, thread_store
from nanny_ops.control.db.audit_actor import CALLER
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders.jobs import Job
from nanny_ops.protocol.run import STEP_FINISHED, STEP_STARTED

#: The status text shown while a step runs.
ACTIVITIES = {
    "triage": "Reading the question",
    "data": "Collecting data",
    "optimization": "Computing recommendations",
    "actions": "Planning actions",
    "report": "Writing the answer",
}
NUMBERS = {step: number for number, step in enumerate(STEPS, 1)}


async def perform(job: Job) -> dict[str, Any]:
    """Run the unfinished steps; return what the team may see of the run."""
    recorder = Recorder(job)
    # Only the question and the answer wait for the disk: a step that a power cut undoes is repeated.
    state, person = await job.write(recorder.resume, durable=False)
    CALLER.set(audit.caller(person, "", job.order.id))
    context = Context(
        database=job.database,
        settings=job.settings,
        clock=job.clock,
        person=person,
        run_id=job.order.id,
        models=job.models,
    )
    while step := state.next_step:
        state = await assistant_supervisor.advance(replace(context, person=person), state, partial(recorder.emit, step))
        person = await job.write(partial(recorder.finish_step, step=step, state=state), durable=False)
    return {"steps": len(STEPS), "skipped": sum(map(state.skips, STEPS)), "tokens": state.tokens}


@dataclass
class Recorder:
    """Stores a run's state and events; a step that is repeated after a restart logs nothing twice."""

    job: Job
    _logged: set[tuple[Any, ...]] = field(default_factory=set)

    def resume(self, tx: Tx) -> tuple[RunState, Person]:
        """Start the first unfinished step; return the state and the run's owner. Raises Forbidden."""
        order = self.job.order
        if order.lease_token > 1:
            earlier = event_store.of_order(tx, order.id, 0, chat_run.MAX_EVENTS)
            self._logged = {_identity(event.type, event.data) for event in earlier}
        state = convert(run_store.get_state(tx, order.id), RunState)
        if state.results.triage is None and (thread := thread_store.find(tx, run_store.get(tx, order.id).thread_id)):
            memory = convert(thread.memory, Memory)
            about = memory.investigation_id or str(thread.metadata.get("investigation_id", ""))[:64]
            state = replace(state, memory=replace(memory, investigation_id=about))
        self._start_step(tx, state)
        return state, chat_run.get_owner(tx, order)

    async def emit(self, step: str, type_: str, data: dict[str, Any]) -> None:
        """Log an event of a step."""
        await self.job.write(lambda tx: self._log(tx, type_, {**data, "number": NUMBERS[step]}), durable=False)

    def finish_step(self, tx: Tx, step: str, state: RunState) -> Person:
        """Store a step's result and start the next; return the run's owner with current rights. Raises Forbidden."""
        status = getattr(getattr(state.results, step), "status", "completed")
        self._log(tx, STEP_FINISHED, _step(step, status, NUMBERS[step]))
        run_store.change(tx, self.job.order.id, step=NUMBERS[step], state=to_builtins(state), answer=_answer(state))
        self._start_step(tx, state)
        return chat_run.get_owner(tx, self.job.order)

    def _start_step(self, tx: Tx, state: RunState) -> None:
        if step := state.next_step:
            status = "skipped" if state.skips(step) else "processing"
            self._log(tx, STEP_STARTED, _step(step, status, NUMBERS[step] - 1))
            run_store.change(tx, self.job.order.id, sub_agent=STEPS[step])

    def _log(self, tx: Tx, type_: str, data: dict[str, Any]) -> None:
        if _identity(type_, data) not in self._logged:
            event_store.emit(tx, self.job.order, type_, to_builtins(data), self.job.clock())


def _identity(type_: str, data: dict[str, Any]) -> tuple[Any, ...]:
    return type_, data.get("number"), data.get("tool_call_id") or data.get("message")


def _step(step: str, status: str, finished: int) -> dict[str, Any]:
    return {
        "step": step,
        "number": NUMBERS[step],
        "sub_agent_name": STEPS[step],
        "status": status,
        "message": ACTIVITIES[step] if status == "processing" else f"{ACTIVITIES[step]}: {status}",
        "progress": 100 * finished // len(STEPS),
    }


def _answer(state: RunState) -> dict[str, Any]:
    if state.results.report is None:
        return {}
    return {
        "content": state.results.report.markdown,
        "tools_used": state.tools_used,
        "result": assistant_supervisor.completed_result(state),
        "actions": to_builtins(state.pending_actions),
        "memory": to_builtins(state.memory),
    }
