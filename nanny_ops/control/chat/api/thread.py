"""Threads and their messages."""

from dataclasses import replace
from typing import Annotated, Any

from nanny_ops.control.chat import threads
from nanny_ops.control.chat.store import thread_store
from nanny_ops.control.http.access import AsUser
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.thread import Message, Thread, ThreadArchived, ThreadMessages, ThreadRequest

router = Router(prefix="/api/threads", tags=["threads"])
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "Another person's thread"},
    404: {"description": "No such thread"},
}


@router.get("")
async def list_threads(
    person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(20)], *, include_archived: bool = False
) -> list[Thread] | Envelope[Thread]:
    """List your threads, newest first."""
    found, total = await control.database.read(
        lambda tx: thread_store.page(tx, person.id, person.teams, page.limit, page.offset, archived=include_archived)
    )
    return page.of([threads.to_response(thread) for thread in found], total)


@router.post("", response_model_exclude_none=True)
async def create_thread(person: AsUser, control: Control, body: ThreadRequest | None = None) -> Thread:
    """Create a thread; without a title it takes the first words of its first message."""
    thread = await control.database.write(
        lambda tx: threads.create(tx, person, body or ThreadRequest(), control.clock())
    )
    return replace(threads.to_response(thread), updated_at=None)


@router.get("/{thread_id}", responses=MISSING)
async def get_thread(thread_id: str, person: AsUser, control: Control) -> Thread:
    """Show one of your threads."""
    return threads.to_response(await control.database.read(lambda tx: threads.get(tx, person, thread_id)))


@router.put("/{thread_id}", responses=MISSING)
async def update_thread(thread_id: str, body: ThreadRequest, person: AsUser, control: Control) -> Thread:
    """Rename a thread or merge metadata into it; the ``status`` active restores an archived thread."""
    thread = await control.database.write(lambda tx: threads.update(tx, person, thread_id, body, control.clock()))
    return threads.to_response(thread)


@router.delete("/{thread_id}", responses=MISSING)
async def delete_thread(thread_id: str, person: AsUser, control: Control) -> ThreadArchived:
    """Archive a thread: it stays readable and accepts no more messages. Idempotent."""
    await control.database.write(lambda tx: threads.archive(tx, person, thread_id, control.clock()))
    return ThreadArchived()


@router.get("/{thread_id}/messages", responses=MISSING)
async def list_thread_messages(
    thread_id: str, person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(50)]
) -> ThreadMessages | Envelope[Message]:
    """List the messages of a thread, oldest first."""
    thread, found = await control.database.read(
        lambda tx: (
            threads.get(tx, person, thread_id),
            thread_store.list_messages(tx, thread_id, page.limit, page.offset),
        )
    )
    total = thread.message_count
    listed = page.of([threads.to_message(message) for message in found if message.position < total], total)
    if isinstance(listed, Envelope):
        return listed
    return ThreadMessages(thread_id=thread.id, messages=listed, total=total, limit=page.limit, offset=page.offset)
