"""Client methods for threads."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, TypeVar

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import run as run_wire
    from nanny_ops.protocol import thread as wire
else:
    wire, run_wire = LazyModule("nanny_ops.protocol.thread"), LazyModule("nanny_ops.protocol.run")

T = TypeVar("T")
PATH, PAGE = "/api/threads", 100


class ThreadCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for threads; another person's raises Forbidden."""

    def threads(self, limit: int = PAGE, *, archived: bool = False) -> list[wire.Thread]:
        """List your threads, newest first; with ``archived`` those too."""
        return self._enveloped(wire.Thread, PATH, limit, include_archived=str(archived).lower())

    def thread(self, thread_id: str) -> wire.Thread:
        """Show a thread. Raises NotFound."""
        return self._record(wire.Thread, self._object("GET", f"{PATH}/{segment(thread_id)}"))

    def create_thread(self, title: str | None = None, metadata: Mapping[str, Any] | None = None) -> wire.Thread:
        """Create a thread. Raises ValidationFailed."""
        body = {"title": title, "metadata": dict(metadata or {})}
        return self._record(wire.Thread, self._json(self._send("POST", PATH, body=body)))

    def update_thread(
        self, thread_id: str, title: str | None = None, metadata: Mapping[str, Any] | None = None
    ) -> wire.Thread:
        """Rename a thread, or merge metadata into it. Raises NotFound, ValidationFailed."""
        body = {"title": title, "metadata": dict(metadata or {})}
        response = self._send("PUT", f"{PATH}/{segment(thread_id)}", body=body, repeatable=True)
        return self._record(wire.Thread, self._json(response))

    def archive_thread(self, thread_id: str) -> None:
        """Archive a thread. Raises NotFound."""
        self._object("DELETE", f"{PATH}/{segment(thread_id)}")

    def thread_messages(self, thread_id: str) -> list[wire.Message]:
        """List all messages of a thread, oldest first. Raises NotFound."""
        return self._enveloped(wire.Message, f"{PATH}/{segment(thread_id)}/messages", sys.maxsize)

    def thread_runs(self, thread_id: str, limit: int = PAGE) -> list[run_wire.RunProgress]:
        """List the runs of a thread, newest first. Raises NotFound."""
        return self._enveloped(run_wire.RunProgress, f"/api/agent/thread/{segment(thread_id)}/runs", limit)

    def _enveloped(self, kind: type[T], path: str, limit: int, **filters: str) -> list[T]:
        items: list[T] = []
        for offset in range(0, limit, PAGE):
            query = {**filters, "envelope": "true", "limit": str(min(PAGE, limit - offset)), "offset": str(offset)}
            page = self._fields(self._send("GET", path, query=query, repeatable=True), "data", "pagination")
            items += [self._record(kind, row) for row in page["data"]]
            if not page["pagination"]["has_more"]:
                break
        return items
