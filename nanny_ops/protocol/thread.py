"""Threads, which are a person's conversations with the assistant, and their messages. Times are Unix seconds."""

from dataclasses import dataclass
from typing import Annotated, Any, Literal

from annotated_types import MaxLen

#: Maximum length of a title.
TITLE_LENGTH = 255
MessageRole = Literal["user", "assistant"]


@dataclass(frozen=True, kw_only=True)
class ThreadRequest:
    """A new thread, or changes to one: ``metadata`` is merged, and null removes a key."""

    title: Annotated[str, MaxLen(TITLE_LENGTH)] | None = None
    metadata: dict[str, Any] | None = None


@dataclass(frozen=True, kw_only=True)
class Thread:
    """A thread; its ``metadata`` always has ``title``, and a ``status`` of active or archived."""

    id: str
    object: Literal["thread"] = "thread"
    title: str
    created_at: int
    updated_at: int | None = None
    metadata: dict[str, Any]
    message_count: int


@dataclass(frozen=True, kw_only=True)
class ThreadArchived:
    """Confirms that a thread is archived."""

    message: str = "Thread archived successfully"


@dataclass(frozen=True, kw_only=True)
class Message:
    """A question as it was sent, or an answer in Markdown."""

    id: str
    role: MessageRole
    content: str
    created_at: int
    metadata: dict[str, Any]
    run_id: str


@dataclass(frozen=True, kw_only=True)
class ThreadMessages:
    """A page of a thread's messages, oldest first."""

    thread_id: str
    messages: list[Message]
    total: int
    limit: int
    offset: int
