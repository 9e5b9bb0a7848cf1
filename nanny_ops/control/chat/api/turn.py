"""Ask, wait, cancel and decide: what the chat API, the operator API, the WebSocket, MCP and the console share."""

import asyncio
from functools import partial

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.chat import chat_run, run_action, turn
from nanny_ops.control.chat.store.run_store import Run
from nanny_ops.control.chat.turn import Question
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.state import State
from nanny_ops.errors import RunTimeout, Unavailable
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.run import AgentAnswer, Decision, DecisionAnswer


async def send(control: State, person: Person, question: Question) -> Run:
    """Store a question and return its run. Raises ValidationFailed, NotFound, Forbidden, Conflict, RecordExists."""
    turn.check(question, control.settings)
    found = []
    if question.references or "@" in question.text:
        from nanny_ops.control.assistant import reference as assistant_reference

        found = await control.database.read(
            lambda tx: assistant_reference.resolve(
                tx, person, control.settings, question.text, question.references, control.clock()
            )
        )
    return await control.database.write(
        lambda tx: turn.place(tx, person, question, found, control.settings, control.clock())
    )


async def wait(control: State, person: Person, run: Run) -> AgentAnswer:
    """Return a run's answer. Raises RunFailed, Conflict, and RunTimeout or Unavailable while the run continues."""
    seconds, ids = control.settings.answer_timeout_seconds, {"run_id": run.key, "thread_id": run.thread_id}
    remedy = f"The run continues; poll /api/agent/{run.key}/status."
    read = partial(chat_run.get, person=person, run_id=run.key)
    stream = control.streams.open("", person.id, None)
    control.streams.follow(stream, person.id, run.id)
    try:
        async with asyncio.timeout(seconds):
            while (run := await control.database.read(read)).status in OPEN:
                if stream.closed:
                    raise Unavailable(f"Waiting was interrupted. {remedy}", **ids)
                await stream.ready.wait()
                stream.ready.clear()
    except TimeoutError:
        raise RunTimeout(f"There was no answer within {seconds} s. {remedy}", **ids) from None
    finally:
        control.streams.forget(stream)
    return chat_run.to_answer(run, control.clock())


async def cancel(control: State, person: Person, run_id: str) -> None:
    """Cancel a run, or deny what it has proposed. Idempotent. Raises NotFound, Conflict."""
    if ended := await control.database.write(lambda tx: chat_run.cancel(tx, person, run_id, control.clock())):
        lifecycle.count_end(control.counts, ended)


async def decide(control: State, person: Person, run_id: str, decision: Decision) -> DecisionAnswer:
    """Approve or deny actions of a run. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    from nanny_ops.control.assistant import supervisor as assistant_supervisor
    from nanny_ops.control.assistant.run_state import Context

    def write(tx: Tx) -> DecisionAnswer:
        run = chat_run.get(tx, person, run_id)
        if decision.decision == "approve":
            person.teams_for("operator", "patch")
        context = Context(
            database=control.database, settings=control.settings, clock=control.clock, person=person, run_id=run.id
        )
        return run_action.decide(
            tx, run, decision, partial(assistant_supervisor.execute_action, tx, context), control.clock()
        )

    return await control.database.write(write)
