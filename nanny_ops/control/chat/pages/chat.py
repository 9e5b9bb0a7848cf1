"""Conversations with the assistant: ask, watch the tools run, read the evidence, and approve a plan."""

import hashlib
import secrets
from typing import Annotated, Any, Literal

from fastapi import Form, Query, Response

from nanny_ops.control.chat import chat_run, threads
from nanny_ops.control.chat.api import turn as turn_api
from nanny_ops.control.chat.pages.markdown import to_html
from nanny_ops.control.chat.store import run_store, thread_store
from nanny_ops.control.chat.turn import NEW, Question
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.page import Paging
from nanny_ops.control.support.limit import EXECUTION
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.run import Decision
from nanny_ops.protocol.thread import ThreadRequest

router = make_router("/console/chat")
#: Messages of one page, and threads listed beside them.
MESSAGES, RECENT = 40, 10
EXAMPLES = (
    "How is the fleet?",
    "Which guests have security updates?",
    "Which guests have no backup?",
    "What happens if a node fails?",
)
#: The section and the name of what an approval creates, by the prefix of its id.
PAGES = {
    "inv": ("investigations", "investigation"),
    "patch": ("orders", "patch"),
    "reboot": ("orders", "reboot"),
    "rollout": ("rollouts", "rollout"),
    "schedule": ("schedules", "schedule"),
}
Id = Annotated[str, Form(max_length=64)]


@router.get("")
@directory.page("Chat", "investigations#ask-about-the-fleet", also="assistant")
async def start_chat(visit: AsVisit, paging: Paging, *, archived: bool = False) -> Response:
    """Offer a new conversation, and list the earlier ones."""
    found, total = await visit.control.database.read(
        lambda tx: thread_store.page(
            tx, visit.person.id, visit.person.teams, paging.limit, paging.offset, archived=archived
        )
    )
    listed = paging.of([threads.to_response(thread) for thread in found], total)
    return visit.render("chat_list.html", listed=listed, archived=archived, examples=EXAMPLES, key=secrets.token_hex())


@router.post("")
@directory.action("Ask a question", "/console/chat", role="viewer")
async def send_question(
    visit: AsVisit, question: Annotated[str, Form()] = "", thread_id: Id = "", key: Id = ""
) -> Response:
    """Ask a question; a form that is sent twice asks once."""
    text = question.replace("\r\n", "\n")
    if text.strip().lower() == NEW:
        return visit.redirect(router.prefix)
    admit(visit.request.scope, visit.control.limits.hit(EXECUTION, "execution", visit.person.id))
    once = key and hashlib.sha256(ascii((key, text)).encode()).hexdigest()
    new_question = Question(text=text, text_field="question", thread_id=thread_id, idempotency_key=once)
    run = await turn_api.send(visit.control, visit.person, new_question)
    return visit.redirect(f"{router.prefix}/{run.thread_id}#{run.message_id}")


@router.get("/runs/{run_id}")
@directory.page("Evidence of an answer", "reference/assistant#how-an-answer-is-made")
async def show_evidence(visit: AsVisit, run_id: str) -> Response:
    """Show each tool of a run with its arguments, its result and its sources."""
    run = await visit.control.database.read(
        lambda tx: chat_run.to_detail(tx, chat_run.get(tx, visit.person, run_id), visit.now)
    )
    steps = (run.state.results.data, run.state.results.optimization, run.state.results.actions)
    evidence = [item for step in steps if step for item in step.evidence]
    return visit.render("chat_evidence.html", state=run.state, evidence=evidence)


@router.post("/runs/{run_id}/cancel")
@directory.action("Stop an answer", "/console/chat", role="viewer")
async def stop_answer(visit: AsVisit, run_id: str) -> Response:
    """Cancel a run."""
    await turn_api.cancel(visit.control, visit.person, run_id)
    return visit.back()


@router.post("/runs/{run_id}/decide")
@directory.action("Approve a change of the assistant", "/console/chat")
async def decide_action(
    visit: AsVisit, run_id: str, action_id: Id, decision: Annotated[Literal["approve", "deny"], Form()]
) -> Response:
    """Approve or deny the action that the page has shown."""
    await turn_api.decide(visit.control, visit.person, run_id, Decision(action_ids=[action_id], decision=decision))
    return visit.back()


@router.get("/{thread_id}")
@directory.page("Conversation", "investigations#ask-about-the-fleet")
async def show_chat(visit: AsVisit, thread_id: str, skip: Annotated[int, Query(ge=0, le=2**31)] = 0) -> Response:
    """Show the messages of a thread, without the newest ``skip``."""
    found = await visit.control.database.read(lambda tx: _read(tx, visit, thread_id, skip))
    return visit.render("chat.html", **found, skip=skip, pages=PAGES, markdown=to_html, key=secrets.token_hex())


@router.post("/{thread_id}")
@directory.action("Rename or archive a conversation", "/console/chat", role="viewer")
async def change_chat(
    visit: AsVisit,
    thread_id: str,
    title: Annotated[str | None, Form()] = None,
    status: Annotated[str | None, Form()] = None,
) -> Response:
    """Rename, archive or restore a thread."""
    request = ThreadRequest(title=title, metadata={"status": status})
    await visit.control.database.write(lambda tx: threads.update(tx, visit.person, thread_id, request, visit.now))
    return visit.back()


def _read(tx: Tx, visit: Visit, thread_id: str, skip: int) -> dict[str, Any]:
    thread = threads.get(tx, visit.person, thread_id)
    end = max(0, thread.message_count - skip)
    latest = run_store.page(tx, thread.id, MESSAGES, 0)[0]
    running = next((run for run in latest if run.status == Status.RUNNING), None)
    return {
        "thread": threads.to_response(thread),
        "messages": thread_store.list_messages(tx, thread.id, min(end, MESSAGES), max(0, end - MESSAGES)),
        "runs": {run.key: chat_run.to_progress(run, visit.now) for run in reversed(latest)},
        "events": run_store.events_after(tx, 0, chat_run.MAX_EVENTS, order_id=running.id) if running else [],
        "recent": [
            threads.to_response(item)
            for item in thread_store.page(tx, visit.person.id, visit.person.teams, RECENT, 0)[0]
        ],
    }
